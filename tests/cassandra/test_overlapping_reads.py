# SPDX-License-Identifier: Apache-2.0
"""Imports and the first text search send their reads together, and a search ends with its client. Judged by counts."""

import contextlib
import imaplib
import json

import pytest
from one_node import DATACENTER, DOMAIN
from test_budgets import Costs, figures

from support import cql_relay
from support.account import Account
from support.jmap import Jmap
from support.jmap_index import import_old_mail, message
from support.posthouse import WITH_JMAP, Server
from support.process import until

LONG_CASES = r"shared\]"  # see tests/conftest.py

COUNT = 300


def test_an_import_reads_for_a_batch_at_once(variant, owner, tmp_path):
    for name in ("cur", "new", "tmp"):
        (tmp_path / name).mkdir()
    names = [f"1700000{number:03}.M1P1.host" for number in range(COUNT)]
    for number, name in enumerate(names):
        (tmp_path / "cur" / f"{name}:2,S").write_bytes(message(number, number))
    lines = [f"{number + 1} Pold-{number} :{name}\n" for number, name in enumerate(names)]
    (tmp_path / "dovecot-uidlist").write_text(f"3 V1700000000 N{COUNT + 1}\n" + "".join(lines))
    with Costs(variant.server).of(times=COUNT) as cost:
        variant.server.cli("import", owner.user, tmp_path, timeout=240)
    assert len(set(owner.uidl())) == COUNT
    if not variant.is_shared:
        assert sorted(owner.uidl()) == sorted(f"old-{number}" for number in range(COUNT))
    # Profile lwt gets a MODSEQ for each message by consensus.
    assert cost.rounds < (3.5 if variant.profile == "lwt" else 0.5), str(cost.names)


@pytest.mark.parametrize("variant", ["deferred own", "lwt shared"], indirect=True)
@pytest.mark.parametrize("key", ["BODY", "TEXT"])
def test_the_first_search_reads_bodies_together(variant, owner, key):
    owner.deliver(*[b"Subject: one\r\n\r\nword%d\r\n" % number for number in range(COUNT // 2)])
    with imaplib.IMAP4(*variant.server.address("imap"), timeout=120) as client:
        client.login(owner.user, owner.password)
        client.select()
        blocks = figures(variant.server).names.get("TEXT_BLOCK_PUT", 0)
        with Costs(variant.server).of(times=COUNT // 2) as cost:
            assert client.search(None, key, "word149")[1] == [b"150"]
    # The search starts the indexer, which reads each message too.
    assert cost.rounds < 0.75, str(cost.names)
    if not variant.is_shared:
        assert cost.names["CONTENT_GET"] <= 2, cost.names
        # The server is shared, so the next test would count the indexer's reads.
        until(lambda: figures(variant.server).names.get("TEXT_BLOCK_PUT", 0) > blocks)


def test_a_jmap_search_stops_when_its_client_disconnects(kept_keyspaces, node, session):
    with kept_keyspaces.maker() as make, contextlib.closing(cql_relay.CqlRelay(node, session, DATACENTER)) as relay:
        settings = make() | {"store": {"engine": "cassandra", "text_index": False}}
        settings["cassandra"]["contact_points"] = [f"{relay.address}:{relay.port}"]
        with Server(settings, listeners=WITH_JMAP) as server:
            server.domain_add(DOMAIN)
            account = Account(server, f"ann@{DOMAIN}", "correct-horse-battery")
            server.user_add(account.user, account.password)
            import_old_mail(account, COUNT)
            before = figures(server).names.get("CONTENT_GET", 0)
            relay.per_second = 50
            with Jmap(server.address("jmap", "none"), account.user, account.password) as jmap:
                call = ["Email/query", {"accountId": jmap.account, "filter": {"body": "absent"}}, "0"]
                using = ["urn:ietf:params:jmap:core", "urn:ietf:params:jmap:mail"]
                jmap.connection.request("POST", "/jmap/api", json.dumps({"using": using, "methodCalls": [call]}),
                                        jmap.headers | {"Content-Type": "application/json"})
                until(lambda: figures(server).names.get("CONTENT_GET", 0) > before)
            assert Costs(server).settled().names["CONTENT_GET"] - before < COUNT // 2
