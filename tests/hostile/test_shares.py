# SPDX-License-Identifier: Apache-2.0
"""One account, customer or client keeps the server busy. The tests count how much of that work another user waits for."""

import contextlib
import http.client
import imaplib
import json
import pathlib
import smtplib
import socket
import time

import pytest

from support import logins
from support.imap import Plain
from support.jmap import Jmap
from support.managesieve import ManageSieve, literal
from support.metrics import metrics_of
from support.posthouse import Server
from support.problems import assert_cleared, assert_reported
from support.process import until
from support.slow_script import slow_script

AL, AMY, BEA = "al@acme.test", "amy@acme.test", "bea@bank.test"
PASSWORD = "correct-horse-battery"
MESSAGE = b"Subject: hello\r\n\r\nText.\r\n"


@contextlib.contextmanager
def serving(settings=None, **auth):
    """With one worker, whatever occupies it stops everybody."""
    auth = {"plaintext_networks": ["127.0.0.0/8"], "argon2_memory_kib": 64, "argon2_passes": 1, **auth}
    with Server({"workers": {"threads": 1}, "auth": auth, **(settings or {})}, logins.listeners("smtp", "admin")) as server:
        for domain in ("acme.test", "bank.test"):
            server.domain_add(domain)
        for user in (AL, AMY, BEA):
            server.user_add(user, PASSWORD)
        yield server


def put_script(server, user, text):
    server.cli("sieve", "put", user, "rules", "--activate", stdin=text.encode())


def begin_data(stack, server, *recipients):
    client = stack.enter_context(contextlib.closing(smtplib.SMTP(*server.address("smtp", "none"), "client.example.net", timeout=120)))
    client.ehlo()
    client.mail("zed@example.net")
    assert [client.rcpt(recipient)[0] for recipient in recipients] == [250] * len(recipients)
    assert client.docmd("DATA")[0] == 354
    return client


def deliver(server, *recipients):
    with contextlib.ExitStack() as stack:
        client = begin_data(stack, server, *recipients)
        client.send(MESSAGE + b".\r\n")
        assert client.getreply()[0] == 250


def count_in(server, user, mailbox):
    return len(json.loads(server.cli("--json", "message", "list", user, "--mailbox", mailbox).stdout))


def new_token(server, name, *words):
    return json.loads(server.cli("--json", "token", "create", name, "--scope", "all", *words).stdout)["token"]


def http_status(server, protocol, method, path, body=None, **headers):
    with contextlib.closing(http.client.HTTPConnection(*server.address(protocol, "none"), timeout=120)) as connection:
        connection.request(method, path, body, headers)
        return connection.getresponse().status


@pytest.fixture(scope="module", name="site")
def site_fixture():
    with serving() as server:
        yield server


# ---- Sieve ----


@pytest.mark.parametrize("recipient", [AL, AMY], ids=["directly", "by a redirect"])
def test_a_backlog_of_slow_scripts_delays_only_its_own_mail(recipient):
    with serving() as server, contextlib.ExitStack() as stack:
        put_script(server, AL, slow_script(11))
        put_script(server, AMY, f'redirect "{AL}";')
        put_script(server, BEA, slow_script(7))
        senders = [begin_data(stack, server, recipient) for _ in range(30)]
        for client in senders:
            client.send(MESSAGE + b".\r\n")
        deliver(server, BEA)
        assert logins.with_password(server, "imap", BEA, PASSWORD) == logins.OK
        server.stop()
        replies = [client.getreply()[0] for client in senders]
        assert set(replies) <= {250, 451} and replies.count(250) < 15


def test_mail_that_waits_for_a_script_is_kept_if_the_script_is_deactivated():
    with serving() as server, contextlib.ExitStack() as stack:
        put_script(server, AL, slow_script(11))
        senders = [begin_data(stack, server, AL) for _ in range(10)]
        for client in senders:
            client.send(MESSAGE + b".\r\n")
        with ManageSieve(server.address("managesieve", "none")) as client:
            assert client.authenticate(AL, PASSWORD).startswith(b"OK")
            client.ok(b"SETACTIVE", literal(b""))
        assert [client.getreply()[0] for client in senders] == [250] * 10
        assert count_in(server, AL, "INBOX") == 10


def test_each_recipient_gets_one_result_of_short_and_long_scripts(site):
    put_script(site, AL, slow_script(8, f'fileinto :create "Long"; redirect "{AMY}";'))
    put_script(site, AMY, slow_script(8, 'fileinto :create "Redirected";'))
    put_script(site, BEA, slow_script(0, 'fileinto :create "Short";'))
    deliver(site, BEA, AL)
    site.deliver(MESSAGE, AMY, AL, BEA)
    assert [count_in(site, *place) for place in ((AL, "Long"), (AMY, "Redirected"), (BEA, "Short"))] == [2, 2, 2]
    assert [count_in(site, user, "INBOX") for user in (AL, AMY, BEA)] == [0, 0, 0]
    assert not site.events("sieve-error")


def test_only_a_long_compilation_starts_the_script_threads():
    def has_script_threads():
        return "ph-sieve\n" in [path.read_text() for path in pathlib.Path(f"/proc/{server.process.pid}/task").glob("*/comm")]

    with serving() as server, ManageSieve(server.address("managesieve", "none")) as client:
        assert client.authenticate(AL, PASSWORD).startswith(b"OK")
        client.put(b"short", b'require "mailbox";' + b'if mailboxexists "Lists" { stop; }\n' * 20, activate=True)
        deliver(server, AL)
        assert not has_script_threads()
        long = b'if header :is "subject" "tea" { stop; }\n' * 4000
        client.ok(b"CHECKSCRIPT", literal(long))
        assert has_script_threads()
        assert "line 4001" in str(client.ask(b"CHECKSCRIPT", literal(long + b"wrong;")))
        client.put(b"long", long, activate=True)
        assert client.get(b"long").startswith(long)
        deliver(server, AL)
        assert count_in(server, AL, "INBOX") == 2 and not server.events("sieve-error")


# ---- Workers ----


def test_the_connections_of_one_account_take_turns_with_other_users():
    """Each connection has work for many time slices. In the order of arrival, a NOOP would wait for a slice of every one."""
    with serving() as server, contextlib.ExitStack() as stack:
        def session(user):
            client = stack.enter_context(logins.session(server, "imap"))
            client.send(f"a LOGIN {user} {PASSWORD}\r\nb EXAMINE INBOX")
            while not client.read().startswith("b OK"):
                pass
            return client

        def noop(client):
            client.send("d NOOP")
            assert client.read().startswith("d OK")

        def has_result(client):
            with contextlib.suppress(BlockingIOError):
                return b"c OK" in client.socket.recv(4096, socket.MSG_PEEK)
            return False

        server.deliver(b"".join(b"X-Field: %d\r\n" % number for number in range(3000)) + MESSAGE, AL)
        busy, other = [session(AL) for _ in range(40)], session(BEA)
        for client in busy:
            client.send("\r\n".join(["c SEARCH NOT HEADER X-Field a NOT HEADER X-Field b"] * 200))
            client.socket.setblocking(False)
        # How many slices the first search takes depends on the machine, so the NOOPs that count begin after it.
        deadline = time.monotonic() + 120
        while not any(map(has_result, busy)):
            assert time.monotonic() < deadline, "the searches make no progress"
            noop(other)
        for _ in range(3):
            noop(other)
        answered = sum(map(has_result, busy))
        server.kill9()
        assert answered < 30


# ---- Password hashes ----


def test_one_user_cannot_fill_the_hash_queue():
    with serving(hash_threads=1, hash_queue=30, argon2_memory_kib=32768, argon2_passes=2) as server, contextlib.ExitStack() as stack:
        sessions = [stack.enter_context(logins.session(server, "imap")) for _ in range(40)]
        for session in sessions:
            session.begin("PLAIN", f"\0{AL}\0{PASSWORD}")
        assert sessions[-1].outcome() == logins.TEMPORARY
        with contextlib.closing(socket.create_connection(server.address("imap", "none"), 120, ("127.0.0.2", 0))) as other:
            other.sendall(f"a LOGIN {BEA} {PASSWORD}\r\n".encode())
            assert any(line.startswith("a OK") for line, _ in zip(other.makefile(), range(2), strict=False))
        users = [event["user"] for event in server.events("login") if event["result"] == "ok"]
        assert users.index(BEA) < 15
        assert_reported(server, "share-used", "logins")


# ---- Tasks ----


@pytest.mark.problem("SHARE_USED")
def test_each_customer_has_a_share_of_the_tasks():
    with serving() as server:
        def submit(token, user):
            return http_status(server, "admin", "DELETE", f"/messages?olderThan=999d&user={user}", Authorization=f"Bearer {token}")

        def tasks():
            return json.loads(server.cli("--json", "task", "list").stdout)[::-1]

        acme, bank = (new_token(server, name, "--domain", f"{name}.test") for name in ("acme", "bank"))
        for _ in range(3):
            server.deliver(MESSAGE, AL, AMY)
        with Plain(server.address("imap", "none"), AL, PASSWORD) as client:
            client.command(b"SELECT INBOX")
            for _ in range(9):
                client.command(b"COPY 1:* INBOX")
        # Tasks of one operation run one at a time, so this slow one keeps the others waiting.
        blocker = server.cli("task", "submit", "expire", AL, "--age", "999d", "--rate", "1", "--yes").stdout.decode().strip()
        statuses = [submit(acme, AMY) for _ in range(101)]
        assert statuses[:99] == [201] * 99 and statuses[-1] >= 400
        assert submit(bank, BEA) == 201
        assert assert_reported(server, "share-used", "task")["domain"] == "acme.test"
        server.cli("task", "submit", "check")
        server.cli("task", "cancel", blocker)
        last = next(task["taskId"] for task in tasks() if BEA in json.dumps(task))
        server.cli("task", "await", last)
        started = [event["id"] for event in server.events("task") if event["status"] == "started" and event["operation"] == "expire"]
        assert started.index(last) <= 2
        until(lambda: submit(acme, AMY) == 201)
        assert_cleared(server, "share-used", "task")


# ---- Connections ----


def test_idle_strangers_give_way_on_the_admin_listener(site):
    token = new_token(site, "idle")
    with contextlib.ExitStack() as stack:
        known = stack.enter_context(contextlib.closing(http.client.HTTPConnection(*site.address("admin", "none"), timeout=120)))

        def ask():
            known.request("GET", "/domains", headers={"Authorization": f"Bearer {token}"})
            response = known.getresponse()
            return response.read() and response.status

        assert ask() == 200
        for _ in range(70):
            stack.enter_context(socket.create_connection(site.address("admin", "none"))).sendall(b"GET /healthcheck HTTP/1.1\r\n")
        until(lambda: http_status(site, "admin", "GET", "/healthcheck/alive") == 204, seconds=10)
        assert ask() == 200


# ---- MIME ----


def test_the_parts_of_a_large_multipart_keep_their_numbers(site):
    """The structure of the small message is stored, and that of the large one is parsed."""
    with Jmap(site.address("jmap", "none"), BEA, PASSWORD) as jmap, Plain(site.address("imap", "none"), BEA, PASSWORD) as client:
        for count in (3, 9000):
            parts = b"".join(b"--b\r\n\r\n%d\r\n" % number for number in range(1, count + 1))
            blob = jmap.upload(b"Content-Type: multipart/mixed; boundary=b\r\n\r\n" + parts + b"--b--\r\n")
            client.command(b"CREATE Parts%d" % count)
            [mailbox] = [one["id"] for one in jmap.call("Mailbox/get")["list"] if one["name"] == f"Parts{count}"]
            created = jmap.call("Email/import", emails={"a": {"blobId": blob, "mailboxIds": {mailbox: True}}})["created"]["a"]
            [email] = jmap.call("Email/get", ids=[created["id"]], properties=["bodyValues"], fetchAllBodyValues=True)["list"]
            assert {key: one["value"] for key, one in email["bodyValues"].items()} == {str(n): str(n) for n in range(1, count + 1)}


# ---- Disk ----


def test_a_vault_is_limited_unless_it_is_held():
    def churn(user):
        with imaplib.IMAP4(*server.address("imap", "none")) as client:
            client.login(user, PASSWORD)
            client.select("INBOX")
            for number in range(12):
                assert client.append("INBOX", "(\\Deleted)", None, b"Subject: %d\r\n\r\n" % number + b"A line.\r\n" * 1000)[0] == "OK"
                assert client.expunge()[0] == "OK"
        return sorted(int(item["subject"]) for item in json.loads(server.cli("--json", "deleted", "list", user).stdout))

    with serving({"vault": {"days": 30}}) as server:
        for user in (AL, AMY):
            server.cli("quota", "set", user, "--bytes", "16000")
        server.cli("hold", "add", AMY, "--reason", "a lawsuit")
        assert churn(AL) == [7, 8, 9, 10, 11]
        assert churn(AMY) == churn(BEA) == list(range(12))
        assert {event["user"] for event in server.events("vault-trimmed")} == {AL}
        until(lambda: metrics_of(server).get("posthouse_legal_hold_bytes") > 12 * 9000)


def test_one_deletion_makes_room_in_the_vaults_of_several_folders():
    def delete(folder, subject, lines):
        with imaplib.IMAP4(*server.address("imap", "none")) as client:
            client.login(AL, PASSWORD)
            client.create(folder)
            client.select(folder)
            assert client.append(folder, "(\\Deleted)", None, b"Subject: %d\r\n\r\n" % subject + b"A line.\r\n" * lines)[0] == "OK"
            assert client.expunge()[0] == "OK"

    def kept():
        return sorted(int(item["subject"]) for item in json.loads(server.cli("--json", "deleted", "list", AL).stdout))

    with serving({"vault": {"days": 30, "quota_percent": 100}}) as server:
        server.cli("domain", "set", "acme.test", "--total-bytes", "50000")
        for number in range(5):
            delete(("One", "Two")[number % 2], number, 1000)
        assert kept() == [0, 1, 2, 3, 4]
        delete("One", 5, 3000)
        assert kept() == [3, 4, 5]
        assert [event["messages"] for event in server.events("vault-trimmed")] == ["3"]
