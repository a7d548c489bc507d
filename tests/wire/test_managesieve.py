# SPDX-License-Identifier: Apache-2.0
"""ManageSieve (RFC 5804) on the wire."""

import base64
import hashlib
import hmac

import pytest
from servers import STANDARD_SETTINGS, merged

from support.account import Account
from support.managesieve import ManageSieve, check_life_cycle, literal, logged_in, serve_managesieve
from support.metrics import metrics_of
from support.posthouse import Server
from support.process import until

PASSWORD = "correct-horse-battery"
MAX_SCRIPTS, MAX_BYTES = 4, 400000


def started(**settings):
    return serve_managesieve(Server(merged(STANDARD_SETTINGS, settings)))


def new_account(server, name):
    server.user_add(f"{name}@example.org", PASSWORD)
    return Account(server, f"{name}@example.org", PASSWORD)


@pytest.fixture(scope="module")
def relaxed():
    with started(limits={"sieve_scripts": MAX_SCRIPTS, "sieve_script_bytes": MAX_BYTES}, sieve={"max_redirects": 7}) as server:
        server.domain_add("example.org")
        yield server


@pytest.fixture(scope="module")
def strict():
    with started(limits={"errors": 5}, auth={"plaintext_networks": [], "failures": 2}) as server:
        server.domain_add("example.org")
        yield server


@pytest.fixture
def owner(relaxed, number):
    return new_account(relaxed, f"sieve{number}")


@pytest.fixture
def client(owner):
    with logged_in(owner) as session:
        yield session


@pytest.fixture
def guest(relaxed):
    with ManageSieve(relaxed.address("managesieve")) as session:
        yield session


def capabilities(lines):
    return {name.strip('"'): value.strip('"') for name, _, value in (line.decode().partition(" ") for line in lines)}


@pytest.mark.asan
def test_life_cycle_of_scripts(relaxed, client, number):
    check_life_cycle(client)
    with logged_in(new_account(relaxed, f"other{number}")) as other:
        assert other.list() == []
        assert other.ask(b'GETSCRIPT "work"').startswith(b"NO (NONEXISTENT) ")


def test_capabilities_follow_the_state(guest, owner):
    before = capabilities(guest.lines)
    assert before.keys() == {"IMPLEMENTATION", "SIEVE", "NOTIFY", "MAXREDIRECTS", "SASL", "STARTTLS", "UNAUTHENTICATE", "VERSION"}
    assert (before["VERSION"], before["MAXREDIRECTS"], before["NOTIFY"]) == ("1.0", "7", "mailto")
    assert capabilities(guest.ok(b"Capability")) == before
    assert guest.ask(b"LISTSCRIPTS") == guest.ask(b"UNAUTHENTICATE") == b'NO "Log in first"'
    assert guest.authenticate(owner.user.upper(), PASSWORD).startswith(b"OK")
    after = capabilities(guest.ok(b"CAPABILITY"))
    assert after["OWNER"] == owner.user and "STARTTLS" not in after
    assert guest.ask(b"STARTTLS") == guest.authenticate(owner.user, PASSWORD) == b'NO "Already logged in"'
    for extension in after["SIEVE"].split():
        guest.ok(b"CHECKSCRIPT", literal(b'require ["variables", "%s"];' % extension.encode()))
    guest.ok(b"UNAUTHENTICATE")
    assert capabilities(guest.ok(b"CAPABILITY")) == before
    assert guest.ask(b"LISTSCRIPTS") == b'NO "Log in first"'
    guest.ok(b"LOGOUT\r\nNOOP")
    assert guest.file.read() == b""


def test_passwords_need_tls_and_commands_before_the_handshake_are_dropped(strict):
    account = new_account(strict, "tls")
    with ManageSieve(strict.address("managesieve")) as session:
        assert "PLAIN" not in capabilities(session.lines)["SASL"]
        assert session.authenticate(account.user, PASSWORD).startswith(b"NO (ENCRYPT-NEEDED) ")
        session.ok(b"STARTTLS\r\nLOGOUT")
        secure = capabilities(session.start_tls(strict))
        assert "PLAIN" in secure["SASL"].split() and "STARTTLS" not in secure
        assert session.ask(b"STARTTLS") == b'NO "TLS is already active"'
        assert session.authenticate(account.user, PASSWORD).startswith(b"OK")


def test_failed_logins_are_throttled_and_errors_end_the_session():
    with started(limits={"errors": 4}, auth={"failures": 2}) as server:
        server.domain_add("example.org")
        account = new_account(server, "locked")
        with ManageSieve(server.address("managesieve")) as session:
            for attempt in range(2):
                assert session.authenticate(account.user, f"wrong{attempt}") == b'NO "Wrong user name or password"'
            assert session.authenticate(account.user, PASSWORD).startswith(b"NO (TRYLATER) ")
            assert session.ask(b"HELP") == b'BYE "Too many errors"'
        assert [line["protocol"] for line in server.events("login")] == ["managesieve"] * 3


def test_sasl_exchanges(guest, owner):
    def challenge(*words):
        guest.send(*words)
        return base64.b64decode(guest.line().strip(b'"'))

    def encoded(data):
        return literal(base64.b64encode(data))

    assert guest.ask(b'AUTHENTICATE "NONE"') == b'NO "Unknown authentication mechanism"'
    assert guest.ask(b'AUTHENTICATE "PLAIN" "?"') == b'NO "Invalid base64 in the initial response"'
    assert challenge(b'AUTHENTICATE "PLAIN"') == b""
    assert guest.ask(b'"*"') == b'NO "Authentication cancelled"'
    assert challenge(b'AUTHENTICATE "plain"') == b""
    guest.ok(encoded(f"\0{owner.user}\0{PASSWORD}".encode()))
    guest.ok(b"UNAUTHENTICATE")

    first = f"n={owner.user},r=nonce".encode()
    offer = challenge(b'AUTHENTICATE "SCRAM-SHA-256"', encoded(b"n,," + first))
    fields = dict(field.split(b"=", 1) for field in offer.split(b","))
    salted = hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), base64.b64decode(fields[b"s"]), int(fields[b"i"]))
    final = b"c=biws,r=" + fields[b"r"]
    signed = b",".join([first, offer, final])
    key = hmac.digest(salted, b"Client Key", "sha256")
    proof = bytes(a ^ b for a, b in zip(key, hmac.digest(hashlib.sha256(key).digest(), signed, "sha256"), strict=True))
    verifier = hmac.digest(hmac.digest(salted, b"Server Key", "sha256"), signed, "sha256")
    assert challenge(encoded(final + b",p=" + base64.b64encode(proof))) == b"v=" + base64.b64encode(verifier)
    guest.ok(b'""')
    assert guest.list() == []


def test_strings_and_pipelining(client):
    client.send(b'putscript "a\\"\\\\b"  "keep;"\n\r\nPUTSCRIPT {1}\r\nc {5}\r\nstop;\r\nNOOP "t"\r\nNOOP', literal(b"a\r\nb"))
    assert [client.response() for _ in range(4)] == [b'OK "Done"'] * 2 + [b'OK (TAG "t") "Done"', b'OK (TAG {4}\r\na\r\nb) "Done"']
    assert client.list() == [b'"a\\"\\\\b"', b'"c"']
    longest = "\U0001f4e8".encode() * 128
    client.put(longest, b"keep;")
    assert client.get(longest) == b"keep;"
    for name in b"", longest + b"x", b"a\nb", b"\xff", "a\u2028".encode(), "a\u0085".encode(), b"a\0":
        for command in [b"PUTSCRIPT", literal(name), b'"keep;"'], [b'RENAMESCRIPT "c"', literal(name)], [b"HAVESPACE", literal(name), b"1"]:
            assert client.ask(*command).startswith(b'NO "the script name '), command


@pytest.mark.asan
def test_the_script_of_a_malformed_command_is_not_run_as_commands(client):
    script = literal(b"LOGOUT\r\nLOGOUT\r\n")
    for command in (b"UNKNOWN " + script, b"PUTSCRIPT name " + script, b'PUTSCRIPT "a" "b" "c" "d" ' + script,
                    b'PUTSCRIPT "a\\x" ' + script, b'PUTSCRIPT "a"' + script, b'PUTSCRIPT "a" {x}', b'PUTSCRIPT "a', b'PUTSCRIPT "a" ""',
                    b'HAVESPACE "a" "1"', b'HAVESPACE "a" 4294967296', b"GETSCRIPT", b'"NOOP"'):  # fmt: skip
        assert client.ask(command).startswith(b'NO "'), command
        assert client.list() == []


def test_limits_on_size_and_count(client):
    def script(size):
        return literal(b"#" * (size - 2) + b"\r\n")

    client.ok(b'HAVESPACE "0" %d' % MAX_BYTES)
    client.ok(b'PUTSCRIPT "0"', script(MAX_BYTES))
    client.ok(b"CHECKSCRIPT", script(MAX_BYTES + 1))
    for command in b'HAVESPACE "0" %d' % (MAX_BYTES + 1), b'PUTSCRIPT "0" ' + script(MAX_BYTES + 1), b'PUTSCRIPT "0" ' + script(3 << 20):
        assert client.ask(command).startswith(b"NO (QUOTA/MAXSIZE) ")
    assert len(client.get(b"0")) == MAX_BYTES
    for name in range(MAX_SCRIPTS):
        client.put(b"%d" % name, b"keep;")
    for command in b'HAVESPACE "more" 5', b'PUTSCRIPT "more" "keep;"':
        assert client.ask(command).startswith(b"NO (QUOTA/MAXSCRIPTS) ")
    client.put(b"0", b"stop;")
    client.ok(b'RENAMESCRIPT "0" "more"')
    assert client.ask(b'PUTSCRIPT "1" {99999999999999999999999+}').startswith(b"BYE (QUOTA/MAXSIZE) ")


def test_a_large_literal_before_login_ends_the_session(guest):
    assert guest.ask(b'AUTHENTICATE "PLAIN" {20000+}') == b'BYE "The command is too long"'
    assert guest.file.read() == b""


def test_a_session_without_login_times_out():
    with started(managesieve={"login_seconds": 1}) as server, ManageSieve(server.address("managesieve")) as session:
        assert session.response() == b'BYE "Timeout"'


def test_commands_are_counted(relaxed, client):
    def count():
        return metrics_of(relaxed).get("posthouse_commands_total", protocol="managesieve", command="LISTSCRIPTS", result="ok")

    client.list()
    before = count()
    client.list()
    until(lambda: count() == before + 1)


def test_scripts_survive_a_crash_and_go_with_their_user():
    with started() as server:
        server.domain_add("example.org")
        account = new_account(server, "leaver")
        with logged_in(account) as session:
            session.put(b"main", b"keep;", activate=True)
        server.kill9()
        server.start()
        with logged_in(account) as session:
            assert session.list() == [b'"main" ACTIVE']
        server.user_remove(account.user)
        with logged_in(new_account(server, "leaver")) as session:
            assert session.list() == []
            assert session.ask(b'GETSCRIPT "main"').startswith(b"NO (NONEXISTENT) ")
