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
from support.site import DOMAIN, STRANGER, Site, letter

CY, DEE = f"cy@{DOMAIN}", f"dee@{DOMAIN}"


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
    site.add(ANN, BOB, CY, DEE)
    for mapping in [(BOARD, ANN, "group"), (BOARD, BOB, "group"), (BOARD, DEE, "group"), (INFO, ANN),
                    (f"pay@{DOMAIN}", f"bob+pay@{DOMAIN}"),
                    (f"sales@{DOMAIN}", BOB), (f"shop@{DOMAIN}", f"sales@{DOMAIN}"), (f"help@{DOMAIN}", BOB), (ANN, BOB, "forward")]:
        site.server.alias_add(*mapping)
    site.run("poster", "add", BOARD, ANN)
    site.run("send-as", "grant", BOB, ANN)
    site.run("mailbox", "grant", BOB, "INBOX", ANN, "lr")
    assert site.receive(CY, "for Cy") == 250
    site.run("backup", site.backups / "domain")
    site.run("poster", "remove", BOARD, ANN, "--open")
    while left := site.json("alias", "list"):  # an alias ends with its target
        site.run("alias", "remove", "--type", left[0]["type"], left[0]["address"], left[0]["target"])
    for user in (ANN, CY):
        site.run("user", "remove", user)
    site.add(ANN, f"help@{DOMAIN}")
    site.run("user", "rename", BOB, f"robert@{DOMAIN}", "--no-alias")
    site.add(BOB)
    site.run("user", "leave", DEE, "--forward", ANN)
    site.server.alias_add(f"sales@{DOMAIN}", ANN)

    result = restore(site, code=65)
    assert [item["where"] for item in result["problems"]] == [ANN] and "--into" in result["problems"][0]["text"]
    assert site.inbox(CY) == ["for Cy"] and site.inbox(ANN) == []
    assert targets(site, BOARD) == [f"robert@{DOMAIN}"] and targets(site, f"pay@{DOMAIN}") == [f"robert+pay@{DOMAIN}"]
    assert targets(site, f"sales@{DOMAIN}") == [ANN]
    assert [targets(site, address) for address in (INFO, ANN, f"shop@{DOMAIN}", f"help@{DOMAIN}")] == [[]] * 4
    assert site.json("send-as", "list") == [] and site.json("user", "show", ANN)["access_to"] == []
    assert site.receive(BOARD) == 550 and [item["state"] for item in site.json("poster", "list")] == ["removed"]
    reasons = skipped(result)
    assert "no longer exists" in reasons[INFO, f"alias to {ANN}"] and "suspended" in reasons[BOARD, f"group to {DEE}"]
    assert "other targets" in reasons[f"shop@{DOMAIN}", f"alias to sales@{DOMAIN}"]
    assert "is a user now" in reasons[f"help@{DOMAIN}", f"alias to {BOB}"]
    assert restore(site, code=65)["settings"] == []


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
    site.run("alias", "remove", INFO, ANN)
    report, is_domain = restore_scripts(), "--domain" in selection
    assert f'"evil", which sends mail elsewhere: {ANN} has been locked down since' in report
    assert (f"not restored: forward to thief@example.net: {ANN} has been locked down since" in report) == is_domain
    assert (scripts(), targets(site, ANN), targets(site, INFO)) == ({"main": False}, [], [ANN] if is_domain else [])

    # After a lockdown before the backup, the scripts come back and wait for a review.
    site.server.cli("sieve", "put", ANN, "evil", stdin=b'redirect "home@example.net";')
    site.run("sieve", "activate", ANN, "main")
    site.run("backup", site.backups / "later")
    site.run("sieve", "deactivate", ANN)
    for name in ("evil", "main"):
        site.run("sieve", "delete", ANN, name)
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
    assert [item["text"] for item in restore(site)["settings"]] == [f"send-as {ANN} bobby@{DOMAIN}"]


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
    assert [(item["selector"], item["state"]) for item in site.json("dkim", "list")] == [("first", "retired"), ("second", "active")]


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
    site.run("user", "remove", ANN)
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
    site.run("alias", "remove", ANN, STRANGER, "--type", "forward")
    site.server.stop()
    rows(site.server, "CREATE TRIGGER refuse BEFORE INSERT ON rrt BEGIN SELECT RAISE(ABORT, 'no more mappings'); END")
    result = restore(site, code=65)
    assert result["settings"] == [] and len(result["problems"]) == 1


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
    site.run("alias", "remove", INFO, desk)
    site.run("alias", "remove", desk, zoe)
    site.run("sender", "remove", "pest.example", "--user", zoe)
    site.run("user", "remove", ANN)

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
    site.run("user", "remove", ANN)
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
    for group, member in ((BOARD, BOB), (INFO, ANN)):
        site.server.alias_add(group, CY, "group")
        site.run("alias", "remove", "--type", "group", group, member)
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
    reasons = skipped(restore(site, code=65))
    assert site.json("alias", "list") == [] and "no longer exists" in reasons[INFO, f"alias to bob+info@{DOMAIN}"]


def test_a_rule_that_named_a_removed_user_gives_the_next_holder_nothing(site):
    site.add(ANN, BOB)
    site.server.alias_add(BOARD, ANN, "group")
    site.run("poster", "add", BOARD, BOB)
    site.run("user", "remove", BOB)
    site.add(BOB)
    site.run("backup", site.backups / "domain")
    site.run("alias", "remove", "--type", "group", BOARD, ANN)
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
