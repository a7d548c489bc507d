# SPDX-License-Identifier: Apache-2.0
"""A client of the console's sessions, and checks of roles and second factors that hold on both engines.

Each check takes two servers of one store. On SQLite they are the same server.
"""

import base64
import contextlib
import hashlib
import hmac
import http.client
import itertools
import json
import time

from support import logins
from support.posthouse import Server
from support.process import until
from support.self_service import PASSWORD, SETTINGS, Page, cli
from support.site import is_closed, is_open

AUTH = SETTINGS["auth"] | {"plaintext_networks": ["127.0.0.0/8"], "failure_delay_ms": 0}
_numbers = itertools.count()


def server_with(**settings):
    return Server(SETTINGS | {"auth": AUTH} | settings, logins.listeners("admin"))


def new_user(server, role=None, domains=None):
    user = f"user{next(_numbers)}@example.org"
    server.user_add(user, PASSWORD)
    if role:
        server.cli("admin", "add", user, "--role", role, *(["--domain", domains] if domains else []))
    return user


def totp(secret, steps_ahead=0):
    """The server accepts the next step too, so a test can sign in after enrolment without waiting."""
    mac = hmac.digest(base64.b32decode(secret), (int(time.time()) // 30 + steps_ahead).to_bytes(8), "sha1")
    return f"{(int.from_bytes(mac[mac[-1] & 15:][:4]) & 0x7FFFFFFF) % 10**6:06}"


def wrong_code(secret):
    return min({f"{number:06}" for number in range(6)} - {totp(secret, step) for step in range(-1, 4)})


class Console:
    def __init__(self, server, token=None):
        self.server, self.token = server, token

    def send(self, method, path, body=None):
        """Returns the status and the JSON answer."""
        headers = {"Authorization": f"Bearer {self.token}"} if self.token else {}
        with contextlib.closing(http.client.HTTPConnection(*self.server.address("admin", "none"), timeout=120)) as connection:
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            return response.status, json.loads(response.read() or "null")

    def status(self, method, path, body=None):
        return self.send(method, path, body)[0]

    def call(self, method, path, body=None):
        status, answer = self.send(method, path, body)
        assert status in (200, 204), (status, answer)
        return answer

    def attempt(self, user, password=PASSWORD, code=None):
        """Returns the status, and whether a code is asked for."""
        status, answer = Console(self.server).send("POST", "/session", {"user": user, "password": password, "code": code})
        self.token = answer.get("token")
        return status, answer.get("secondFactor", False)

    def sign_in(self, user, **credentials):
        until(lambda: self.attempt(user, **credentials)[0] == 200)  # another server may have just granted the role
        return self

    def is_signed_in(self):
        return self.status("GET", "/session") == 200


def enrol(client, path="second-factor"):
    """Returns the secret and the recovery codes."""
    secret = client.call("GET", path)["setup"]["secret"]
    answer = client.call("POST", path, {"secret": secret, "code": totp(secret), "password": PASSWORD})
    client.token = answer["token"]
    return secret, answer["recovery_codes"]


def scram_succeeds(server, user):
    with logins.session(server, "imap") as one:
        first = f"n={user},r=abcdefgh"
        one.begin("SCRAM-SHA-256", f"n,,{first}")
        challenge = base64.b64decode(one.read()[2:]).decode()
        fields = dict(part.split("=", 1) for part in challenge.split(","))
        salted = hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), base64.b64decode(fields["s"]), int(fields["i"]))
        key = hmac.digest(salted, b"Client Key", "sha256")
        final = f"c=biws,r={fields['r']}"
        signature = hmac.digest(hashlib.sha256(key).digest(), f"{first},{challenge},{final}".encode(), "sha256")
        proof = base64.b64encode(bytes(a ^ b for a, b in zip(key, signature, strict=True))).decode()
        one.send(base64.b64encode(f"{final},p={proof}".encode()).decode())
        return one.read().startswith("+ ")  # the server's own proof


def mail_session(stack, server, user, password):
    one = stack.enter_context(logins.session(server, "imap"))
    one.begin("PLAIN", f"\0{user}\0{password}")
    assert one.outcome() == logins.OK
    return one


def check_a_role_is_read_at_each_request(first, second):
    user, other = new_user(first, "administrator"), new_user(first)
    console = Console(second).sign_in(user)
    session = console.call("GET", "/session")
    assert (session["actor"], session["role"], session["domains"]) == (f"admin:{user}", "administrator", [])
    console.call("PUT", f"/users/{other}/suspended")
    assert [record["actor"] for record in cli(first, "audit", "--user", other, "--operation", "user suspend")] == [f"admin:{user}"]
    first.cli("admin", "add", user, "--role", "auditor", "--domain", "example.org")
    until(lambda: console.call("GET", "/session")["domains"] == ["example.org"])
    assert console.status("DELETE", f"/users/{other}/suspended") == 403
    first.cli("admin", "remove", user)
    until(lambda: not console.is_signed_in())
    assert console.attempt(user) == (401, False)


def check_both_follow_the_account(first, second):
    user = new_user(first, "helpdesk")
    console = Console(second).sign_in(user)
    _, codes = enrol(console, "/session/second-factor")
    renamed = f"new-{user}"
    first.cli("user", "rename", user, renamed, "--no-alias", timeout=120)
    first.user_add(user, PASSWORD)
    until(lambda: renamed in str(console.call("GET", "/session")))
    assert Console(first).attempt(renamed) == (401, True)
    assert Console(first).attempt(renamed, code=codes[0]) == (200, False)
    assert logins.with_password(first, "imap", renamed, PASSWORD) == logins.DENIED
    first.user_remove(renamed)
    first.user_add(renamed, PASSWORD)
    until(lambda: not console.is_signed_in())
    for newcomer in (user, renamed):
        shown = cli(first, "user", "show", newcomer)
        assert (shown["administrator"], shown["second_factor"]) == (None, "none")
        assert Console(first).attempt(newcomer) == (401, False)
        assert logins.with_password(first, "imap", newcomer, PASSWORD) == logins.OK


def check_the_password_stops_working_in_mail_programs(first, second):
    user = new_user(first)
    app_password = cli(first, "app-password", "create", user, "phone")["password"]

    def outcomes(password):
        return {logins.with_password(second, protocol, user, password) for protocol in logins.PROTOCOLS}

    assert outcomes(PASSWORD) == {logins.OK}  # which also caches it
    assert scram_succeeds(second, user)
    with contextlib.ExitStack() as stack:
        desktop, phone = (mail_session(stack, second, user, password) for password in (PASSWORD, app_password))
        other_tab, page = Page(second).sign_in(user), Page(first).sign_in(user)
        enrol(page)
        assert is_closed(desktop)
        assert is_open(phone)
    assert page.is_signed_in()
    assert not other_tab.is_signed_in()
    until(lambda: outcomes(PASSWORD) == {logins.DENIED})
    assert not scram_succeeds(second, user)
    assert outcomes(app_password) == {logins.OK}
    first.cli("second-factor", "reset", user)
    assert not page.is_signed_in()
    until(lambda: outcomes(PASSWORD) == {logins.OK})


def check_a_code_works_once(first, second):
    user = new_user(first, "auditor")
    secret, codes = enrol(Console(first).sign_in(user), "/session/second-factor")
    until(lambda: Console(second).attempt(user) == (401, True))
    assert Console(second).attempt(user, "wrong", codes[0]) == (401, False)
    for code in (totp(secret, 1), codes[0].lower().replace("-", " ")):
        assert Console(second).attempt(user, code=code) == (200, False)
        assert Console(first).attempt(user, code=code) == (401, True)
    status, answer = Page(first).send("POST", "session", {"user": user, "password": PASSWORD, "code": codes[0]})
    assert (status, answer["secondFactor"]) == (401, True)


def check_wrong_codes_are_counted_across_servers(first, second):
    user = new_user(first, "auditor")
    secret, codes = enrol(Console(first).sign_in(user), "/session/second-factor")
    until(lambda: Console(second).attempt(user) == (401, True))
    for server in (first, second, first, second, first):
        assert Console(server).attempt(user, code=wrong_code(secret)) == (401, True)
    assert Console(second).attempt(user, code=totp(secret, 1)) == (429, True)
    assert Console(second).attempt(user, code=codes[0]) == (200, False)
    assert Console(second).attempt(user, code=totp(secret, 1)) == (200, False)


CHECKS = [check_a_role_is_read_at_each_request, check_the_password_stops_working_in_mail_programs, check_a_code_works_once,
          check_wrong_codes_are_counted_across_servers, check_both_follow_the_account]  # fmt: skip
