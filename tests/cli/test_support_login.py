# SPDX-License-Identifier: Apache-2.0
"""Support grants, and an administrator's login as a user."""

import datetime
import time

import pytest
from conftest import Store

from support import logins, support_login
from support.logins import DENIED, OK
from support.preload import shift_date
from support.sign_in import Console, enrol
from support.site import is_closed
from support.sso import Tab
from support.support_login import PASSWORD, add_pair, grant, login, session


@pytest.fixture(scope="module")
def server():
    with Store(settings=support_login.SETTINGS, listeners=logins.listeners("admin")) as one:
        one.domain_add("example.org")
        one.domain_add("example.com")
        yield one


@pytest.mark.asan
@pytest.mark.tsan
@pytest.mark.parametrize("check", support_login.CHECKS)
def test_on_one_server(server, check):
    check(server, server)


def test_arguments(store):
    store.domain_add("example.org")
    store.domain_add("example.com")
    user, helper = add_pair(store, "arguments")
    store.user_add("outside@example.com", PASSWORD)
    good = ["--to", helper, "--reason", "a ticket"]
    for words, problem in (
        ([user, *good[:2]], "--reason is required"), ([user, *good[2:]], "--to is required"),
        ([user, *good, "--for", "25h"], "up to 24h"), ([user, *good, "--for", "30"], "a duration"),
        ([user, *good, "--for", "0s"], "a duration"),
        ([user, *good[:3], "two\nlines"], "one line"), (["nobody@example.org", *good], "nobody@example.org"),
        (["outside@example.com", *good], "no role that covers"), ([helper, "--to", user, *good[2:]], "no role that covers"),
        ([helper, *good], "the same account"),
    ):
        result = store.cli("support", "grant", *words, check=False)
        assert result.returncode != 0 and problem in result.stderr.decode(), words
    assert store.json("support", "list") == []
    before = int(time.time())
    until = datetime.datetime.fromisoformat(grant(store, user, helper)["until"]).timestamp()
    assert before + 3600 <= until <= time.time() + 3600
    store.cli("support", "revoke", user, helper)
    assert "no support grant" in store.cli("support", "revoke", user, helper, check=False).stderr.decode()


def test_addresses_with_a_star_are_not_split(server):
    user, helper = add_pair(server, "star*")
    grant(server, user, helper)
    assert logins.with_password(server, "imap", helper, PASSWORD) == OK
    assert logins.with_password(server, "imap", f"{user}*{helper}", PASSWORD) == OK
    for name in (f"{user}*", f"*{helper}", f"star*{helper}", f'"{user}*{helper}"@example.org', f"{user}*{user}*{helper}"):
        assert logins.with_password(server, "imap", name, PASSWORD) == DENIED, name


def test_limits_and_suspension(server):
    user, helper = add_pair(server, "limits")
    grant(server, user, helper)
    server.cli("user", "set", user, "--protocols", "imap,pop3", "--networks", "192.0.2.0/24")
    server.cli("user", "set", helper, "--protocols", "imap,managesieve")
    assert [login(server, user, helper, protocol=one) for one in support_login.PROTOCOLS] == [OK, DENIED, DENIED]
    server.cli("user", "suspend", user)
    assert login(server, user, helper) == DENIED


def test_a_second_factor_needs_an_app_password(server):
    user, helper = add_pair(server, "app")
    grant(server, user, helper)
    enrol(Console(server).sign_in(helper), "/session/second-factor")
    assert login(server, user, helper) == DENIED
    own, users = (server.json("app-password", "create", name, "desk")["password"] for name in (helper, user))
    assert login(server, user, helper, users) == DENIED
    with session(server, user, helper, own) as one:
        server.cli("app-password", "revoke", helper, "desk")
        assert is_closed(one)


def test_a_required_second_factor_applies():
    settings = {**support_login.SETTINGS, "console": {"require_second_factor": True}}
    with Store(settings=settings, listeners=logins.listeners("admin")) as server:
        server.domain_add("example.org")
        user, helper = add_pair(server, "required")
        grant(server, user, helper)
        early = server.json("app-password", "create", helper, "early")["password"]
        assert [login(server, user, helper, password) for password in (PASSWORD, early)] == [DENIED] * 2
        assert logins.with_password(server, "imap", helper, PASSWORD) == OK
        enrol(Console(server).sign_in(helper), "/session/second-factor")
        own = server.json("app-password", "create", helper, "desk")["password"]
        with session(server, user, helper, own) as one:
            server.cli("second-factor", "reset", helper)
            assert is_closed(one)
        assert login(server, user, helper, own) == DENIED


def test_the_api(server):
    user, helper = add_pair(server, "api")
    tab, path = Tab(server, "console"), f"users/{user}/support"

    def send(scope, domain, method, path, body=None):
        token = server.json("token", "create", f"t{time.monotonic_ns()}", "--scope", scope, "--domain", domain)["token"]
        return tab.send(method, path, body, {"Authorization": f"Bearer {token}"})

    body = {"to": helper, "for": "5m", "reason": "a ticket"}
    for scope, domain in (("accounts", "example.org"), ("helpdesk", "example.org"), ("mail", "example.com")):
        assert send(scope, domain, "POST", path, body)[0] == 403
    status, made = send("mail", "example.org", "POST", path, body)
    assert (status, send("read", "example.org", "GET", path)) == (200, (200, [made]))
    assert [send("helpdesk", "example.org", "DELETE", f"{path}/{helper}")[0] for _ in range(2)] == [200, 404]


def test_grants_are_listed_by_their_end_and_go_with_their_administrator(offline):
    offline.domain_add("example.org")
    pairs = [add_pair(offline, name) for name in ("first", "second", "third")]
    for (user, helper), duration in zip(pairs, ("2h", "3h", "1h"), strict=True):
        grant(offline, user, helper, "--for", duration)
    assert [one["user"] for one in offline.json("support", "list")] == [pairs[2][0], pairs[0][0], pairs[1][0]]
    offline.user_remove(pairs[0][1])
    assert add_pair(offline, "first-help")[0] == pairs[0][1]
    assert [one["user"] for one in offline.json("support", "list")] == [pairs[2][0], pairs[1][0]]
    shift_date(offline, 1)
    assert offline.json("support", "list") == []
