# SPDX-License-Identifier: Apache-2.0
"""A keyspace whose tables came back from snapshots: no UID is given a second time."""

import contextlib
import re
import smtplib
import struct
import time

from support.imap import Client
from support.posthouse import Server
from support.snapshot_manual import manual_scripts, run_script

USER = "back@example.org"
MESSAGE = b"Subject: x\r\n\r\nHello.\r\n"


def deliver(server, count):
    with smtplib.LMTP(*server.address("lmtp", "none"), local_hostname="client.example.org", timeout=60) as client:
        for _ in range(count):
            assert client.sendmail("a@example.net", [USER], MESSAGE) == {}


def numbers(server, name=b"INBOX"):
    """The UIDs of a mailbox, and its HIGHESTMODSEQ."""
    with Client(server.address("imap"), USER, "secret") as client:
        client.select(name)
        client.command(b"FETCH 1:* (UID)")
        return client.mailbox.uids(), client.mailbox.highest_modseq


def copy(server, messages, name):
    with Client(server.address("imap"), USER, "secret") as client:
        client.select(b"INBOX")
        client.command(b"COPY " + messages + b" " + name)


def test_mailboxes_count_on_above_what_they_gave_since(make_keyspace, session):
    settings = make_keyspace(profile="lwt")
    keyspace = settings["cassandra"]["keyspace"]
    with Server(settings) as server:
        server.domain_add("example.org")
        server.user_add(USER, "secret")
        deliver(server, 2)
        kept = {name: session.execute(f"SELECT mailboxid, {column} AS number FROM {keyspace}.{name}").all()
                for name, column in (("messagecounter", "nextuid"), ("modseq", "nextmodseq"))}  # fmt: skip
        deliver(server, 3)
        uids, modseq = numbers(server)
        server.stop()
        # The counters as they were, which is what a snapshot brings back.
        for name, column in (("messagecounter", "nextuid"), ("modseq", "nextmodseq")):
            for row in kept[name]:
                assert session.execute(f"UPDATE {keyspace}.{name} SET {column} = %s WHERE mailboxid = %s IF EXISTS",
                                       (row.number, row.mailboxid)).was_applied  # fmt: skip
        said = server.cli("schema", "restored").stdout.decode()
        assert re.search(r"^raised the UID and MODSEQ counters of 1 mailbox$", said, re.M), said
        server.start()
        deliver(server, 1)
        now, highest = numbers(server)
        assert now[:len(uids)] == uids and now[-1] > uids[-1]
        assert highest > modseq


def test_where_who_looks_gives_the_uids_none_is_given_twice(make_keyspace, session):
    """One mailbox was looked at before the snapshot, the other only since."""
    settings = make_keyspace(profile="deferred")
    table = settings["cassandra"]["keyspace"] + ".messageidtable"
    own = "uid = -9223372036854775808"
    with Server(settings) as server:
        server.domain_add("example.org")
        server.user_add(USER, "secret")
        deliver(server, 2)
        uids, _ = numbers(server)
        assert uids == [1, 2]
        with Client(server.address("imap"), USER, "secret") as client:
            client.command(b"CREATE later")
        [kept] = [row for row in session.execute(f"SELECT mailboxid, uid, modseq, imapuid, internaldate, save_date FROM {table}")
                  if row.uid == -2**63]  # fmt: skip
        deliver(server, 3)
        uids, modseq = numbers(server)
        assert uids == [1, 2, 3, 4, 5]
        copy(server, b"1:2", b"later")
        assert numbers(server, b"later")[0] == [1, 2]
        server.stop()
        # What a snapshot brings back: the messages that came since are gone, and so is what was counted.
        for row in session.execute(f"SELECT mailboxid, uid, imapuid FROM {table}").all():
            if row.mailboxid != kept.mailboxid or (row.uid > 0 and (row.imapuid or 0) > 2):
                session.execute(f"DELETE FROM {table} WHERE mailboxid = %s AND uid = %s", (row.mailboxid, row.uid))
        assert session.execute(f"UPDATE {table} SET modseq = %s, imapuid = %s, internaldate = %s, save_date = %s "
                               f"WHERE mailboxid = %s AND {own} IF EXISTS",
                               (kept.modseq, kept.imapuid, kept.internaldate, kept.save_date, kept.mailboxid)).was_applied  # fmt: skip
        # A floor that was raised between the snapshots of two nodes (store/cluster/list_floor.h), over a message that is back.
        now = int(time.time() * 1e6)
        floor = struct.pack(">4Q", now // 1000, (now - 1577836800 * 10**6) << 12, 0, 0)
        session.execute(f"INSERT INTO {settings['cassandra']['keyspace']}.pop3floor (mailboxid, listed) VALUES (%s, %s) USING TIMESTAMP %s",
                        (kept.mailboxid, floor, now - 120 * 10**6))  # fmt: skip
        said = server.cli("schema", "restored").stdout.decode()
        assert re.search(r"^raised the UID and MODSEQ counters of 2 mailboxes", said, re.M), said
        server.start()
        deliver(server, 1)
        now, highest = numbers(server)
        assert now[:2] == [1, 2] and len(now) == 3 and now[2] > 5
        assert highest > modseq
        copy(server, b"1", b"later")
        assert numbers(server, b"later")[0][0] > 2


def test_without_counters_there_is_nothing_to_do(make_keyspace):
    with Server(make_keyspace(profile="lwt-free")) as server:
        assert b"has no counters to raise" in server.cli("schema", "restored").stdout


def test_an_empty_table_is_named_and_nothing_is_changed(make_keyspace, session):
    """Each table is left out of the restore in turn. The manual's repairs then rebuild those that they can."""
    settings = make_keyspace(profile="lwt")
    keyspace = settings["cassandra"]["keyspace"]

    def rows(table):
        return sorted(row[0] for row in session.execute(f"SELECT JSON * FROM {keyspace}.{table}"))

    with Server(settings) as server:
        server.domain_add("example.org")
        server.user_add(USER, "secret")
        deliver(server, 2)
        server.cli("mailbox", "create", USER, "Work")
        copy(server, b"1", b"Work")
        server.stop()
        unchanged = rows("settings"), rows("messageCounter")
        for table in "domains user mailbox imapUidTable messageIdTable messageCounter modseq content mailboxPathV3".split():
            saved = rows(table)
            session.execute(f"TRUNCATE {keyspace}.{table}", timeout=120)
            refused = server.cli("schema", "restored", check=False)
            assert refused.returncode == 65 and b"--force" in refused.stderr
            assert re.findall(r"table (\w+) is empty", refused.stdout.decode()) == [table]
            for row in saved:
                session.execute(f"INSERT INTO {keyspace}.{table} JSON %s DEFAULT UNSET", [row])
        assert (rows("settings"), rows("messageCounter")) == unchanged

        [first, *repairs] = manual_scripts("Repairing the restored keyspace", "procedures.md")[0].splitlines()
        script = "\n".join([f"{first} --force", *(f"{line} --wait 0" for line in repairs), first])
        for table in "mailboxPathV3", "mailbox", "messageIdTable":
            session.execute(f"TRUNCATE {keyspace}.{table}", timeout=120)
            run_script(script, {"posthouse": [server.binary]}, CONFIG=server.config_path)
        server.start()
        assert (numbers(server)[0], numbers(server, b"Work")[0]) == ([1, 2], [1])


def test_a_command_needs_no_data_directory(make_keyspace):
    with contextlib.closing(Server(make_keyspace(profile="lwt"))) as server:
        server.data_dir.rmdir()
        assert server.cli("user", "list").stdout == b""
