# SPDX-License-Identifier: Apache-2.0
"""Deleted messages that come back, and what happened to each, where several servers have the store."""

import json

import pytest
from one_node import DOMAIN

from support.account import Account
from support.posthouse import Server

MAILS = [f"From: bob@example.net\r\nSubject: {subject}\r\n\r\nText.\r\n".encode() for subject in ("tea", "milk", "sugar")]


@pytest.fixture(scope="module", params=["lwt-free", "lwt"])
def two(request, make_keyspace):
    """Two servers on one keyspace, which keep what is deleted."""
    settings = {**make_keyspace(profile=request.param), "vault": {"days": 30}, "history": {"days": 3}}
    with Server(settings) as first, Server(settings) as second:
        first.domain_add(DOMAIN)
        yield first, second


@pytest.fixture
def owner(two, request):
    account = Account(two[0], f"{request.node.originalname[5:25]}@{DOMAIN}", "correct-horse-battery")
    two[0].user_add(account.user, account.password)
    return account


def said(server, *words):
    return json.loads(server.cli("--json", *words).stdout)


def test_what_pop3_deleted_is_restored_by_another_server(two, owner):
    owner.deliver(*MAILS)
    before = said(two[0], "message", "list", owner.user)
    with owner.pop3() as client:
        for number in range(1, 4):
            client.dele(number)
    assert said(two[0], "message", "list", owner.user) == []
    found = said(two[1], "deleted", "list", owner.user)
    assert sorted(item["subject"] for item in found) == ["milk", "sugar", "tea"]
    assert {item["id"] for item in found} == {item["id"] for item in before}
    [tea] = said(two[1], "deleted", "list", owner.user, "tea")

    assert said(two[1], "deleted", "restore", owner.user, tea["id"]) == {"restored": 1}
    assert [item["id"] for item in said(two[0], "message", "list", owner.user)] == [tea["id"]]
    owner.assert_holds(MAILS[0])
    assert said(two[0], "deleted", "purge", owner.user, "--yes", "--days", "0") == {"deleted": 2}
    assert said(two[1], "deleted", "list", owner.user) == []
    owner.assert_holds(MAILS[0])


def test_each_server_tells_what_it_did(two, owner):
    owner.deliver(MAILS[0])
    [message] = said(two[0], "message", "list", owner.user)
    two[1].cli("message", "delete", owner.user, message["id"])

    def events(server):
        return [item["event"] for item in said(server, "history", owner.user, message["id"])]

    assert events(two[0]) == ["stored", "is in the vault, deleted from"]
    assert events(two[1]) == ["deleted", "is in the vault, deleted from"]


def test_the_size_limit_purges_the_oldest_messages(make_keyspace):
    quota = {"messages": 1, "warnings": []}
    with Server({**make_keyspace(profile="lwt"), "vault": {"days": 30, "quota_percent": 200}, "quota": quota}) as server:
        account = Account(server, f"limited@{DOMAIN}", "correct-horse-battery")
        server.domain_add(DOMAIN)
        server.user_add(account.user, account.password)
        for mail in MAILS:
            account.deliver(mail)
            with account.pop3() as client:
                client.dele(1)
        kept = json.loads(server.cli("--json", "deleted", "list", account.user).stdout)
        assert sorted(item["subject"] for item in kept) == ["milk", "sugar"]
