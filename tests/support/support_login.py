# SPDX-License-Identifier: Apache-2.0
"""Checks of support's login as a user that hold on both engines. Each takes two servers of one store, which on SQLite are the same.
Commands go to the first, and logins to the second."""

import contextlib

from support import logins
from support.logins import DENIED, OK
from support.process import until
from support.self_service import PASSWORD, cli
from support.site import is_closed, is_open

PROTOCOLS = ["imap", "pop3", "managesieve"]
SETTINGS = {"auth": {"argon2_memory_kib": 64, "argon2_passes": 1, "failures_before_delay": 10000, "failures": 10000},
            "self_service": {"serve_page": True}}


def add_pair(server, name):
    user, helper = f"{name}@example.org", f"{name}-help@example.org"
    server.user_add(user, "the password of the user")
    server.user_add(helper, PASSWORD)
    server.cli("admin", "add", helper, "--role", "helpdesk", "--domain", "example.org")
    return user, helper


def grant(server, user, helper, *words):
    return cli(server, "support", "grant", user, "--to", helper, "--reason", "ticket 7", *words)


def login(server, user, helper, password=PASSWORD, protocol="imap"):
    with logins.session(server, protocol) as one:
        one.begin("PLAIN", f"{user}\0{helper}\0{password}")
        return one.outcome()


@contextlib.contextmanager
def session(server, user, helper, password=PASSWORD):
    until(lambda: login(server, user, helper, password) == OK)
    with logins.session(server, "imap") as one:
        one.send(f'a LOGIN "{user}*{helper}" "{password}"')
        assert one.read().startswith("a OK")
        yield one


def check_logins(first, second):
    user, helper = add_pair(first, "logins")
    other, other_helper = add_pair(first, "logins-other")
    assert login(second, user, helper) == DENIED
    grant(first, user, helper)
    until(lambda: login(second, user, helper) == OK)
    for protocol in logins.PROTOCOLS:
        wanted = OK if protocol in PROTOCOLS else DENIED
        assert logins.with_password(second, protocol, f"{user.upper()}*{helper}", PASSWORD) == wanted, protocol
        assert protocol == "jmap" or login(second, user, helper, protocol=protocol) == wanted, protocol
    assert login(second, user, helper, "the password of the user") == DENIED
    assert [login(second, *pair) for pair in ((other, helper), (user, other_helper), ("nobody@example.org", helper))] == [DENIED] * 3
    assert logins.with_password(second, "imap", user, PASSWORD) == DENIED


def check_records(first, second):
    user, helper = add_pair(first, "records")
    first.deliver(b"Subject: tea\r\n\r\n", user)
    made = grant(first, user, helper, "--for", "30m")
    assert cli(second, "support", "list", user) == [made]
    assert cli(second, "user", "show", user)["support_grants"] == [{"to": helper, "until": made["until"], "reason": "ticket 7"}]
    with session(second, user, helper) as one:
        assert helper in [item.get("support") for item in cli(second, "connection", "list", user)]
        for line in ("b SELECT INBOX", r"c STORE 1 +FLAGS (\Deleted)", "d EXPUNGE"):
            one.send(line)
        while not one.read().startswith("d OK"):
            pass
    assert until(lambda: [item for item in cli(second, "history", user) if item.get("credential") == f"support:{helper}"])
    assert {item["credential"] for item in second.events("login") if item["user"] == user} == {f"support:{helper}"}
    assert [item["credential"] for item in cli(second, "user", "logins", user)] == [f"support:{helper}"]
    records = cli(first, "audit", "--user", user, "--operation", "support")
    assert [(item["actor"], item["via"]) for item in records if item["operation"] == "support login"] == [(f"admin:{helper}", "imap")] * 2
    assert [item["arguments"] for item in records if item["operation"] == "support grant"] == [
        {"user": user, "to": helper, "for": "30m", "reason": "ticket 7"}]
    assert [cli(second, "user", "show", name)["last_login"] is None for name in (user, helper)] == [True, False]


def check_endings(first, second):
    first.cli("domain", "add", "endings.example")
    for number, end in enumerate((
        lambda user, helper: first.cli("support", "revoke", user, helper),
        lambda user, helper: grant(first, user, helper, "--for", "1s"),
        lambda _, helper: first.cli("admin", "remove", helper),
        lambda _, helper: first.cli("admin", "add", helper, "--role", "helpdesk", "--domain", "endings.example"),
        lambda _, helper: first.cli("user", "suspend", helper),
        lambda _, helper: first.user_passwd(helper, "another password"),
    )):
        user, helper = add_pair(first, f"endings{number}")
        grant(first, user, helper)
        with session(second, user, helper) as one, logins.session(second, "imap") as own:
            own.begin("PLAIN", f"\0{user}\0the password of the user")
            assert own.outcome() == OK
            end(user, helper)
            assert is_closed(one) and is_open(own), number
        assert login(second, user, helper) == DENIED, number


def check_a_later_role_revives_no_grant(first, second):
    first.cli("domain", "add", "later.example")
    user, helper = add_pair(first, "later")
    for words in (["remove", helper], ["add", helper, "--role", "helpdesk", "--domain", "later.example"]):
        made = grant(first, user, helper)
        first.cli("admin", "add", helper, "--role", "auditor")
        assert cli(second, "support", "list", user) == [made]
        first.cli("admin", *words)
        assert cli(second, "support", "list", user) == []
        first.cli("admin", "add", helper, "--role", "helpdesk", "--domain", "example.org")
        assert cli(second, "support", "list", user) == [] and login(second, user, helper) == DENIED


def check_renames(first, second):
    user, helper = add_pair(first, "renames")
    grant(first, user, helper)
    with session(second, user, helper) as one:
        first.cli("user", "rename", helper, f"new-{helper}", "--no-alias")
        assert is_closed(one)
    first.cli("user", "rename", user, f"new-{user}", "--no-alias")
    add_pair(first, "renames")
    until(lambda: login(second, f"new-{user}", f"new-{helper}") == OK)
    assert [login(second, *pair) for pair in ((user, helper), (user, f"new-{helper}"), (f"new-{user}", helper))] == [DENIED] * 3
    assert [item["to"] for item in cli(second, "support", "list", f"new-{user}")] == [f"new-{helper}"]
    first.cli("user", "lockdown", f"new-{helper}")
    assert cli(second, "support", "list", f"new-{user}") == []


CHECKS = [check_logins, check_records, check_endings, check_a_later_role_revives_no_grant, check_renames]
