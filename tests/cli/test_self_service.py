# SPDX-License-Identifier: Apache-2.0
"""The requests of the self-service page. test_self_service_browser.py has the page itself."""

import base64
import contextlib
import json
import poplib

import pytest
from conftest import Store

from support import encryption, markers, self_service
from support.certificates import Authority
from support.damage import change
from support.jmap import Jmap
from support.metrics import metrics_of
from support.process import until
from support.self_service import LISTENERS, PASSWORD, SETTINGS, Page, new_user, sign_in_status
from support.slapd import BASE, Slapd
from support.smtp_sink import Sink

ROUTES = ["DELETE session", "GET account", "POST password", "GET app-passwords", "POST app-passwords", "POST app-passwords/revoke",
          "GET out-of-office", "PUT out-of-office", "GET forwarding", "PUT forwarding", "GET quota", "POST deleted/search",
          "POST deleted/restore", "GET mail-program", "GET second-factor", "POST second-factor", "POST second-factor/off",
          "POST second-factor/recovery-codes", "GET junk", "POST junk/move", "GET senders", "POST senders", "POST senders/remove",
          "GET logins"]  # fmt: skip


@contextlib.contextmanager
def started(listeners=LISTENERS, **settings):
    with Store(settings=SETTINGS | settings, listeners=listeners) as one:
        one.domain_add("example.org")
        yield one


@pytest.fixture(scope="module")
def server():
    with started([*LISTENERS, {"protocol": "admin", "address": "127.0.0.1:0", "tls": "none"}]) as one:
        yield one


@pytest.mark.asan
@pytest.mark.parametrize("check", self_service.CHECKS)
def test_on_sqlite(server, check):
    check(server, server)


def test_the_page_has_a_strict_policy_and_is_not_on_the_admin_listener(server):
    page = Page(server)
    for path in ("/", "/account"):
        assert page.http("GET", path)[0].headers["Location"] == "account/"
    response, content = page.http("GET", "/account/")
    assert (response.status, content[:15]) == (200, b"<!doctype html>")
    policy = response.headers["Content-Security-Policy"]
    assert "unsafe" not in policy
    assert {"default-src 'none'", "frame-ancestors 'none'"} <= set(policy.split("; "))
    assert page.http("GET", "/account/missing.js")[0].status == 404
    page.address = server.address("admin", "none")
    assert page.http("GET", "/account/")[0].status == 404


@pytest.mark.asan
def test_every_request_needs_a_session_of_the_page(server):
    user, page = new_user(server, "tokens")
    other, _ = new_user(server, "tokens-other")
    as_other = base64.b64encode(base64.b64decode(page.token)[:32] + other.encode()).decode()
    jmap_token = server.json("token", "create", "mail", "--user", user)["token"]
    for token in (None, "x", "A" * 4000, "/" * 48, as_other, jmap_token):
        client = Page(server, token)
        for route in ROUTES:
            assert client.send(*route.split())[0] == 401, (route, token)
    basic = {"Authorization": "Basic " + base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()}
    assert page.http("GET", "/account/api/account", headers=basic)[0].status == 401
    assert page.http("GET", "/jmap/session", headers={"Authorization": f"Bearer {page.token}"})[0].status == 401


@pytest.mark.asan
def test_forms_of_other_sites_and_malformed_bodies_are_refused(server):
    _, page = new_user(server, "bodies")
    path = "/account/api/session"
    assert page.http("POST", path, headers={"Content-Type": "text/plain"})[0].status == 415
    response, _ = page.http("OPTIONS", path, headers={"Origin": "https://example.net", "Access-Control-Request-Method": "POST"})
    assert (response.status, response.headers["Access-Control-Allow-Origin"]) == (404, None)
    json_type = {"Content-Type": "application/json"}
    assert page.http("POST", path, headers=json_type | {"Content-Length": "1000000"})[0].status == 413
    for body in (b"", b"[]", b"{", b'{"user": 1}', b'{"user": "\\u0000"}', b'{"user": "\xff"}'):
        assert page.http("POST", path, body, json_type)[0].status == 400, body
    for route in ("POST password", "POST app-passwords", "PUT out-of-office", "PUT forwarding", "POST deleted/restore",
                  "POST junk/move", "POST senders", "POST senders/remove"):  # fmt: skip
        assert page.refusal(*route.split(), {}).startswith("400 "), route
    assert page.refusal("POST", "session", {}) == page.refusal("POST", "session", {"user": "bodies@example.org", "password": "x"})


def test_the_settings_name_the_listeners(server):
    _, page = new_user(server, "settings")
    found = {(one["protocol"], one["port"], one["implicit_tls"]) for one in page.call("GET", "mail-program")["servers"]}
    assert found == {("POP3", server.port("pop3"), False), ("POP3", server.port("pop3", "implicit"), True),
                     ("SMTP", server.port("submission", "implicit"), True), ("JMAP", server.port("jmap", "implicit"), True)}  # fmt: skip
    assert page.http("GET", "/.well-known/mobileconfig?emailaddress=settings%40example.org")[0].status == 200


def test_changes_are_audited_in_the_name_of_the_user(server):
    user, page = new_user(server, "audited")
    target, _ = new_user(server, "audited-target")
    page.call("POST", "deleted/search", {})
    page.call("GET", "app-passwords")
    page.call("PUT", "forwarding", {"targets": [target], "keep_copy": False})
    secret = page.call("POST", "app-passwords", {"name": "Phone", "protocols": "pop3"})["password"]
    page.call("POST", "password", {"current": PASSWORD, "new": "another password"})
    records = [one for one in server.json("audit") if one["actor"] == f"user:{user}"]
    assert sorted(one["operation"] for one in records) == ["alias add", "app-password create", "user passwd"]
    assert {one["target"] for one in records} == {user}
    assert not any(text in str(records) + server.log_text() for text in (secret, "another password", page.token))


def test_a_large_vault_lists_the_latest_deletions(server):
    user, page = new_user(server, "large")
    with server.admin() as admin:
        for number in range(205):
            request = b'{"operation": "deliver", "arguments": {"rcpt": ["%s"]}, "octets": 16}\n' % user.encode()
            assert admin.raw(request + b"Subject: %03d\r\n\r\n" % number)["ok"]
    ids = [message["id"] for message in server.json("message", "list", user)]
    server.cli("message", "delete", user, *ids[1:])
    server.cli("message", "delete", user, ids[0])
    found = page.call("POST", "deleted/search", {})
    assert (found["total"], len(found["messages"]), found["messages"][0]["id"]) == (205, 200, ids[0])
    assert page.call("POST", "deleted/restore", {"messages": found["messages"]}) == {"restored": 200}
    assert page.call("POST", "deleted/search", {})["total"] == 5


def test_a_user_has_a_limited_number_of_sender_rules(server):
    user, page = new_user(server, "many-rules")
    with server.admin() as admin:
        assert admin.ask("sender block", {"user": user, "pattern": [f"d{at}.example" for at in range(198)] + ["192.0.2.0/24"]})["ok"]
    page.call("POST", "senders", {"pattern": "last.example", "block": True})
    assert page.refusal("POST", "senders", {"pattern": "more.example", "block": False}).startswith("409 you can block and allow at most")
    page.call("POST", "senders", {"pattern": "LAST.example", "block": False})
    assert page.refusal("POST", "senders/remove", {"pattern": "192.0.2.0/24"}).startswith("403 ")
    page.call("POST", "senders/remove", {"pattern": "last.example"})
    page.call("POST", "senders", {"pattern": "more.example", "block": True})
    records = [one["operation"] for one in server.json("audit") if one["actor"] == f"user:{user}"]
    assert sorted(records) == ["sender allow", "sender block", "sender block", "sender remove", "sender remove"]


def test_the_cost_of_junk_does_not_grow_with_the_folder(server):
    user, page = new_user(server, "much-junk")
    server.cli("mailbox", "create", user, "Junk")
    costs = []
    for numbers in (range(60), range(60, 400)):
        with server.admin() as admin:
            for number in numbers:
                request = b'{"operation": "deliver", "arguments": {"rcpt": ["%s"]}, "octets": 34}\n' % user.encode()
                assert admin.raw(request + b"X-Spam-Flag: YES\r\nSubject: %03d\r\n\r\n" % number)["ok"]
        page.call("GET", "junk")  # builds the index once
        page = Page(server.restart(), page.token)  # without a cached list of messages
        before = metrics_of(server).by("posthouse_statements_total", "statement")
        found = page.call("GET", "junk")
        page.call("POST", "junk/move", {"id": found["messages"][0]["id"]})
        after = metrics_of(server).by("posthouse_statements_total", "statement")
        costs.append({name: count - before.get(name, 0) for name, count in after.items() if name.startswith(("IMAP_UID", "EMAIL_INDEX"))})
        assert not [name for name in after if name.startswith("MESSAGE_ID") and not name.endswith(("INSERT_KEPT", "REQUIRE", "DELETE"))]
        assert [message["subject"] for message in found["messages"]] == [f"{number:03}" for number in numbers[:-51:-1]]
        assert found["has_more"]
    assert costs[0] == costs[1]


def test_a_move_creates_an_inbox_that_has_never_had_mail(server):
    by_jmap, by_sieve = users = [new_user(server, name)[0] for name in ("first-jmap", "first-sieve")]
    for user in users:
        self_service.deliver_junk(server, user, "tea")
    with Jmap(server.address("jmap", "none"), by_jmap, PASSWORD) as jmap:
        [inbox] = [mailbox["id"] for mailbox in jmap.call("Mailbox/get")["list"] if mailbox["role"] == "inbox"]
        jmap.call("Email/set", update={jmap.call("Email/query")["ids"][0]: {"mailboxIds": {inbox: True}}})
    server.cli("sieve", "put", by_sieve, "rules", "--activate", stdin=b'require "fileinto"; fileinto "INBOX";')
    server.cli("sieve", "apply", by_sieve, "--mailbox", "Junk")
    for user in users:
        assert (len(server.json("message", "list", user)), server.json("quota", "show", user)[0]["messages"]) == (1, 1)
    assert server.json("check") == []


def test_the_admin_api_lists_logins_by_token(server):
    user, page = new_user(server, "api-logins")
    token = server.json("token", "create", "api-logins-mail", "--user", user)["token"]
    assert Page(server, tls="implicit").http("GET", "/jmap/session", headers={"Authorization": f"Bearer {token}"})[0].status == 200
    page.address = server.address("admin", "none")
    reader = {"Authorization": "Bearer " + server.json("token", "create", "reader", "--scope", "read")["token"]}
    [login] = json.loads(page.http("GET", f"/users/{user}/logins?limit=1", headers=reader)[1])
    assert (login["protocol"], login["address"], login["credential"]) == ("jmap", "127.0.0.1", "token:api-logins-mail")
    assert page.http("GET", "/users/nobody@example.org/logins", headers=reader)[0].status == 404


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_client_addresses_are_encrypted_and_erased(tmp_path, is_encrypted):
    source = "127.213.197.183"
    with started(**encryption.with_key(encryption.Key(tmp_path / "key") if is_encrypted else None)) as server:

        def is_readable():
            return any(source.encode() in content for _, content in markers.files_below(server.data_dir))

        user, _ = new_user(server, "erased")
        for address in (source, "127.0.0.2"):
            assert self_service.pop3_login(server, address, user)
            server.restart()
        assert [one["address"] for one in server.json("user", "logins", user)] == ["127.0.0.2", source, ""]
        assert is_readable() != is_encrypted
        server.user_remove(user)
        server.cli("erase")
        assert not is_readable()


def test_failures_are_throttled_like_other_logins():
    with started(auth=SETTINGS["auth"] | {"failures": 3, "default_domain": "example.org"}) as server:
        user, _ = new_user(server, "alice")
        page = Page(server, tls="implicit").sign_in("alice")
        statuses = [page.send("POST", "password", {"current": f"wrong {number}", "new": "a long password"})[0] for number in range(2)]
        statuses += [page.send("POST", "session", {"user": user, "password": password})[0] for password in ("wrong", "wrong again")]
        assert statuses == [403, 403, 403, 429]
        with pytest.raises(poplib.error_proto):
            self_service.pop3_count(server, user)


@pytest.mark.peer
def test_outside_forwarding_can_be_turned_off():
    with contextlib.closing(Sink()) as sink, started(outbound={"mode": "relay", "relay_host": sink.address, "relay_tls": "none"}) as server:
        user, page = new_user(server, "alice")
        many = [f"{number}@example.net" for number in range(11)]
        assert page.refusal("PUT", "forwarding", {"targets": many, "keep_copy": True}) == "400 you can forward to at most 10 addresses"
        page.call("PUT", "forwarding", {"targets": ["home@example.net"], "keep_copy": False})
        server.deliver(b"Subject: tea\r\n\r\n", user)
        assert sink.wait()[0].recipients == ["home@example.net"]

        server.config["self_service"] = {"outside_forwarding": False}
        server.write_config()
        server.restart()
        page = Page(server, page.token)
        assert page.refusal("PUT", "forwarding", {"targets": ["other@example.net"], "keep_copy": False}).startswith("403 ")
        kept = page.call("PUT", "forwarding", {"targets": ["home@example.net"], "keep_copy": True})
        assert kept == {"targets": ["home@example.net"], "keep_copy": True, "allows_outside": False}


@pytest.mark.peer
def test_a_directory_user_signs_in_but_cannot_change_the_password(tmp_path):
    user = "bob@example.org"
    slapd = Slapd(tmp_path / "slapd", *Authority(tmp_path / "authority").issue())
    slapd.start()
    try:
        slapd.add(BASE, "organization", o="Example", dc="example")
        entry = slapd.add(f"uid=bob,{BASE}", "inetOrgPerson", cn="Bob", sn="Bob", mail=user, userPassword=PASSWORD)
        with started(ldap={"urls": [slapd.url], "starttls": False, "base_dn": BASE, "cache_seconds": 0, "timeout_seconds": 60}) as server:
            assert sign_in_status(server, user, "wrong") == 403
            page = Page(server).sign_in(user)
            assert page.call("GET", "account")["can_change_password"] is False
            assert "directory" in page.refusal("POST", "password", {"current": PASSWORD, "new": "a long password"})
            colleague, _ = new_user(server, "alice")
            assert page.call("PUT", "forwarding", {"targets": [colleague], "keep_copy": True})["targets"] == [colleague]
            slapd.stop()
            assert (page.send("GET", "account")[0], sign_in_status(server, user)) == (503, 503)
            slapd.start()
            until(lambda: page.send("GET", "account")[0] == 200)
            slapd.add_bystander()
            slapd.delete(entry)
            assert not page.is_signed_in()
    finally:
        slapd.stop()


def test_a_session_expires():
    with started(self_service={"session_minutes": 30}) as server:
        user, page = new_user(server, "alice")
        for minutes, is_valid in ((10, True), (20, False)):  # moves the stored expiry back
            change(server, f"UPDATE annotation SET value = CAST(value - {minutes * 60000} AS TEXT) WHERE key LIKE '#%'")
            assert page.is_signed_in() == is_valid
        assert sign_in_status(server, user) == 200


def test_it_can_be_turned_off():
    with started(self_service={"serve_page": False}) as server:
        assert Page(server).http("GET", "/")[0].status == 404
        assert "self_service.serve_page: true" in Page(server).refusal("POST", "session")


def test_a_long_name_does_not_push_the_result_off_the_log_line(server):
    assert sign_in_status(server, "\x01" * 1000) == 403
    assert server.events("login")[-1]["result"] == "denied"
