#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures `posthouse schema upgrade` on a store that release 0.4.0 has filled, on SQLite and on one Cassandra node.

Each account has an alias and 100 small messages in its INBOX. Some accounts were renamed, and half of their old addresses have a
new user. The run fails if the upgrade writes a message row, does not report exactly the aliases that lead to nobody, or changes the
mail, UIDs or UIDLs of a sample: the renamed accounts, the next holders, and as many others as were renamed.

To save time on Cassandra, accounts outside the sample get one delivery, and 99 copies of a message's rows with new ids.

0.4.0 is built from the git history, unless the directory POSTHOUSE_RELEASE_BINS has posthouse-0.4.0.
"""

import argparse
import base64
import collections
import concurrent.futures
import contextlib
import dataclasses
import hashlib
import imaplib
import os
import pathlib
import re
import smtplib
import sqlite3
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Callable, Iterable

ROOT = pathlib.Path(__file__).resolve().parent.parent
sys.path.insert(1, str(ROOT / "tests"))
sys.dont_write_bytecode = True

import measure  # noqa: E402
from cassandra.encoder import Encoder  # noqa: E402
from cluster_run import await_quiet  # noqa: E402
from servers import DOMAIN, PASSWORD  # noqa: E402

from support.account import SENDER, Account  # noqa: E402
from support.cassandra import PATIENCE, PATIENT_REQUEST_MS, Node  # noqa: E402
from support.cluster import open_session  # noqa: E402
from support.posthouse import BINARY, Server  # noqa: E402
from support.releases import release_binary  # noqa: E402

KEYSPACE = "upgrade"
MESSAGES = 100  # of each account
RECIPIENTS = 100  # of each delivery
CLIENTS = 8
COMMAND_SECONDS = 3600
DANGLING = [f"nobody{number}@{DOMAIN}" for number in range(10)]
SQLITE_TABLES = ["messageIdTable", "imapUidTable", "messageV3", "messageSummary", "pop3metadata", "emailIndex", "blobs"]
CASSANDRA_TABLES = ["messageidtable", "imapuidtable", "pop3metadata", "emailbydate", "emailbythread", "content", "contentrefs"]
LARGE_BATCHES = "batch_size_warn_threshold: 1MiB\nbatch_size_fail_threshold: 1MiB\nunlogged_batch_across_partitions_warn_threshold: 1000\n"
LISTENERS = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": tls}
             for protocol, tls in (("lmtp", "none"), ("imap", "starttls"), ("pop3", "starttls"))]  # fmt: skip
SETTINGS = {
    "compatibility_level": 4,
    "auth": {"plaintext_networks": ["127.0.0.0/8"], "argon2_memory_kib": 64, "argon2_passes": 1},
    "problems": {"mail_to": [], "mail_customers": False},  # that mail would query the DNS
}


@dataclasses.dataclass
class User:
    name: str  # permanent; it is in the alias and in one message
    address: str
    gets_copies: bool = False

    @property
    def alias(self) -> str:
        return f"to-{self.name}@{DOMAIN}"


def require(condition: bool, fault: str) -> None:
    if not condition:
        raise RuntimeError(fault)


def in_parallel(work: Callable[[int], object], numbers: Iterable[int]) -> None:
    with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(work, numbers))


# ---- The old store ----


def add_users(server: Server, users: list[User]) -> None:
    digest = base64.b64encode(hashlib.sha256(PASSWORD.encode()).digest()).decode()
    lines = {"user": [f"{user.address}:{{SHA256}}{digest}" for user in users], "alias": [f"{user.alias} {user.address}" for user in users]}
    for kind, text in lines.items():
        server.cli(kind, "import", "-", stdin="\n".join([*text, ""]).encode(), timeout=COMMAND_SECONDS)
    host, port = server.address("lmtp", "none")

    def deliver(start: int) -> None:
        group = users[start : start + RECIPIENTS]
        messages = [(f"for {user.name}.", [user.address]) for user in group]
        if everyone := [user.address for user in group if not user.gets_copies]:
            messages += [(f"number {start}-{number}", everyone) for number in range(1, MESSAGES)]
        with smtplib.LMTP(host, port, local_hostname="client.example.net", timeout=600) as client:
            client.ehlo()
            for subject, recipients in messages:
                client.send(f"MAIL FROM:<{SENDER}>\r\n" + "".join(f"RCPT TO:<{one}>\r\n" for one in recipients) + "DATA\r\n")
                codes = [client.getreply()[0] for _ in range(len(recipients) + 2)]
                require(codes == [250] * (len(recipients) + 1) + [354], f"the server refused an envelope: {set(codes)}")
                client.send(f"From: {SENDER}\r\nSubject: {subject}\r\n\r\nText\r\n.\r\n")
                replies = [client.getreply() for _ in recipients]
                require(all(code == 250 for code, _ in replies), f"the server refused a message: {max(replies)}")

    measure.progress(f"delivering to {len(users):,} users")
    in_parallel(deliver, range(0, len(users), RECIPIENTS))


def copy_rows(node: Node) -> None:
    """Fills the mailboxes that have one message with copies of the oldest, whose ids and UIDs are below all others."""
    with open_session([node.address], node.port, node.datacenter, timeout=600) as session:
        listed = list(session.execute(f"SELECT mailboxid, messageid FROM {KEYSPACE}.pop3metadata"))
        mailboxes = [one for one, count in collections.Counter(row.mailboxid for row in listed).items() if count == 1]
        mailbox, message = min(listed, key=lambda row: row.messageid.time)
        [uid] = session.execute(f"SELECT uid FROM {KEYSPACE}.imapuidtable WHERE messageid = %s", [message]).one()
        oldest = {"mailboxid": mailbox, "messageid": message, "uid": uid}
        keys = {"imapuidtable": ["messageid", "mailboxid", "uid"], "messageidtable": ["mailboxid", "uid", "messageid"],
                "pop3metadata": ["mailboxid", "messageid"]}  # fmt: skip
        inserts = ""
        for table, names in keys.items():
            query = f"SELECT * FROM {KEYSPACE}.{table} WHERE {names[0]} = %s AND {names[1]} = %s"
            row = session.execute(query, [oldest[name] for name in names[:2]]).one()._asdict()
            rest = {name: Encoder().cql_encode_all_types(value) for name, value in row.items() if name not in names and value is not None}
            inserts += f"INSERT INTO {KEYSPACE}.{table} ({', '.join([*names, *rest])}) "
            inserts += f"VALUES ({', '.join(['?'] * len(names) + list(rest.values()))}); "
        batch = session.prepare(f"BEGIN UNLOGGED BATCH {inserts * (MESSAGES - 1)} APPLY BATCH")

        def copy(index: int) -> None:
            values = []
            for number in range(1, MESSAGES):
                ticks = message.time - index * MESSAGES - number
                new = uuid.UUID(fields=(ticks & 0xFFFFFFFF, ticks >> 32 & 0xFFFF, ticks >> 48 | 0x1000, *message.fields[3:]))
                key = {"mailboxid": mailboxes[index], "messageid": new, "uid": uid - number}
                values += [key[name] for names in keys.values() for name in names]
            session.execute(batch, values)

        measure.progress(f"copying rows into {len(mailboxes):,} mailboxes")
        in_parallel(copy, range(len(mailboxes)))


def fill(server: Server, accounts: int, renames: int, node: Node | None) -> list[User]:
    """Returns the sample."""
    users = [User(f"user{number}", f"user{number}@{DOMAIN}", node is not None) for number in range(accounts - renames // 2)]
    step = len(users) // renames
    renamed, others = users[::step][:renames], users[1::step][:renames]
    for user in renamed + others:
        user.gets_copies = False
    next_holders = [User(f"next-{user.name}", user.address) for user in renamed[: renames // 2]]

    def rename(number: int) -> None:
        user = renamed[number]
        old, user.address = user.address, f"renamed-{user.address}"
        server.cli("user", "rename", old, user.address, *["--no-alias"] * (number < len(next_holders)), timeout=COMMAND_SECONDS)

    server.cli("domain", "add", DOMAIN)
    measure.progress(f"adding {len(users):,} users")
    add_users(server, users)
    measure.progress(f"renaming {renames} users")
    in_parallel(rename, range(renames))
    add_users(server, next_holders)
    for address in DANGLING:
        server.alias_add(f"to-{address}", address)
    if node is not None:
        copy_rows(node)
    server.restart()  # its addresses are looked up in the log of the last start, which has become long
    require(Account(server, users[-1].address, PASSWORD).count() == MESSAGES, "the store lacks messages")
    return renamed + next_holders + others


# ---- The checks ----


def view(server: Server, user: User) -> tuple[object, list[object], list[str]]:
    """Returns the UIDVALIDITY, the messages with their UIDs, and the UIDLs."""
    with imaplib.IMAP4(*server.address("imap")) as client:
        client.login(user.address, PASSWORD)
        client.select(readonly=True)
        validity = client.response("UIDVALIDITY")[1]
        messages = [part for part in client.uid("FETCH", "1:*", "(UID BODY.PEEK[])")[1] if isinstance(part, tuple)]
    owners = [name for _, text in messages for name in re.findall(rb"Subject: for (\S+)\.", text)]
    require(len(messages) == MESSAGES and owners == [user.name.encode()], f"{user.address} has {len(messages)} messages, for {owners}")
    return validity, list(messages), Account(server, user.address, PASSWORD).uidl()


def check_alias(server: Server, user: User) -> None:
    Account(server, user.alias, "").deliver(b"Subject: after the upgrade\r\n\r\nText\r\n")
    require(Account(server, user.address, PASSWORD).count() == MESSAGES + 1, f"{user.alias} does not lead to {user.address}")


def sqlite_digests(server: Server, messages: int) -> dict[str, object]:
    digests: dict[str, object] = {}
    [path] = server.data_dir.rglob("posthouse.db")
    with contextlib.closing(sqlite3.connect(path)) as store:
        require(store.execute("SELECT count(*) FROM messageIdTable").fetchone() == (messages,), "the store lacks messages")
        for table in SQLITE_TABLES:
            digest = hashlib.sha256()
            for row in store.execute(f"SELECT * FROM {table}"):
                digest.update(repr(row).encode())
            digests[table] = digest.hexdigest()
    return digests


def table_counts(node: Node, kind: str) -> dict[str, int]:
    """KIND is "read" or "write"."""
    with open_session([node.address], node.port, node.datacenter) as session:
        rows = session.execute(f"SELECT table_name, count FROM system_views.local_{kind}_latency WHERE keyspace_name = %s", [KEYSPACE])
        return {row.table_name: row.count for row in rows}


def cassandra_writes(node: Node, messages: int) -> dict[str, object]:
    counts = table_counts(node, "write")
    require(counts["imapuidtable"] >= messages, "the node has not counted the messages")
    return {table: counts[table] for table in CASSANDRA_TABLES}


# ---- The measurement ----


def upgrade(server: Server) -> tuple[str, str]:
    """Returns the output and the cost. The peak memory is polled, because that in a child's rusage includes its parent's."""
    peak_kib = 0
    before = os.times()
    with tempfile.TemporaryFile("w+") as output:
        command = [str(server.binary), "--config", str(server.config_path), "schema", "upgrade"]
        with subprocess.Popen(command, stdout=output, stderr=output) as process:
            while process.poll() is None:
                status = pathlib.Path(f"/proc/{process.pid}/status").read_text()
                peak_kib = max([peak_kib, *map(int, re.findall(r"VmHWM:\s+(\d+)", status))])
                time.sleep(0.02)
        after = os.times()
        output.seek(0)
        text = output.read()
    require(process.returncode == 0, f"the upgrade failed:\n{text}")
    cpu = after.children_user + after.children_system - before.children_user - before.children_system
    return text, f"{after.elapsed - before.elapsed:.1f} s, {cpu:.1f} CPU s, {peak_kib / 1024:.0f} MiB"


def measure_upgrade(server: Server, node: Node | None) -> str:
    """Returns the output, and prints the cost."""
    if node is None:
        output, cost = upgrade(server)
    else:
        await_quiet(node)
        before = {kind: sum(table_counts(node, kind).values()) for kind in ("read", "write")}
        cpu = node.cpu_seconds()
        output, cost = upgrade(server)
        cost += f"; Cassandra: {node.cpu_seconds() - cpu:.1f} CPU s"
        cost += "".join(f", {sum(table_counts(node, kind).values()) - count:,} table {kind}s" for kind, count in before.items())
    print(f"schema upgrade: {cost}; load average {os.getloadavg()[0]:.1f}", flush=True)
    return output


def run(old_binary: pathlib.Path, accounts: int, renames: int, node: Node | None) -> None:
    settings = dict(SETTINGS)
    if node is not None:
        settings["store"] = {"engine": "cassandra"}
        settings["cassandra"] = {"contact_points": [f"{node.address}:{node.port}"], "local_datacenter": node.datacenter,
                                 "keyspace": KEYSPACE, "profile": "deferred", "request_timeout_ms": PATIENT_REQUEST_MS}  # fmt: skip
        settings["cluster"] = {"notifications": False}
    with contextlib.closing(Server(settings, LISTENERS, old_binary)) as server:

        def message_rows() -> dict[str, object]:
            return sqlite_digests(server, accounts * MESSAGES) if node is None else cassandra_writes(node, accounts * MESSAGES)

        if node is not None:
            server.cli("schema", "create", "--replication", f"{node.datacenter}=1", timeout=COMMAND_SECONDS)
        sample = fill(server.start(), accounts, renames, node)
        measure.progress(f"reading {len(sample)} accounts")
        views = [view(server, user) for user in sample]
        server.stop()
        rows = message_rows()

        server.binary = BINARY
        output = measure_upgrade(server, node)
        changed = [table for table, state in message_rows().items() if state != rows[table]]
        require(not changed, f"the upgrade wrote to {changed}")
        reported = re.findall(r"leads to (\S+), which does not exist", output)
        require(sorted(reported) == DANGLING, f"the upgrade reported the wrong aliases:\n{output}")
        server.start()
        for user, before in zip(sample, views, strict=True):
            require(view(server, user) == before, f"the mail, UIDs or UIDLs of {user.address} have changed")
            check_alias(server, user)
        print(f"No message row was written, {len(reported)} aliases lead to nobody, and {len(sample)} accounts are as before.")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--accounts", type=int, default=10_000, help="default: %(default)s")
    parser.add_argument("--renames", type=int, default=100, help="from 2 to a fifth of the accounts; default: %(default)s")
    parser.add_argument("--only", choices=["sqlite", "cassandra"])
    options = parser.parse_args()
    if not 2 <= options.renames <= options.accounts // 5:
        parser.error("--renames must be from 2 to a fifth of the accounts")
    old_binary = release_binary("0.4.0")
    for engine in [options.only] if options.only else ["sqlite", "cassandra"]:
        print(f"{engine}: {options.accounts:,} accounts, {options.accounts * MESSAGES:,} messages", flush=True)
        with contextlib.ExitStack() as stack:
            node = None
            if engine == "cassandra":
                directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="posthouse-bench-"))
                node = Node(directory, heap_mib=4096, is_measured=True, patience=PATIENCE, settings=LARGE_BATCHES).start()
                stack.callback(node.kill)
            run(old_binary, options.accounts, options.renames, node)


if __name__ == "__main__":
    main()
