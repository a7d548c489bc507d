# SPDX-License-Identifier: Apache-2.0
"""Access is listed, is checked when it is used, and ends with its reason."""

import contextlib
import json
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.sign_in import Console
from support.delegation import Client
from support.domain_rename import run_all
from support.jmap import Jmap
from support.self_service import Page, invitation_of, sign_in_status
from support.site import PASSWORD, SLOW, letter
from support.subjects import People
from support.tenures import AL, AMY, BEA, BEN, OUTSIDE, SAM, access, invite, make_site, warning, works

pytestmark = pytest.mark.asan
LOGINS = [("password", ""), ("OIDC provider", "")]


@pytest.fixture
def site():
    with contextlib.ExitStack() as stack:
        yield make_site(stack)


def administrator(site, user, role="administrator"):
    site.run("admin", "add", user, "--role", role, "--domain", "acme.test")
    return Console(site.server).sign_in(user)


def test_a_link_ends_when_its_user_gets_more_domains(site):
    site.run("admin", "add", AL, "--role", "administrator", "--domain", "acme.test")
    link = invite(administrator(site, AMY), AL)
    assert works(site, link)
    assert f"no longer work for: {AL}" in warning(site, "admin", "add", AL, "--role", "administrator")
    assert not works(site, link)
    site.run("admin", "add", AL, "--role", "administrator", "--domain", "acme.test")
    assert not works(site, link)


@pytest.mark.parametrize("command", ["user lockdown {}", "user leave {}", "user suspend {}", "user remove {} --yes", "admin remove {}",
                                     "admin add {} --role auditor", "admin add {} --role helpdesk --domain bank.test"])
def test_a_link_ends_with_the_rights_of_its_maker(site, command):
    link = invite(administrator(site, AMY, "helpdesk"), AL)
    assert [one["maker"] for one in site.json("user", "show", AL)["links"]] == [f"admin:{AMY}"]
    assert [one["user"] for one in site.json("user", "show", AMY)["links_made"]] == [AL]
    assert ("link", "") in access(site, AL)
    assert [one["user"] for one in site.json(*command.format(AMY).split())["ended_links"]] == [AL]
    assert not works(site, link) and site.json("user", "show", AL)["links"] == []


def test_a_link_follows_its_maker_and_ends_with_its_token(site):
    link = invite(administrator(site, AMY), AL)
    site.run("user", "rename", AMY, "amelia@acme.test")
    by_token = invitation_of(json.loads(site.acme.send("POST", f"/users/{SAM}/invitation")[1])["link"])
    assert works(site, link) and works(site, by_token)
    assert SAM in warning(site, "token", "revoke", "acme")
    site.run("token", "create", "acme", "--scope", "all")
    assert works(site, link) and not works(site, by_token)


def test_a_link_works_once_under_parallel_requests(site):
    link = invitation_of(site.run("user", "invite", AL))
    passwords = [f"a-new-password-{number}" for number in range(8)]
    with ThreadPoolExecutor(len(passwords)) as pool:
        statuses = list(pool.map(lambda one: Page(site.server).send("POST", "invitation/accept", {**link, "new": one})[0], passwords))
    assert sorted(statuses) == [200] + [403] * 7
    assert sign_in_status(site.server, AL, passwords[statuses.index(200)]) == 200


def test_a_new_link_replaces_the_old_one():
    with contextlib.ExitStack() as stack:
        site = make_site(stack)
        links = [invitation_of(site.run("user", "invite", AL)) for _ in range(2)]
        assert [works(site, link) for link in links] == [False, True]
        site.run("user", "set", AMY, "--protocols", "imap,submission")
        assert "protocols lack account" in warning(site, "user", "invite", AMY)


@pytest.mark.parametrize("grant, ending", [
    (f"deputy add {AL} {AMY} --send-as", f"deputy remove {AL} {AMY}"), (f"send-as grant {AL} {AMY}", f"send-as revoke {AL} {AMY}"),
    (f"deputy add {AL} {AMY} --send-as", f"deputy add {AL} {AMY}"), (f"send-as grant {AL} {AMY}", f"user rename {AL} alan@acme.test")])
def test_scheduled_mail_needs_its_right_when_it_is_due(site, grant, ending):
    run_all(site, grant)
    for sender in (AL, AMY):  # the second has the address only in From
        assert "id" in site.send_by_jmap(AMY, sender, [OUTSIDE], letter("later", AL), identity=AL if sender == AL else None, HOLDFOR="3")
    run_all(site, ending)
    site.settle("held")
    is_kept = "rename" in ending
    assert (len(site.relay.received), len(site.queue())) == ((2, 0) if is_kept else (0, 2))


def test_a_lockdown_ends_filing_and_identities(site):
    run_all(site, f"""
        mailbox create {AMY} Drop
        mailbox grant {AMY} Drop {AL} lrip
        mailbox grant {AL} INBOX {AMY} lr
        deputy add {AL} {SAM} --read-only
    """)
    site.put_script(AL, f'require ["fileinto", "copy"]; fileinto :copy "Other Users.{AMY.replace(".", "_")}.Drop";')
    with Jmap(site.server.address("jmap", "none"), AL, PASSWORD) as jmap:
        jmap.call("Identity/set", update={"self": {"name": "Al", "bcc": [{"email": OUTSIDE}], "replyTo": [{"email": "x@example.net"}]}})
    assert site.receive(AL, "before") == 250 and site.inbox(AMY, "Drop") == ["before"]
    assert access(site, AL) == {*LOGINS, ("Sieve fileinto", AMY), ("JMAP identity", OUTSIDE), ("JMAP identity", "x@example.net"),
                                ("share", AMY), ("deputy", SAM)}
    result = site.json("user", "lockdown", AL)
    assert [one["to"] for one in result["files_into"] + result["identities"]] == [AMY, OUTSIDE, "x@example.net"]
    assert "warning" not in result and access(site, AL) == {("OIDC provider", "")}
    site.server.end_lockdown(AL, PASSWORD)
    assert site.receive(AL, "after") == 250 and site.inbox(AMY, "Drop") == ["before"]
    with Jmap(site.server.address("jmap", "none"), AL, PASSWORD) as jmap:
        assert [(one["name"], one["bcc"], one["replyTo"]) for one in jmap.call("Identity/get")["list"]] == [("Al", None, None)]


def test_a_revocation_names_the_access_that_remains(site):
    run_all(site, f"mailbox create {AL} Personal\nmailbox grant {AL} Personal {AMY} lr")
    run_all(site, f"deputy add {AL} {AMY} --read-only --until 2090-01-01")
    assert f"remains: deputy {AMY}" in warning(site, "mailbox", "revoke", AL, "Personal", AMY)
    assert 'was "read until 2090-01-01", and is now "write send-as"' in warning(site, "deputy", "add", AL, AMY, "--send-as")
    run_all(site, f"alias add team@acme.test {AMY} --type group\nmailbox grant {AL} INBOX group=team@acme.test lr")
    assert "remains: share team@acme.test (INBOX)" in warning(site, "deputy", "remove", AL, AMY)
    assert warning(site, "mailbox", "revoke", AL, "INBOX", "group=team@acme.test") == ""


def test_a_leave_names_the_rights_to_aliases(site):
    run_all(site, f"alias add a.smith@acme.test {AL}\nsend-as grant a.smith@acme.test {AMY}")
    assert f"send-as {AMY}" in warning(site, "user", "leave", AL, "--forward", OUTSIDE)


@pytest.mark.parametrize("command", ["lockdown", "leave"])
def test_an_import_undoes_no_lockdown_or_leave(site, command):
    text = site.server.cli("user", "export").stdout
    site.run("user", command, AL)
    assert b"stays suspended" in site.server.cli("user", "import", "-", "--update", stdin=text).stderr
    assert sign_in_status(site.server, AL) == 403
    if command == "lockdown":
        site.run("user", "passwd", AL, "--password-stdin", stdin=b"a-new-password")
        assert b"from before the lockdown" in site.server.cli("user", "import", "-", "--update", stdin=text).stderr
        assert [sign_in_status(site.server, AL, one) for one in (PASSWORD, "a-new-password")] == [403, 200]


def test_each_reader_sees_their_part_of_the_access(site):
    run_all(site, f"policy set {AL} journal {OUTSIDE}\nhold add {AL} --reason fraud\ndeputy add {AL} {AMY}")
    assert site.acme.status("PUT", "/policy/settings/acme.test/journal", {"value": SAM}) == 200
    assert site.acme.status("POST", f"/holds/{AL}", {"reason": "own"}) < 300
    assert access(site, AL) == {*LOGINS, ("journal", OUTSIDE), ("deputy", AMY)}
    shown = json.dumps([site.acme.get(path) for path in (f"/users/{AL}/account", "/holds", "/policy/settings")])
    assert OUTSIDE not in shown and "fraud" not in shown and '"own"' in shown and "(set by the site)" in shown
    own = Page(site.server).sign_in(AL).call("GET", "access")["access"]
    assert {(one["kind"], one["who"]) for one in own} == {*LOGINS, ("deputy", AMY)}


def test_the_audit_log_and_a_rename_hide_the_journal_and_the_hold_reason_of_the_site(site):
    run_all(site, f"policy set shop.test journal {OUTSIDE}\nhold add {AL} --reason fraud")
    assert site.acme.status("PUT", "/policy/settings/acme.test/journal", {"value": SAM}) == 200
    assert site.acme.status("POST", f"/holds/{AL}", {"reason": "own"}) < 300

    def values(records):
        return [one["arguments"].get("reason") or one["arguments"]["value"]
                for one in records if one["operation"] in ("hold add", "policy set")]

    assert values(site.acme.get("/audit")) == ["own", SAM, "(set by the site)", "(set by the site)"]
    assert values(site.json("audit")) == ["own", SAM, "fraud", OUTSIDE]
    status, text = site.acme.send("PUT", f"/users/{AMY}/rename/amy@shop.test")
    changes = json.loads(text)
    assert (status, changes["ending"]) == (200, [f"policy acme.test journal {SAM}"])
    assert changes["beginning"] == ["policy shop.test journal (set by the site)"] and OUTSIDE not in json.dumps(changes)


@pytest.mark.parametrize("hold", [f"user lockdown {AL}", f"queue hold --user {AL}"])
@pytest.mark.parametrize("is_held_first", [False, True])
def test_a_customer_cannot_release_a_hold_of_the_site(site, hold, is_held_first):
    assert site.submit(AL, SLOW, "spam") == 250
    site.settle("deferred")
    path = f"/mailQueues/outgoing/mails/{site.queue()[0]['id']}"
    if is_held_first:
        assert site.acme.status("POST", f"{path}?action=hold") == 204
    run_all(site, hold)
    site.server.restart()
    acme = Client(site.server, site.acme.token)
    assert acme.status("POST", f"{path}?action=hold") == 204
    assert acme.status("POST", f"{path}?action=release") == 403
    assert [item["state"] for item in site.queue()] == ["held"]


def test_a_subdomain_of_another_customer_does_not_use_the_key_of_its_parent():
    with contextlib.ExitStack() as stack:
        site = make_site(stack)
        for name in ("acme", "bank"):
            run_all(site, f"domain add {name}.acme.test\ndomain set {name}.acme.test --customer {name}")
            [key] = site.json("dkim", "list", f"{name}.acme.test")
            site.run("dkim", "remove", f"{name}.acme.test", key["selector"], "--yes")
            site.add(f"user@{name}.acme.test")
            assert site.submit(f"user@{name}.acme.test", OUTSIDE, name) == 250
            site.settle()
        found = [re.findall(rb"\bd=([\w.]+);", text) for *_, text in site.relay.messages]
        assert found == [[b"acme.test"], []]


def test_a_journal_gets_what_a_deputy_sends(site):
    run_all(site, f"policy set {AL} journal {BEA}\ndeputy add {AL} {SAM} --send-as")
    assert site.submit(SAM, OUTSIDE, "envelope", sender=AL) == 250
    assert site.send(SAM, [OUTSIDE], letter("header", AL), SAM).startswith("250")
    assert site.submit(SAM, OUTSIDE, "own") == 250
    assert site.inbox(BEA) == ["envelope", "header"]
    site.run("domain", "suspend", "acme.test")
    assert site.submit(SAM, OUTSIDE, "suspended", sender=AL) == 550


@pytest.mark.parametrize("recipient", [BEA, "partner@acme.test"])
def test_each_journal_gets_one_copy_of_mail_that_was_held_between_customers(site, recipient):
    run_all(site, f"""
        policy set acme.test journal {SAM}
        policy set bank.test journal {BEN}
        policy set {AL} limit-per-hour 1
        alias add partner@acme.test {BEA}
    """)
    assert site.submit(AL, OUTSIDE, "first") == site.submit(AL, recipient, "held") == 250
    site.settle("held")
    assert [site.inbox(user) for user in (SAM, BEA, BEN)] == [["first", "held"], [], []]
    site.run("queue", "release", "--user", AL)
    site.settle()
    assert [site.inbox(user) for user in (SAM, BEA, BEN)] == [["first", "held"], ["held"], ["held"]]


def test_the_journal_of_a_customer_has_a_quota():
    with contextlib.ExitStack() as stack:
        site = make_site(stack, outbound={"owner_bytes": 1000000})
        site.run("domain", "set", "acme.test", "--total-bytes", "1M")
        assert site.acme.status("PUT", "/policy/settings/acme.test/journal", {"value": AMY}) == 200
        large = letter("large", AL) + (b"x" * 998 + b"\r\n") * 400
        codes = []
        for _ in range(7):
            codes.append(site.send(AL, [OUTSIDE], large, AL)[:3])
            site.settle("held")
        assert codes == ["250"] * 5 + ["451"] * 2 and len(site.inbox(AMY)) == 2
        assert len(site.acme.get("/mailQueues/outgoing/mails")) == 3
        assert site.send("stranger@example.net", [AL, BEA], letter("both")).startswith("250")
        assert site.inbox(BEA) == ["both"]


def test_a_customer_cannot_undo_the_site_by_another_name(site):
    site.run("quota", "set", "acme.test", "--bytes", "1M")
    assert site.acme.status("POST", f"/users/{AL}/rename/al@shop.test") == 403
    run_all(site, f"admin add {AMY} --role administrator\nuser rename {AMY} amelia@acme.test")
    assert site.acme.status("PUT", f"/address/aliases/{AL}/sources/{AMY}") == 403
    assert site.acme.status("DELETE", f"/address/aliases/amelia@acme.test/sources/{AMY}") == 403
    assert site.acme.status("PUT", "/users/amy+reset@acme.test", {"password": PASSWORD}) == 403


def test_a_shared_mailbox_gets_no_password(site):
    site.run("shared-mailbox", "create", "desk@acme.test", AL)
    assert site.server.cli("user", "passwd", "desk@acme.test", "--password-stdin", stdin=PASSWORD.encode(), check=False).returncode == 65
    text = f"user,password\ndesk@acme.test,{PASSWORD}\n".encode()
    assert site.server.cli("user", "import", "-", "--update", stdin=text, check=False).returncode == 65
    assert sign_in_status(site.server, "desk@acme.test") == 403


def test_an_oidc_subject_of_a_customer_blocks_no_other_customer(site):
    assert site.acme.status("PUT", f"/users/{AL}/login", {"oidcSubject": "bea"}) == 204
    people = People(site.provider, site.server, site.server)
    assert people.opens("bea", BEA)
    site.run("user", "set", AMY, "--oidc-subject", "ben")
    assert not people.opens("ben", BEN)


def test_the_api_lists_a_group_of_all_users(site):
    site.run("alias", "add", "all@acme.test", "@acme.test", "--type", "group")
    assert site.acme.get("/address/groups") == ["all@acme.test"]
    assert site.acme.get("/address/groups/all@acme.test") == ["@acme.test"]


def test_revoking_a_shared_mailbox_names_its_app_passwords(site):
    site.run("shared-mailbox", "create", "desk@acme.test", AL)
    site.app_password("desk@acme.test", "scanner")
    assert "this access remains: app password (scanner)" in warning(site, "shared-mailbox", "revoke", "desk@acme.test", AL)
