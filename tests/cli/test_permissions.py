# SPDX-License-Identifier: Apache-2.0
"""Scopes and domains of tokens, as the operations declare them."""

import pathlib

import pytest

from conftest import SETTINGS, Store
from support import declarations, delegation, logins
from support.delegation import client

LISTENERS = [{"protocol": "admin", "address": "127.0.0.1:0", "tls": "none"}]
ANN = "ann@one.example"
PASSWORD = {"password": "correct-horse-battery"}
RELEASED_SCOPES = ("metrics", "read", "accounts", "mail", "server")


@pytest.fixture
def server():
    with Store(settings={**SETTINGS, **delegation.SETTINGS}, listeners=LISTENERS) as running:
        for domain in ("one.example", "two.example"):
            running.domain_add(domain)
            running.user_add(f"ann@{domain}", PASSWORD["password"])
        yield running


def test_a_token_is_limited_to_its_domains(server):
    api = client(server, "one", domains=["ONE.example"])
    assert api.get("/domains") == ["one.example"]
    assert api.status("PUT", "/users/ann@One.Example/suspended") == 204
    refusals = [api.send("PUT", f"/users/{user}/suspended") for user in ("ann@two.example", "nobody@two.example", "all", "one.example")]
    assert refusals[0][0] == 403 and refusals == [refusals[0]] * 4
    assert api.status("POST", "/servers/reload") == 403
    assert api.get("/healthcheck").keys() == {"status"}
    session = api.get("/session")
    assert session["domains"] == ["one.example"] and "user show" in session["operations"] and "reload" not in session["operations"]


def test_user_details_follow_the_grant(server):
    limited = client(server, "one", "read", ["one.example"])
    assert limited.get("/userDetails") == server.json("user", "list", "--long", "one.example")
    assert limited.get(f"/userDetails?after={ANN}") == []
    assert limited.status("GET", "/userDetails?domain=two.example") == 403
    table = declarations.operations()
    assert table["user details"].scopes == table["user show"].scopes == table["quota show"].scopes
    assert client(server, "mail", "mail").status("GET", "/userDetails") == 403


def test_lockouts_of_other_domains_are_hidden():
    auth = {"failures": 3, "failing_users_per_address": 5, "failure_delay_ms": 0, "plaintext_networks": ["127.0.0.0/8"]}
    settings = {"auth": SETTINGS["auth"] | auth}
    with Store(settings=settings, listeners=logins.listeners("admin")) as server:
        for domain in ("one.example", "two.example"):
            server.domain_add(domain)
            server.user_add(f"ann@{domain}", PASSWORD["password"])
            for _ in range(3):
                logins.with_password(server, "imap", f"ann@{domain}", "wrong")
        api = client(server, "one", domains=["one.example"])
        assert {one["user"] for one in api.get("/servers/lockouts")} == {ANN}
        assert api.status("DELETE", f"/servers/lockouts/{ANN}") == 204
        assert {one["user"] for one in server.json("lockout", "list")} - {""} == {"ann@two.example"}


def test_a_token_loses_a_removed_domain(server):
    server.domain_add("three.example")
    both = client(server, "both", "read", ["one.example,three.example", "two.example", "one.example"])
    only = client(server, "only", "read", ["three.example"])
    assert {one["name"]: (one["scopes"], one["domains"]) for one in server.json("token", "list")} == {
        "both": ("read", "one.example three.example two.example"), "only": ("read", "three.example")}
    server.cli("domain", "remove", "three.example")
    server.domain_add("three.example")
    assert both.get("/domains") == ["one.example", "two.example"]
    assert both.get(f"/users?after={ANN}") == [{"username": "ann@two.example"}]
    assert only.status("GET", "/domains") == 401


def test_released_tokens_keep_their_routes(server):
    lines = pathlib.Path(__file__).with_name("released_scopes.txt").read_text().splitlines()[1:]
    released = {line.rsplit(" ", 1)[0]: set(line.rsplit(" ", 1)[1].split(",")) for line in lines}
    routes = {str(route): route for route in delegation.routes()}
    clients = {scope: client(server, scope, scope) for scope in RELEASED_SCOPES}
    values = delegation.values_of("one.example", "some")

    def passing(method, path, body=None):
        found = set()
        for scope, api in clients.items():
            clients["accounts"].send("PUT", f"/users/{values['user']}", PASSWORD)
            found |= set() if "scopes do not allow" in api.send(method, path, body)[1] else {scope}
        return found

    assert {name: passing(*delegation.request_of(routes[name], values)) for name in released} == released
    for action in ("hold", "release"):
        assert passing("POST", f"/mailQueues/outgoing/mails?action={action}") == {"mail"}
    for query in ("task=reIndex", "task=subscribeAll", "action=import&from=folder"):
        assert passing("POST", f"/users/{ANN}/mailboxes?{query}") == {"mail"}
    for task in ("check", "index%20rebuild", "task%20forget", "recompute-counters", "denormalize-metadata", "remove-orphaned-content"):
        assert passing("POST", f"/tasks?task={task}") == {"server"}
    assert passing("POST", "/mailboxes?task=reIndex") == {"server"}


def test_a_task_needs_the_scope_of_its_operation(server):
    """This is the one right that a released token has lost."""
    assert client(server, "tasks", "server").status("POST", "/tasks?task=deleted%20purge") == 403
    assert client(server, "both", "server,mail").status("POST", "/tasks?task=deleted%20purge") == 201


def test_the_operations_of_each_role(server):
    table = declarations.operations()
    administrator, auditor, helpdesk, compliance = (
        set(client(server, scopes, scopes).get("/session")["operations"]) for scopes in ("all", "read", "read,helpdesk", "read,compliance"))

    def reading(names):
        return {name for name in names if "READS" in table[name].flags}

    def changing(names):
        return {name for name in names if not {"READS", "EXEMPT"} & table[name].flags}

    assert auditor < helpdesk < administrator and auditor < compliance < administrator
    assert changing(auditor) == set()
    assert reading(auditor) == reading(helpdesk) == {"message list", "sieve get"}  # ids and sizes; filters
    assert {name for name in changing(helpdesk) if not name.startswith(("second-factor ", "support "))} == {
        "user passwd", "user suspend", "user resume", "user lockdown", "user revoke-tokens", "app-password revoke", "lockout clear",
        "user invite", "deleted restore", "vacation set", "vacation end", "queue retry"}
    assert changing(compliance) == {"hold add", "hold remove", "retention set", "retention remove", "retention apply"}
    assert reading(compliance) >= {"search account", "account export", "message show", "deleted list"}


def test_the_help_desk_works_without_reading_mail(server):
    server.deliver(b"Subject: diagnosis\r\n\r\nPrivate.\r\n", ANN)
    [message] = server.json("message", "list", ANN)
    server.cli("mailbox", "clear", ANN, "INBOX", "--yes")
    api = client(server, "desk", "read,helpdesk", ["one.example"])
    assert api.status("PUT", f"/users/{ANN}?force", {"password": "another-long-password"}) == 204
    assert api.status("PUT", "/users/new@one.example?force", PASSWORD) == 403
    assert api.status("GET", f"/deletedMessages/users/{ANN}") == 403
    assert api.status("POST", f"/deletedMessages/users/{ANN}/messages", {"criteria": []}) == 403
    task = api.finish(api.send("POST", f"/deletedMessages/users/{ANN}?action=restore", {"criteria": []}))
    assert task["status"] == "completed" and "diagnosis" not in str(task)
    assert api.status("GET", f"/users/{ANN}/mailboxes/INBOX/messages/{message['id']}") == 403
    assert api.status("POST", "/mailQueues/outgoing/mails?action=release&user=" + ANN) == 403


def test_nobody_takes_over_a_wider_administrator(server):
    server.cli("admin", "add", ANN, "--role", "helpdesk", "--domain", "one.example,two.example")
    narrower = [client(server, "one", "all", ["one.example"]), client(server, "accounts", "accounts")]
    requests = [
        ("PUT", f"/users/{ANN.upper()}?force", PASSWORD), ("POST", f"/users/{ANN}/app-passwords", {"name": "phone"}),
        ("PUT", f"/users/{ANN}/login", {"oidcSubject": "me"}), ("PUT", f"/sieve/{ANN}/scripts/main", b"keep;"),
        ("PUT", f"/address/forwards/{ANN}/targets/bob@one.example", None), ("PUT", f"/users/{ANN}/suspended", None),
        ("PUT", f"/policy/send-as/%3C{ANN}%3E/bob@one.example", None), ("POST", f"/users/{ANN}/lockdown", None),
        ("POST", f"/users/{ANN}/rename/anna@one.example", None), ("DELETE", f"/users/{ANN}", None)]  # fmt: skip
    server.user_add("bob@one.example", PASSWORD["password"])
    for api in narrower:
        assert [api.status(*request) for request in requests] == [403] * len(requests)
    assert client(server, "equal", "read,helpdesk", ["two.example", "one.example"]).status(*requests[0]) == 204
    assert narrower[1].status("PUT", "/domains/one.example/suspended") == 403
    assert narrower[1].status("POST", "/domains/one.example/removal", {"with-users": True}) == 403
    assert narrower[1].status("PUT", "/domains/two.example/suspended") == 200
    host = client(server, "host")
    server.cli("admin", "add", ANN, "--role", "administrator", "--domain", "one.example")
    assert host.status(*requests[1]) == 201
    server.cli("admin", "add", ANN, "--role", "administrator")  # who can give roles, which no token can
    assert host.status(*requests[0]) == 403


def test_the_api_document_has_the_scopes(server):
    paths = client(server, "any").get("/openapi.json")["paths"]
    assert paths["/users/{user}/suspended"]["put"]["security"] == [{"token": ["accounts"]}, {"token": ["helpdesk"]}]
    assert paths["/domains/{domain}"]["put"]["description"] == "Needs the scope accounts, for all domains."
    for route in delegation.routes():
        assert route.path == "/mirror" or paths[route.path][route.method.lower()]["security"], route
