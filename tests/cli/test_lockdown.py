# SPDX-License-Identifier: Apache-2.0
"""What stays ended after `user lockdown` and `user resume`."""

import contextlib
import datetime

import pytest

from support import logins, push_service, support_login
from support.certificates import Authority
from support.jmap import Jmap
from support.lockdown import lock_down_without_the_sweep, states, store_of, without_the_sweep
from support.logins import DENIED, OK
from support.mirror import pair
from support.provisioning import apply
from support.self_service import Page, invitation_of
from support.sign_in import Console, enrol, scram_succeeds, totp
from support.site import DOMAIN, PASSWORD, Site
from support.tenures import access, invite, works

ANN, BOB, CY = (f"{name}@{DOMAIN}" for name in ("ann", "bob", "cy"))
NEW = "another long password"
PAGES = {"jmap": {"url": "https://mail.example.org"}}


@pytest.fixture
def stack():
    with contextlib.ExitStack() as one:
        yield one


def valid_after(site, user):
    return int(datetime.datetime.fromisoformat(site.json("user", "show", user)["credentials_valid_after"]).timestamp())


def test_earlier_tokens_stay_invalid(stack):
    site = Site(stack)

    def logs_in(user, issued):
        return logins.with_token(site.server, "imap", site.provider.token(user, iat=issued, sub="one")) == logins.OK

    site.add(ANN, CY)
    site.run("backup", site.backups / "before")
    site.run("user", "lockdown", ANN, "--dry-run")
    assert site.json("user", "show", ANN)["credentials_valid_after"] is None
    assert "OIDC tokens issued until now stay invalid" in site.run("user", "lockdown", ANN)
    site.server.user_passwd(ANN, NEW)
    assert site.server.cli("user", "resume", ANN).stderr == b""
    time = valid_after(site, ANN)
    assert [logs_in(ANN, issued) for issued in (time + 1, time, time - 60, None)] == [True, False, False, False]
    assert logins.with_token(site.server, "imap", site.provider.token(CY, iat=time - 60)) == logins.OK

    site.run("user", "rename", ANN, BOB)
    assert valid_after(site, BOB) == time and not logs_in(BOB, time)
    site.run("backup", site.backups / "after", "--user", BOB)
    site.server.stop()
    site.run("restore", site.backups / "before", "--force", "--keep-revocations")
    site.server.start()
    assert (logs_in(BOB, time + 1), logs_in(BOB, time)) == (True, False)
    assert [site.login(BOB, one) for one in (PASSWORD, NEW)] == [DENIED, OK]

    site.server.stop()
    elsewhere = Site(stack)
    elsewhere.server.stop()
    elsewhere.run("restore", site.backups / "after", "--user", BOB)
    elsewhere.server.start()
    assert valid_after(elsewhere, BOB) == time and elsewhere.login(BOB, NEW) == OK


def test_automatic_replies_stay_off(stack):
    site = Site(stack)
    site.add(ANN, BOB, CY)
    site.put_script(ANN, 'require "vacation"; vacation :subject "Offer" "Buy this";')
    site.run("vacation", "set", BOB, "--subject", "Offer", stdin=b"Buy this")
    site.put_script(CY, 'require "fileinto"; fileinto "INBOX";')
    assert site.json("user", "lockdown", BOB, "--dry-run")["auto_replies"] == [{"kind": "vacation"}]
    assert site.json("user", "show", BOB)["vacation"]
    assert site.run("user", "lockdown", ANN).endswith("kept but turned off:\nauto_replies  kind: vacation, script: rules\n")
    site.run("user", "lockdown", BOB)
    assert "auto_replies" not in site.json("user", "lockdown", CY)
    for user in (ANN, BOB):
        site.server.end_lockdown(user, NEW)
        assert site.receive(user) == 250
    site.flush()
    assert site.relay.received == [] and "Buy this" in site.run("vacation", "show", BOB)
    assert [[one["active"] for one in site.json("sieve", "list", user)] for user in (ANN, CY)] == [[False], [False]]


def test_a_mirror_keeps_a_lockdown(stack):
    primary, mirror = pair(stack)
    primary.domain_add(DOMAIN)
    primary.user_add(ANN, PASSWORD)
    primary.cli("user", "lockdown", ANN)
    mirror.run("mirror")
    mirror.catch_up()
    assert mirror.json("user", "show", ANN)["credentials_valid_after"] == primary.json("user", "show", ANN)["credentials_valid_after"]


def test_a_lockdown_lasts_until_there_is_a_new_password(stack):
    site = Site(stack)
    site.add(ANN)
    export = site.server.cli("user", "export").stdout
    site.run("user", "lockdown", ANN)
    assert "user passwd" in site.refusal("user", "resume", ANN)
    same = site.server.cli("user", "passwd", ANN, "--password-stdin", stdin=PASSWORD.encode(), check=False)
    assert same.returncode == 65 and b"from before the lockdown" in same.stderr
    site.run("user", "import", "-", "--update", stdin=export)
    apply(site.server, f"domains: [{DOMAIN}]\nusers: {{{ANN}: {{suspended: no}}}}", "--update")
    assert site.json("user", "show", ANN)["suspended"] and site.login(ANN) == DENIED
    site.server.user_passwd(ANN, NEW)
    site.run("user", "resume", ANN)
    assert [site.login(ANN, one) for one in (PASSWORD, NEW)] == [DENIED, OK]
    assert site.login(ANN, site.app_password(ANN)) == OK
    site.run("user", "lockdown", ANN)
    assert "user passwd" in site.refusal("user", "resume", ANN)


@pytest.mark.parametrize("options", [["--force"], ["--force", "--no-keep-revocations"], ["--user", ANN]], ids=["site", "undo", "user"])
def test_no_restore_brings_back_a_stolen_credential(stack, options):
    site = Site(stack)
    site.add(ANN, BOB)
    phone = site.app_password(ANN)
    site.run("backup", site.backups / "before")
    site.run("user", "lockdown", ANN)
    if "--user" in options:
        site.server.user_remove(ANN)
    site.server.stop()
    site.run("restore", site.backups / "before", *options)
    site.server.start()
    assert "user passwd" in site.refusal("user", "resume", ANN)
    assert [site.login(ANN), site.login(ANN, phone), site.login(BOB)] == [DENIED, DENIED, OK]
    site.server.end_lockdown(ANN, NEW)
    assert site.login(ANN, NEW) == OK


def test_a_removed_user_returns_with_the_password_from_after_the_lockdown(stack):
    site = Site(stack)
    site.add(ANN)
    site.run("user", "lockdown", ANN)
    site.server.end_lockdown(ANN, NEW)
    site.run("backup", site.backups / "after")
    assert len(states(site, "5")) == 2  # of the password, and of certificates and OIDC tokens
    site.server.user_remove(ANN)
    assert states(site, "5") == []
    site.run("restore", site.backups / "after", "--user", ANN)
    assert site.login(ANN, NEW) == OK


@pytest.mark.parametrize("by", ["administrator", "link", "user"])
def test_a_reset_ends_app_passwords_and_tokens(stack, by):
    site = Site(stack, PAGES)
    site.add(ANN)
    phone, token = site.app_password(ANN), site.json("token", "create", "script", "--user", ANN)["token"]
    if by == "administrator":
        site.server.user_passwd(ANN, NEW)
    elif by == "link":
        Page(site.server).call("POST", "invitation/accept", {**invitation_of(site.run("user", "invite", ANN)), "new": NEW})
    else:
        Page(site.server).sign_in(ANN).call("POST", "password", {"current": PASSWORD, "new": NEW})
    assert {site.login(ANN, phone), logins.with_token(site.server, "jmap", token)} == {OK if by == "user" else DENIED}
    assert site.login(ANN, NEW) == OK


def test_an_authenticator_app_is_held_until_it_is_reviewed(stack):
    site = Site(stack)
    site.add(ANN)
    secret, codes = enrol(Page(site.server).sign_in(ANN))

    def signs_in(code):
        return Page(site.server).send("POST", "session", {"user": ANN, "password": NEW, "code": code})[0] == 200

    site.run("user", "lockdown", ANN)
    site.server.end_lockdown(ANN, NEW)
    assert not any(signs_in(code) for code in ("", totp(secret, 1), codes[0])) and site.login(ANN, NEW) == DENIED
    app = [{"kind": "second_factor", "name": "authenticator app"}]
    assert site.json("user", "review", ANN, "--keep", "forwards") == {"held": app, "kept": []}
    assert "expected all or a kind" in site.refusal("user", "review", ANN, "--keep", "everything")
    assert site.json("user", "review", ANN, "--keep", "second_factor") == {"held": [], "kept": app}
    assert signs_in(totp(secret, 1)) and not signs_in(codes[0])
    assert "Nothing is held" in site.run("user", "review", ANN)


@pytest.mark.unencrypted
def test_the_epoch_alone_ends_all_access(stack, tmp_path):
    authority = Authority(tmp_path / "authority")
    service = stack.enter_context(contextlib.closing(push_service.PushService(*authority.issue())))
    jmap_settings = {**PAGES["jmap"], "push": "any", "push_ca_file": str(authority.certificate)}
    site = Site(stack, {"jmap": jmap_settings}, protocols=("smtp", "admin"))
    server, outside = site.server, "thief@example.net"
    site.add(ANN, BOB, CY)
    for user in (ANN, BOB):
        site.run("admin", "add", user, "--role", "administrator")
    phone, token = site.app_password(ANN), site.json("token", "create", "script", "--user", ANN)["token"]
    page, console = Page(server).sign_in(ANN), Console(server).sign_in(ANN)
    links = [invite(console, CY), invitation_of(site.run("user", "invite", ANN))]
    support_login.grant(server, ANN, BOB)
    with Jmap(server.address("jmap", "none"), ANN, PASSWORD) as jmap:
        push_service.verify(jmap, service, push_service.subscribe(jmap, service.url("phone")))
        jmap.call("Identity/set", update={"self": {"bcc": [{"email": outside}]}})
    assert site.receive(ANN) == 250
    for command in (f"alias add {ANN} {outside} --type forward", f"mailbox grant {ANN} INBOX {BOB} lr", f"deputy add {ANN} {CY}",
                    f"send-as grant {ANN} {BOB}"):
        site.run(*command.split())
    site.put_script(ANN, f'redirect "{outside}";')

    def what_works():
        return [site.login(ANN) == OK, scram_succeeds(server, ANN), site.login(ANN, phone) == OK,
                logins.with_token(server, "jmap", token) == OK, Page(server, page.token).is_signed_in(), console.is_signed_in(),
                *(works(site, link) for link in links), support_login.login(server, ANN, BOB) == OK,
                site.json("user", "show", ANN)["push"] != [], ANN in site.run("admin", "list")]

    assert what_works() == [True] * 11
    assert {kind for kind, _ in access(site, ANN)} == {
        "password", "app password", "token", "link", "support grant", "push subscription", "JMAP identity", "forward", "share", "deputy",
        "send-as", "Sieve redirect", "OIDC provider"}
    lock_down_without_the_sweep(site, ANN)
    shown = site.json("user", "show", ANN)
    assert (shown["suspended"], shown["app_passwords"], shown["tokens"]) == (False, [], [])
    assert site.json("app-password", "list", ANN) == [] and "script" not in site.run("token", "list")
    with store_of(site) as store:
        assert all(store.execute(f"SELECT * FROM {table}").fetchall() for table in ("apppassword", "admintoken")), "their rows remain"
    assert what_works() == [False] * 11
    assert access(site, ANN) == {("OIDC provider", "")}
    assert site.receive(ANN, "later") == 250
    site.flush()
    assert site.relay.received == [] and site.inbox(ANN) == ["hello", "later"]
    site.run("admin", "add", ANN, "--role", "administrator")
    assert not works(site, links[0])

    held = site.json("user", "review", ANN)["held"]
    assert site.json("user", "review", ANN, "--keep", "all")["kept"] == held
    assert {kind for kind, _ in access(site, ANN)} == {"JMAP identity", "forward", "share", "deputy", "send-as", "Sieve redirect",
                                                       "OIDC provider"}


def test_a_support_grant_ends_with_the_lockdown_of_its_administrator(stack):
    site = Site(stack)
    site.add(ANN, BOB)
    site.run("admin", "add", BOB, "--role", "administrator")
    support_login.grant(site.server, ANN, BOB)
    assert len(site.json("support", "list")) == 1
    lock_down_without_the_sweep(site, BOB)
    assert site.json("support", "list") == site.json("user", "show", ANN)["support_grants"] == []
    site.run("admin", "add", BOB, "--role", "administrator")
    assert site.json("support", "list") == []
    assert support_login.login(site.server, ANN, BOB) == DENIED


def test_an_ended_credential_is_not_listed_and_its_name_is_free(stack):
    site = Site(stack)
    site.add(ANN, BOB)
    site.run("policy", "set", DOMAIN, "spam", "tag")
    commands = [("token", "create", "ann", "--user", ANN), ("app-password", "create", ANN, "phone")]
    for words in (*commands, ("token", "create", "bob", "--user", BOB)):
        site.run(*words)
    with without_the_sweep(site):
        site.run("user", "remove", BOB)
    lock_down_without_the_sweep(site, ANN)
    assert site.json("token", "list") == site.json("app-password", "list", ANN) == []
    for words in commands:
        site.run(*words)
        assert "already exists" in site.refusal(*words)
    assert [one["name"] for one in site.json("token", "list") + site.json("app-password", "list", ANN)] == ["ann", "phone"]
