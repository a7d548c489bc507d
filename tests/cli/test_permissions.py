# SPDX-License-Identifier: Apache-2.0
"""Scopes and domains of tokens, as the operations declare them."""

import pytest
from test_api import Api, token

from conftest import SETTINGS, Store

LISTENERS = [{"protocol": "admin", "address": "127.0.0.1:0", "tls": "none"}]


@pytest.fixture
def server():
    with Store(settings=SETTINGS, listeners=LISTENERS) as running:
        for domain in ("one.example", "two.example"):
            running.domain_add(domain)
            running.user_add(f"ann@{domain}", "correct-horse-battery")
        yield running


def test_a_token_is_limited_to_its_domains(server):
    secret = server.cli("token", "create", "one", "--scope", "all", "--domain", "ONE.example").stdout.decode().strip()
    api = Api(server, secret)
    assert api.ask("GET", "/domains") == (200, ["one.example"])
    assert api.ask("PUT", "/users/ann@One.Example/suspended")[0] == 204
    refusals = [api.ask("PUT", f"/users/{user}/suspended") for user in ("ann@two.example", "nobody@two.example", "all")]
    assert refusals[0][0] == 403 and refusals == [refusals[0]] * 3
    assert api.ask("POST", "/servers/reload")[0] == 403
    session = api.ask("GET", "/session")[1]
    assert session["domains"] == ["one.example"] and "user show" in session["operations"] and "reload" not in session["operations"]


def test_a_task_needs_the_scope_of_its_operation(server):
    api = Api(server, token(server, "tasks", "server"))
    assert api.ask("POST", "/tasks?task=deleted%20purge")[0] == 403
    assert api.ask("POST", "/tasks?task=check")[0] == 201
