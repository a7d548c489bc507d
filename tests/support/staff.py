# SPDX-License-Identifier: Apache-2.0
"""Staff changes, for both engines. Each check takes a Site with an empty store."""

from support import logins
from support.process import until
from support.self_service import Page
from support.site import PASSWORD, SLOW, is_closed, is_open, letter

ANN, BOB, CY = "ann@example.org", "bob@example.org", "cy@example.org"
BOARD, PAYROLL = "board@example.org", "payroll@example.org"


def furnish(site):
    site.add(ANN, BOB, CY)
    for mapping in [(BOARD, ANN, "group"), (BOARD, BOB, "group"), (PAYROLL, "ann+pay@example.org"), (CY, ANN, "forward")]:
        site.server.alias_add(*mapping)


def check_a_newcomer_inherits_nothing(site):
    furnish(site)
    token = site.provider.token(ANN, sub="leaver")
    assert logins.with_token(site.twin, "imap", token) == logins.OK
    assert site.submit(ANN, SLOW, "secret", sender=PAYROLL) == 250
    site.settle("deferred")
    session = site.session(ANN)
    leaver = site.json("user", "show", ANN)["id"]
    planned = site.json("user", "remove", ANN, "--dry-run")
    removed = site.json("user", "remove", ANN)
    assert [removed[kind] for kind in ("aliases", "groups", "forwarded_by")] == [[PAYROLL], [BOARD], [CY]]
    assert planned | {"notice": ""} == removed | {"notice": ""}
    assert is_closed(session)
    site.add(ANN)
    shown = site.json("user", "show", ANN)
    assert shown["id"] != leaver and shown["earlier_ids"] == [leaver]
    assert [site.receive(address, address) for address in (BOARD, PAYROLL, CY)] == [250, 550, 250]
    assert logins.with_token(site.twin, "imap", token) == logins.DENIED
    assert logins.with_token(site.twin, "imap", site.provider.token(ANN, sub="newcomer")) == logins.OK
    assert site.queue("--user", ANN) == [] and site.queue("--user", leaver)[0]["user_removed"]
    site.server.alias_add(PAYROLL, ANN)
    site.refuse_deferred()
    assert [site.inbox(user) for user in (ANN, BOB, CY)] == [[], [BOARD], [CY]]
    assert [item["hold"] for item in site.queue("--user", leaver)] == ["undeliverable"]
    assert site.json("check") == []


def check_a_delivery_does_not_outlive_its_user(site):
    site.add(ANN)
    with site.smtp() as client:
        client.ehlo()
        client.mail("zed@example.net")
        assert client.rcpt(ANN)[0] == 250
        site.run("user", "remove", ANN)
        site.add(ANN)
        assert client.data(letter("for the leaver"))[0] == 451
    assert site.inbox(ANN) == []


def check_records_follow_a_rename(site):
    site.add(ANN, BOB)
    assert site.submit(ANN, SLOW, "outside") == site.receive(ANN) == 250
    site.schedule(BOB, ANN, "delayed", 4)
    site.run("queue", "hold", "--user", BOB)
    site.settle("deferred", "held")
    site.run("message", "list", ANN)
    account = site.json("user", "show", ANN)["id"]
    site.run("user", "rename", ANN, CY, "--no-alias")
    site.add(ANN)
    assert site.json("user", "show", CY)["id"] == account
    assert [item["user"] for item in site.queue("--user", CY)] == [CY] and site.queue("--user", ANN) == []
    operations = {user: [item["operation"] for item in site.json("audit", "--user", user)] for user in (ANN, CY)}
    assert operations == {ANN: ["user add"], CY: ["user rename", "message list", "user add"]}
    assert site.json("history", ANN) == [] and len(site.json("history", CY)) == 3
    site.run("queue", "release", "--user", BOB)
    site.settle("deferred")
    site.refuse_deferred()
    assert site.inbox(CY) == ["bounce of outside", "delayed", "hello"] and site.inbox(ANN) == []


def check_a_revocation_ends_its_sessions(site):
    site.add(ANN)
    phone, tablet = (site.session(ANN, site.app_password(ANN, name)) for name in ("phone", "tablet"))
    desktop = site.session(ANN)
    page = Page(site.twin).sign_in(ANN)
    site.run("app-password", "revoke", ANN, "phone")
    assert is_closed(phone) and is_open(tablet) and is_open(desktop)
    site.run("user", "revoke-tokens", ANN)
    assert is_closed(tablet) and is_closed(desktop)
    assert page.refusal("POST", "app-passwords", {"name": "thief"}).startswith("401")
    desktop = site.session(ANN)
    site.server.user_passwd(ANN, "another password")
    assert is_closed(desktop)


def check_limits(site):
    site.add(ANN)
    session = site.session(ANN)
    site.run("user", "set", ANN, "--protocols", "POP3,smtp")
    assert is_closed(session)
    allowed = [one for one in logins.PROTOCOLS if logins.with_password(site.twin, one, ANN, PASSWORD) == logins.OK]
    assert allowed == ["pop3", "submission"]
    site.run("user", "set", ANN, "--protocols", "all", "--networks", "192.0.2.0/24")
    assert {site.login(ANN, protocol=one) for one in logins.PROTOCOLS} == {logins.DENIED}
    site.run("user", "set", ANN, "--networks", "192.0.2.0/24, 127.0.0.1")
    until(lambda: {logins.with_password(site.twin, one, ANN, PASSWORD) for one in logins.SASL_PROTOCOLS} == {logins.OK})
    assert site.login(ANN, protocol="jmap") == logins.DENIED  # as through a proxy that hides the client
    assert "gopher" in site.refusal("user", "set", ANN, "--protocols", "gopher")


def check_leave(site):
    furnish(site)
    site.server.alias_add("old@example.org", ANN)
    site.server.alias_add("union@example.org", "old@example.org", "group")
    site.server.alias_add(ANN, "home@example.net", "forward")
    site.server.alias_add(ANN, ANN, "forward")
    assert site.receive(ANN, "before") == 250
    site.schedule(ANN, "friend@example.net", "later", 3600)
    session = site.session(ANN, site.app_password(ANN))
    planned = site.json("user", "leave", ANN, "--forward", BOB, "--dry-run")
    assert is_open(session) and "does not receive mail" in site.refusal("user", "leave", ANN, "--forward", "nobody@example.org")
    done = site.json("user", "leave", ANN, "--forward", BOB)
    assert planned | {"notice": ""} == done | {"notice": ""}
    assert (done["held_messages"], done["app_passwords"]) == (1, ["phone"]) and "warning" not in done
    assert site.receive("union@example.org") == 550
    assert is_closed(session) and site.login(ANN) == logins.DENIED
    assert [site.receive(address, address) for address in (ANN, PAYROLL, CY)] == [250] * 3
    site.run("user", "leave", ANN)
    assert [site.receive(address, address) for address in (ANN, PAYROLL, BOARD)] == [550, 550, 250]
    site.settle("held")
    assert [site.inbox(user) for user in (ANN, BOB, CY)] == [["before"], [ANN, BOARD, PAYROLL], [CY]]
    assert site.relay.received == [("home@example.net", "before")]
    site.run("user", "resume", ANN)
    assert site.receive(ANN) == 250 and site.login(ANN) == logins.OK


def check_lockdown(site):
    furnish(site)
    site.server.alias_add(ANN, "thief@example.net", "forward")
    site.put_script(ANN, 'if true { if false { keep; } else { redirect "fence@example.net"; } }')
    site.run("mailbox", "grant", ANN, "INBOX", BOB, "lr")
    assert site.submit(ANN, SLOW, "spam") == 250
    site.settle("deferred")
    shown = site.json("user", "show", ANN)
    assert shown["forwards"] == ["thief@example.net"] and (shown["groups"], shown["forwarded_by"]) == ([BOARD], [CY])
    assert shown["redirects"] == [{"to": "fence@example.net", "script": "rules", "active": True}]
    assert shown["shares"] == [{"mailbox": "INBOX", "with": BOB, "rights": "lr"}] and shown["last_login"]["protocol"] == "submission"
    assert site.json("user", "show", BOB)["access_to"] == [{"mailbox": "INBOX", "owner": ANN, "rights": "lr"}]
    assert "fence@example.net" in site.run("user", "lockdown", ANN, "--dry-run") and site.json("user", "show", ANN) == shown
    assert site.json("user", "lockdown", ANN)["held_messages"] == 1
    assert site.login(ANN) == logins.DENIED and site.receive(ANN) == 250
    site.settle("held")
    assert site.inbox(ANN) == ["hello"] and site.relay.received == []


CHECKS = [check for name, check in list(globals().items()) if name.startswith("check_")]
