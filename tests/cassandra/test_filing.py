# SPDX-License-Identifier: Apache-2.0
"""Sieve actions and Junk filing on every kind of keyspace."""

import json

import pytest
from one_node import DOMAIN
from test_budgets import Costs

from support import filing
from support.posthouse import Server


@pytest.mark.parametrize("kind", [
    "deferred own", *(pytest.param(kind, marks=pytest.mark.long) for kind in ("lwt-free own", "lwt own", "lwt shared"))])  # fmt: skip
def test_filing(make_keyspace, kind):
    profile, owner = kind.split()
    settings = make_keyspace(profile=profile, shared_with_james=owner == "shared")
    with Server({**settings, **filing.SETTINGS}, listeners=filing.LISTENERS) as server:
        server.domain_add(DOMAIN)
        for check in filing.CHECKS:
            check(server)

        user = filing.User(server, 'if not duplicate { fileinto :create "New"; vacation "Away."; }')
        with Costs(server).of() as cost:
            user.receive("first", "Message-ID: <first@example.net>")
            user.receive("spam", "Message-ID: <first@example.net>", filing.SPAM)
        statements = json.loads(server.cli("--json", "schema", "statements").stdout)
        conditional = [one["name"] for one in statements if one["role"] == "CONDITIONAL" and one["statement"] in cost.names]
        assert not conditional or profile == "lwt"
        assert user.filed() == [("Junk", "spam"), ("New", "first")]
