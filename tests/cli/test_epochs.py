# SPDX-License-Identifier: Apache-2.0
"""After a lockdown, nothing that the user has set up acts until it is stored again or reviewed, whether or not it was removed."""

import contextlib
import imaplib

import pytest

from support.damage import make_old
from support.jmap import CORE, Jmap
from support.lockdown import lock_down_without_the_sweep, without_the_sweep, states
from support.mail_path import OK, receive
from support.managesieve import ManageSieve, literal
from support.process import until
from support.provisioning import apply
from support.self_service import Page
from support.site import DOMAIN, PASSWORD, SLOW, STRANGER, Site

ANN, BOB, CY, TEAM = (f"{name}@{DOMAIN}" for name in ("ann", "bob", "cy", "team"))
THIEF, NEW = "thief@example.net", "another long password"

pytestmark = pytest.mark.unencrypted


@pytest.fixture
def site():
    with contextlib.ExitStack() as stack:
        made = Site(stack, {"jmap": {"url": "https://mail.example.org"}})
        made.add(ANN, BOB, CY)
        yield made


def swept(site):
    site.run("user", "lockdown", ANN)
    site.server.end_lockdown(ANN, NEW)


def unswept(site):
    lock_down_without_the_sweep(site, ANN)
    site.server.user_passwd(ANN, NEW)


both_ways = pytest.mark.parametrize("lock_down", [swept, unswept])


def held(site):
    return [(one["kind"], one["name"]) for one in site.json("user", "review", ANN)["held"]]


def keep(site, kind):
    assert site.json("user", "review", ANN, "--keep", kind)["kept"]


@contextlib.contextmanager
def imap(site, user, password=PASSWORD):
    with imaplib.IMAP4(*site.server.address("imap", "none"), timeout=120) as client:
        client.login(user, password)
        yield client


def shared_names(client):
    lines = [line.decode() for line in client.list()[1] if b"Other Users" in line and b"\\Noselect" not in line]
    return sorted(line.split(' "." ')[1] for line in lines)


def sees(site, user):
    """Returns the last levels of the other users' mailboxes."""
    with imap(site, user) as client:
        return [name.strip('"').rpartition(".")[2] for name in shared_names(client)]


@both_ways
def test_shares_are_held_one_by_one(site, lock_down):
    site.run("alias", "add", TEAM, CY, "--type", "group")
    for name in ("Plans", "Public"):
        site.run("mailbox", "create", ANN, name)
    for share in (f"INBOX {BOB} lrswi", f"Plans group={TEAM} lr", "Public anyone lr", f"-- Public -{CY} lr"):
        site.run("mailbox", "grant", ANN, *share.split())
    site.run("mailbox", "grant", BOB, "INBOX", ANN, "lr")
    assert (sees(site, BOB), sees(site, CY)) == (["INBOX", "Public"], ["Plans"])
    lock_down(site)
    assert sees(site, BOB) == sees(site, CY) == []
    assert [one["with"] for one in site.json("user", "show", ANN)["shares"]] == [f"-{CY}"]
    assert sorted(held(site)) == [("shares", f"INBOX with {BOB} (lrswi)"), ("shares", f"Plans with group={TEAM} (lr)"),
                                  ("shares", "Public with anyone (lr)")]
    with imap(site, ANN, NEW) as client:
        assert BOB.encode() not in client.getacl("INBOX")[1][0] and len(shared_names(client)) == 1
        assert client.create("Plans.Later")[0] == client.setacl("INBOX", BOB, "+lr")[0] == "OK"
    assert site.json("user", "show", ANN)["shares"][0] == {"mailbox": "INBOX", "with": BOB, "rights": "lr"}
    assert (sees(site, BOB), sees(site, CY)) == (["INBOX"], [])

    keep(site, "shares")
    with imap(site, ANN, NEW) as client:
        assert client.create("Plans.Next")[0] == client.rename("Plans", "Work")[0] == "OK"
    assert (sees(site, BOB), sees(site, CY), held(site)) == (["INBOX", "Public"], ["Work", "Next"], [])
    site.run("user", "lockdown", ANN)
    assert sees(site, BOB) == sees(site, CY) == []


def of_bob(name):
    return f'"Other Users.{BOB.replace(".", "_")}.{name}"'


@both_ways
def test_a_share_of_a_colleagues_mailbox_is_held_with_its_maker(site, lock_down):
    dee = f"dee@{DOMAIN}"
    site.add(dee)
    for name in ("Plans", "Public"):
        site.run("mailbox", "create", BOB, name)
        site.run("mailbox", "grant", BOB, name, ANN, "lrka")
    with imap(site, ANN) as client:
        assert client.setacl(of_bob("Plans"), CY, "lra")[0] == client.setacl(of_bob("Public"), CY, "lr")[0] == "OK"
        assert client.create(of_bob("Plans.Later"))[0] == "OK"
    with imap(site, CY) as client:
        assert client.setacl(of_bob("Plans"), dee, "lr")[0] == "OK"
    with imap(site, BOB) as client:
        assert client.setacl("Public", CY, "lr")[0] == "OK"  # it is now the owner's share
    assert (sees(site, CY), sees(site, dee)) == (["Plans", "Later", "Public"], ["Plans"])
    lock_down(site)
    assert (sees(site, CY), sees(site, dee)) == (["Public"], [])
    assert sorted(held(site)) == [("shares", f"{name} of {BOB} with {share}") for name, share in [
        ("Plans", f"{CY} (lra)"), ("Plans", f"{dee} (lr)"), ("Plans.Later", f"{CY} (lra)")]]
    keep(site, "shares")
    assert (sees(site, CY), sees(site, dee), held(site)) == (["Plans", "Later", "Public"], ["Plans"], [])

    site.run("user", "lockdown", ANN)
    site.server.user_remove(ANN)
    assert (sees(site, CY), sees(site, dee)) == (["Public"], [])
    site.run("mailbox", "grant", BOB, "Plans", CY, "lr")
    with imap(site, BOB) as client:
        assert client.delete("Plans.Later")[0] == client.deleteacl("Plans", dee)[0] == "OK"
    assert sees(site, CY) == ["Plans", "Public"] and states(site, "U") == []


@pytest.mark.parametrize("grantee", [f"group={TEAM}", "anyone"], ids=["group", "anyone"])
def test_a_share_is_held_whatever_gave_its_maker_the_right(grantee):
    dee, eve = f"dee@{DOMAIN}", f"eve@{DOMAIN}"
    with contextlib.ExitStack() as stack:
        site = Site(stack, {"imap": {"share_with_anyone": True}})
        site.add(ANN, BOB, CY, dee, eve)
        for member in (ANN, CY):
            site.run("alias", "add", TEAM, member, "--type", "group")
        for name, who in (("Plans", grantee), ("Passed", ANN), ("Public", ANN)):
            site.run("mailbox", "create", BOB, name)
            site.run("mailbox", "grant", BOB, name, who, "lra")
        site.run("mailbox", "grant", BOB, "Public", eve, "lra")
        with imap(site, ANN) as client:
            assert client.setacl(of_bob("Plans"), dee, "lri")[0] == client.setacl(of_bob("Passed"), grantee, "lra")[0] == "OK"
            assert client.setacl(of_bob("Public"), f"group={TEAM}", "lra")[0] == client.setacl(of_bob("Public"), "anyone", "l")[0] == "OK"
        with imap(site, CY) as client:
            assert client.setacl(of_bob("Passed"), CY, "lr")[0] == "OK"
        with imap(site, eve) as client:  # her right to share is not from the thief
            assert client.setacl(of_bob("Public"), dee, "lr")[0] == "OK"
        site.run("user", "lockdown", ANN)
        assert (sees(site, CY), sees(site, dee)) == (["Plans"], ["Plans", "Public"] if grantee == "anyone" else ["Public"])
        assert {("shares", f"Plans of {BOB} with {dee} (lri)"), ("shares", f"Passed of {BOB} with {CY} (lr)")} < set(held(site))
        keep(site, "shares")
        assert sees(site, CY) == ["Passed", "Plans", "Public"]


def test_a_lockdown_names_the_shares_that_the_user_may_have_made_before_the_upgrade(site):
    dee = f"dee@{DOMAIN}"
    site.add(dee)
    site.run("alias", "add", TEAM, ANN, "--type", "group")
    for name, rights in (("Plans", "lra"), ("Public", "lr")):
        site.run("mailbox", "create", BOB, name)
        for who, letters in ((f"group={TEAM}", rights), (CY, "lr"), (dee, "lra")):
            site.run("mailbox", "grant", BOB, name, who, letters)
    assert "warning" not in site.json("user", "lockdown", ANN, "--dry-run")
    site.server.stop()
    make_old(site.server)
    site.run("schema", "upgrade")
    site.server.start()
    with imap(site, BOB) as client:
        assert client.setacl("Plans", dee, "lr")[0] == "OK"  # it is now the owner's share
    assert site.json("user", "lockdown", ANN)["warning"].endswith(
        f": Plans of {BOB} with {CY} (lr), Plans of {BOB} with group={TEAM} (lra)")
    assert sees(site, CY) == ["Plans", "Public"] and "warning" not in site.json("user", "lockdown", CY)


def test_an_open_session_loses_a_share_with_its_maker(site):
    site.run("mailbox", "grant", BOB, "INBOX", ANN, "lra")
    with imap(site, ANN) as client:
        assert client.setacl(of_bob("INBOX"), CY, "lr")[0] == "OK"
    assert site.receive(BOB, "secret") == 250
    with imap(site, CY) as client:
        assert client.select(of_bob("INBOX"), readonly=True)[0] == "OK"
        site.run("user", "lockdown", ANN)
        with contextlib.suppress(imaplib.IMAP4.error):
            assert client.fetch("1:*", "(BODY.PEEK[])")[0] == "NO"


@pytest.mark.parametrize("lock_down, removal", [(swept, None), (swept, "before"), (unswept, None), (unswept, "after")])
def test_no_file_adds_a_forward_from_before_a_lockdown(site, lock_down, removal):
    forward = [ANN, THIEF, "--type", "forward"]
    text = f"forwards: {{{ANN}: {THIEF}}}"
    apply(site.server, text)
    if removal == "before":
        site.run("alias", "remove", *forward)
    lock_down(site)
    if removal == "after":
        site.run("alias", "remove", *forward)
    result = apply(site.server, text)
    assert result["changes"] == [] and "is skipped" in result["warnings"][0]["message"]
    assert b"is skipped" in site.server.cli("alias", "import", "-", stdin=f"{ANN} {THIEF}\n".encode()).stderr
    assert site.json("user", "show", ANN)["forwards"] == []
    site.run("alias", "add", *forward)
    assert site.json("user", "show", ANN)["forwards"] == [THIEF] and apply(site.server, text)["warnings"] == []


def test_an_open_session_loses_a_share(site):
    site.run("mailbox", "grant", ANN, "INBOX", BOB, "lr")
    assert site.receive(ANN) == 250
    with imap(site, BOB) as client:
        assert client.select(shared_names(client)[0], readonly=True)[0] == "OK"
        assert site.run("user", "lockdown", ANN).endswith(f"turned off:\nshares        mailbox: INBOX, with: {BOB}, rights: lr\n")
        assert site.receive(ANN, "secret") == 250
        try:
            status, data = client.fetch("1:*", "(BODY.PEEK[])")
        except imaplib.IMAP4.error as error:
            status, data = "NO", error
        assert status == "NO" and "secret" not in str(data)


@both_ways
def test_a_script_is_held_until_it_is_activated(site, lock_down):
    def active():
        return [one["name"] for one in site.json("sieve", "list", ANN) if one["active"]]

    site.put_script(ANN, "discard;")
    assert site.receive(ANN, "lost") == 250
    lock_down(site)
    assert site.receive(ANN, "bank") == 250
    assert (site.inbox(ANN), active(), held(site)) == (["bank"], [], [("scripts", "rules")])
    with ManageSieve(site.server.address("managesieve", "none")) as sieve:
        assert sieve.authenticate(ANN, NEW).startswith(b"OK")
        assert sieve.ok(b"LISTSCRIPTS") == [b'"rules"']
        sieve.put(b"rules", b"discard; stop;")
        assert active() == []
        sieve.ok(b"SETACTIVE", literal(b"rules"))
        sieve.put(b"rules", b'if header :is "subject" "spam" { discard; }')
        sieve.ok(b"RENAMESCRIPT", literal(b"rules"), literal(b"mine"))
    assert site.receive(ANN, "spam") == site.receive(ANN, "ham") == 250
    assert (site.inbox(ANN), active(), held(site)) == (["bank", "ham"], ["mine"], [])

    site.run("user", "lockdown", ANN)
    assert site.receive(ANN, "spam") == 250
    keep(site, "scripts")
    assert site.receive(ANN, "spam") == 250 and site.inbox(ANN) == ["bank", "ham", "spam"]
    site.run("user", "lockdown", ANN)
    site.run("sieve", "delete", ANN, "mine")
    assert site.json("sieve", "list", ANN) == held(site) == []


@both_ways
def test_an_included_script_is_held_until_it_is_stored_or_kept(site, lock_down):
    def arrives(subject):
        assert site.receive(ANN, subject) == 250
        return subject in site.inbox(ANN)

    def put(name, text):
        site.run("sieve", "put", ANN, name, stdin=text)

    put("extra", b"discard;")
    put("spare", b"discard; stop;")
    site.put_script(ANN, 'require "include"; include :optional "extra";')
    assert not arrives("cached")
    lock_down(site)
    assert held(site) == [("scripts", name) for name in ("extra", "rules", "spare")]
    site.run("sieve", "activate", ANN, "rules")
    assert arrives("activated") and held(site) == [("scripts", "extra"), ("scripts", "spare")]

    site.put_script(ANN, 'require "include"; include :optional "later"; discard;')
    with ManageSieve(site.server.address("managesieve", "none")) as sieve:
        assert sieve.authenticate(ANN, NEW).startswith(b"OK")
        sieve.ok(b"RENAMESCRIPT", literal(b"spare"), literal(b"later"))
    assert arrives("renamed"), "the script that includes it must not go on to discard the message"
    traced = site.server.cli("sieve", "test", ANN, stdin=b"Subject: test\r\n\r\n", check=False)
    assert b"held after a lockdown" in traced.stdout + traced.stderr
    put("later", b"discard; stop;")
    assert not arrives("stored") and held(site) == [("scripts", "extra")]

    site.put_script(ANN, 'require "include"; include "extra";')
    assert arrives("required")
    keep(site, "scripts")
    assert not arrives("kept") and held(site) == []


def test_jmap_approves_only_the_script_that_it_stores_or_activates(site):
    def call(method, **arguments):
        calls = [[f"SieveScript/{method}", {"accountId": jmap.account, **arguments}, "0"]]
        return jmap.request(calls, using=(CORE, "urn:ietf:params:jmap:sieve"))["methodResponses"][0][1]

    site.put_script(ANN, "discard;")
    swept(site)
    with Jmap(site.server.address("jmap", "none"), ANN, NEW) as jmap:
        [old] = call("get")["list"]
        blob = jmap.upload(b'require "include"; include "part";', "application/sieve")
        call("set", create={"new": {"name": "main", "blobId": blob}}, update={old["id"]: {"name": "part"}}, onSuccessActivateScript="#new")
        assert site.receive(ANN, "renamed") == 250 and held(site) == [("scripts", "part")]
        call("set", update={old["id"]: {"blobId": jmap.upload(b"discard; stop;", "application/sieve")}})
    assert site.receive(ANN, "stored") == 250 and (site.inbox(ANN), held(site)) == (["renamed"], [])


def test_an_approval_lasts_while_a_script_has_that_content(site):
    site.put_script(ANN, "discard;")
    swept(site)
    before = len(states(site, "5"))
    for name in ("copy", "other"):
        site.run("sieve", "put", ANN, name, stdin=b"discard;")
    assert site.receive(ANN) == 250 and site.inbox(ANN) == ["hello"], "a copy must not start the script that was active"
    site.run("sieve", "activate", ANN, "copy")
    site.run("sieve", "deactivate", ANN)
    site.run("sieve", "delete", ANN, "copy")
    site.run("sieve", "put", ANN, "other", stdin=b"keep;")
    assert held(site) == []
    for name in ("rules", "other"):
        site.run("sieve", "delete", ANN, name)
    assert len(states(site, "5")) == before


@both_ways
def test_only_the_users_own_sender_rules_are_held(site, lock_down):
    def patterns(password):
        return [rule["pattern"] for rule in Page(site.server).sign_in(ANN, password).call("GET", "senders")["rules"]]

    Page(site.server).sign_in(ANN).call("POST", "senders", {"pattern": STRANGER, "block": True})
    site.run("sender", "block", "pest.example", "--user", ANN)
    assert site.receive(ANN) == 550
    lock_down(site)
    assert site.receive(ANN) == 250 and site.send("x@pest.example", [ANN], b"\r\n").startswith("550")
    assert held(site) == [("sender", f"{STRANGER} (block)")] and patterns(NEW) == ["pest.example"]
    assert [rule.get("state") for rule in site.json("sender", "list", "--user", ANN)] == [None, "held"]
    Page(site.server).sign_in(ANN, NEW).call("POST", "senders", {"pattern": STRANGER, "block": True})
    assert site.receive(ANN) == 550 and held(site) == []


@both_ways
def test_forwards_and_replies_act_once_they_are_stored_again(site, lock_down):
    def set_up(target):
        site.server.alias_add(ANN, target, "forward")
        site.run("vacation", "set", ANN, "--subject", "Away", stdin=b"Text")

    site.server.alias_add(ANN, THIEF, "forward")
    set_up("home@example.net")
    lock_down(site)
    assert receive(site, ANN, "first") == OK
    site.flush()
    shown = site.json("user", "show", ANN)
    assert (site.inbox(ANN), site.relay.received, shown["forwards"], shown["vacation"]) == (["first"], [], [], False)
    assert THIEF not in site.run("alias", "list") + site.run("dump")
    assert [kind for kind, _ in held(site)] == (["forwards", "forwards", "vacation"] if lock_down is unswept else [])
    set_up("home@example.net")
    assert receive(site, ANN, "second") == OK
    site.flush()
    assert sorted(site.relay.received) == [("home@example.net", "second"), (STRANGER, "Away")]
    site.run("user", "lockdown", ANN)
    assert held(site) == []


@both_ways
def test_grants_to_the_user_end(site, lock_down):
    def reach():
        with imap(site, ANN, NEW) as client:
            return len(shared_names(client)) > 0, site.submit(ANN, THIEF, "hello", NEW, CY) == 250

    site.run("deputy", "add", BOB, ANN)
    site.run("send-as", "grant", CY, ANN)
    lock_down(site)
    assert reach() == (False, False)
    assert [kind for kind, _ in held(site)] == (["send-as", "deputy"] if lock_down is unswept else [])
    site.run("deputy", "add", BOB, ANN)
    assert reach() == (True, False)
    site.run("send-as", "grant", CY, ANN)
    assert reach() == (True, True)


@both_ways
def test_grants_on_the_account_are_held(site, lock_down):
    def reach():
        return sees(site, BOB) != [], site.submit(CY, THIEF, "hello", sender=ANN) == 250

    site.run("deputy", "add", ANN, BOB)
    site.run("send-as", "grant", ANN, CY)
    assert reach() == (True, True)
    lock_down(site)
    assert reach() == (False, False) and held(site) == [("send-as", CY), ("deputy", f"{BOB} (write)")]
    keep(site, "deputy")
    assert reach() == (True, False)
    site.run("send-as", "grant", ANN, CY)
    assert reach() == (True, True) and held(site) == []


@both_ways
def test_an_identity_loses_its_addresses(site, lock_down):
    def call(method, password=NEW, **arguments):
        with Jmap(site.server.address("jmap", "none"), ANN, password) as jmap:
            return jmap.call(method, **arguments)

    def identity():
        [one] = call("Identity/get")["list"]
        return one["name"], one["bcc"], one["replyTo"]

    call("Identity/set", PASSWORD, update={"self": {"name": "Ann", "bcc": [{"email": THIEF}], "replyTo": [{"email": THIEF}]}})
    lock_down(site)
    assert identity() == ("Ann", None, None)
    assert held(site) == ([("identities", f"bcc {THIEF}, replyTo {THIEF}")] if lock_down is unswept else [])
    call("Identity/set", update={"self": {"bcc": [{"email": BOB}]}})
    assert identity() == ("Ann", [{"email": BOB}], None) and held(site) == []


def test_a_restore_revives_nothing_that_the_removal_of_a_renamed_user_has_left(site):
    renamed = f"anna@{DOMAIN}"
    site.run("policy", "set", "all", "limit-per-day", "1000")
    site.run("backup", site.backups / "before")
    site.run("user", "rename", ANN, renamed)
    phone = site.app_password(renamed)
    site.server.alias_add(renamed, THIEF, "forward")
    site.server.alias_add(BOB, renamed, "forward")
    with without_the_sweep(site):
        site.server.user_remove(renamed)
    site.run("restore", site.backups / "before", "--user", ANN)
    assert site.login(ANN) != site.login(ANN, phone)
    assert site.receive(ANN) == site.receive(BOB) == 250 and site.inbox(ANN) == site.inbox(BOB) == ["hello"]


def test_a_restore_revives_no_role_that_has_outlasted_its_user(site):
    site.run("policy", "set", "all", "limit-per-day", "1000")
    site.run("admin", "add", ANN, "--role", "administrator")
    site.run("backup", site.backups / "before")
    with without_the_sweep(site, only_rights=True):
        site.server.user_remove(ANN)
    site.run("restore", site.backups / "before", "--user", ANN)
    assert ANN not in site.run("admin", "list")


def test_a_restore_approves_nothing(site):
    site.run("mailbox", "create", ANN, "Plans")
    site.run("mailbox", "grant", ANN, "Plans", BOB, "lr")
    site.put_script(ANN, "discard;")
    site.run("backup", site.backups / "before")
    swept(site)
    site.run("mailbox", "delete", ANN, "Plans", "--yes")
    site.run("sieve", "delete", ANN, "rules")
    assert b"wait for `user review`" in site.server.cli("restore", site.backups / "before", "--domain", DOMAIN).stderr
    assert site.receive(ANN) == 250 and site.inbox(ANN) == ["hello"] and sees(site, BOB) == []
    assert held(site) == [("shares", f"Plans with {BOB} (lr)"), ("scripts", "rules")]


@both_ways
@pytest.mark.parametrize("script, keeps_copy", [(None, False), (None, True), (f'redirect "{SLOW}";', False),
                                                (f'redirect "{SLOW}"; keep;', True)])
def test_mail_that_waits_for_a_forward_goes_to_the_user(site, lock_down, script, keeps_copy):
    if script:
        site.put_script(ANN, script)
    else:
        for target in [SLOW, ANN] if keeps_copy else [SLOW]:
            site.server.alias_add(ANN, target, "forward")
    assert site.receive(ANN, "bank") == 250
    site.settle("deferred")
    assert site.inbox(ANN) == ["bank"] * keeps_copy
    lock_down(site)
    site.relay.slow_reply = "250 ok"
    site.run("queue", "retry", "--all")
    site.settle()
    assert site.inbox(ANN) == ["bank"] and site.relay.received == []


@both_ways
def test_queued_mail_needs_its_id_or_its_user(site, lock_down):
    def sent():
        site.settle("held", "scheduled")
        return sorted(subject for _, subject in site.relay.received)

    for user, subject in ((ANN, "one"), (ANN, "two"), (BOB, "other")):
        assert site.submit(user, SLOW, subject) == 250
    site.settle("deferred")
    site.schedule(ANN, THIEF, "later", 3600)
    first = site.queue()[0]["id"]
    lock_down(site)
    site.run("queue", "hold", "--user", BOB)
    site.relay.slow_reply = "250 ok"
    site.run("queue", "retry", "--all")
    until(lambda: [item["hold"] for item in site.queue("--state", "held")].count("account") >= 2)
    site.run("queue", "hold", "--all")
    for selection in (["--domain", "example.net"], ["--all"], ["--sender", ANN]):
        assert b"from before a lockdown not released: 3" in site.server.cli("queue", "release", *selection).stderr
    assert sent() == ["other"]
    assert site.submit(ANN, SLOW, "new", NEW) == 250 and sent() == ["new", "other"]
    site.run("queue", "release", first)
    assert sent() == ["new", "one", "other"]

    site.relay.slow_reply = "451 4.3.0 later"
    site.run("queue", "release", "--user", ANN)
    site.settle("deferred", "scheduled")
    site.server.restart()
    site.relay.slow_reply = "250 ok"
    site.run("queue", "retry", "--all")
    assert sent() == ["new", "one", "other", "two"]


def test_queued_mail_needs_its_id_after_the_user_is_removed(site):
    assert site.submit(ANN, SLOW, "stolen") == 250
    site.settle("deferred")
    site.run("user", "lockdown", ANN)
    site.run("user", "remove", ANN, "--yes")
    site.add(ANN)
    site.relay.slow_reply = "250 ok"
    assert b"from before a lockdown not released: 1" in site.server.cli("queue", "release", "--all").stderr
    [message] = site.queue("--state", "held")
    site.run("queue", "release", message["id"])
    site.settle()
    assert [subject for _, subject in site.relay.received] == ["stolen"]


def test_no_file_gives_another_site_what_a_lockdown_has_stopped(site):
    site.run("deputy", "add", ANN, BOB)
    site.run("send-as", "grant", ANN, CY)
    site.run("user", "lockdown", ANN)
    text = site.run("dump", "--with-passwords")
    assert f"{ANN},{{NONE}}," in site.run("user", "export")
    site.run("apply", "-", "--prune", "--yes", stdin=text.encode())
    assert len(held(site)) == 2
    with contextlib.ExitStack() as stack:
        copy = Site(stack)
        copy.run("apply", "-", stdin=text.encode())
        copy.run("user", "resume", ANN)
        assert copy.login(ANN) != copy.login(BOB)
        assert sees(copy, BOB) == [] and copy.submit(CY, THIEF, "hello", sender=ANN) != 250
