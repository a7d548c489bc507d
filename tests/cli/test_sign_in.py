# SPDX-License-Identifier: Apache-2.0
"""Named administrators, their sessions, and second factors. test_sign_in_browser.py has the pages."""

import contextlib
import sqlite3

import pytest

from support import logins, sign_in
from support.certificates import Authority
from support.damage import change
from support.identity_provider import AUDIENCE, MockProvider
from support.self_service import PASSWORD, Page, cli
from support.sign_in import AUTH, Console, enrol, new_user, totp, wrong_code
from support.slapd import BASE, Slapd

OWN = "/session/second-factor"


@contextlib.contextmanager
def started(**settings):
    with sign_in.server_with(**settings) as one:
        one.domain_add("example.org")
        yield one


@pytest.fixture(scope="module")
def server():
    with started() as one:
        yield one


def refusal(server, *words):
    result = server.cli(*words, check=False)
    assert result.returncode != 0
    return result.stderr.decode()


@pytest.mark.asan
@pytest.mark.parametrize("check", sign_in.CHECKS)
def test_on_sqlite(server, check):
    check(server, server)


def test_bad_arguments_grant_nothing(server):
    user = new_user(server)
    assert "helpdesk" in refusal(server, "admin", "add", user, "--role", "boss")
    for domains in ("", "example.org,", "missing.example"):
        refusal(server, "admin", "add", user, "--role", "auditor", "--domain", domains)
    refusal(server, "admin", "add", "nobody@example.org", "--role", "auditor")
    assert "not an administrator" in refusal(server, "admin", "remove", user)


def test_only_an_administrator_of_all_domains_changes_roles(server):
    user = new_user(server)
    path, body = f"/administrators/{user}", {"role": "auditor", "domain": "example.org"}
    token = Console(server, cli(server, "token", "create", "all", "--scope", "all,helpdesk,compliance,mirror")["token"])
    assert token.call("GET", "/session")["role"] is None
    assert token.status("DELETE", "/session") == token.status("GET", OWN) == 403
    roles = [("administrator", "example.org"), ("helpdesk",), ("auditor",), ("compliance",)]
    others = [token, *(Console(server).sign_in(new_user(server, *role)) for role in roles)]
    assert {one.status("PUT", path, body) for one in others} == {403}
    chief = Console(server).sign_in(new_user(server, "administrator"))
    for domain in (None, [], ""):
        assert chief.status("PUT", path, body | {"domain": domain}) == 400
    assert chief.call("PUT", path, body) in chief.call("GET", "/administrators")
    assert cli(server, "user", "show", user)["administrator"] == {"role": "auditor", "domains": "example.org"}
    assert {one.status("DELETE", path) for one in others} == {403}
    chief.call("DELETE", path)
    assert user not in [one["user"] for one in cli(server, "admin", "list")]


def test_nobody_takes_over_an_administrator_with_wider_rights(server):
    chief, user = new_user(server, "administrator"), new_user(server)
    enrol(Page(server).sign_in(user))
    token = Console(server, cli(server, "token", "create", "released", "--scope", "all")["token"])
    helpdesk = Console(server).sign_in(new_user(server, "helpdesk", "example.org"))
    for caller in (token, helpdesk):
        assert caller.status("PUT", f"/users/{chief}?force", {"password": "another password"}) == 403
        assert caller.status("DELETE", f"/users/{chief}/second-factor") == 403
    helpdesk.call("DELETE", f"/users/{user}/second-factor")
    assert logins.with_password(server, "imap", user, PASSWORD) == logins.OK
    assert len(cli(server, "audit", "--user", user, "--operation", "second-factor reset")) == 1


@pytest.mark.parametrize("role", ["administrator", "helpdesk"])
def test_a_session_alone_does_not_remove_its_second_factor(server, role):
    user = new_user(server, role)
    console = Console(server).sign_in(user)
    enrol(console, OWN)
    for name in (user, user.upper()):
        assert console.status("DELETE", f"/users/{name}/second-factor") == 403
        assert console.status("PUT", f"/users/{name}/second-factor/oidc") == 403
        assert console.status("PUT", f"/users/{name}/login", {"oidcSubject": "another person"}) == 403
        assert console.status("PUT", f"/users/{name}?force", {"password": "another password"}) == 403
    assert console.call("GET", OWN)["method"] == "totp"
    console.call("POST", f"{OWN}/off", {"password": PASSWORD})


def test_removing_a_domain_never_widens_a_role(server):
    server.domain_add("gone.example")
    only, both = new_user(server, "administrator", "gone.example"), new_user(server, "helpdesk", "gone.example,example.org")
    console = Console(server).sign_in(only)
    server.cli("domain", "remove", "gone.example")
    server.domain_add("gone.example")
    assert not console.is_signed_in()
    roles = [cli(server, "user", "show", one)["administrator"] for one in (only, both)]
    assert roles == [None, {"role": "helpdesk", "domains": "example.org"}]


@pytest.mark.parametrize(("command", "keeps_role"), [("suspend", True), ("revoke-tokens", True), ("leave", False), ("lockdown", False)])
def test_staff_changes_end_the_sessions(server, command, keeps_role):
    user = new_user(server, "administrator")
    console = Console(server).sign_in(user)
    result = server.cli("user", command, user)
    assert (b"role: administrator" in result.stdout) != keeps_role
    if command == "lockdown":
        server.end_lockdown(user, PASSWORD)
    else:
        server.cli("user", "resume", user)
    assert not console.is_signed_in()
    assert console.attempt(user)[0] == (200 if keeps_role else 401)


@pytest.mark.asan
def test_a_token_is_valid_only_on_its_page(server):
    user = new_user(server, "administrator")
    console, page = Console(server).sign_in(user), Page(server).sign_in(user)
    for token in (page.token, f"console_{page.token}", "console_", "console_" + "A" * 4000):
        assert not Console(server, token).is_signed_in()
    for token in (console.token, console.token.removeprefix("console_")):
        assert not Page(server, token).is_signed_in()
        assert logins.with_token(server, "jmap", token) == logins.DENIED
    console.call("DELETE", "/session")
    assert not console.is_signed_in()
    assert page.is_signed_in()


def test_what_does_not_sign_in(server):
    user, console = new_user(server, "administrator"), Console(server)
    assert console.attempt(user, cli(server, "app-password", "create", user, "phone")["password"]) == (401, False)
    for body in ([], {"user": 1}, {"user": user, "password": PASSWORD, "code": 123456}):
        assert console.status("POST", "/session", body) == 400
    console.sign_in(user)
    server.cli("user", "set", user, "--protocols", "imap,account")
    assert not console.is_signed_in()
    assert console.attempt(user) == (401, False)
    server.cli("user", "set", user, "--protocols", "console")
    console.sign_in(user)
    server.user_passwd(user, "another password")
    assert not console.is_signed_in()


def test_a_session_expires():
    with started(console={"session_minutes": 30}) as server:
        console = Console(server).sign_in(new_user(server, "auditor"))
        for minutes, is_valid in ((10, True), (20, False)):  # moves the stored expiry back
            change(server, f"UPDATE annotation SET value = CAST(value - {minutes * 60000} AS TEXT) WHERE key LIKE '#%'")
            assert console.is_signed_in() == is_valid


def test_the_right_password_does_not_reset_the_count_of_wrong_codes():
    with started(auth=AUTH | {"failures": 3, "failures_before_delay": 3}) as server:
        user, console = new_user(server, "auditor"), Console(server)
        secret, codes = enrol(console.sign_in(user), OWN)
        for _ in range(3):
            assert console.attempt(user) == console.attempt(user, code=wrong_code(secret)) == (401, True)
        assert [event["result"] for event in server.events("login")[-2:]] == ["code-needed", "denied"]
        assert console.attempt(user, code=codes[0]) == (429, False)
        server.cli("lockout", "clear", "--all")
        assert console.attempt(user, code=codes[0]) == (200, False)


@pytest.mark.asan
def test_changes_need_the_password_and_are_audited(server):
    user = new_user(server)
    page = Page(server).sign_in(user)
    secret = page.call("GET", "second-factor")["setup"]["secret"]
    body = {"secret": secret, "code": totp(secret), "password": PASSWORD}
    for changed, status in (({"password": "wrong"}, 403), ({"code": wrong_code(secret)}, 400), ({"secret": "AAAA"}, 400)):
        assert page.send("POST", "second-factor", body | changed)[0] == status
    assert page.send("POST", "second-factor/recovery-codes", body)[0] == 409
    secret, old = enrol(page)
    for name in ("off", "recovery-codes"):
        assert page.send("POST", f"second-factor/{name}", {"password": "wrong"})[0] == 403
    new = page.call("POST", "second-factor/recovery-codes", {"password": PASSWORD})["recovery_codes"]
    for codes, status in ((old, 401), (new, 200)):
        assert Page(server).send("POST", "session", {"user": user, "password": PASSWORD, "code": codes[0]})[0] == status
    assert page.call("GET", "second-factor")["recovery_codes_left"] == 9
    page.token = page.call("POST", "password", {"current": PASSWORD, "new": "another password"})["token"]
    page.token = page.call("POST", "second-factor/off", {"password": "another password"})["token"]
    assert page.call("GET", "second-factor")["method"] == "none"
    records = cli(server, "audit", "--user", user, "--operation", "second-factor")
    assert [(one["operation"].split()[1], one["actor"]) for one in records if one["result"] == "ok"] == [
        (name, f"user:{user}") for name in ("off", "recovery-codes", "on")]
    assert not any(text in str(records) + server.log_text() for text in (secret, *new))


def test_a_second_factor_can_be_required_of_administrators():
    with started(console={"require_second_factor": True}) as server:
        console = Console(server).sign_in(new_user(server, "administrator"))
        session = console.call("GET", "/session")
        assert (session["secondFactorRequired"], session["operations"]) == (True, ["session show"])
        assert console.send("GET", "/domains")[1]["detail"] == "set up a second factor first"
        assert "checks" not in console.send("GET", "/healthcheck")[1]
        enrol(console, OWN)
        assert console.call("GET", "/domains") == ["example.org"]
        console.token = console.call("POST", f"{OWN}/off", {"password": PASSWORD})["token"]
        assert console.status("GET", "/domains") == 403


def test_the_password_of_an_oidc_user_can_be_turned_off():
    with contextlib.closing(MockProvider()) as provider, started(oidc={"issuer": provider.issuer, "audiences": [AUDIENCE]}) as server:
        user = new_user(server, "auditor")
        page = Page(server).sign_in(user)
        server.cli("second-factor", "oidc", user)
        assert not page.is_signed_in()
        assert Page(server).send("POST", "session", {"user": user, "password": PASSWORD})[0] == 403
        assert Console(server).attempt(user) == (401, False)
        assert logins.with_password(server, "imap", user, PASSWORD) == logins.DENIED
        assert logins.with_password(server, "imap", user, cli(server, "app-password", "create", user, "phone")["password"]) == logins.OK
        server.cli("user", "set", user, "--oidc-subject", "mine")
        assert logins.with_token(server, "imap", provider.token(user, sub="mine")) == logins.OK
        server.cli("second-factor", "reset", user)
        assert Console(server).attempt(user) == (200, False)


def test_removal_deletes_the_secret_and_a_restored_user_needs_a_reset(tmp_path):
    with started(sandbox={"directories": [str(tmp_path)]}) as server:
        user = new_user(server, "administrator")
        enrol(Page(server).sign_in(user))
        server.cli("backup", tmp_path / "backup")
        server.user_remove(user)
        server.stop()
        with contextlib.closing(sqlite3.connect(server.data_dir / "posthouse.db")) as db:
            assert db.execute("SELECT key FROM annotation WHERE key GLOB '/second-factor*' OR key GLOB '[fM]/*'").fetchall() == []
        server.start()
        report = server.cli("restore", tmp_path / "backup", "--user", user).stdout.decode()
        assert "admin add" in report
        assert "second-factor reset" in report
        assert logins.with_password(server, "imap", user, PASSWORD) == logins.DENIED
        assert Page(server).send("POST", "session", {"user": user, "password": PASSWORD, "code": "000000"})[0] == 401
        server.cli("second-factor", "reset", user)
        assert Page(server).sign_in(user).is_signed_in()
        assert cli(server, "admin", "list") == []


@pytest.mark.peer
def test_a_directory_user_is_an_administrator_with_a_second_factor(tmp_path):
    user = "bob@example.org"
    slapd = Slapd(tmp_path / "slapd", *Authority(tmp_path / "authority").issue())
    slapd.start()
    try:
        slapd.add(BASE, "organization", o="Example", dc="example")
        entry = slapd.add(f"uid=bob,{BASE}", "inetOrgPerson", cn="Bob", sn="Bob", mail=user, userPassword=PASSWORD)
        with started(ldap={"urls": [slapd.url], "starttls": False, "base_dn": BASE, "cache_seconds": 0, "timeout_seconds": 60}) as server:
            server.cli("admin", "add", user, "--role", "auditor")
            assert logins.with_password(server, "imap", user, PASSWORD) == logins.OK
            console = Console(server).sign_in(user)
            _, codes = enrol(console, OWN)
            slapd.replace(entry, mail="robert@example.org")
            assert logins.with_password(server, "imap", "robert@example.org", PASSWORD) == logins.DENIED
            assert console.attempt("robert@example.org", code=codes[0]) == (200, False)
            slapd.add_bystander()
            slapd.delete(entry)
            assert not console.is_signed_in()
    finally:
        slapd.stop()
