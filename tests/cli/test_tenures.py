# SPDX-License-Identifier: Apache-2.0
"""Domains that change hands or names, and mail that leaves one customer for another."""

import contextlib
import smtplib

import pytest

from support.delegation import client
from support.domain_rename import fields, run_all
from support.domain_reuse import POSTMASTER
from support.logins import DENIED, OK
from support.process import until
from support.site import PASSWORD, SLOW, STRANGER, is_closed, letter
from support.tenures import AL, AMY, BEA, BEN, OUTSIDE, SAM, make_site, warning

pytestmark = pytest.mark.asan
HAND_OVER = "domain set shop.test --customer bank"
GIVE = f"{HAND_OVER} --same-owner"  # locks no account, so only the new tenure keeps the customers apart
REUSE = "domain remove shop.test --with-users --yes\ndomain add shop.test\n" + GIVE


@pytest.fixture
def site():
    with contextlib.ExitStack() as stack:
        yield make_site(stack)


def test_undoing_a_change_of_customer_leaves_no_rights_behind(site):
    run_all(site, "domain set bank.test --customer none --same-owner\nadmin add master@example.org --role helpdesk --domain bank.test")
    run_all(site, f"domain set bank.test --customer acme --force\nadmin add {AL} --role helpdesk --domain bank.test")
    late = client(site.server, "late", domains=["bank.test"])
    assert len(site.json("domain", "set", "bank.test", "--customer", "none")["revoked"]) == 4
    assert [one.status("GET", "/domains") for one in (site.bank, late)] == [401, 401]
    assert site.json("admin", "list") == [] and site.acme.get("/domains") == ["acme.test", "shop.test"]


def test_a_domain_that_has_its_customers_name_leaves_the_others_together(site):
    run_all(site, "domain set bank.test --customer none --same-owner\ndomain rename bank.test mid.test\ndomain rename mid.test new.test")
    assert site.json("domain", "set", "mid.test", "--customer", "none", "--force")["ended"] == [
        f"alias {name}@mid.test to {name}@new.test" for name in ("bea", "ben")]
    assert site.bank.get("/domains") == ["bank.test", "new.test"] and site.login(BEA) == OK


def test_a_token_follows_a_renamed_domain(site):
    run_all(site, "domain rename bank.test credit.test\ndomain remove bank.test --yes")
    assert site.bank.get("/domains") == ["credit.test"]


@pytest.mark.parametrize("change", [GIVE, REUSE], ids=["given", "reused"])
@pytest.mark.parametrize("successor", [f"alias add info@shop.test {BEA}", "user", f"alias add @shop.test {BEA}"])
def test_held_mail_of_an_earlier_tenure_reaches_only_its_accounts(site, change, successor):
    run_all(site, f"alias add info@shop.test {SAM}")
    for recipient in ("info@shop.test", "info+tag@shop.test", "sam+tag@shop.test"):
        assert site.send(STRANGER, [recipient], letter("secret"), protocol="lmtp").startswith("250")
    run_all(site, f"alias remove info@shop.test {SAM}\n{change}")
    if successor == "user":
        site.add("info@shop.test")
    else:
        run_all(site, successor)
    site.run("queue", "release", "--state", "quarantined")
    site.settle()
    assert site.inbox("info@shop.test" if successor == "user" else BEA) == []
    assert change == REUSE or site.inbox(SAM) == ["secret"]


def quarantine(site, *recipients):
    with smtplib.LMTP(*site.server.address("lmtp", "none"), timeout=120) as lmtp:
        assert lmtp.sendmail(STRANGER, recipients, letter("held")) == {}
        assert all(lmtp.getreply()[0] == 250 for _ in recipients[1:])


def test_quarantined_mail_goes_with_its_domain(site):
    site.add("moves@shop.test")
    run_all(site, f"alias add info@shop.test {SAM}\nalias add @shop.test {SAM}")
    for recipients in (["info@shop.test"], ["any@shop.test"], [SAM, BEA], ["moves@shop.test"]):
        quarantine(site, *recipients)
    site.run("user", "rename", "moves@shop.test", "moved@acme.test")
    assert site.json("domain", "remove", "shop.test", "--with-users", "--yes")["deleted_from_quarantine"] == 3
    site.run("queue", "release", "--state", "quarantined")
    site.settle()
    assert site.inbox(BEA) == site.inbox("moved@acme.test") == ["held"] and site.relay.received == []


@pytest.mark.parametrize("source", ["info@lone.test", "@lone.test"])
def test_erase_names_the_quarantined_mail_for_an_alias_of_a_removed_domain(site, source):
    run_all(site, f"domain add lone.test\nalias add {source} {BEA}")
    quarantine(site, "info@lone.test")
    site.run("domain", "remove", "lone.test", "--yes")
    assert b"1 message for the removed recipient info@lone.test" in site.server.cli("erase", check=False).stdout


def test_held_mail_follows_a_domain_that_was_renamed_and_removed(site):
    run_all(site, f"alias add info@bank.test {BEN}")
    for recipient in (BEA, "info@bank.test"):
        assert site.send(STRANGER, [recipient], letter("held"), protocol="lmtp").startswith("250")
    run_all(site, "domain rename bank.test credit.test\ndomain remove bank.test --yes\nqueue release --state quarantined")
    site.settle()
    assert site.inbox("bea@credit.test") == site.inbox("ben@credit.test") == ["held"] and site.relay.received == []


def test_the_next_customer_has_a_new_share_of_the_queue():
    with contextlib.ExitStack() as stack:
        site = make_site(stack, outbound={"owner_bytes": 100000})
        run_all(site, f"alias add out@shop.test {SLOW}")
        assert site.send(STRANGER, ["out@shop.test"], letter("large") + (b"x" * 998 + b"\r\n") * 110).startswith("250")
        assert site.receive("out@shop.test") == 451
        run_all(site, f"{REUSE}\nalias add out@shop.test {OUTSIDE}")
        assert site.receive("out@shop.test") == 250


def link_shop_to_acme(site):
    run_all(site, f"alias add info@shop.test {AL}\nalias add out@shop.test {OUTSIDE}\nmailbox grant {SAM} INBOX {AL} lr")
    assert site.acme.status("PUT", "/policy/settings/shop.test/journal", {"value": AMY}) == 200
    site.put_script(SAM, f'require "copy"; redirect :copy "{AL}";')
    site.put_script(AMY, f'require "copy"; redirect :copy "{SAM}";')


def test_a_change_of_customer_lists_and_ends_its_links(site):
    link_shop_to_acme(site)
    assert "still has links" in site.refusal(*GIVE.split())
    result = site.json(*GIVE.split(), "--force")
    rules = {f"Sieve redirect {SAM} to {AL} (rules)", f"Sieve redirect {AMY} to {SAM} (rules)", f"policy shop.test journal {AMY}"}
    assert set(result["ended"]) == rules | {f"alias info@shop.test to {AL}", f"share {SAM} to {AL} (INBOX)"}
    assert result["other_links"] == [f"alias out@shop.test to {OUTSIDE}"]
    assert [site.receive(user, user) for user in (SAM, AMY)] == [250, 250]
    assert [[one for one in site.inbox(user) if "@" in one] for user in (SAM, AMY, AL)] == [[SAM], [AMY], []]
    assert site.receive("info@shop.test") == 550
    assert site.json("user", "show", SAM)["shares"] == []


@pytest.mark.parametrize("name", ["bank", "none"])
def test_the_former_customer_neither_logs_in_nor_gets_the_mail_of_the_next(site, name):
    run_all(site, f"""
        alias add out@shop.test {OUTSIDE}
        alias add team@shop.test {OUTSIDE} --type group
        alias add team@shop.test {SAM} --type group
        alias add @shop.test {SAM}
        alias add {SAM} {OUTSIDE} --type forward
    """)
    phone, session = site.app_password(SAM), site.session(SAM)
    change = ("domain", "set", "shop.test", "--customer", name)
    expected = {"locked": [SAM], "held": [f"forward {SAM} to {OUTSIDE}"], "other_links": [],
                "outside_targets": [f"alias out@shop.test to {OUTSIDE}", f"group team@shop.test to {OUTSIDE}"]}
    assert site.json(*change, "--dry-run").items() >= expected.items() and site.login(SAM) == OK
    assert site.json(*change).items() >= expected.items()
    assert is_closed(session) and site.login(SAM) == site.login(SAM, phone) == DENIED and site.login(AL) == OK
    addresses = ["out@shop.test", SAM, "team@shop.test"]
    assert [site.receive(one, one) for one in addresses] == [250] * 3
    site.settle()
    assert site.inbox(SAM) == addresses and site.relay.received == []

    site.run("user", "passwd", SAM, "--password-stdin", stdin=f"new-{PASSWORD}".encode())
    site.run("user", "review", SAM, "--keep", "all")
    assert site.receive(SAM, "confirmed") == 250 and site.login(SAM, f"new-{PASSWORD}") == OK
    site.settle()
    assert site.relay.received == [(OUTSIDE, "confirmed")]


@pytest.mark.parametrize("rule", [f"policy set shop.test journal {OUTSIDE}", f"policy set {SAM} journal {OUTSIDE}",
                                  "route add shop.test smtp:old.example.net:25", f"route add {SAM} smtp:old.example.net:25",
                                  "route add desk@shop.test smtp:old.example.net:25"])
def test_a_route_or_an_outside_journal_stops_a_handover(site, rule):
    run_all(site, f"{rule}\npolicy set all journal {OUTSIDE}\nroute add acme.test default")
    [link] = site.json(*HAND_OVER.split(), "--dry-run")["other_links"]
    assert rule.split()[-1] in link and f"({link})" in site.refusal(*HAND_OVER.split())
    assert site.login(SAM) == OK and site.acme.get("/domains") == ["acme.test", "shop.test"]
    assert site.json("domain", "set", "shop.test", "--customer", "third", "--same-owner")["other_links"] == [link]
    assert site.json(*HAND_OVER.split(), "--force")["other_links"] == [link]
    assert site.json("domain", "set", "shop.test", "--customer", "none", "--dry-run")["other_links"] == [link]


def test_a_journal_in_the_sites_own_domain_stops_no_handover(site):
    site.run("policy", "set", "shop.test", "journal", POSTMASTER)
    assert site.json(*HAND_OVER.split())["other_links"] == [f"policy shop.test journal {POSTMASTER}"]


def test_the_old_domain_of_a_renamed_postmaster_is_not_given_up():
    with contextlib.ExitStack() as stack:
        site = make_site(stack, smtp={"postmaster": BEA})
        site.run("domain", "rename", "bank.test", "credit.test")
        assert "smtp.postmaster" in site.refusal("domain", "remove", "bank.test", "--yes")
        assert site.receive("postmaster", "kept") == 250 and site.inbox("bea@credit.test") == ["kept"]
        site.run("domain", "remove", "bank.test", "--yes", "--force")


def test_the_first_customer_of_a_renamed_domain_locks_nobody_out(site):
    run_all(site, "domain add lone.test")
    site.add("lee@lone.test")
    run_all(site, f"alias add out@lone.test {OUTSIDE}\ndomain rename lone.test new.test\ndomain set new.test --customer first --force")
    assert site.login("lee@new.test") == OK and site.receive("out@new.test") == 250


def test_a_change_of_customer_lists_what_the_next_one_gets_from_third_parties(site):
    run_all(site, f"""
        mailbox grant {SAM} INBOX anyone lr
        policy set all journal {SAM}
        alias add {POSTMASTER} {SAM} --type forward
        alias add partner@bank.test {SAM}
        alias add elsewhere@bank.test {AL}
    """)
    always = {f"share {SAM} to anyone (INBOX)", f"policy all journal {SAM}", f"forward {POSTMASTER} to {SAM}"}
    assert set(site.json(*GIVE.split(), "--dry-run")["other_links"]) == always
    third = site.json("domain", "set", "shop.test", "--customer", "third", "--same-owner")
    assert set(third["other_links"]) == always | {f"alias partner@bank.test to {SAM}"}


@pytest.mark.parametrize("settings, address", [({"smtp": {"postmaster": SAM}}, SAM),
                                               ({"smtp": {}, "hostname": "mx.shop.test"}, "postmaster@shop.test")])
def test_a_change_of_customer_lists_the_sites_own_postmaster(settings, address):
    with contextlib.ExitStack() as stack:
        site = make_site(stack, **settings)
        assert site.json("domain", "set", "acme.test", "--customer", "bank", "--dry-run")["other_links"] == []
        assert site.json(*GIVE.split())["other_links"] == [f"the site's postmaster {address}"]


def test_apply_prints_each_link_of_a_change_of_customer_once_on_its_own_line(site, tmp_path):
    run_all(site, f"domain add other.test\nalias add @other.test @shop.test\nalias add @example.org {SAM}")
    (tmp_path / "site.yaml").write_text("domains: {shop.test: {customer: bank}}")
    lines = [line.split("site.yaml:1: warning: ")[1] for line in warning(site, "apply", str(tmp_path / "site.yaml")).splitlines()]
    assert sorted(one for one in lines if "alias" in one) == [f"  alias @example.org to {SAM}", "  alias @other.test to @shop.test"]


@pytest.mark.parametrize("is_given", [False, True])
def test_the_next_customer_cannot_end_the_hold_on_an_account_of_the_former_one(site, is_given):
    assert site.acme.status("POST", "/holds/shop.test", {"reason": "case"}) == 201
    [hold] = site.json("hold", "list")
    run_all(site, f"user rename {SAM} sam@acme.test --no-alias" + f"\n{GIVE}" * is_given)
    assert (site.bank if is_given else site.acme).status("DELETE", f"/holds/shop.test/{hold['id']}") == 200
    assert [one["name"] for one in site.json("hold", "list")] == ["sam@acme.test"] * is_given
    if is_given:
        assert "legal hold" in site.refusal("user", "remove", "sam@acme.test", "--yes")
        site.run("hold", "remove", "sam@acme.test", hold["id"], "--yes")


@pytest.mark.parametrize("way", ["held", pytest.param("scheduled", marks=pytest.mark.extended), "redirect"])
def test_a_late_refusal_does_not_name_what_an_address_leads_to(site, way):
    run_all(site, f"alias add sales@bank.test {BEA}\nalias add hidden@bank.test {BEN} --type group")
    site.run("alias", "add", "team@bank.test", "hidden@bank.test")
    recipients = ["sales@bank.test", "team@bank.test"]
    if way == "held":
        site.run("policy", "set", AL, "limit-per-hour", "1")
        assert site.submit(AL, OUTSIDE, "first") == 250
        assert [site.submit(AL, one, "late") for one in recipients] == [250, 250]
    elif way == "scheduled":
        assert "id" in site.send_by_jmap(AL, AL, recipients, letter("late", AL), HOLDFOR="3")
    run_all(site, f"sender block acme.test --user {BEA}\nposter add hidden@bank.test bank.test")
    if way == "held":
        site.run("queue", "release", "--user", AL)
    elif way == "redirect":
        site.put_script(AL, 'redirect "team@bank.test";')
        assert site.receive(AL) == 250
    site.flush()
    text = b" ".join(b" ".join(site.folders(AL)["INBOX"]).split()).decode()
    assert ("may not post to this group" if way == "redirect" else "does not accept mail from this sender") in text
    assert "team@bank.test" in text and BEA not in text and "hidden@" not in text


def test_an_alias_or_a_group_reaches_the_postmaster_that_the_site_serves(site):
    host = site.json("check-config")["hostname"]
    assert warning(site, "alias", "add", "abuse@bank.test", "postmaster@bank.test") == ""
    run_all(site, f"""
        alias add abuse@acme.test postmaster@{host}
        alias add team@bank.test postmaster+team@bank.test --type group
        alias add team@bank.test {BEN} --type group
    """)
    assert site.server.cli("check", check=False).returncode == 0
    assert "does not exist" in site.refusal("alias", "add", BEA, "postmaster@bank.test", "--type", "forward")
    addresses = ["Postmaster+tag@bank.test", "abuse@acme.test", "abuse@bank.test", "team@bank.test"]
    assert [site.receive(one, one) for one in (*addresses, BEA, "postmasters@bank.test")] == [250] * 5 + [550]
    assert [site.inbox(user) for user in (POSTMASTER, BEN, BEA)] == [addresses, ["team@bank.test"], [BEA]]
    assert site.submit(POSTMASTER, OUTSIDE, "as", sender="abuse@bank.test") == 550
    site.run("alias", "add", "@bank.test", BEN)
    assert site.receive("abuse@bank.test", "caught") == 250 and "caught" in site.inbox(BEN)
    assert site.inbox(POSTMASTER) == addresses and site.relay.received == []


@pytest.mark.parametrize("restore", ["--domain shop.test", "--domain shop.test --force", "--force --keep-revocations"])
def test_a_restore_does_not_link_two_customers_again(site, restore):
    link_shop_to_acme(site)
    site.add("gone@shop.test")
    site.run("backup", site.backups / "all")
    run_all(site, f"user remove gone@shop.test --yes\nsieve deactivate {SAM}\nsieve delete {SAM} rules\n{GIVE} --force")
    is_site = "--domain" not in restore
    if is_site:
        site.server.stop()
    result = site.server.cli("restore", site.backups / "all", *restore.split(), check=False)
    assert result.returncode == 0
    if is_site:
        site.server.start()
    assert site.receive(SAM, "private") == 250 and site.receive("info@shop.test") == 550
    assert site.inbox(SAM) == ["private"] and site.inbox(AL) == site.inbox(AMY) == []
    assert site.receive("gone@shop.test") == 550
    assert "--force" in site.refusal("restore", site.backups / "all", "--user", "gone@shop.test")
    site.run("restore", site.backups / "all", "--user", "gone@shop.test", "--force")
    assert site.receive("gone@shop.test") == 250


def test_a_restore_does_not_forward_the_mail_of_a_renamed_user_to_the_next_customer(site):
    run_all(site, f"""
        alias add {SAM} {OUTSIDE} --type forward
        user add stays@shop.test --invite
        alias add {SAM} stays@shop.test --type forward
        backup {site.backups}/all
        user rename {SAM} sam@acme.test --no-alias
        {GIVE} --force
    """)
    site.server.cli("restore", site.backups / "all", "--domain", "shop.test", "--force", check=False)
    assert site.json("user", "show", "sam@acme.test")["forwards"] == [OUTSIDE]


@pytest.mark.parametrize("is_reused_first", [False, True])
def test_a_restored_script_does_not_reach_the_next_holder_of_an_address(site, is_reused_first):
    site.put_script(AMY, f'require "copy"; redirect :copy "{AL}";')
    steps = [f"backup {site.backups}/all", f"user rename {AL} alan@acme.test --no-alias\nuser add {AL} --invite"]
    run_all(site, "\n".join([*(steps[::-1] if is_reused_first else steps), f"user remove {AMY} --yes"]))
    skipped = site.json("restore", site.backups / "all", "--user", AMY)["skipped"]
    assert any("gone to another account" in (one["reason"] or "") for one in skipped)
    assert site.receive(AMY, "private") == 250 and site.json("message", "list", AL) == []


@pytest.mark.parametrize("changes", [
    "domain rename shop.test new.test\ndomain set new.test --customer none --force --same-owner",
    "domain set acme.test --customer none --force --same-owner\ndomain rename acme.test new.test"], ids=["source", "target"])
def test_a_restore_does_not_link_a_renamed_domain_to_the_customer_that_it_has_left(site, changes):
    run_all(site, f"alias add {SAM} {AL} --type forward\nbackup {site.backups}/all\n{changes}")
    site.run("restore", site.backups / "all", "--domain", "shop.test")
    assert "forward" not in site.run("alias", "list")


def test_a_restore_follows_a_domain_that_has_left_through_two_renames(site):
    site.put_script(SAM, f'redirect "{AL}";')
    run_all(site, f"""
        backup {site.backups}/all
        domain remove shop.test --with-users --yes
        domain rename acme.test mid.test
        domain set mid.test --customer bank --force --same-owner
        domain rename mid.test new.test
        domain rename new.test last.test
    """)
    skipped = site.json("restore", site.backups / "all", "--domain", "shop.test")["skipped"]
    assert any("shop.test and last.test have different customers" in (one["reason"] or "") for one in skipped)
    assert site.receive(SAM, "private") == 250 and site.inbox("al@last.test") == []


def test_a_restored_script_does_not_reach_a_domain_that_has_left(site):
    link_shop_to_acme(site)
    site.run("backup", site.backups / "all")
    run_all(site, f"policy unset shop.test journal\nuser remove {AMY} --yes\n{GIVE} --force")
    skipped = site.json("restore", site.backups / "all", "--user", AMY)["skipped"]
    assert any("different customers" in (one["reason"] or "") for one in skipped)
    assert site.receive(AMY, "private") == 250 and site.inbox(SAM) == []


@pytest.mark.parametrize("rename", ["domain rename shop.test store.test", f"user rename {SAM} sam@bank.test"])
def test_a_rename_does_not_revive_a_redirect(site, rename):
    link_shop_to_acme(site)
    run_all(site, f"{GIVE} --force\n{rename}")
    assert [site.receive(user, user) for user in (SAM, AMY)] == [250, 250]
    present = "sam@store.test" if "domain" in rename else "sam@bank.test"
    assert [[one for one in site.inbox(user) if "@" in one] for user in (present, AMY, AL)] == [[SAM], [AMY], []]


def test_a_customer_journal_ends_after_a_restore_has_left_the_domain_alone(site):
    link_shop_to_acme(site)
    run_all(site, f"backup {site.backups}/all\ndomain remove shop.test --with-users --yes\nrestore {site.backups}/all --domain shop.test")
    assert f"policy shop.test journal {AMY}" in site.json(*GIVE.split(), "--force")["ended"]
    assert site.receive(SAM, "private") == 250 and site.inbox(AMY) == site.inbox(AL) == []


def test_a_restore_does_not_follow_a_renamed_domain_to_another_customer(site):
    run_all(site, f"""
        alias add info@shop.test {SAM}
        backup {site.backups}/all
        domain rename shop.test new.test
        domain remove shop.test --yes
        domain add shop.test
        domain set shop.test --customer acme
        domain set new.test --customer bank
    """)
    site.server.cli("restore", site.backups / "all", "--domain", "shop.test", "--force", check=False)
    assert site.receive("info@shop.test") == 550


@pytest.mark.parametrize("restore", ["--domain acme.test", "--force --keep-revocations"])
def test_a_restore_does_not_let_another_customer_post(site, restore):
    run_all(site, f"alias add team@acme.test {AMY} --type group\nposter add team@acme.test shop.test\nbackup {site.backups}/all")
    assert site.submit(SAM, "team@acme.test", "before") == 250
    run_all(site, f"{GIVE} --force")
    site.server.stop()
    site.run("restore", site.backups / "all", *restore.split())
    site.server.start()
    assert site.submit(SAM, "team@acme.test", "after") == site.receive("team@acme.test") == 550


def test_the_former_customer_cannot_release_mail_as_the_domain(site):
    site.run("send-as", "grant", SAM, AL)
    assert "id" in site.send_by_jmap(AL, SAM, [OUTSIDE], letter("later", SAM), identity=SAM, HOLDFOR="3")
    run_all(site, f"{GIVE} --force")
    site.settle("held")
    (message,) = site.queue()
    assert "may no longer send as" in message["hold_reason"]
    assert site.acme.status("POST", f"/mailQueues/outgoing/mails/{message['id']}?action=release") == 403


def test_a_domain_alias_does_not_lead_to_the_next_customer(site):
    run_all(site, f"alias add @acme.test @shop.test\n{REUSE}")
    site.add(SAM)
    assert site.receive("sam@acme.test") == 550


@pytest.mark.parametrize("reuse", ["nobody", "user", "customer"])
def test_scheduled_mail_is_not_sent_as_the_next_holder_of_its_address(site, reuse):
    site.schedule(SAM, OUTSIDE, "later", 3)
    site.server.stop()  # so that the message cannot be due before the changes
    site.run("user", "rename", SAM, "sam@acme.test", "--no-alias")
    if reuse == "user":
        site.add(SAM)
    elif reuse == "customer":
        run_all(site, GIVE)
    site.server.start()
    until(lambda: site.relay.received or site.queue("--state", "held"))
    assert site.relay.received == ([(OUTSIDE, "later")] if reuse == "nobody" else [])


def test_a_lockdown_does_not_list_negative_rights_as_turned_off(site):
    run_all(site, f"mailbox grant {AL} INBOX {SAM} lr\nmailbox grant -- {AL} INBOX -{AMY} lr")
    output = site.server.cli("user", "lockdown", AL).stdout.decode()
    assert SAM in output and AMY not in output


def test_a_bounce_stays_with_the_customer_that_sent_the_mail(site):
    site.run("send-as", "grant", SAM, AMY)
    assert site.submit(AMY, SLOW, "secret", sender=SAM) == 250
    site.settle("deferred")
    run_all(site, f"{GIVE} --force")
    site.refuse_deferred()
    until(lambda: site.inbox(AMY))
    assert site.inbox(SAM) == []


def test_a_held_journal_copy_does_not_reach_the_next_customer(site):
    site.run("domain", "set", "acme.test", "--total-messages", "1")
    assert site.acme.status("PUT", "/policy/settings/acme.test/journal", {"value": SAM}) == 200
    assert [site.submit(AL, OUTSIDE, subject) for subject in ("one", "two")] == [250, 250]
    site.settle("held")
    run_all(site, f"{GIVE} --force\nqueue release --all")
    site.settle("held")
    assert site.inbox(SAM) == ["one"] and len(site.queue()) == 1


def test_the_next_customer_does_not_learn_the_reason_of_a_hold(site):
    assert site.acme.status("POST", f"/holds/{SAM}", {"reason": "lawsuit"}) < 300
    run_all(site, GIVE)
    (hold,) = site.bank.get("/holds")
    assert "lawsuit" not in str(hold) and "acme" not in str(hold) and "lawsuit" in site.run("hold", "list")


# ---- Another customer is outside ----


@pytest.mark.parametrize("stop", ["policy set bank.test outside-forwarding deny", "domain suspend bank.test"])
@pytest.mark.parametrize("way", ["forward", "redirect", "group"])
def test_a_user_keeps_mail_that_may_not_leave_the_customer(site, stop, way):
    run_all(site, f"alias add {AL} {OUTSIDE} --type forward\nalias add team@bank.test {AL} --type group")
    if way == "forward":
        run_all(site, f"alias add {BEA} {AL} --type forward")
    else:
        site.put_script(BEA, f'redirect "{AL if way == "redirect" else "team@bank.test"}";')
    assert site.receive(BEA, "allowed") == 250
    run_all(site, stop)
    assert site.receive(BEA, "kept") == 250
    site.settle()
    assert site.relay.received == [(OUTSIDE, "allowed")] and "kept" in site.inbox(BEA) and "allowed" not in site.inbox(BEA)
    run_all(site, "forwarding allow acme.test --domain bank.test\ndomain resume bank.test")
    assert site.receive(BEA, "excepted") == 250
    site.settle()
    assert site.relay.received[1:] == [(OUTSIDE, "excepted")]


def test_mail_for_another_customer_counts_and_is_held(site):
    site.run("policy", "set", "bank.test", "total-per-hour", "2")
    assert site.acme.status("PUT", "/policy/settings/acme.test/journal", {"value": SAM}) == 200
    for number in range(4):
        assert site.send(BEA, [AL, BEN], letter(f"n{number}", BEA), BEA).startswith("250")
    site.settle("held")
    assert site.inbox(AL) == site.inbox(SAM) == ["n0", "n1"] and len(site.inbox(BEN)) == 4
    assert [item["state"] for item in site.queue()] == ["held", "held"]
    site.run("queue", "release", "--all")
    site.settle()
    assert site.inbox(AL) == site.inbox(SAM) == ["n0", "n1", "n2", "n3"] and len(site.inbox(BEN)) == 4
    assert site.relay.received == []


def test_the_group_of_a_suspended_domain_holds_the_copy_for_another_customer(site):
    run_all(site, f"alias add team@bank.test {AL} --type group\nalias add team@bank.test {BEN} --type group\ndomain suspend bank.test")
    assert site.receive("team@bank.test", "later") == 250
    assert (site.inbox(AL), site.inbox(BEN), [item["state"] for item in site.queue()]) == ([], ["later"], ["held"])
    run_all(site, "domain resume bank.test\nqueue release --all")
    site.settle()
    assert site.inbox(AL) == site.inbox(BEN) == ["later"] and site.relay.received == []


def test_the_journal_of_another_customer_gets_no_held_mail(site):
    run_all(site, f"alias add info@bank.test {AL}\npolicy set acme.test journal {SAM}\ndomain suspend bank.test")
    assert site.receive("info@bank.test", "later") == 250 and site.inbox(AL) == site.inbox(SAM) == []
    run_all(site, "domain resume bank.test\nqueue release --all")
    site.settle()
    assert site.inbox(AL) == site.inbox(SAM) == ["later"]


@pytest.mark.parametrize("order", [1, -1])
def test_a_suspended_domain_does_not_hold_the_copy_of_another_customer(site, order):
    run_all(site, f"alias add out@bank.test {OUTSIDE}\nalias add {AL} {OUTSIDE} --type forward\ndomain suspend bank.test")
    assert site.send(STRANGER, ["out@bank.test", AL][::order], letter("both")).startswith("250")
    site.settle()
    assert site.relay.received == [(OUTSIDE, "both")]


def test_a_ban_holds_without_sending():
    with contextlib.ExitStack() as stack:
        site = make_site(stack, outbound={"mode": "off"})
        run_all(site, f"alias add {BEA} {AL} --type forward")
        assert site.receive(BEA, "allowed") == 250
        site.run("policy", "set", "bank.test", "outside-forwarding", "deny")
        assert site.receive(BEA, "kept") == 250
        assert (site.inbox(AL), site.inbox(BEA)) == (["allowed"], ["kept"])


def test_another_customer_does_not_learn_the_device_of_the_sender(site):
    for recipient in (AL, BEN):
        assert site.submit(BEA, recipient, "hello") == 250
    assert [b"client.example.net" in site.folders(user)["INBOX"][0] for user in (AL, BEN)] == [False, True]


def test_the_history_of_another_customer_does_not_name_the_device_of_the_sender(site):
    assert site.send(BEA, [AL, BEN], letter("hello", BEA), BEA, source="127.0.0.7").startswith("250")
    for path in ("/users/{}/history", "/users/{}/history?here", "/trace?recipient={}"):
        other, own = str(site.acme.get(path.format(AL))), str(site.bank.get(path.format(BEN)))
        assert "stored" in other and "127.0.0.7" not in other and "127.0.0.7" in own, path
    assert "127.0.0.7" in str(site.json("trace", "--to", AL))


def test_a_catch_all_does_not_take_a_mistyped_redirect(site):
    site.run("alias", "add", "@acme.test", AMY)
    site.put_script(AL, 'redirect "ammy@acme.test";')
    assert site.receive(AL, "mine") == 250
    assert "mine" in site.inbox(AL) and site.inbox(AMY) == []


# ---- Old names ----


def test_old_names_log_in_while_they_are_aliases(site):
    run_all(site, f"domain rename bank.test credit.test\nuser rename {AL} alan@acme.test\ndomain rename credit.test loans.test")
    assert [site.login(name) == OK for name in (BEA, "bea@credit.test", "bea@loans.test", AL)] == [True] * 4
    assert site.submit(BEA, OUTSIDE, "hello") == 250
    run_all(site, f"alias remove {BEN} ben@loans.test\nalias add {BEN} bea@loans.test")
    assert site.login(BEN) == DENIED
    site.run("domain", "suspend", "bank.test")
    assert site.login(BEA) == DENIED and site.submit("bea@loans.test", OUTSIDE, "hello", sender=BEA) == 550


def test_an_old_name_outlasts_a_second_rename_and_revokes_a_share(site):
    run_all(site, f"mailbox grant {BEN} INBOX {BEA} lr\nuser rename {BEA} beatrix@bank.test\ndomain rename bank.test credit.test")
    assert site.login(BEA) == OK
    assert warning(site, "mailbox", "revoke", "ben@credit.test", "INBOX", BEA) == ""
    assert site.json("user", "show", "ben@credit.test")["shares"] == []
    assert "no user or group" in warning(site, "mailbox", "revoke", "ben@credit.test", "INBOX", "typo@credit.test")


def test_commands_name_the_new_domain(site):
    run_all(site, f"alias add team@bank.test {BEA} --type group\ndomain rename bank.test credit.test")
    for command in ("hold add bank.test --reason case", "domain suspend bank.test",
                    "alias add team@bank.test ben@credit.test --type group"):
        assert "bank.test was renamed to credit.test" in warning(site, *command.split())
    assert f"{BEA} was renamed to bea@credit.test" in site.refusal("user", "lockdown", BEA)
    assert warning(site, "domain", "suspend", "credit.test") == "" and fields(site, "hold", "name") == [("bank.test",)]


def test_the_queued_mail_of_a_domain_lacks_that_of_a_user_who_stayed_with_the_former_customer(site):
    assert site.submit(SAM, SLOW, "early") == 250
    site.settle("deferred")
    run_all(site, f"user rename {SAM} sam@acme.test --no-alias\n{HAND_OVER}\nqueue delete --user @shop.test --yes")
    assert len(site.queue("--user", "@acme.test")) == 1
