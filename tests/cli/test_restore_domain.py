# SPDX-License-Identifier: Apache-2.0
"""Restoring a domain into the live store. cassandra/test_restore_domain.py has the cluster."""

import base64
import contextlib
import datetime
import json
import random
import re
import resource
import subprocess

import pytest

from support import customers
from support.customers import ANN, BOARD, BOB, INFO, OTHER
from support.damage import rows
from support.domain_rename import run_all
from support.logins import DENIED, OK
from support.self_service import Page
from support.sign_in import totp
from support.site import DOMAIN, PASSWORD, STRANGER, Site, letter

CY, DEE = f"cy@{DOMAIN}", f"dee@{DOMAIN}"
REMOVE = f"domain remove {DOMAIN} --with-users --yes"
NEW = "another long password"


@pytest.fixture
def site():
    with contextlib.ExitStack() as stack:
        yield Site(stack, {"store": {"segment_bytes": 1048576}})


def restore(site, *words, code=0):
    result = site.server.cli("--json", "restore", site.backups / "domain", "--domain", DOMAIN, *words, check=False)
    assert result.returncode == code, result.stderr
    return json.loads(result.stdout)


def skipped(result):
    return {(item["where"], item["text"]): item["reason"] for item in result["skipped"]}


def targets(site, address):
    return sorted(item["target"] for item in site.json("alias", "list", address))


@pytest.mark.asan
def test_a_removed_domain_comes_back_with_and_without_a_server(site):
    site.server.domain_add(OTHER)
    customers.check_a_removed_domain_comes_back(site)
    before = customers.state(site)
    customers.remove_domain(site)
    site.server.stop()
    assert restore(site)["problems"] == []
    site.server.start()
    assert customers.state(site) == before


def test_nothing_goes_to_another_person(site):
    """The domain is on a second site, which knows of no removal."""
    site.add(ANN, BOB, CY, DEE)
    site.run("backup", site.backups / "first")
    for mapping in [(BOARD, ANN, "group"), (BOARD, BOB, "group"), (BOARD, DEE, "group"), (INFO, ANN),
                    (f"pay@{DOMAIN}", f"bob+pay@{DOMAIN}"), (f"bills@{DOMAIN}", f"ann+pay@{DOMAIN}"),
                    (f"sales@{DOMAIN}", BOB), (f"shop@{DOMAIN}", f"sales@{DOMAIN}"), (f"help@{DOMAIN}", BOB),
                    (ANN, BOB, "forward"), (CY, ANN, "forward"), (CY, CY, "forward")]:
        site.server.alias_add(*mapping)
    run_all(site, f"poster add {BOARD} {ANN}\nsend-as grant {BOB} {ANN}\nmailbox grant {BOB} INBOX {ANN} lr")
    site.put_script(CY, f'require "copy"; redirect :copy "{ANN}";')
    assert site.receive(CY, "for Cy") == 250
    site.run("backup", site.backups / "domain")
    other = Site(site.stack)
    other.add(ANN, f"help@{DOMAIN}")
    for user in (BOB, DEE):
        other.run("restore", site.backups / "first", "--user", user)
    other.run("user", "rename", BOB, f"robert@{DOMAIN}", "--no-alias")
    other.add(BOB)
    other.run("user", "leave", DEE, "--forward", ANN)
    other.server.alias_add(f"sales@{DOMAIN}", ANN)
    other.backups = site.backups

    result = restore(other, code=65)
    assert [item["where"] for item in result["problems"]] == [ANN] and "--into" in result["problems"][0]["text"]
    assert other.inbox(CY) == ["for Cy"] and other.inbox(ANN) == [] and other.json("sieve", "list", CY) == []
    assert targets(other, BOARD) == [f"robert@{DOMAIN}"] and targets(other, f"pay@{DOMAIN}") == [f"robert+pay@{DOMAIN}"]
    assert targets(other, f"sales@{DOMAIN}") == [ANN]
    assert [targets(other, address) for address in (INFO, ANN, CY, f"shop@{DOMAIN}", f"help@{DOMAIN}", f"bills@{DOMAIN}")] == [[]] * 6
    assert other.json("send-as", "list") == [] and other.json("user", "show", ANN)["access_to"] == []
    assert other.receive(BOARD) == 550 and [item["state"] for item in other.json("poster", "list")] == ["removed"]
    reasons = skipped(result)
    assert "no longer exists" in reasons[INFO, f"alias to {ANN}"] and "suspended" in reasons[BOARD, f"group to {DEE}"]
    assert "no longer exists" in reasons[f"bills@{DOMAIN}", f"alias to ann+pay@{DOMAIN}"]
    assert "other targets" in reasons[f"shop@{DOMAIN}", f"alias to sales@{DOMAIN}"]
    assert "is a user now" in reasons[f"help@{DOMAIN}", f"alias to {BOB}"]
    assert restore(other, code=65)["settings"] == []


def test_a_user_moves_to_another_site_but_not_into_a_namesake(site):
    site.add(ANN, BOB)
    assert site.receive(ANN, "early") == site.receive(BOB, "private") == 250
    site.run("backup", site.backups / "first")
    other = Site(site.stack)
    other.add(BOB)
    other.run("restore", site.backups / "first", "--user", ANN)
    assert other.login(ANN) == OK
    other.server.user_passwd(ANN, NEW)
    assert site.receive(ANN, "late") == 250
    site.run("backup", site.backups / "second")
    other.run("restore", site.backups / "second", "--user", ANN)
    assert other.inbox(ANN) == ["early", "late"] and other.login(ANN) == DENIED

    assert "--into" in other.refusal("restore", site.backups / "second", "--user", BOB, "--force") and other.inbox(BOB) == []
    removed = other.json("user", "show", BOB)["id"]
    other.server.user_remove(BOB)
    other.run("restore", site.backups / "second", "--user", BOB)
    assert other.json("user", "show", BOB)["id"] != removed and other.inbox(BOB) == ["private"]


@pytest.mark.parametrize("then", ["", REMOVE], ids=["domain stays", "domain removed"])
def test_what_was_removed_by_itself_stays_removed(site, then):
    site.add(ANN, BOB, CY)
    run_all(site, f"""
        alias add {ANN} {STRANGER} --type forward
        alias add {INFO} {BOB}
        alias add help@{DOMAIN} {CY}
        alias add {BOARD} {ANN} --type group
        alias add {BOARD} {BOB} --type group
        send-as grant {ANN} {BOB}
        mailbox grant {ANN} INBOX {BOB} lr
        forwarding allow home.example --user {BOB}
        dkim generate {DOMAIN} --algorithm ed25519 --selector first
        dkim generate {DOMAIN} --algorithm ed25519 --selector second
        backup {site.backups}/domain
        alias remove {ANN} {STRANGER} --type forward
        alias remove {BOARD} {BOB} --type group
        send-as revoke {ANN} {BOB}
        mailbox revoke {ANN} INBOX {BOB}
        forwarding remove home.example --user {BOB}
        dkim activate {DOMAIN} second --force
        user lockdown {CY}
        user remove {CY} --yes
        {then}
    """.rstrip())
    planned, done = restore(site, "--dry-run"), restore(site)
    assert skipped(planned) == skipped(done) == skipped(restore(site))
    assert [one["user"] for one in site.json("user", "list")] == [ANN, BOB] and site.login(CY) == DENIED
    assert [targets(site, address) for address in (ANN, INFO, BOARD, f"help@{DOMAIN}")] == [[], [BOB], [ANN], []]
    assert site.json("send-as", "list") == site.json("forwarding", "list", "--all") == site.json("user", "show", BOB)["access_to"] == []
    assert ("first", "active") not in [(one["selector"], one["state"]) for one in site.json("dkim", "list")]
    commands = {(CY, "user"): "restore --user", (ANN, f"forward to {STRANGER}"): "alias add", (BOARD, f"group to {BOB}"): "alias add",
                (DOMAIN, f"send-as {ANN} {BOB}"): "send-as grant", (ANN, f"share of INBOX with {BOB} (lr)"): "mailbox grant"}
    assert all(f"`posthouse {command}" in skipped(done)[item] for item, command in commands.items()), skipped(done)

    site.run("restore", site.backups / "domain", "--user", CY)
    assert site.json("user", "show", CY)["suspended"] and site.login(CY) == DENIED


def test_a_removed_user_stays_removed_although_the_next_holder_ended_with_the_domain(site):
    site.add(ANN, BOB)
    run_all(site, f"backup {site.backups}/domain\nuser remove {ANN} --yes\nuser add {ANN} --invite\n{REMOVE}")
    assert list(skipped(restore(site))) == [(ANN, "user")] and [one["user"] for one in site.json("user", "list")] == [BOB]


def test_a_returning_user_gets_no_revoked_access(site):
    changes = {"changed": None, "enrolled": None, "suspended": "user suspend {}", "left": "user leave {}",
               "limited": "user set {} --protocols pop3", "resumed": "user suspend {0}\nuser resume {0}"}
    users = {name: f"{name}@{DOMAIN}" for name in changes}
    site.add(*users.values())
    site.run("backup", site.backups / "domain")
    site.server.user_passwd(users["changed"], NEW)
    page = Page(site.server).sign_in(users["enrolled"])
    secret = page.call("GET", "second-factor")["setup"]["secret"]
    page.call("POST", "second-factor", {"secret": secret, "code": totp(secret), "password": PASSWORD})
    run_all(site, "\n".join(line.format(users[name]) for name, line in changes.items() if line))
    site.run("restore", site.backups / "domain", "--user", users["changed"], "--into", CY)
    assert site.login(CY) == DENIED
    site.run(*REMOVE.split())
    site.server.domain_add(DOMAIN)
    assert "`posthouse user passwd`" in site.run("restore", site.backups / "domain", "--user", users["changed"])
    restore(site)
    assert [name for name, user in users.items() if not site.json("user", "show", user)["suspended"]] == ["changed", "resumed"]
    assert site.receive(users["left"]) == 550
    for user in users.values():
        site.run("user", "resume", user)
    assert [name for name, user in users.items() if site.login(user) == OK] == ["resumed"]
    site.server.user_passwd(users["changed"], NEW)
    assert site.login(users["changed"], NEW) == OK


def test_a_domain_that_was_suspended_before_its_removal_returns_suspended(site):
    site.add(ANN)
    run_all(site, f"backup {site.backups}/domain\ndomain suspend {DOMAIN}\n{REMOVE}")
    restore(site)
    assert site.json("domain", "show", DOMAIN)["suspended"] and site.login(ANN) == DENIED


@pytest.mark.parametrize("is_removed", [False, True])
def test_a_script_or_a_rule_that_was_turned_off_stays_off(site, is_removed):
    site.add(ANN, BOB, CY)
    for user, text in ((ANN, "discard;"), (BOB, f'redirect "{STRANGER}";'), (CY, f'redirect "{STRANGER}";')):
        site.put_script(user, text)
    run_all(site, f"""
        forwarding allow home.example --user {ANN}
        forwarding allow work.example --user {ANN}
        backup {site.backups}/domain
        forwarding remove home.example --user {ANN}
        sieve deactivate {ANN}
        sieve delete {ANN} rules
        sieve deactivate {BOB}
        sieve deactivate {CY}
        sieve delete {CY} rules
    """)
    for user in (ANN, BOB, CY):
        if is_removed:
            site.server.user_remove(user)
        report = site.run("restore", site.backups / "domain", "--user", user)
    assert "`posthouse sieve put`" in report
    assert [[one["active"] for one in site.json("sieve", "list", user)] for user in (ANN, BOB, CY)] == [[False], [False], []]
    assert site.json("user", "show", ANN)["may_forward_to"] == ["work.example"]


@pytest.mark.parametrize("selection", [("--domain", DOMAIN), ("--user", ANN)])
def test_a_stolen_account_gets_no_redirect_back(site, selection):
    def restore_scripts(*words):
        return site.run("restore", site.backups / "domain", *selection, *words)

    def scripts():
        return {item["name"]: item["active"] for item in site.json("sieve", "list", ANN)}

    site.add(ANN)
    site.server.cli("sieve", "put", ANN, "evil", stdin=b'redirect "thief@example.net";')
    site.server.cli("sieve", "put", ANN, "main", "--activate", stdin=b'require "include"; include :optional "evil";')
    site.server.alias_add(ANN, "thief@example.net", "forward")
    site.server.alias_add(INFO, ANN)
    site.run("backup", site.backups / "domain")
    site.run("user", "lockdown", ANN)
    for name in ("evil", "main"):
        site.run("sieve", "delete", ANN, name)
    for words in (["--dry-run"], []):
        assert f'not restored: Sieve script "evil", which sends mail elsewhere: {ANN} has been suspended since' in restore_scripts(*words)
    assert scripts() == {"main": False}
    site.server.end_lockdown(ANN, "a new password")
    site.run("sieve", "delete", ANN, "main")
    report, is_domain = restore_scripts(), "--domain" in selection
    assert f'"evil", which sends mail elsewhere: {ANN} has been locked down since' in report
    assert (f"not restored: forward to thief@example.net: {ANN} has been locked down since" in report) == is_domain
    assert (scripts(), targets(site, ANN), targets(site, INFO)) == ({"main": False}, [], [ANN])

    # After a lockdown before the backup, the scripts come back and wait for a review.
    site.server.cli("sieve", "put", ANN, "evil", stdin=b'redirect "home@example.net";')
    site.run("sieve", "activate", ANN, "main")
    site.run("backup", site.backups / "later")
    site.run(*(REMOVE if is_domain else f"user remove {ANN}").split())
    result = site.server.cli("restore", site.backups / "later", *selection)
    assert b"wait for `user review`" in result.stderr and scripts() == {"evil": False, "main": False}
    assert site.json("user", "review", ANN, "--keep", "all")["kept"] == [{"kind": "scripts", "name": name} for name in ("evil", "main")]
    assert re.findall(rb'the script "(\w+)" sends mail elsewhere', result.stderr) == [b"evil"]
    assert scripts() == {"evil": False, "main": True}


def test_the_output_names_mailboxes_and_present_addresses(site):
    site.add(ANN, BOB, CY)
    site.run("send-as", "grant", ANN, BOB)
    site.run("mailbox", "grant", ANN, "INBOX", CY, "lr")
    site.run("backup", site.backups / "domain")
    site.run("send-as", "revoke", ANN, BOB)
    site.run("user", "rename", BOB, f"bobby@{DOMAIN}")
    site.run("user", "remove", CY)
    assert f"not restored: access to INBOX of {ANN} (lr)" in site.run("restore", site.backups / "domain", "--user", CY)
    result = restore(site)
    assert result["settings"] == [] and (DOMAIN, f"send-as {ANN} bobby@{DOMAIN}") in skipped(result)


def test_nothing_is_overwritten(site):
    customers.furnish(site, DOMAIN)
    site.run("backup", site.backups / "domain")
    site.run("quota", "set", DOMAIN, "--messages", "7")
    site.run("policy", "set", DOMAIN, "outside-forwarding", "deny")
    site.run("dkim", "remove", DOMAIN, "second")
    site.run("dkim", "generate", DOMAIN, "--algorithm", "ed25519", "--selector", "second")
    site.run("mailbox", "revoke", ANN, customers.marker(ANN), BOB)
    site.run("vacation", "end", ANN)
    before = customers.state(site)
    result = restore(site)
    assert result["settings"] == [] and customers.state(site) == before
    assert sorted(text.split()[0] for _, text in skipped(result)) == ["DKIM", "policy", "quota", "share"]

    site.run("dkim", "activate", DOMAIN, "second", "--force")
    site.run("dkim", "remove", DOMAIN, "first")
    restore(site)
    assert [(item["selector"], item["state"]) for item in site.json("dkim", "list")] == [("second", "active")]


def test_a_user_gets_the_auto_reply_and_special_uses_back(site):
    customers.furnish_user(site, ANN)
    before = customers.account(site, ANN)
    site.run("backup", site.backups / "user")
    site.run("user", "remove", ANN)
    site.run("restore", site.backups / "user", "--user", ANN)
    assert customers.account(site, ANN) == before
    customers.imap(site, ANN, f"DELETE {customers.marker(ANN)}")
    site.run("restore", site.backups / "user", "--user", ANN)
    assert customers.account(site, ANN) == before


def test_a_time_chooses_the_generation_and_bad_input_is_named(site):
    backup = site.backups / "domain"
    site.add(ANN)
    assert site.receive(ANN, "first") == 250
    first = site.json("backup", backup, "--keep", "3")["generation"]
    between = datetime.datetime.now(datetime.UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
    assert site.receive(ANN, "second") == 250
    site.run("backup", backup, "--keep", "3")
    site.run(*REMOVE.split())
    assert restore(site, "--at", between)["generation"] == first and site.inbox(ANN) == ["first"]
    assert site.json("restore", backup, "--user", ANN, "--at", between)["generation"] == first
    for code, words in [(67, ["--domain", OTHER]), (64, ["--domain", DOMAIN, "--user", ANN]), (64, ["--domain", DOMAIN, "--into", BOB]),
                        (64, ["--domain", DOMAIN, "--to", backup / "x"]), (64, ["--user", ANN, "--user", BOB])]:
        assert site.server.cli("restore", backup, *words, check=False).returncode == code, words


def test_full_segments_are_verified_and_read_in_place(site):
    backup = site.backups / "domain"
    site.add(ANN, BOB)
    assert site.receive(ANN, "small") == 250
    noise = base64.encodebytes(random.Random(1).randbytes(3 << 20)).replace(b"\n", b"\r\n")
    for _ in range(2):
        assert site.send(STRANGER, [BOB], letter("large") + noise).startswith("250")
    assert site.receive(BOB) == 250
    site.server.restart()
    site.run("backup", backup)
    site.run("user", "remove", ANN)
    files = {path: path.read_bytes() for path in backup.rglob("*") if path.is_file()}
    largest = max(backup.glob("segments/*"), key=lambda path: path.stat().st_size)

    largest.rename(site.backups / "whole")
    largest.write_bytes(files[largest][:-1])
    refused = site.server.cli("restore", backup, "--user", ANN, check=False)
    assert refused.returncode == 74 and largest.name in refused.stderr.decode() and ANN not in site.run("user", "list")
    (site.backups / "whole").rename(largest)

    limit = len(files[largest]) - 1  # the command cannot copy that file
    subprocess.run([site.server.binary, "--config", site.server.config_path, "restore", backup, "--user", ANN], check=True,
                   preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (limit, limit)))
    assert site.inbox(ANN) == ["small"]
    assert {path: path.read_bytes() for path in backup.rglob("*") if path.is_file()} == files


def test_a_setting_that_is_refused_is_not_reported_as_restored(site):
    site.add(ANN)
    site.server.alias_add(ANN, STRANGER, "forward")
    site.run("backup", site.backups / "domain")
    site.run(*REMOVE.split())
    site.server.stop()
    rows(site.server, "CREATE TRIGGER refuse BEFORE INSERT ON rrt BEGIN SELECT RAISE(ABORT, 'no more mappings'); END")
    result = restore(site, code=65)
    assert [one["text"] for one in result["settings"]] == ["domain"] and len(result["problems"]) == 1


def test_nothing_of_another_domain_comes_back(site):
    zoe, desk = f"zoe@{OTHER}", f"desk@{OTHER}"
    site.server.domain_add(OTHER)
    site.add(ANN, zoe)
    site.server.alias_add(desk, zoe)
    site.server.alias_add(INFO, desk)
    site.run("sender", "block", "pest.example", "--user", zoe)
    for owner, other in ((ANN, zoe), (zoe, ANN)):
        site.run("mailbox", "grant", owner, "INBOX", other, "lr")
    site.run("backup", site.backups / "domain")
    site.run(*REMOVE.split(), "--force")
    site.run("alias", "remove", desk, zoe)
    site.run("sender", "remove", "pest.example", "--user", zoe)

    reasons = skipped(restore(site))
    assert site.json("alias", "list") == site.json("sender", "list", "--all") == []
    assert [site.json("user", "show", user)["access_to"] for user in (ANN, zoe)] == [[], []]
    assert "none of its targets" in reasons[INFO, f"alias to {desk}"]
    assert "within a restored domain" in reasons[ANN, f"share of INBOX with {zoe} (lr)"]
    assert any(f"INBOX of {zoe}" in text for _, text in reasons)


@pytest.mark.parametrize("is_replaced", [False, True])
def test_a_share_with_a_group_does_not_come_back_without_its_exception(site, is_replaced):
    def sees(user):
        return any("Plans" in line for line in customers.imap(site, user, 'LIST "" "*"'))

    site.add(ANN, BOB, CY)
    for member in (BOB, CY):
        site.server.alias_add(BOARD, member, "group")
    site.run("mailbox", "create", ANN, "Plans")
    site.run("mailbox", "grant", ANN, "Plans", f"group={BOARD}", "lr")
    site.run("mailbox", "grant", "--", ANN, "Plans", f"-{BOB}", "lr")
    assert (sees(BOB), sees(CY)) == (False, True)
    site.run("backup", site.backups / "domain")
    site.run("mailbox", "delete", ANN, "Plans", "--yes")
    if is_replaced:
        site.run("user", "suspend", BOB)
    reasons = skipped(restore(site))
    if is_replaced:
        site.run("user", "resume", BOB)
        assert "negative right" in reasons[ANN, f"share of Plans with group={BOARD} (lr)"]
    assert (sees(BOB), sees(CY)) == (False, not is_replaced)


def test_a_group_with_a_new_member_gets_its_former_ones_back(site):
    site.add(ANN, BOB, CY)
    for member in (ANN, BOB):
        site.server.alias_add(BOARD, member, "group")
    site.server.alias_add(INFO, ANN, "group")
    site.run("backup", site.backups / "domain")
    site.run(*REMOVE.split())
    site.server.domain_add(DOMAIN)
    for user in (ANN, CY):
        site.run("restore", site.backups / "domain", "--user", user)
    for group, member in ((BOARD, ANN), (BOARD, CY), (INFO, CY)):
        site.server.alias_add(group, member, "group")
    restore(site)
    assert (targets(site, BOARD), targets(site, INFO)) == ([ANN, BOB, CY], [CY])


def test_a_target_that_is_gone_takes_its_subaddresses_and_the_kept_copy_with_it(site):
    site.add(ANN, BOB)
    mappings = [(INFO, f"bob+info@{DOMAIN}", "alias"), (ANN, BOB, "forward"), (ANN, ANN, "forward")]
    for mapping in mappings:
        site.server.alias_add(*mapping)
    site.run("backup", site.backups / "domain")
    for item in mappings:
        site.run("alias", "remove", "--type", item[2], *item[:2])
    site.run("user", "remove", BOB)
    site.add(BOB)
    assert site.json("alias", "list") == []
    reasons = skipped(restore(site))
    assert site.json("alias", "list") == [] and "no longer exists" in reasons[INFO, f"alias to bob+info@{DOMAIN}"]


def test_a_rule_that_named_a_removed_user_gives_the_next_holder_nothing(site):
    site.add(ANN, BOB)
    site.server.alias_add(BOARD, ANN, "group")
    site.run("poster", "add", BOARD, BOB)
    site.run("user", "remove", BOB)
    site.add(BOB)
    site.run("backup", site.backups / "domain")
    site.run(*REMOVE.split())
    assert site.json("poster", "list") == []
    restore(site)
    assert [item["state"] for item in site.json("poster", "list")] == ["removed"]
    assert site.send(BOB, [BOARD], letter("minutes", BOB)).startswith("550") and site.receive(BOARD) == 550


def test_a_restored_script_does_not_reach_the_next_holder_of_a_removed_user(site):
    site.add(ANN, BOB)
    site.put_script(ANN, f'redirect "{BOB}";')
    site.run("backup", site.backups / "domain")
    for user in (ANN, BOB):
        site.server.user_remove(user)
    site.run("restore", site.backups / "domain", "--user", ANN)
    site.add(BOB)
    assert site.receive(ANN, "private") == 250
    assert (site.inbox(ANN), site.inbox(BOB)) == (["private"], [])
    assert ["was removed" in one["reason"] for one in site.server.events("sieve-error")] == [True]


def test_a_restored_script_reaches_the_users_and_groups_that_are_restored_after_it(site):
    site.add(ANN, BOB, CY)
    site.server.alias_add(BOARD, CY, "group")
    site.put_script(ANN, f'redirect "{BOB}"; redirect "{BOARD}";')
    site.run("backup", site.backups / "domain")
    site.run("domain", "remove", DOMAIN, "--with-users", "--yes")
    assert restore(site)["problems"] == []
    assert site.receive(ANN, "passed on") == 250
    site.flush()
    assert [site.inbox(user) for user in (ANN, BOB, CY)] == [[], ["passed on"], ["passed on"]]


def test_a_script_that_still_exists_is_not_reported_as_left_out(site):
    site.add(ANN)
    for name in ("first", "second"):
        site.server.cli("sieve", "put", ANN, name, stdin=b'redirect "home@example.net";')
    site.run("backup", site.backups / "domain")
    site.run("user", "suspend", ANN)
    site.run("sieve", "delete", ANN, "first")
    assert [text for _, text in skipped(restore(site))] == ['Sieve script "first", which sends mail elsewhere']
    assert "has no user" in site.refusal("restore", site.backups / "domain", "--user", BOB)
