# SPDX-License-Identifier: Apache-2.0
"""A client of the self-service page's requests, and checks that hold on both engines.

Each check takes two servers of one store, which stand for the nodes behind a load balancer. On SQLite they are the same server.
"""

import http.client
import json
import poplib
import socket
import ssl
from urllib.parse import unquote

import pytest

from support.process import until

PASSWORD = "correct-horse-battery"
LISTENERS = [
    {"protocol": "jmap", "address": "127.0.0.1:0", "tls": "none"},
    {"protocol": "jmap", "address": "127.0.0.1:0", "tls": "implicit"},
    {"protocol": "pop3", "address": "127.0.0.1:0", "tls": "starttls"},
    {"protocol": "pop3", "address": "127.0.0.1:0", "tls": "implicit"},
    {"protocol": "submission", "address": "127.0.0.1:0", "tls": "implicit"},
]
SETTINGS = {
    "auth": {"argon2_memory_kib": 64, "argon2_passes": 1, "failures_before_delay": 10000, "failures": 10000},
    "vault": {"days": 30},
    "spam": {"header": "X-Spam-Flag: YES"},
    "quota": {"warnings": []},
}


def cli(server, *words):
    return json.loads(server.cli("--json", *words).stdout)


class Page:
    def __init__(self, server, token=None, tls="none"):
        self.address = server.address("jmap", tls)
        self.tls = tls
        self.token = token

    def http(self, method, path, body=None, headers=None):
        """Returns the response and its content."""
        if self.tls == "none":
            connection = http.client.HTTPConnection(*self.address, timeout=120)
        else:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            connection = http.client.HTTPSConnection(*self.address, timeout=120, context=context)
        try:
            connection.request(method, path, body, headers or {})
            response = connection.getresponse()
            return response, response.read()
        finally:
            connection.close()

    def send(self, method, name, body=None):
        """Returns the status and the JSON answer."""
        headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {self.token}"} if self.token else {})
        response, content = self.http(method, f"/account/api/{name}", None if body is None else json.dumps(body).encode(), headers)
        return response.status, json.loads(content)

    def call(self, method, name, body=None):
        status, answer = self.send(method, name, body)
        assert status == 200, (status, answer)
        return answer

    def refusal(self, method, name, body=None):
        status, answer = self.send(method, name, body)
        assert status != 200, answer
        return f"{status} {answer['error']}"

    def sign_in(self, user, password=PASSWORD):
        self.token = self.call("POST", "session", {"user": user, "password": password})["token"]
        return self

    def is_signed_in(self):
        status = self.send("GET", "account")[0]
        assert status in (200, 401)
        return status == 200


def new_user(server, name):
    user = f"{name}@example.org"
    server.user_add(user, PASSWORD)
    return user, Page(server).sign_in(user)


def sign_in_status(server, user, password=PASSWORD):
    return Page(server).send("POST", "session", {"user": user, "password": password})[0]


def pop3_count(server, user, password=PASSWORD):
    client = poplib.POP3(*server.address("pop3"), timeout=120)
    try:
        client.user(user)
        client.pass_(password)
        count = client.stat()[0]
        client.quit()
        return count
    finally:
        client.close()


def pop3_login(server, source, user, password=PASSWORD):
    """Logs in from the loopback address SOURCE, and returns whether that worked."""
    with socket.create_connection(server.address("pop3"), 120, (source, 0)) as client:
        client.sendall(f"USER {user}\r\nPASS {password}\r\nQUIT\r\n".encode())
        return client.makefile("rb").readlines()[2].startswith(b"+OK")


def deliver_junk(server, user, subject, author="Pat <pat@example.net>"):
    server.cli("policy", "set", user, "spam", "file")
    server.deliver(f"X-Spam-Flag: YES\r\nFrom: {author}\r\nSubject: {subject}\r\n\r\nText\r\n".encode(), user)


def check_sessions(first, second):
    user, page = new_user(first, "sessions")
    assert Page(second, page.token).call("GET", "account")["user"] == user
    other = Page(second, tls="implicit").sign_in(user.upper())
    Page(second, page.token).call("DELETE", "session")
    assert (page.is_signed_in(), other.is_signed_in()) == (False, True)

    first.cli("user", "suspend", user)
    assert not other.is_signed_in()
    assert sign_in_status(first, user) == 403
    first.cli("user", "resume", user)
    page.sign_in(user)
    assert not other.is_signed_in()

    first.user_remove(user)
    assert not page.is_signed_in()
    first.user_add(user, PASSWORD)
    assert not page.is_signed_in()


def check_password(first, second):
    user, page = new_user(first, "password")
    other = Page(second).sign_in(user)
    pop3_count(second, user)  # puts the old password in that server's credential cache
    new = "pässwörd"
    assert page.refusal("POST", "password", {"current": "wrong", "new": new}) == "403 the current password is wrong"
    too_short = page.refusal("POST", "password", {"current": PASSWORD, "new": new[:-1]})
    assert too_short == "400 the new password must have at least 8 characters"
    assert page.refusal("POST", "password", {"current": PASSWORD, "new": "x" * 5000}).startswith("400 ")
    token = page.call("POST", "password", {"current": PASSWORD, "new": new})["token"]
    assert [one.is_signed_in() for one in (page, other, Page(second, token))] == [False, False, True]
    assert [sign_in_status(second, user, password) for password in (PASSWORD, new)] == [403, 200]
    assert pop3_count(first, user, new) == 0
    first.user_passwd(user, PASSWORD)
    assert not Page(second, token).is_signed_in()


def check_app_passwords(first, second):
    user, page = new_user(first, "apps")
    _, neighbour = new_user(first, "apps-neighbour")
    password = page.call("POST", "app-passwords", {"name": "Phone", "protocols": "pop3"})["password"]
    assert page.refusal("POST", "app-passwords", {"name": "Phone", "protocols": "pop3"}).startswith("409 ")
    assert page.call("GET", "app-passwords")["app_passwords"][0]["last_used"] == "never"
    assert pop3_count(second, user, password) == 0
    until(lambda: page.call("GET", "app-passwords")["app_passwords"][0]["last_used"] != "never")
    assert sign_in_status(second, user, password) == 403
    assert page.refusal("POST", "password", {"current": password, "new": "a long password"}).startswith("403 ")

    assert neighbour.call("GET", "app-passwords") == {"app_passwords": []}
    assert neighbour.refusal("POST", "app-passwords/revoke", {"name": "Phone", "user": user}).startswith("404 ")
    page.call("POST", "app-passwords/revoke", {"name": "Phone"})
    with pytest.raises(poplib.error_proto):
        pop3_count(second, user, password)


def check_out_of_office(first, second):
    user, page = new_user(first, "away")
    wanted = {"enabled": True, "from": "2020-01-01T00:00:00Z", "until": "2090-01-01T00:00:00Z", "subject": "Away", "text": "Grüße\n<b>"}
    page.call("PUT", "out-of-office", wanted)
    for wrong in ({"until": "2019-01-01T00:00:00Z"}, {"until": "2021-01-01T00:00:00Z"}, {"from": "soon"}, {"enabled": "yes"},
                  {"subject": "a\r\nBcc: b@example.net"}, {"text": 5}):  # fmt: skip
        assert page.refusal("PUT", "out-of-office", wanted | wrong).startswith("400 "), wrong
    assert Page(second, page.token).call("GET", "out-of-office") == wanted | {"has_html": False}
    sender, _ = new_user(first, "away-sender")
    first.deliver(f"From: {sender}\r\nTo: {user}\r\nSubject: tea\r\n\r\n".encode(), user, sender=sender)
    until(lambda: cli(first, "message", "list", sender))
    page.call("PUT", "out-of-office", wanted | {"enabled": False})
    assert [(one["away"], one["subject"]) for one in cli(second, "vacation", "show", user)] == [(False, "Away")]


def check_forwarding(first, second):
    user, page = new_user(first, "forwarder")
    target, _ = new_user(first, "forwarded")

    def counts_after_delivery():
        first.deliver(b"Subject: tea\r\n\r\n", user)
        return [len(cli(first, "message", "list", one)) for one in (user, target)]

    page.call("PUT", "forwarding", {"targets": [target.upper(), target], "keep_copy": True})
    assert counts_after_delivery() == [1, 1]
    for wrong, refusal in (("nobody@example.org", "400 nobody@example.org does not exist"), ("bob", "400 "), ("@example.org", "400 "),
                           (user, "400 "), (7, "400 "), ("a@example.net", "403 a@example.net is an outside address")):  # fmt: skip
        assert page.refusal("PUT", "forwarding", {"targets": [wrong], "keep_copy": False}).startswith(refusal)
    assert Page(second, page.token).call("GET", "forwarding") == {"targets": [target], "keep_copy": True, "allows_outside": False}
    page.call("PUT", "forwarding", {"targets": [target], "keep_copy": False})
    assert counts_after_delivery() == [1, 2]
    page.call("PUT", "forwarding", {"targets": [target], "keep_copy": True})
    page.call("PUT", "forwarding", {"targets": [], "keep_copy": True})
    assert cli(first, "alias", "list", user) == []
    assert Page(second, page.token).call("GET", "forwarding")["targets"] == []  # that server had the forward in its cache
    assert counts_after_delivery() == [2, 2]


def check_deleted_mail(first, second):
    user, page = new_user(first, "deleter")
    _, neighbour = new_user(first, "deleter-neighbour")
    for subject in ("=?utf-8?q?=C3=84pfel?=", "milk"):
        first.deliver(f"From: bob@example.net\r\nSubject: {subject}\r\n\r\n".encode(), user)
    first.cli("message", "delete", user, *(message["id"] for message in cli(first, "message", "list", user)))
    everything = page.call("POST", "deleted/search", {})["messages"]
    [apples] = page.call("POST", "deleted/search", {"text": "äPF"})["messages"]
    assert (len(everything), apples["subject"], apples["mailbox"]) == (2, "Äpfel", "INBOX")

    assert neighbour.call("POST", "deleted/search", {"user": user}) == {"messages": [], "total": 0}
    assert neighbour.refusal("POST", "deleted/restore", {"user": user, "messages": everything}).startswith("404 ")

    first.cli("quota", "set", user, "--messages", "1")
    assert page.refusal("POST", "deleted/restore", {"messages": everything}).startswith("409 these messages do not fit in your quota")
    assert page.call("POST", "deleted/restore", {"messages": [apples, apples]}) == {"restored": 1}
    assert [message["id"] for message in cli(second, "message", "list", user)] == [apples["id"]]
    quota = page.call("GET", "quota")
    assert (quota["messages"], quota["messages_max"], quota["bytes"], quota["bytes_max"]) == (1, 1, apples["bytes"], "none")


def check_senders(first, second):
    user, page = new_user(first, "blocker")
    other, neighbour = new_user(first, "blocker-neighbour")

    def rules(one=page):
        return [(rule["pattern"], rule["action"]) for rule in one.call("GET", "senders")["rules"]]

    assert page.call("POST", "senders", {"pattern": " *@Example.NET ", "block": True, "user": other}) == {"pattern": "example.net"}
    page.call("POST", "senders", {"pattern": "Pat@example.net", "block": False, "not-spam": False, "domain": "example.org"})
    until(lambda: rules(Page(second, page.token)) == [("example.net", "block"), ("pat@example.net", "not-spam")])
    assert rules(neighbour) == cli(first, "sender", "list") == cli(first, "sender", "list", "--domain", "example.org") == []
    assert first.cli("deliver", "-f", "zed@example.net", user, stdin=b"Subject: tea\r\n\r\n", check=False).returncode != 0

    for wrong in ("", "192.0.2.0/24", "::/0", "a b", "a@b@", "a\tb@example.net", "x" * 5000, ["example.com"]):
        assert page.refusal("POST", "senders", {"pattern": wrong, "block": False}).startswith("400 "), wrong
    assert neighbour.refusal("POST", "senders/remove", {"pattern": "example.net", "user": user}) == "404 this sender is not on your lists"
    page.call("POST", "senders/remove", {"pattern": "example.net"})
    assert rules() == [("pat@example.net", "not-spam")]
    first.deliver(b"Subject: tea\r\n\r\n", user, sender="zed@example.net")


def check_junk(first, second):
    user, page = new_user(first, "junk")
    _, neighbour = new_user(first, "junk-neighbour")
    assert page.call("GET", "junk") == {"messages": [], "has_more": False}
    deliver_junk(first, user, "=?utf-8?q?=C3=84pfel?=", "=?utf-8?q?Zo=C3=AB?= <Zoe@Example.NET>")
    deliver_junk(first, user, "x" + "é" * 400, "undisclosed:;")
    deliver_junk(first, neighbour.call("GET", "account")["user"], "theirs")
    long, apples = Page(second, page.token).call("GET", "junk")["messages"]
    assert (apples["subject"], apples["name"], apples["address"]) == ("Äpfel", "Zoë", "zoe@example.net")
    assert (long["subject"], long["name"], long["address"]) == ("x" + "é" * 149, "undisclosed:;", "")

    gone = "404 this message is no longer in Junk"
    assert neighbour.refusal("POST", "junk/move", {"id": apples["id"], "user": user}) == gone
    first.cli("quota", "set", user, "--messages", "2")
    before = page.call("GET", "quota")
    page.call("POST", "junk/move", {"id": apples["id"]})
    assert page.refusal("POST", "junk/move", {"id": apples["id"]}) == gone
    assert page.call("GET", "quota") == before
    assert page.call("GET", "junk")["messages"] == [long]
    assert page.call("POST", "deleted/search", {})["total"] == 0
    assert pop3_count(second, user) == 1
    [moved] = until(lambda: [event for event in cli(first, "history", user) if event["event"] == "moved"])
    assert (moved["protocol"], moved["mailbox"]) == ("account", "Junk")


def check_logins(first, second):
    user, page = new_user(first, "logins")
    password = page.call("POST", "app-passwords", {"name": "Zoë's phone", "protocols": "pop3"})["password"]

    def listed(items):
        return [(item["protocol"], item["address"], item["credential"]) for item in items]

    assert not pop3_login(first, "127.0.0.4", user, "wrong")
    assert pop3_login(second, "127.0.0.2", user, password)
    assert all(pop3_login(first, "127.0.0.3", user) for _ in range(3))
    here, there = [("pop3", "127.0.0.3", "password"), ("account", "", "password")], ("pop3", "127.0.0.2", "app-password:Zoë's phone")
    assert [one for one in listed(page.call("GET", "logins")["logins"]) if one != there] == here
    second.restart()
    assert listed(cli(first, "user", "logins", user)) == [here[0], there, here[1]]

    renamed = "logins-renamed@example.org"
    first.cli("user", "rename", user, renamed)
    first.cli("alias", "remove", user, renamed)
    first.user_add(user, PASSWORD)
    assert [len(cli(first, "user", "logins", name)) for name in (user, renamed)] == [0, 3]
    first.user_remove(renamed)
    assert first.cli("user", "logins", renamed, check=False).returncode != 0


def invitation_of(link):
    return {"invitation": unquote(link.strip().partition("/account/#/invitation/")[2])}


def check_invitation(first, second):
    user, page = "invited@example.org", Page(second)
    other = invitation_of(first.cli("user", "add", user, "--invite").stdout.decode())
    link = invitation_of(cli(first, "user", "invite", user, "--for", "2h")["link"])
    until(lambda: page.send("POST", "invitation", link)[0] == 200)
    assert page.call("POST", "invitation", link)["user"] == user
    # The link is no session, and a session is no link.
    assert not Page(second, link["invitation"]).is_signed_in()
    assert not Page(second, link["invitation"].removeprefix("invite_")).is_signed_in()
    assert page.refusal("POST", "invitation/accept", link | {"new": "short"}).startswith("400 the new password must have")
    page.call("POST", "invitation/accept", link | {"new": PASSWORD})
    token = Page(second).sign_in(user).token
    for used in (link, other, {"invitation": token}, {"invitation": "invite_" + token}, {}):
        assert page.refusal("POST", "invitation/accept", used | {"new": "a thief's password"}).startswith("403 this link has expired")
    assert sign_in_status(second, user) == 200


CHECKS = [check_sessions, check_invitation, check_password, check_app_passwords, check_out_of_office, check_forwarding, check_deleted_mail,
          check_senders, check_junk, check_logins]  # fmt: skip
