# SPDX-License-Identifier: Apache-2.0
"""The audit log: what is recorded, who is named, and how it is queried."""

import re

import pytest
from test_api import Api, token

from conftest import SETTINGS, USER, Store
from support.audit import ME, check_commands_are_recorded, records
from support.damage import database
from support.declarations import operations
from support.process import until

# Every other operation, except the lists of rules, must leave a record. These change nothing and show no mail; `deliver` is mail traffic.
UNRECORDED = {
    "session show", "clock show", "check damaged",
    "alias check", "user locate", "alias list", "app-password list", "certificate list", "ldap lookup",
    "route test", "retention preview", "mirror status",
    "audit", "backup state", "check", "connection list", "deliver", "dkim list", "domain describe", "domain list", "health",
    "admin list", "support list", "domain show", "domain totals", "user details",
    "hold list", "attention", "domain check", "statistics",
    "history", "import lease", "import look", "index status", "lockout list", "mailbox list", "mailbox rights", "mailbox status", "metrics",
    "queue lanes", "queue list", "quota limits", "quota list", "quota show", "sieve list", "status", "task await",
    "task list", "task show", "token list", "user list", "user logins", "user show", "user verify", "vacation show",
    "key list", "apply plan", "removals check", "route check", "trace", "trace events", "trace matches", "import inventory",
}  # fmt: skip
READS = {"account export", "backup", "deleted list", "export mailboxes", "export messages", "message list", "message show",
         "import read", "message decrypt", "search", "search account", "search export", "search show",
         "queue show", "reports", "sieve get", "sieve test", "store read", "user export", "dump"}  # fmt: skip


@pytest.fixture
def server():
    with Store(settings=SETTINGS, listeners=[{"protocol": "admin", "address": "127.0.0.1:0", "tls": "none"}]) as one:
        yield one


@pytest.mark.asan
def test_commands_are_recorded(store):
    store.domain_add("example.org")
    check_commands_are_recorded(store, USER)
    assert store.error("audit", "--since", "yesterday") == store.error("audit", "--type", "all") == (65, "invalid")


def test_every_operation_is_classified(server):
    names = [name for name, one in operations().items() if one.function != "NULL"]
    rule_lists = {name for name, one in operations().items() if one.function == "ph_op_rule_list"}
    assert len(names) > 90
    with server.admin() as admin:
        for name in set(names) - {"metrics"}:  # its answer is not JSON
            # Invalid values make most of them fail, which is recorded too. `drain` must not start.
            admin.ask(name, {"user": 1, "timeout": "never", "password": "hunter2-secret"})
    found = records(server)
    assert {one["operation"] for one in found} == set(names) - UNRECORDED - rule_lists
    assert {one["operation"] for one in found if one["type"] == "read"} == READS & set(names)
    assert "hunter2" not in str(found) + server.log_text()


def test_values_are_recorded(server):
    server.add_alice()
    server.cli("domain", "set", "example.org", "--isolation", "off", "--user-limit", "25", "--total-bytes", "5G")
    assert Api(server, token(server)).status("PUT", "/domains/example.org/settings", {"isolation": "on", "messages_limit": 9}) == 200
    assert [one["arguments"] for one in records(server, "--operation", "domain set")] == [
        {"domain": "example.org", "isolation": "on", "messages_limit": "9"},
        {"domain": "example.org", "isolation": "off", "user_limit": "25", "bytes_limit": "5G"}]


@pytest.mark.parametrize("value", ["true", 1, None])
def test_a_flag_of_the_wrong_type_is_not_taken_for_false(server, value):
    server.add_alice()
    api = Api(server, token(server))
    assert api.status("POST", "/domains/example.org/removal", {"with-users": True, "dry-run": value}) == 400
    assert api.status("GET", "/domains/example.org") == 204


def test_the_text_of_mail_and_of_searches_is_not_recorded(server):
    server.add_alice()
    texts = dict.fromkeys(("subject", "text", "html"), "confidential")
    with server.admin() as admin:
        for name in ("vacation set", "search", "search account", "deleted list"):
            admin.ask(name, {"user": USER, **texts})
    found = records(server, "--limit", 4)
    assert [one["arguments"] for one in found] == [{"user": USER, **dict.fromkeys(texts, "(omitted)")}] * 4
    assert "confidential" not in server.log_text()


def test_every_route_that_changes_or_shows_mail_is_recorded(server):
    server.add_alice()
    paths = Api(server).ask("GET", "/openapi.json")[1]["paths"]
    shows_mail = ["/users/{user}/mailboxes/{mailbox}/messages", "/users/{user}/mailboxes/{mailbox}/messages/{id}",
                  "/deletedMessages/users/{user}", "/mailQueues/{queue}/mails/{id}", "/sieve/{user}/scripts/{name}",
                  "/domains/{domain}/reports"]
    routes = [("GET", path) for path in shows_mail]
    routes += [(method.upper(), path) for path in paths for method in paths[path] if method not in ("get", "head", "parameters")]
    assert len(routes) > 60
    api = Api(server, token(server, "robot"))
    unrecorded = []
    for method, path in routes:
        newest = api.ask("GET", "/audit?actor=robot&limit=1")[1]
        filled = re.sub(r"\{\w+\}", "x@example.org", path.replace("{queue}", "outgoing").replace("{part}", "size"))
        status = api.raw(method, filled)[0].status
        if api.ask("GET", "/audit?actor=robot&limit=1")[1] == newest:
            unrecorded.append((method, path, status))
    assert unrecorded == []


@pytest.mark.tsan
def test_the_api_names_the_token_and_links_tasks(server):
    server.add_alice().deliver(b"Subject: tea\r\n\r\nEarl Grey.\r\n", USER)
    api, weak = Api(server, token(server, "helpdesk")), Api(server, token(server, "monitor", "metrics"))
    path = f"/users/{USER}/mailboxes/INBOX/messages/" + server.json("message", "list", USER)[0]["id"]
    assert api.raw("GET", path)[0].status == 200
    assert weak.status("GET", path) == 403
    task = api.ask("POST", f"/users/{USER}/mailboxes?action=export")[1]["taskId"]
    assert api.ask("GET", f"/tasks/{task}/await")[1]["status"] == "completed"

    found = api.ask("GET", f"/audit?user={USER}&type=read")[1]
    assert [(one["actor"], one["operation"], one["result"], one["remote"]) for one in found] == [
        (f"task:{task}", "account export", "ok", "local"),
        ("token:helpdesk", "account export", "submitted", "127.0.0.1"),
        ("token:monitor", "GET /users/{user}/mailboxes/{mailbox}/messages/{id}", "denied", "127.0.0.1"),
        ("token:helpdesk", "message show", "ok", "127.0.0.1"),
        (ME, "message list", "ok", "local")]
    assert found[1]["task"] == task
    assert weak.status("GET", "/audit") == 403
    assert api.token not in str(records(server)) + server.log_text()
    assert until(lambda: [one for one in server.events("admin") if one.get("target") == USER and one["actor"] == ME])


def test_pages_cover_a_long_log_after_a_crash(server):
    with server.admin() as admin:
        for number in range(250):
            admin.ask("user remove", {"user": f"u{number}@example.org"})
    server.kill9()
    found = []
    while page := records(server, "--limit", 210, *(["--after", found[-1]["id"]] if found else [])):
        found += page
    assert [one["target"] for one in found] == [f"u{number}@example.org" for number in reversed(range(250))]


def test_export_and_import_are_recorded(store, tmp_path):
    store.add_alice().deliver(b"Subject: tea\r\n\r\nEarl Grey.\r\n", USER)
    store.cli("export", USER, tmp_path / "out", "--format", "maildir")
    assert "export messages" in {one["operation"] for one in records(store, "--user", USER, "--type", "read")}
    store.user_add("bob@example.org", "correct-horse-battery")
    store.cli("import", "bob@example.org", tmp_path / "out")
    assert "import put" in {one["operation"] for one in records(store, "--user", "bob@example.org")}


@pytest.mark.unencrypted
def test_expired_records_are_removed(offline):
    offline.domain_add("example.org")
    with database(offline) as db:
        db.execute("UPDATE auditLog SET bucket = bucket - 366 * 144")
    offline.domain_add("example.net")
    with database(offline) as db:
        assert db.execute("SELECT record ->> 'target' FROM auditLog").fetchall() == [("example.net",)]


def test_without_retention_records_go_to_the_log():
    with Store(settings={**SETTINGS, "audit": {"days": 0}}) as server:
        server.domain_add("example.org")
        assert [(one["actor"], one["operation"], one["target"]) for one in server.events("audit")] == [(ME, "domain add", "example.org")]
        assert b"audit.days" in server.cli("audit", check=False).stderr
