# SPDX-License-Identifier: Apache-2.0
"""Restores, backups, legal holds, queued mail and Sieve scripts after `domain rename`."""

import contextlib
import sqlite3

import pytest

from support import domain_rename
from support.domain_rename import FRIEND, NEW, OLD, fields, run_all, state_of
from support.hosting import customer
from support.lockdown import store_of
from support.site import DOMAIN, SLOW, Site


@pytest.fixture
def site():
    with contextlib.ExitStack() as stack:
        yield Site(stack)


def restore(site, *options):
    """Restores the site with its revocations, and returns the differences."""
    site.server.stop()
    report = site.json("restore", site.backups / "all", "--force", "--keep-revocations", *options)
    site.server.start()
    assert all(entry["kept"] == ("--dry-run" not in options) for entry in report["access"]), report["access"]
    return sorted(f"{entry['kind']} {entry['name']}: {entry['text']}" for entry in report["access"])


@pytest.mark.long
def test_a_site_restore_keeps_the_whole_rename_and_the_revocations(site):
    hold = domain_rename.furnish(site)
    run_all(site, f"alias add early@{OLD} {FRIEND}\nalias add late@{OLD} {FRIEND}\nbackup {site.backups}/all")
    run_all(
        site,
        f"""
        alias remove early@{OLD} {FRIEND}
        domain rename {OLD} {NEW}
        alias remove late@{NEW} {FRIEND}
    """,
    )
    before = state_of(site)
    expected = {f"alias early@{OLD} to {FRIEND}: revoked", f"alias late@{NEW} to {FRIEND}: revoked"}
    expected.add(f"address ann@{OLD}: renamed to ann@{NEW}")
    for options in (["--dry-run"], ["--keep-newer-mail"], []):
        assert expected <= set(restore(site, *options))
        assert state_of(site) == before
    domain_rename.check_moved(site, hold)


def test_a_site_restore_repeats_several_renames_but_not_that_of_the_next_customer(site):
    [ann], [bob] = customer(site, OLD, "ann"), customer(site, "left.example", "bob")
    run_all(
        site,
        f"""
        alias add --type group team@{OLD} {ann}
        shared-mailbox create desk@{OLD} team@{OLD}
        backup {site.backups}/all
        domain rename {OLD} mid.example
        domain rename mid.example {NEW}
        domain remove left.example --with-users --yes
        domain add left.example
        domain rename left.example next.example
    """,
    )

    def rights():
        return [site.json("alias", "list"), site.json("send-as", "list"), site.run("mailbox", "rights", f"desk@{NEW}", "INBOX")]

    before = rights()
    assert site.receive(f"team@{OLD}", "newer") == 250
    assert restore(site, "--keep-newer-mail") == [
        f"address {ann}: renamed to ann@{NEW}", f"address desk@{OLD}: renamed to desk@{NEW}", "domain left.example: changed hands",
        f"user {bob}: removed"]  # fmt: skip
    assert rights() == before and (bob,) not in fields(site, "user", "user")
    run_all(site, f"check\nsend-as grant desk@{OLD} team@{NEW}")
    assert site.submit(f"ann@{NEW}", f"team@{NEW}", "as desk", sender=f"desk@{OLD}") == 250
    assert site.inbox(f"ann@{NEW}") == ["as desk", "newer"]


@pytest.mark.long
def test_an_interrupted_rename_can_be_completed_after_a_site_restore(site):
    hold = domain_rename.furnish(site)
    site.run("backup", site.backups / "all")
    site.server.stop()
    with contextlib.closing(sqlite3.connect(site.server.data_dir / "posthouse.db")) as db:
        db.execute("CREATE TRIGGER interrupt BEFORE INSERT ON rrt BEGIN SELECT abs(-9223372036854775807 - 1); END")
    site.server.start()
    assert "repeat `domain rename`" in site.refusal("domain", "rename", OLD, NEW)
    assert f"was renamed to {NEW}" in site.refusal("backup", site.backups / "one", "--domain", OLD)
    restore(site)
    site.run("domain", "rename", OLD, NEW)
    domain_rename.check_moved(site, hold)


def test_the_backup_and_the_restore_of_a_renamed_domain_say_what_to_do(site):
    [ann] = customer(site, OLD, "ann")
    one = site.backups / "one"
    backup = ("backup", one, "--domain", OLD, "--keep", "1")
    site.run("alias", "add", f"info@{OLD}", ann)
    generation = site.json(*backup)["generation"]
    site.run("domain", "rename", OLD, NEW)
    assert f"{OLD} was renamed to {NEW}" in site.refusal(*backup)
    assert generation in site.run("backup", one, "--list")
    run_all(site, f"backup {site.backups}/both --domain {OLD} --domain {NEW}\nalias remove info@{NEW} ann@{NEW}")

    assert f"use --domain {OLD}" in site.refusal("restore", one, "--domain", NEW)
    assert f"posthouse domain rename {NEW} {OLD}".encode() in site.server.cli("restore", one, "--domain", OLD).stderr
    run_all(site, f"domain rename {NEW} {OLD}")
    assert b"renamed" not in site.server.cli("restore", one, "--domain", OLD).stderr
    site.run(*backup)
    site.run("domain", "rename", OLD, NEW)
    assert site.receive(f"info@{NEW}") == site.receive(f"info@{OLD}") == 550


@pytest.mark.parametrize("name", [OLD, NEW])
def test_a_renamed_domain_that_was_removed_returns_with_its_aliases(site, name):
    [ann] = customer(site, OLD, "ann")
    run_all(
        site,
        f"""
        alias add info@{OLD} {ann}
        backup {site.backups}/all
        domain rename {OLD} {NEW}
        domain remove {OLD} --yes
        domain remove {NEW} --with-users --yes
        domain add {name}
        restore {site.backups}/all --domain {OLD}
    """,
    )
    assert site.receive(f"info@{name}", "back") == 250 and site.inbox(f"ann@{name}") == ["back"]


def test_a_user_who_is_restored_by_the_old_name_returns_to_the_new_domain(site):
    [ann] = customer(site, OLD, "ann")
    assert site.receive(ann, "before") == 250
    run_all(site, f"backup {site.backups}/all\ndomain rename {OLD} {NEW}\nuser remove ann@{NEW} --yes")
    site.run("restore", site.backups / "all", "--user", ann)
    assert site.receive(f"ann@{NEW}", "after") == 250 and site.inbox(f"ann@{NEW}") == ["after", "before"]
    assert (ann,) not in fields(site, "user", "user")


def test_the_old_domain_keeps_its_legal_hold(site):
    customer(site, OLD, "ann")
    hold = site.json("hold", "add", OLD, "--reason", "a lawsuit")["id"]
    site.run("domain", "rename", OLD, NEW)
    site.add(f"bob@{OLD}")
    assert "legal hold" in site.refusal("user", "remove", f"bob@{OLD}")
    run_all(site, f"hold remove {OLD} {hold}\nuser remove bob@{OLD}")
    assert "legal hold" in site.refusal("user", "remove", f"ann@{NEW}")


def test_queued_mail_is_found_under_the_new_name(site):
    [ann], [bob] = customer(site, OLD, "ann"), customer(site, "other.example", "bob")
    site.run("alias", "add", "--type", "group", f"team@{OLD}", SLOW)
    assert [site.submit(ann, SLOW, "own"), site.submit(bob, SLOW, "other"), site.receive(f"team@{OLD}")] == [250] * 3
    site.settle("deferred")
    site.run("domain", "rename", OLD, NEW)
    assert site.queue("--user", f"@{NEW}") == site.queue("--user", f"@{OLD}")
    assert site.json("queue", "hold", "--user", f"@{NEW}")["messages"] == 2


def test_a_redirect_to_a_group_does_not_reach_the_next_holder_of_its_domain(site):
    [ann], [bob] = customer(site, OLD, "ann"), customer(site, "left.example", "bob")
    follows, keeps = f"follows@{DOMAIN}", f"keeps@{DOMAIN}"
    site.add(follows, keeps)
    run_all(site, f"alias add --type group team@{OLD} {ann}\nalias add --type group team@left.example {bob}")
    site.put_script(follows, f'redirect "team@{OLD}";')
    site.put_script(keeps, 'redirect "team@left.example";')
    site.run("domain", "rename", OLD, NEW)
    for domain in (OLD, "left.example"):
        site.run("domain", "remove", domain, "--with-users", "--yes")
        customer(site, domain, "team")
    assert [site.receive(user, "private") for user in (follows, keeps)] == [250, 250]
    site.put_script(keeps, 'redirect "team@left.example";')
    assert site.receive(keeps, "confirmed") == 250
    site.flush()
    assert site.inbox(f"ann@{NEW}") == ["private"] and "private" in site.inbox(keeps)
    assert (site.inbox(f"team@{OLD}"), site.inbox("team@left.example")) == ([], ["confirmed"])


@pytest.mark.parametrize("has_namesake", [False, True])
def test_another_site_restores_a_renamed_domain_under_its_new_name(site, has_namesake):
    site.server.domain_add(OLD)
    site.add(f"al@{OLD}", f"bo@{OLD}")
    run_all(
        site,
        f"""
        alias add team@{OLD} bo@{OLD} --type group
        alias add info@{OLD} team@{OLD}
        shared-mailbox create desk@{OLD} team@{OLD}
        domain rename {OLD} {NEW}
    """,
    )
    assert site.receive(f"bo@{NEW}", "early") == 250
    site.put_script(f"al@{NEW}", f'redirect "bo@{NEW}";')
    site.run("backup", site.backups / "one", "--domain", NEW)
    other = Site(site.stack)
    if has_namesake:
        other.server.domain_add(OLD)
        other.add(f"bo@{OLD}")
    other.run("restore", site.backups / "one", "--domain", NEW)
    assert [other.receive(f"{name}@{NEW}", name) for name in ("al", "info")] == [250, 250]
    other.settle()
    assert other.inbox(f"bo@{NEW}") == ["al", "early", "info"]
    assert f"group=team@{NEW}" in other.run("mailbox", "rights", f"desk@{NEW}", "INBOX")
    assert OLD not in other.run("alias", "list")
    if has_namesake:
        assert other.inbox(f"bo@{OLD}") == []
    else:
        assert other.json("restore", site.backups / "one", "--domain", NEW)["total"]["restored"] == 0


def test_a_change_of_the_old_domains_customer_is_not_advised_for_the_new_one(site):
    customer(site, OLD, "ann")
    site.run("domain", "rename", OLD, NEW)
    assert b"repeat it" not in site.server.cli("domain", "set", OLD, "--customer", "other", "--force").stderr


@pytest.mark.unencrypted
def test_a_rename_completes_the_copies_of_an_earlier_release(site):
    """Release 0.4.0 copied each group, moved its rights to the copy, and then replaced its members by an alias, one by one."""
    customer(site, OLD, "ann", "bob", "cy")
    ann, bob, cy = (f"{name}@{NEW}" for name in ("ann", "bob", "cy"))
    run_all(site, f"domain add {NEW}\ndomain set {OLD} --customer one --same-owner\ndomain set {NEW} --customer one --same-owner")
    run_all(site, "\n".join(f"user rename {name}@{OLD} {name}@{NEW}" for name in ("ann", "bob", "cy")))
    for domain in (OLD, NEW):
        run_all(
            site,
            f"""
            alias add --type group team@{domain} {ann}
            alias add --type group all@{domain} team@{domain}
            alias add --type group users@{domain} @{domain}
        """,
        )
    run_all(
        site,
        f"""
        alias add --type group team@{NEW} {bob}
        mailbox grant {cy} INBOX group=all@{NEW} lrs
        mailbox grant -- {cy} INBOX -group=team@{NEW} s
    """,
    )
    rights = site.json("mailbox", "rights", cy, "INBOX")
    site.server.stop()
    with store_of(site) as store, store:
        store.execute(
            "INSERT INTO annotation (mailboxId, key, value) SELECT mailboxId, ?, ? FROM annotation WHERE key GLOB 'C/*' LIMIT 1",
            [f"D/@{OLD}", NEW],
        )
        store.execute("INSERT INTO settings (name, value) VALUES ('upgrade', '4 bound')")
    site.run("schema", "upgrade")
    site.server.start()
    assert site.json("mailbox", "rights", cy, "INBOX") == rights
    site.run("alias", "add", "--type", "group", f"team@{NEW}", cy)
    site.run("domain", "rename", OLD, NEW)
    assert site.json("mailbox", "rights", cy, "INBOX") == rights
    assert [site.receive(f"{name}@{OLD}", name) for name in ("all", "users")] == [250, 250]
    assert [site.inbox(user) for user in (ann, bob, cy)] == [["all", "users"]] * 3
    site.run("check")


def test_held_mail_counts_for_the_present_domain_of_its_owner(site):
    [ann] = customer(site, OLD, "ann")
    assert site.submit(ann, SLOW, "waits") == 250
    site.run("queue", "hold", site.queue()[0]["id"])
    site.run("domain", "rename", OLD, NEW)
    assert f"1 message of {NEW} is held" in site.server.cli("attention", check=False).stdout.decode()
