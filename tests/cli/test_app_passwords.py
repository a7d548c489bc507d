# SPDX-License-Identifier: Apache-2.0
"""App passwords: the commands, the admin API, and logins on every protocol."""

import contextlib
import re
import sqlite3

import pytest

from conftest import PASSWORD, SETTINGS, USER, Store
from support.jmap import Jmap
from support.lifecycle import jmap_status
from support.logins import DENIED, OK, PROTOCOLS, listeners, with_password
from support.metrics import metrics_of
from test_api import Api

BOB = "bob@example.org"


@pytest.fixture
def server():
    with Store(settings=SETTINGS, listeners=listeners("admin")) as one:
        yield one.add_alice()


def create(store, name, *words, user=USER):
    return store.lines("app-password", "create", user, name, *words)[0]


def accepted_by(server, password, user=USER):
    outcomes = {protocol: with_password(server, protocol, user, password) for protocol in PROTOCOLS}
    assert set(outcomes.values()) <= {OK, DENIED}, outcomes
    return [protocol for protocol in PROTOCOLS if outcomes[protocol] == OK]


def test_commands(store):
    store.add_alice()
    password = create(store, "Zoë's phone", "--protocols", "SMTP, imap")
    assert re.fullmatch(r"[a-z2-9]{4}(-[a-z2-9]{4}){5}", password)
    assert create(store, "laptop") != password
    assert [(one["name"], one["protocols"], one["last_used"]) for one in store.json("app-password", "list", USER)] == [
        ("Zoë's phone", "imap submission", "never"), ("laptop", " ".join(PROTOCOLS), "never")]
    assert store.error("app-password", "create", USER, "laptop")[1] == "conflict"
    for words in (["x", "--protocols", "account"], ["x", "--protocols", ","], ["x", "--protocols", ""], ["x" * 65], ["a\tb"]):
        assert store.error("app-password", "create", USER, *words)[1] == "invalid", words
    assert store.code("app-password", "create", BOB, "phone") == store.code("app-password", "revoke", USER, "tablet") != 0
    store.cli("app-password", "revoke", USER, "laptop")
    assert len(store.json("app-password", "list", USER)) == 1
    for path in store.data_dir.rglob("*"):
        assert not path.is_file() or password.encode() not in path.read_bytes().replace(b"\0", b"")


@pytest.mark.asan
def test_protocols_and_revocation(server):
    server.user_add(BOB, PASSWORD)
    passwords = {protocol: create(server, protocol, "--protocols", protocol) for protocol in PROTOCOLS}
    for protocol, password in passwords.items():
        assert accepted_by(server, password) == [protocol]
    assert accepted_by(server, PASSWORD) == PROTOCOLS
    assert accepted_by(server, passwords["imap"], BOB) == []
    for spelling in (passwords["imap"].upper(), passwords["imap"].replace("-", ""), passwords["imap"].replace("-", " ")):
        assert with_password(server, "imap", USER, spelling) == OK
    server.cli("app-password", "revoke", USER, "imap")
    assert accepted_by(server, passwords["imap"]) == []
    assert accepted_by(server, passwords["pop3"]) == ["pop3"]


def test_an_own_password_may_look_like_an_app_password(server):
    server.user_passwd(USER, "abcd-efgh-ijkm-npqr-stuv-wxyz")
    assert accepted_by(server, "abcd-efgh-ijkm-npqr-stuv-wxyz") == PROTOCOLS


def test_the_last_use_is_written_once(server):
    password = create(server, "phone")
    create(server, "unused")
    for _ in range(3):
        assert accepted_by(server, password) == PROTOCOLS
    assert [one["last_used"] == "never" for one in server.json("app-password", "list", USER)] == [False, True]
    counts = {name.upper(): count for name, count in metrics_of(server).by("posthouse_statements_total", "statement", result="ok").items()}
    assert counts["APP_PASSWORD_TOUCH"] == 1


def test_they_follow_the_account(server):
    password = create(server, "phone")
    server.cli("user", "suspend", USER)
    assert accepted_by(server, password) == []
    server.cli("user", "resume", USER)
    assert accepted_by(server, password) == PROTOCOLS
    server.user_remove(USER)
    server.user_add(USER, PASSWORD)
    assert accepted_by(server, password) == []
    assert server.json("app-password", "list", USER) == []


def test_a_credential_of_an_earlier_holder_of_the_address_is_refused(server):
    """A repair of Cassandra can bring back the rows of a removed user."""
    def credentials(user):
        return create(server, "phone", user=user), server.json("token", "create", user[:3], "--user", user)["token"]

    def access(user, password, token):
        return accepted_by(server, password, user), jmap_status(server, user, token)

    def database():
        return contextlib.closing(sqlite3.connect(server.data_dir / "posthouse.db", timeout=60))

    server.user_add(BOB, PASSWORD)
    removed, renamed = credentials(BOB), credentials(USER)
    with database() as db:
        rows = [(table, row) for table in ("appPassword", "admintoken") for row in db.execute(f"SELECT * FROM {table}")]
    server.user_remove(BOB)
    server.user_add(BOB, PASSWORD)
    server.stop()
    with database() as db, db:
        for table, row in rows:
            db.execute(f"INSERT OR REPLACE INTO {table} VALUES ({','.join('?' * len(row))})", row)
    server.start()
    assert access(BOB, *removed) == ([], 401)
    server.user_remove(BOB)
    server.cli("user", "rename", USER, BOB)
    assert (access(BOB, *renamed), access(BOB, *removed)) == ((PROTOCOLS, 200), ([], 401))


def test_a_push_subscription_belongs_to_its_app_password():
    with Store(settings={**SETTINGS, "jmap": {"push": "any"}}, listeners=listeners()) as server:
        server.add_alice()
        address = server.address("jmap", "none")
        with Jmap(address, USER, create(server, "phone")) as phone, Jmap(address, USER, PASSWORD) as other:
            # The verification goes to the server's own JMAP port, which ignores it.
            subscription = {"deviceClientId": "phone", "url": f"https://127.0.0.1:{address[1]}/push"}
            created = phone.request([["PushSubscription/set", {"create": {"a": subscription}}, "0"]])
            assert "a" in created["methodResponses"][0][1]["created"], created
            for client, count in ((phone, 1), (other, 0)):
                assert len(client.request([["PushSubscription/get", {"ids": None}, "0"]])["methodResponses"][0][1]["list"]) == count


@pytest.mark.asan
def test_api(server):
    api, reader = (Api(server, server.lines("token", "create", scope, "--scope", scope)[0]) for scope in ("accounts", "read"))
    path = f"/users/{USER}/app-passwords"
    status, created = api.ask("POST", path, {"name": "old/new phone", "protocols": ["imap", "jmap"]})
    assert status == 201
    (listed,) = reader.ask("GET", path)[1]
    assert (listed["name"], listed["protocols"], listed["lastUsed"]) == ("old/new phone", ["imap", "jmap"], None)
    assert accepted_by(server, created["password"]) == ["imap", "jmap"]
    assert api.status("POST", f"/users/{USER}/verify", created) == 401
    assert reader.status("POST", path, {"name": "x"}) == 403
    for body in ({}, {"name": "x", "protocols": []}, {"name": "x", "protocols": [1]}, {"name": "x", "protocol": ["imap"]}):
        assert api.status("POST", path, body) == 400, body
    assert api.status("POST", path, {"name": "old/new phone"}) == 409
    assert api.status("GET", f"/users/{BOB}/app-passwords") == 404
    assert [api.status("DELETE", f"{path}/old%2Fnew%20phone") for _ in range(2)] == [204, 404]
    assert accepted_by(server, created["password"]) == []
    assert [api.status("POST", path, {"name": str(number)}) for number in range(51)] == [201] * 50 + [413]
