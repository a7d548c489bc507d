# SPDX-License-Identifier: Apache-2.0
"""Phones are told of what any server did with the store, and once."""

import pytest
from one_node import DOMAIN

from support.account import Account
from support.jmap import Jmap
from support.posthouse import Server
from support.push_service import PushService, call, subscribe, vapid_claims, vapid_key, verify

PASSWORD = "correct-horse-battery"
LISTENERS = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": "none"} for protocol in ("lmtp", "jmap")]


@pytest.mark.parametrize("profile", ["lwt-free", pytest.param("lwt", marks=pytest.mark.long)])
def test_what_another_server_did_is_pushed_too(make_keyspace, profile):
    settings = make_keyspace(profile=profile)
    one, other, silent = (Server(settings, listeners=LISTENERS) for _ in range(3))
    for server in one, other:
        server.config["jmap"] = {"push": "any", "push_ca_file": str(one.authority.certificate)}
        server.write_config()
    service = PushService(*one.authority.issue("push.example.org"))
    with one, other, silent:
        one.domain_add(DOMAIN)
        account = Account(one, f"phone@{DOMAIN}", PASSWORD)
        one.user_add(account.user, PASSWORD)
        with Jmap(one.address("jmap", "none"), account.user, account.password) as jmap:
            identifier = subscribe(jmap, service.url("phone"), types=["Email"])
            verify(jmap, service, identifier)
            _, header, change = service.next()
            assert change["@type"] == "StateChange"
            with Jmap(other.address("jmap", "none"), account.user, account.password) as elsewhere:
                vapid_claims(service, header, vapid_key(elsewhere))
            # Of one that pushes nothing, as Apache James does not.
            Account(silent, account.user, PASSWORD).deliver(b"Subject: tea\r\n\r\nEarl Grey\r\n")
            jmap.close()  # nobody keeps an idle connection so long
            _, _, change = service.next(patience=100)
            # A long state is told as any other text.
            assert change["changed"][jmap.account]["Email"] in ("changed", jmap.call("Email/get", ids=[])["state"])
            assert call(jmap, "PushSubscription/set", destroy=[identifier])["destroyed"] == [identifier]
    service.close()
    assert service.received.empty()
