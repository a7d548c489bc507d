# SPDX-License-Identifier: Apache-2.0
"""Legal holds on SQLite. cassandra/test_holds.py has the other engine, and faults/test_full_disk.py the full disk."""

import contextlib
import json
import pathlib
import re

import pytest
from conftest import Store
from test_api import Api, token

from support import holds, self_service, store_migration
from support.backups import tree
from support.damage import change
from support.holds import ANN, BOB, CY, place, release, vault
from support.mirror import pair
from support.site import DOMAIN, Site

SOURCES = pathlib.Path(__file__).resolve().parents[2] / "src"


@pytest.fixture
def stack():
    with contextlib.ExitStack() as one:
        yield one


@pytest.fixture
def site(stack):
    """Has no vault, so only a hold keeps deleted mail."""
    return Site(stack, {"vault": {"days": 0}})


@pytest.mark.asan
def test_no_path_destroys_held_mail(site):
    holds.check_every_path(site)


@pytest.mark.asan
def test_a_rename_keeps_the_hold(site):
    holds.check_a_rename_keeps_the_hold(site)


def test_mail_that_is_passed_on_stays_in_the_vault(site):
    holds.check_mail_that_is_passed_on_stays_in_the_vault(site)


def test_replace_uses_the_vault(stack):
    holds.check_replace_uses_the_vault(Site(stack, {"vault": {"days": 7}}))


def test_the_vault_follows_a_rename_without_a_hold(stack):
    site = Site(stack, {"vault": {"days": 7}})
    holds.furnish(site)
    holds.delete_across_a_rename(site)


def test_a_hold_in_an_encrypted_store(stack, tmp_path):
    key = tmp_path / "key"
    with contextlib.closing(Store()) as other:
        other.cli("key", "generate", key)
    site = Site(stack, {"store": {"encryption_key_file": str(key)}})
    site.add(ANN)
    place(site, ANN)
    site.server.restart()
    holds.delete_by(site, ANN, ["by_pop3"])
    assert vault(site, ANN) == ["by_pop3"]


def test_only_known_code_removes_message_rows():
    """New code must go through mailbox/message/removal.h. If it only replaces one row of a message with another, add it here."""

    def users_of(pattern):
        paths = [path for path in SOURCES.rglob("*.c") if not re.search("test|fixture", path.name)]
        return {str(path.relative_to(SOURCES)) for path in paths if re.search(pattern, path.read_text())}

    def shared_code(paths):
        return {path for path in paths if not re.match("mailbox/(local|cluster|lwt|deferred)/|store/|db/", path)}

    assert users_of(r"backend(->|\.)expunge") == {"mailbox/message/removal.c"}
    assert shared_code(users_of(r"ph_store_imap_uid_remove|IMAP_UID_DELETE")) == {
        "mailbox/message/expunge.c",
        "blob/segment/recovery.c",  # removes deliveries that a crash left without content
        "mailbox/deleter/finish.c",  # completes a deletion that has passed the check
    }
    assert shared_code(users_of(r"ph_expunge_(listed|unlisted|with|by_rows)\(")) == {
        "mailbox/message/expunge.c",
        "mailbox/maildrop/by_uid.c",  # only with James
    }
    assert shared_code(users_of(r"ph_transfer_run\(|->transfer_(chunk|imap)\(")) == users_of(r"= ph_removal_prepare_transfer\(")


def test_holds_do_not_release_each_other(site):
    holds.furnish(site)
    placed = [
        (ANN, place(site, ANN, "case 1")),
        (ANN, place(site, "Ann@Example.org", "Fall Müller")),
        (DOMAIN, place(site, DOMAIN, "audit")),
    ]
    holds.delete_by(site, ANN, ["by_pop3"])
    site.server.restart()
    listed = site.json("hold", "list", ANN)
    assert sorted((item["name"], item["id"]) for item in listed) == sorted(placed)
    assert {item["reason"] for item in listed} == {"case 1", "Fall Müller", "audit"}
    assert all(item["author"].startswith("unix:") and item["since"].endswith("Z") for item in listed)
    assert [item["name"] for item in site.json("hold", "list", BOB)] == [DOMAIN] and site.json("hold", "list", holds.FREE) == []
    assert f"that hold is on {DOMAIN};" in site.refusal("hold", "remove", ANN, placed[2][1], "--yes")
    for name, hold in placed:
        assert "legal hold" in site.refusal("deleted", "purge", ANN, "--yes")
        release(site, name, hold)
        assert "has no hold" in site.refusal("hold", "remove", name, hold, "--yes")
    assert site.json("deleted", "purge", ANN, "--yes") == {"deleted": 1}
    records = json.dumps(site.json("audit", "--operation", "hold"))
    assert "case 1" in records and all(hold in records for _, hold in placed)


def test_a_hold_follows_the_account_and_not_the_name(site):
    holds.furnish(site)
    place(site, ANN)
    site.run("user", "rename", ANN, CY, "--no-alias")
    site.add(ANN)
    for user in (ANN, CY):
        holds.delete_by(site, user, ["by_expunge"])
    assert (vault(site, ANN), vault(site, CY)) == ([], ["by_expunge"])
    site.run("user", "remove", ANN)
    site.run("user", "remove", BOB)
    place(site, DOMAIN)
    site.add(BOB)  # this first clears what the earlier user left


@pytest.mark.parametrize(
    ("words", "code", "text"),
    [
        ([ANN], 64, "--reason is required"),
        ([ANN, "--reason", " "], 65, "--reason"),
        ([ANN, "--reason", "a\tb"], 65, "one line"),
        ([ANN, "--reason", "x" * 1001], 65, "1000 bytes"),
        (["all", "--reason", "x"], 65, "a user or a domain"),
        ([BOB, "--reason", "x"], 67, BOB),
        (["example.net", "--reason", "x"], 67, "example.net"),
    ],
)
def test_bad_arguments_are_refused(words, code, text):
    with contextlib.closing(Store()) as server:
        server.domain_add(DOMAIN)
        server.user_add(ANN, holds.PASSWORD)
        result = server.cli("hold", "add", *words, check=False)
        assert result.returncode == code and text in result.stderr.decode()
        assert server.json("hold", "list") == []


@pytest.mark.parametrize("selection", [[], ["--domain", DOMAIN], ["--user", ANN]])
def test_holds_survive_a_backup(site, selection):
    holds.furnish(site)
    placed = {place(site, ANN), place(site, DOMAIN)}
    foreign = {place(site, holds.OTHER), place(site, holds.FREE)}
    holds.delete_by(site, ANN, ["by_pop3"])
    site.run("backup", site.backups / "one", *selection)
    site.server.stop()
    site.server.data_dir.rename(site.backups / "unused")
    site.run("restore", site.backups / "one")
    assert {item["id"] for item in site.json("hold", "list")} == (placed if selection else placed | foreign)
    assert vault(site, ANN) == ["by_pop3"] and "legal hold" in site.refusal("deleted", "purge", ANN, "--yes")


@pytest.mark.parametrize("ending", ["stop", "kill9"])
@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_forced_restore_names_the_holds_that_it_drops(stack, tmp_path, ending, is_encrypted):
    key = tmp_path / "key"
    with contextlib.closing(Store()) as other:
        other.cli("key", "generate", key)
    site = Site(stack, {"store": {"encryption_key_file": str(key)}} if is_encrypted else {})
    holds.furnish(site)
    kept = place(site, BOB)
    backup = site.backups / "a backup"
    site.run("backup", backup)
    site.run("user", "rename", ANN, CY)
    dropped = [{"id": place(site, name, reason), "name": name, "reason": reason} for name, reason in [(DOMAIN, "audit"), (CY, "case 2")]]
    dropped[1]["name"] = ANN  # the rename is undone too
    getattr(site.server, ending)()

    def files():
        """Leaves out the index of the write-ahead log, which SQLite rebuilds when the store's format is read after a kill."""
        return tree(site.server.data_dir) | {"posthouse.db-shm": None}, tree(backup)

    before = files()
    dropping = ["restore", backup, "--force", "--no-keep-revocations"]
    result = site.server.cli(*dropping, "--dry-run")
    assert f"{dropped[1]['id']} on {ANN}: case 2" in result.stdout.decode() and b"lacks 2 of the present legal holds" in result.stderr
    unconfigured = site.json(*dropping, "--dry-run", "--to", site.server.data_dir)["dropped_holds"]
    assert unconfigured == dropped
    assert files() == before
    assert site.json(*dropping)["dropped_holds"] == dropped
    assert [hold["id"] for hold in site.json("hold", "list")] == [kept]
    assert site.json(*dropping, "--dry-run")["dropped_holds"] == dropped  # the store before the last has them
    assert site.json("restore", backup, "--force")["dropped_holds"] == []
    assert len(site.json("hold", "list")) == 3


def test_a_damaged_store_does_not_stop_a_forced_restore(site):
    site.run("backup", site.backups / "one")
    site.server.stop()
    (site.server.data_dir / "posthouse.db").write_bytes(b"damaged" * 1000)
    result = site.server.cli("--json", "restore", site.backups / "one", "--force", check=False)
    assert result.returncode == 65 and b"a replaced store is missing or unreadable" in result.stderr
    assert json.loads(result.stdout)["dropped_holds"] is None and b"cannot tell whether the restore drops legal holds" in result.stderr


def test_a_retention_rule_does_not_claim_to_destroy_held_mail(site):
    site.add(ANN, BOB)
    place(site, ANN)
    assert site.receive(ANN) == site.receive(BOB) == 250
    assert "kept only until the legal hold ends" in site.json("retention", "set", ANN, "30")["warning"]
    assert "cannot be restored" in site.json("retention", "set", BOB, "30")["warning"]


def test_a_restore_of_a_user_lists_the_hold_that_has_ended(site):
    site.add(ANN)
    hold = place(site, ANN)
    site.run("backup", site.backups / "one")
    release(site, ANN, hold)
    site.run("user", "remove", ANN)
    assert 'not restored: legal hold "case 1"' in site.run("restore", site.backups / "one", "--user", ANN)
    assert site.json("hold", "list") == []


def test_holds_survive_a_promotion_and_a_later_one_is_recovered(stack):
    user = store_migration.ALICE
    primary, mirror = pair(stack)
    primary.domain_add(store_migration.DOMAIN)
    primary.user_add(user, holds.PASSWORD)
    primary.deliver(holds.letter("one"), user)
    place(primary, user)
    mirror.run("mirror")
    mirror.catch_up()
    primary.cli("mailbox", "clear", user, "INBOX", "--yes")
    mirror.catch_up()
    assert mirror.json("message", "list", user) == [] and mirror.json("hold", "list") == primary.json("hold", "list")
    mirror.stop()
    place(primary, store_migration.DOMAIN)
    primary.stop()
    mirror.cli("mirror", "promote")
    assert vault(mirror, user) == ["one"] and "legal hold" in mirror.refusal("deleted", "purge", user, "--days", "0", "--yes")
    assert f"recovered: legal hold {store_migration.DOMAIN}: added" in mirror.cli("mirror", "recover", primary.data_dir).stdout.decode()
    assert mirror.json("hold", "list") == primary.json("hold", "list")


def test_the_api_and_the_self_service_page():
    listeners = [*self_service.LISTENERS, {"protocol": "admin", "address": "127.0.0.1:0", "tls": "none"}]
    with Store(settings=self_service.SETTINGS, listeners=listeners) as server:
        server.domain_add(DOMAIN)
        user, page = self_service.new_user(server, "ann")
        api, weak = Api(server, token(server, "counsel", "server,read")), Api(server, token(server, "helpdesk", "mail,accounts"))
        assert [api.status("POST", f"/holds/{user}", body) for body in ({}, {"reason": 1}, {"reason": "x", "name": DOMAIN})] == [400] * 3
        status, hold = api.ask("POST", f"/holds/{user}", {"reason": "case 1"})
        assert (status, hold["author"]) == (201, "token:counsel")
        assert api.ask("GET", "/holds") == api.ask("GET", f"/holds/{user}") == (200, [hold])
        assert weak.status("DELETE", f"/holds/{user}/{hold['id']}") == weak.status("DELETE", f"/users/{user}") == 403

        def delete(subject):
            server.deliver(holds.letter(subject), user)
            server.cli("mailbox", "clear", user, "INBOX", "--yes")

        def offered():
            return page.call("POST", "deleted/search", {})["messages"]

        delete("old")
        change(server, "UPDATE imapUidTable SET save_date = 1000", "UPDATE messageIdTable SET save_date = 1000")
        delete("recent")
        assert [item["subject"] for item in offered()] == ["recent"]
        assert page.call("POST", "deleted/restore", {"messages": offered()}) == {"restored": 1}
        assert offered() == [] and vault(server, user) == ["old", "recent"]
        server.cli("mailbox", "clear", user, "INBOX", "--yes")
        assert [item["subject"] for item in offered()] == ["recent"]

        assert [api.status("DELETE", f"/holds/{user}/{hold['id']}") for _ in range(2)] == [200, 404]
        assert server.json("deleted", "purge", "--yes") == {"deleted": 1} and vault(server, user) == ["recent"]


def test_a_repeated_restore_adds_no_copy_of_held_mail(site):
    site.add(ANN)
    place(site, ANN)
    site.run("mailbox", "create", ANN, "Old")
    with holds.imap(site, ANN) as client:
        client.command(b"APPEND Old " + holds.literal("once"))
    for _ in range(2):
        site.run("mailbox", "delete", ANN, "Old")
        assert site.json("deleted", "restore", ANN, "--since", "1h")["restored"] == 1
        assert b"no deleted message matches" in site.server.cli("deleted", "restore", ANN, "--since", "1h", check=False).stderr
        assert site.inbox(ANN, "Old") == ["once"]
