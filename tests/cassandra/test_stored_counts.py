# SPDX-License-Identifier: Apache-2.0
"""RCPT with a quota and Mailbox/get read stored counts: their cost does not depend on the size of the account, also on a node that
has just started."""

import json
import smtplib

import pytest
from one_node import DOMAIN
from test_budgets import Costs

from support.account import Account
from support.jmap import Jmap
from support.posthouse import Server

PASSWORD = "correct-horse-battery"
LISTENERS = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": "none"} for protocol in ("lmtp", "jmap")]
COUNTS = ("totalEmails", "unreadEmails", "totalThreads", "unreadThreads")
# Statements that return a row for each message.
SCANS = ("USAGE_", "MESSAGE_ID_", "ALLOTMENT_LIST", "POP3_METADATA_")


def add_account(server, size, directory):
    """Adds a user with SIZE unread messages in threads of two, who has room for one more."""
    account = Account(server, f"size{size}@{DOMAIN}", PASSWORD)
    server.user_add(account.user, PASSWORD)
    mbox = directory / f"{size}.mbox"
    mbox.write_text("".join(f"From a@example.org Mon Jan  1 00:00:00 2024\nSubject: tea\nMessage-ID: <{n}@example.org>\n"
                            f"References: <t{n // 2}@example.org>\n\nCup {n}\n\n" for n in range(size)))  # fmt: skip
    server.cli("import", account.user, str(mbox), "--mailbox", "INBOX", timeout=600)
    server.cli("quota", "set", account.user, "--messages", str(size + 1))
    assert json.loads(server.cli("--json", "quota", "show", account.user, timeout=600).stdout)[0]["messages"] == size
    return account


def rcpt(server, user):
    with smtplib.LMTP(*server.address("lmtp", "none"), timeout=60) as client:
        client.ehlo("client.example.org")
        client.mail("a@example.org")
        return client.rcpt(user)[0]


def inbox_counts(jmap):
    [inbox] = [one for one in jmap.call("Mailbox/get", ids=None)["list"] if one["role"] == "inbox"]
    return tuple(inbox[name] for name in COUNTS)


def reads_of(cost, profile):
    assert not [name for name in cost.names if name.startswith(SCANS)], cost.names
    assert cost.conditional == 0 or profile == "lwt"  # which reads names with SERIAL
    return {name: count for name, count in cost.names.items() if name.startswith(("COUNT_PAGE_GET", "IMAP_UID_"))}


@pytest.mark.parametrize("profile", ["deferred", *(pytest.param(name, marks=pytest.mark.long) for name in ("lwt-free", "lwt"))])
def test_costs_do_not_grow_with_the_account(make_keyspace, session, tmp_path, profile):
    settings = make_keyspace(profile=profile)
    with Server(settings, listeners=LISTENERS) as server:
        server.domain_add(DOMAIN)
        users = {size: add_account(server, size, tmp_path).user for size in (30, 300)}
    found = {}
    with Server(settings, listeners=LISTENERS) as server:
        for size, user in users.items():
            with Costs(server).of() as check:
                assert rcpt(server, user) == 250
            Account(server, user, PASSWORD).deliver(b"Subject: coffee\r\n\r\nMocha\r\n")
            with Jmap(server.address("jmap", "none"), user, PASSWORD) as jmap:
                with Costs(server).of() as get:
                    assert inbox_counts(jmap) == (size + 1, size + 1, size // 2 + 1, size // 2 + 1)
                assert rcpt(server, user) in (452, 552)
                first = jmap.call("Email/query", limit=1)["ids"]
                jmap.call("Email/set", destroy=first)
                assert rcpt(server, user) == 250
            found[size] = (reads_of(check, profile), reads_of(get, profile))
        assert found[30] == found[300]
        for user in users.values():
            server.cli("user", "remove", user, "--yes", timeout=600)
    assert not list(session.execute(f"SELECT page FROM {settings['cassandra']['keyspace']}.countpages"))
