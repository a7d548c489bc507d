# SPDX-License-Identifier: Apache-2.0
"""Suspending and renaming users, display names, and the credentials that outlive a password."""

import contextlib
import poplib
import smtplib
import sqlite3

import pytest
from test_api import Api, token

from conftest import Store
from support import lifecycle
from support.account import Account
from support.lifecycle import LISTENERS, MESSAGE, PASSWORD, SETTINGS, deliver, jmap_of, jmap_status
from support.managesieve import ManageSieve
from support.user_lists import accepts

OLD, NEW, FRIEND = "old@example.org", "new@example.org", "friend@example.org"


@pytest.fixture
def server():
    with Store(settings=SETTINGS, listeners=LISTENERS) as one:
        one.domain_add("example.org")
        yield one


@pytest.mark.tsan
def test_suspension_stops_all_logins_and_sessions(server):
    lifecycle.check_suspension(server, server)


@pytest.mark.asan
def test_a_rename_keeps_everything(server):
    lifecycle.check_rename(server, server)
    server.cli("check")


def test_suspension_survives_a_restart_and_a_rename_but_not_removal(server):
    server.user_add(OLD, PASSWORD)
    server.stop()
    server.cli("user", "suspend", OLD)
    server.cli("user", "set", OLD, "--display-name", "Old")
    server.cli("user", "rename", OLD, NEW)
    server.start()
    assert jmap_status(server, NEW) == 401
    refusal = server.cli("user", "verify", NEW, "--password-stdin", stdin=PASSWORD.encode(), check=False)
    assert (refusal.returncode, b"suspended" in refusal.stderr) == (77, True)
    server.user_remove(NEW)
    server.user_add(NEW, PASSWORD)
    assert server.json("user", "show", NEW).items() >= {"user": NEW, "display_name": "", "suspended": False}.items()


def test_the_old_address_is_an_alias_and_can_be_taken_back(server):
    server.user_add(OLD, PASSWORD)
    for _ in range(2):
        server.cli("user", "rename", OLD, NEW)
    assert deliver(server, OLD) == 250
    server.cli("user", "rename", NEW, OLD)
    assert server.json("alias", "list") == [{"address": NEW, "target": OLD, "type": "alias"}]
    assert Account(server, OLD, PASSWORD).count() == 1


@pytest.mark.asan
def test_aliases_to_a_subaddress_follow_the_rename(server):
    for user in OLD, FRIEND, "old+user@example.org":
        server.user_add(user, PASSWORD)
    server.alias_add("new+taken@example.org", FRIEND)
    targets = {"tag": "new+tag", "taken": "new", "user": "old+user"}
    for tag in targets:
        server.alias_add(f"{tag}@example.org", f"old+{tag}@example.org")
    server.cli("user", "rename", OLD, NEW, "--no-alias")
    server.user_add(OLD, PASSWORD)
    for tag, target in targets.items():
        assert [one["target"] for one in server.json("alias", "list", f"{tag}@example.org")] == [f"{target}@example.org"]
        assert deliver(server, f"{tag}@example.org") == 250
    assert [Account(server, user, PASSWORD).count() for user in (NEW, OLD, FRIEND)] == [2, 0, 0]


def test_a_delivery_that_began_before_the_rename_reaches_the_account(server):
    server.user_add(OLD, PASSWORD)
    with smtplib.LMTP(*server.address("lmtp", "none"), local_hostname="client.example", timeout=60) as client:
        client.ehlo()
        client.mail("sender@example.net")
        assert client.rcpt(OLD)[0] == 250
        server.cli("user", "rename", OLD, NEW, "--no-alias")
        server.user_add(OLD, PASSWORD)
        assert client.data(MESSAGE)[0] == 250
    assert [Account(server, user, PASSWORD).count() for user in (NEW, OLD)] == [1, 0]


def test_impossible_renames_change_nothing(server):
    for user in OLD, FRIEND:
        server.user_add(user, PASSWORD)
    server.alias_add(NEW, FRIEND)
    for old, new, code in [(OLD, FRIEND, 73), (OLD, NEW, 73), (OLD, OLD, 65), (OLD, "a@example.net", 67),
                           ("nobody@example.org", "a@example.org", 67), (OLD, "*@example.org", 65)]:  # fmt: skip
        assert server.code("user", "rename", old, new) == code, (old, new)
    assert deliver(server, OLD) == 250


def change_store(server, statement):
    server.kill9()
    with contextlib.closing(sqlite3.connect(server.data_dir / "posthouse.db")) as database:
        database.execute(statement)
    server.start()


def interrupt_renames(server):
    """Fails the write of an account's new name. RAISE would look like an unmet condition."""
    overflow = "abs(-9223372036854775807 - 1)"
    change_store(server, f"CREATE TRIGGER interrupt BEFORE INSERT ON annotation WHEN new.key GLOB 'o/*' BEGIN SELECT {overflow}; END")


def test_a_failed_rename_changes_nothing(server):
    user_token = lifecycle.furnish(server, OLD, FRIEND)
    change_store(server, "SELECT 1")  # a crash raises UIDNEXT
    before = lifecycle.snapshot(server, OLD, FRIEND, user_token)
    interrupt_renames(server)
    assert server.code("user", "rename", OLD, NEW) != 0
    assert lifecycle.snapshot(server, OLD, FRIEND, user_token) == before and deliver(server, NEW) == 550
    change_store(server, "DROP TRIGGER interrupt")
    server.cli("user", "rename", OLD, NEW, "--no-alias")
    assert lifecycle.snapshot(server, NEW, FRIEND, user_token) == before and deliver(server, OLD) == 550
    assert server.json("check") == []


def test_resuming_drops_a_password_that_was_cached_during_the_suspension(server):
    server.user_add(OLD, PASSWORD)
    server.user_add(FRIEND, "another password")
    server.cli("user", "suspend", OLD)
    assert jmap_status(server, OLD) == 401
    # Another node of a cluster would change the password like this, without clearing this server's cache.
    with contextlib.closing(sqlite3.connect(server.data_dir / "posthouse.db", timeout=60)) as database, database:
        database.execute("UPDATE user SET password = (SELECT password FROM user WHERE name = ?) WHERE name = ?", (FRIEND, OLD))
    server.cli("user", "resume", OLD)
    assert not accepts(server, OLD, PASSWORD)
    assert accepts(server, OLD, "another password")


def test_passwd_revokes_and_lists_tokens(server):
    server.user_add(OLD, PASSWORD)
    passwd = ("user", "passwd", OLD, "--password-stdin")
    assert server.cli(*passwd, stdin=PASSWORD.encode()).stdout == b""
    server.cli("token", "create", "tablet", "--user", OLD)
    assert b'token "tablet"' in server.cli(*passwd, stdin=PASSWORD.encode()).stdout
    phone = server.json("token", "create", "phone", "--user", OLD)["token"]
    assert jmap_status(server, OLD, phone) == 200
    result = server.json(*passwd, stdin=PASSWORD.encode())
    assert (result["tokens"], result["revoked"]) == (["phone"], True)
    assert jmap_status(server, OLD, phone) == 401


def test_app_passwords_follow_the_user(server):
    server.user_add(OLD, PASSWORD)
    password = server.json("app-password", "create", OLD, "laptop")["password"]
    server.cli("user", "rename", OLD, NEW)
    laptop = Account(server, NEW, password)
    assert laptop.count() == 0
    assert server.json("user", "show", NEW)["app_passwords"] == ["laptop"]
    server.cli("user", "suspend", NEW)
    with pytest.raises(poplib.error_proto):
        laptop.count()
    server.cli("user", "resume", NEW)
    assert laptop.count() == 0
    server.cli("user", "revoke-tokens", NEW)
    with pytest.raises(poplib.error_proto):
        laptop.count()


def test_the_display_name_is_the_default_name_of_the_identity(server):
    server.user_add(OLD, PASSWORD)
    assert server.code("user", "set", OLD, "--display-name", "a\nb") == server.code("user", "set", OLD) == 65
    with jmap_of(server, OLD) as jmap:
        for name in "Zoë", "Zoë Smith":
            server.cli("user", "set", OLD, "--display-name", name)
            assert jmap.call("Identity/get")["list"][0]["name"] == name
            jmap.call("Identity/set", update={"self": {"textSignature": name}})
        jmap.call("Identity/set", update={"self": {"name": "Z."}})
        assert jmap.call("Identity/get")["list"][0]["name"] == "Z."


def test_the_admin_api(server):
    api = Api(server, token(server))
    server.user_add(OLD, PASSWORD)
    phone = server.json("token", "create", "phone", "--user", OLD)["token"]
    assert api.status("PUT", f"/users/{OLD}/display-name?displayName=Zo%C3%AB%20M") == 204
    assert api.status("PUT", f"/users/{OLD}/suspended") == 204
    assert api.status("POST", f"/users/{OLD}/rename/{NEW}?noAlias") == 204
    status, shown = api.ask("GET", f"/users/{NEW}/account")
    assert status == 200 and shown.items() >= {"user": NEW, "display_name": "Zoë M", "suspended": True}.items()
    assert (api.status("GET", f"/users/{OLD}/account"), server.json("alias", "list")) == (404, [])
    assert api.status("DELETE", f"/users/{NEW}/suspended") == 204
    assert jmap_status(server, NEW, phone) == 200
    assert api.status("DELETE", f"/users/{NEW}/tokens") == 204
    assert jmap_status(server, NEW, phone) == 401
    assert api.status("PUT", f"/users/{NEW}/login", {"protocols": ["imap"]}) == 400
    assert api.status("PUT", f"/users/{NEW}/login", {"protocols": "imap", "oidcSubject": "s1"}) == 204
    assert api.status("POST", f"/users/{NEW}/lockdown?dryRun") == 200
    shown = server.json("user", "show", NEW)
    assert (shown["login_limits"]["protocols"], shown["oidc_subject"]["subject"], shown["suspended"]) == ("imap", "s1", False)
    assert api.status("POST", f"/users/{NEW}/leave") == 200 and server.json("user", "show", NEW)["closed"]


def test_restoring_a_user_restores_their_attributes(server, tmp_path):
    server.user_add(OLD, PASSWORD)
    server.cli("user", "set", OLD, "--display-name", "Zoë")
    server.cli("user", "suspend", OLD)
    server.stop()
    server.cli("backup", str(tmp_path / "backup"))
    server.user_remove(OLD)
    server.cli("restore", str(tmp_path / "backup"), "--user", OLD)
    assert server.json("user", "show", OLD).items() >= {"user": OLD, "display_name": "Zoë", "suspended": True}.items()


def test_the_default_domain_applies_to_managesieve_and_to_suspension():
    settings = {"auth": {**SETTINGS["auth"], "default_domain": "example.org"}}
    with Store(settings=settings, listeners=LISTENERS) as one:
        one.domain_add("example.org")
        one.user_add(OLD, PASSWORD)
        for status in b"OK", b"NO":
            with ManageSieve(one.address("managesieve", "none")) as sieve:
                assert sieve.authenticate("old", PASSWORD).startswith(status)
            one.cli("user", "suspend", OLD)
