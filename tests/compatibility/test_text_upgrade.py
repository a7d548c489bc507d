# SPDX-License-Identifier: Apache-2.0
"""What 0.2.0 indexed, previewed, threaded and named stays right after an upgrade, and becomes better."""

import contextlib
import json
import unicodedata

import pytest
import stores
from scenario import ALICE, PASSWORD, connect_jmap
from support.account import Account
from support.imap import Client
from support.posthouse import BINARY
from support.releases import THIRD, release_binary
from upgrading import upgrade

pytestmark = pytest.mark.long

ON_CASSANDRA = ("deferred", "lwt")
NEWSLETTER = 'Message-ID: <1@x>\r\nSubject: Plan\r\nContent-Type: text/html\r\n\r\n<td a="1"">Jérôme\r\n saves\r\n'.encode()
REPLY = "References: <1@x>\r\nSubject: 回复：Plan\r\n\r\nYes\r\n".encode()
FOLDERS = [unicodedata.normalize(form, name).encode() for form, name in (("NFC", "Café"), ("NFD", "Café"), ("NFD", "Büro"))]


def emails(server):
    with connect_jmap(server, ALICE) as jmap:
        ids = jmap.call("Email/query")["ids"]
        return {one["id"]: one for one in jmap.call("Email/get", ids=ids, properties=["threadId", "preview"])["list"]}


@contextlib.contextmanager
def imap_of(server):
    with Client(server.address("imap"), ALICE, PASSWORD) as imap:
        imap.command(b"ENABLE UTF8=ACCEPT")
        imap.select(b"INBOX")
        yield imap


def start_release(stack, engine, directory):
    settings = {"store": {"encryption_key_file": str(directory / "key")}} if engine == "encrypted" else {}
    if engine in ON_CASSANDRA:
        cassandra = stack.enter_context(stores.connect_cassandra())
        settings = cassandra.settings(engine, cassandra.new_keyspace_name())
    server = stack.enter_context(contextlib.closing(stores.Site(settings, release_binary(THIRD))))
    del server.config["problems"]  # 0.2.0 has no such section
    server.write_config()
    if engine == "encrypted":
        server.cli("key", "generate", directory / "key")
    if engine in ON_CASSANDRA:
        server.cli("schema", "create", "--replication", f"{stores.DATACENTER}=1", timeout=600)
    server.start().domain_add("example.org")
    return server


@pytest.mark.parametrize("engine", ["sqlite", "encrypted", *ON_CASSANDRA])
def test_a_store_of_0_2_0(engine, tmp_path):
    with contextlib.ExitStack() as stack:
        server = start_release(stack, engine, tmp_path)
        for user in (ALICE, "Ülla@example.org", "ülla@example.org"):
            server.user_add(user, PASSWORD)
        Account(server, ALICE, PASSWORD).deliver(NEWSLETTER, REPLY)
        with imap_of(server) as imap:
            for number, folder in enumerate(FOLDERS):
                imap.command(b'CREATE "%s"' % folder)
                for _ in range(number):
                    imap.append(b'"%s"' % folder, b"Subject: filed\r\n\r\nx\r\n")
            server.cli("index", "rebuild", timeout=300)
            assert imap.search(b'SEARCH BODY "saves"') == []
        before = emails(server)
        server.stop()

        server.binary = BINARY
        upgrade(server).start()
        with imap_of(server) as imap:
            assert imap.search(b'SEARCH BODY "jerome saves"') == [1]
            assert "Jérôme saves" in [one["preview"] for one in emails(server).values()]
            for folder, count in zip([*FOLDERS, "Büro".encode()], (0, 1, 2, 2), strict=True):
                imap.select(b'"%s"' % folder)
                assert len(imap.mailbox.uids()) == count
        with imap_of(server) as imap:
            imap.command(b"FETCH 1 PREVIEW")
            assert imap.fetched[0][1][b"PREVIEW"].decode() == "Jérôme saves"

        Account(server, ALICE, PASSWORD).deliver(REPLY)
        after = emails(server)
        [new] = after.keys() - before.keys()
        assert all(after[key]["threadId"] == one["threadId"] for key, one in before.items())
        assert after[new]["threadId"] == next(one["threadId"] for one in after.values() if one["preview"] == "Jérôme saves")

        server.deliver(REPLY, "Ülla@example.org")
        found = server.cli("check", *(["--wait", "1"] if engine in ON_CASSANDRA else []), check=False, timeout=300).stdout.decode()
        assert "address-collision" in found and "mailbox-name-collision" in found and "index" not in found
        shown = [json.loads(server.cli("--json", "user", "show", user).stdout)["user"] for user in ("Ülla@example.org", "ülla@example.org")]
        assert shown == ["Ülla@example.org", "ülla@example.org"]
