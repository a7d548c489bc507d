# SPDX-License-Identifier: Apache-2.0
"""`mailboxes.defaults` on Cassandra: no conditional write, and the same result from every server."""

import json

import pytest
from one_node import DOMAIN
from test_budgets import Costs

from support import defaults
from support.account import Account
from support.posthouse import Server

pytestmark = pytest.mark.founding


def add_account(server, name):
    account = Account(server, f"{name}@{DOMAIN}", "correct-horse-battery")
    server.user_add(account.user, account.password)
    return account


@pytest.mark.parametrize("kind", [
    "deferred own", *(pytest.param(kind, marks=pytest.mark.long) for kind in ("lwt own", "lwt shared", "lwt-free own"))])  # fmt: skip
def test_default_mailboxes(make_keyspace, session, kind):
    profile, owner = kind.split()
    settings = {**make_keyspace(profile=profile, shared_with_james=owner == "shared"), "mailboxes": {"defaults": defaults.DEFAULTS}}
    has_imap = profile != "lwt-free"
    listeners = [one for one in defaults.LISTENERS if has_imap or one["protocol"] != "imap"]
    with Server(settings, listeners=listeners) as server:
        server.domain_add(DOMAIN)
        account = add_account(server, "first")
        with Costs(server).of() as cost:
            defaults.check_first_jmap_request(account)
        statements = json.loads(server.cli("--json", "schema", "statements").stdout)
        assert not [one["name"] for one in statements if one["role"] == "CONDITIONAL" and one["statement"] in cost.names]
        assert cost.conditional == 0 or profile == "lwt", cost.names  # in lwt, SERIAL reads count too
        if not has_imap:
            return

        # A datacenter that has not received any of these rows yet writes the same ones.
        first = defaults.identities(account)
        keyspace = settings["cassandra"]["keyspace"]
        session.execute(f"DELETE FROM {keyspace}.mailboxPathV3 WHERE namespace = '#private' AND user = %s", [account.user])
        for table, key in (("annotation", "mailboxid"), ("mailbox", "id")):
            for row in list(session.execute(f"SELECT DISTINCT {key} FROM {keyspace}.{table}")):
                session.execute(f"DELETE FROM {keyspace}.{table} WHERE {key} = %s", [row[0]])
        with Server(settings, listeners=listeners) as other:
            assert defaults.identities(account, other) == first
            defaults.check_concurrent_first_logins(add_account(server, "many"), [server, other] * 2)
        defaults.check_changes_by_the_user_stay(add_account(server, "tidy"))
        defaults.check_a_later_account_of_the_same_name_starts_over(add_account(server, "again"))
        assert server.events("default-mailboxes-failed") == []
