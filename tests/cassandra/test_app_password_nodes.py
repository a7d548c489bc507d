# SPDX-License-Identifier: Apache-2.0
"""App passwords are in the keyspace, so creating and revoking one takes effect on every node."""

import json

from one_node import DOMAIN

from support.logins import DENIED, OK, listeners, with_password
from support.posthouse import Server

USER, PASSWORD = f"alice@{DOMAIN}", "correct-horse-battery"
LISTENERS = [one for one in listeners() if one["protocol"] in ("pop3", "submission")]


def create(server):
    return server.cli("app-password", "create", USER, "phone", "--protocols", "pop3").stdout.decode().strip()


def listed(server):
    return json.loads(server.cli("--json", "app-password", "list", USER).stdout)


def test_two_nodes(make_keyspace):
    settings = make_keyspace()
    with Server(settings, LISTENERS) as first, Server(settings, LISTENERS) as second:
        first.domain_add(DOMAIN)
        first.user_add(USER, PASSWORD)
        password = create(first)
        assert [with_password(second, protocol, USER, password) for protocol in ("pop3", "submission")] == [OK, DENIED]
        assert listed(first)[0]["last_used"] != "never"
        first.cli("app-password", "revoke", USER, "phone")
        assert with_password(second, "pop3", USER, password) == DENIED
        create(second)
        assert listed(first)[0]["last_used"] == "never"
        first.user_remove(USER)
        first.user_add(USER, PASSWORD)
        assert listed(second) == []
