# SPDX-License-Identifier: Apache-2.0
"""A partial backup has everything of the chosen domains or users, and nothing of anybody else."""

import contextlib
import json
import pathlib
import re
import sqlite3

import pytest

from support import customers
from support.customers import ANN, BOB, OTHER, marker
from support.organisation import Organisation
from support.site import DOMAIN, PASSWORD, SLOW, Site

SOURCES = pathlib.Path(__file__).resolve().parents[2] / "src"
CY = f"cy@{DOMAIN}"
PLAIN = {"store": {"compress_headers": False, "compress_bodies": False}, "vault": {"days": 7}}
TABLES = ["domains", "user", "rrt", "quotaLimit", "admintoken", "subscription", "annotation", "appPassword", "outboundDkimKey",
          "outboundSubmissions", "aclv2", "mailboxPathV3"]

# The decisions of account/records.def about these kinds must not change by accident. Rules always go with their owners.
COPIED_KINDS = """display_name suspended closed login_limits oidc_subject last_login tokens app_passwords push mailboxes special_uses
    forwards aliases groups metadata shares subscriptions quota vacation redirects scripts duplicates submissions shared_mailbox user
    holds second_factor forwarded_by access_to credentials_valid_after epoch approvals"""
OMITTED_KINDS = "web_sessions administrator support_grants script_ids oidc_index logs site"
# The other derived ids are those of no annotations, or have a rule of their own.
OTHER_ID_SPACES = {"#task", "#sieve-id", "#private", "#feed", "#duty", "counts", "thread", "outbound", "#moved", "#queue", "server"}
RULED_ID_SPACES = {"#account", "#metadata"}


@pytest.fixture
def make_site():
    with contextlib.ExitStack() as stack:
        yield lambda: Site(stack, PLAIN)


@pytest.fixture
def site(make_site):
    return make_site()


def back_up(site, *selection, name="partial"):
    site.run("backup", site.backups / name, "--keep", "1", *selection)
    return site.backups / name


def content_of(directory):
    return b"".join(path.read_bytes() for path in directory.rglob("*") if path.is_file())


def query(database, statement):
    with contextlib.closing(sqlite3.connect(f"file:{database}?mode=ro", uri=True)) as db:
        return set(db.execute(statement))


def rows_of(directory):
    return {table: query(directory / "posthouse.db", f"SELECT * FROM {table}") for table in TABLES}


def serve(make_site, backup):
    """Returns a new site with the whole of the backup."""
    restored = make_site()
    restored.server.stop()
    restored.server.data_dir.rename(restored.backups / "unused")
    restored.run("restore", backup)
    restored.server.start()
    return restored


def test_every_table_kind_and_derived_id_has_a_decision():
    rules = (SOURCES / "migrate/store/selection_rows.c").read_text()
    tables = re.search(r"ph_store_tables\[\] = (.*?)\n};", (SOURCES / "migrate/store/tables.c").read_text(), re.DOTALL)[1]
    assert set(re.findall(r'^    \{"(\w+)"', tables, re.MULTILINE)) == set(re.findall(r'\{"(\w+)", has_\w+\}', rules))
    copies = dict(re.findall(r'^(?:RECORD|STATE)\([^"]*"(\w+)", \w+, (\w+),', (SOURCES / "account/records.def").read_text(), re.MULTILINE))
    assert all(copies[kind] != "NEVER" for kind in COPIED_KINDS.split())
    assert all(copies[kind] == "NEVER" for kind in OMITTED_KINDS.split())
    code = "".join(path.read_text() for path in SOURCES.rglob("*.[ch]") if not path.stem.endswith("_test"))
    assert set(re.findall(r'ph_uuid_from_name\(PH_BYTES\("([^"]+)"\),', code)) == OTHER_ID_SPACES | RULED_ID_SPACES


@pytest.mark.asan
@pytest.mark.unencrypted
def test_a_domain_has_all_its_rows_and_nothing_of_others(site, make_site):
    customers.furnish(site, DOMAIN)
    site.send_by_jmap(ANN, ANN, [ANN], b"Subject: sent\r\n\r\nText\r\n")
    site.settle()
    customers.imap(site, ANN, "SELECT INBOX", "STORE 1 +FLAGS (\\Deleted)", "EXPUNGE")
    before = customers.state(site)
    site.server.stop()
    alone = rows_of(site.server.data_dir)
    site.server.start()

    site.server.domain_add(OTHER)
    customers.furnish(site, OTHER)
    eve = f"eve@{OTHER}"
    site.add(eve)
    site.server.alias_add(eve, ANN, "forward")
    site.run("user", "rename", eve, f"fay@{OTHER}")
    site.run("sender", "block", "pest@rival.example.net")
    site.run("quota", "set", "all", "--bytes", "1G")
    site.run("token", "create", "rival-administrator", "--scope", "all")
    assert site.submit(f"ann@{OTHER}", SLOW, "queued rival") == 250
    backup = back_up(site, "--domain", DOMAIN.upper())

    found = content_of(backup)
    secrets = query(site.server.data_dir / "posthouse.db",
                    f"SELECT value FROM secret UNION SELECT private_key FROM outboundDkimKey WHERE domain = '{OTHER}' "
                    f"UNION SELECT CAST(password AS BLOB) FROM user WHERE domain = '{OTHER}'")
    assert f"{marker(ANN)} inbox".encode() in found and not [one for (one,) in secrets if one in found]
    assert b"rival" not in found.replace(b"arrivals", b"")  # the name of a table
    assert [json.loads(path.read_text())["files"] for path in backup.rglob("site.json")] == [[]]
    assert not query(backup / "copy/posthouse.db", "SELECT * FROM auditLog")
    assert rows_of(backup / "copy") == alone
    restored = serve(make_site, backup)
    assert customers.state(restored) == before and len(restored.json("deleted", "list", ANN)) == 1 and restored.queue() == []


@pytest.mark.unencrypted
def test_a_user_has_nothing_of_a_colleague(site):
    customers.furnish(site, DOMAIN)
    shared = f"Other Users.{ANN.replace('.', '_')}.{marker(ANN)}"
    customers.imap(site, BOB, f'SETMETADATA "{shared}" (/private/comment "{marker(BOB)} private")')
    before = customers.account(site, ANN)[1:]
    backup = back_up(site, "--user", ANN.upper())
    found, rows = content_of(backup), rows_of(backup / "copy")
    assert marker(BOB).encode() not in found
    assert all(f"{marker(ANN)}{text}".encode() in found for text in (" inbox", " note", " server", " away", "-token", "-phone", "@pest"))
    assert [len(rows[table]) for table in ("domains", "user", "rrt", "quotaLimit", "outboundDkimKey")] == [1, 1, 1, 1, 0]
    site.run("user", "remove", ANN)
    site.run("restore", backup, "--user", ANN)
    assert customers.account(site, ANN)[1:] == before


def test_a_chosen_user_is_an_account(site, make_site):
    site.add(ANN)
    assert site.receive(ANN, "for the first Ann") == 250
    back_up(site, "--user", ANN)
    site.run("user", "rename", ANN, CY, "--no-alias")
    site.add(ANN)
    assert site.receive(ANN, "for the newcomer") == 250
    backup = back_up(site, "--user", ANN)
    assert b"newcomer" not in content_of(backup)
    restored = serve(make_site, backup)
    assert restored.json("user", "show", CY)["id"] == site.json("user", "show", CY)["id"]
    restored.add(ANN)
    assert (restored.inbox(CY), restored.inbox(ANN)) == (["for the first Ann"], [])
    site.run("user", "remove", CY)
    assert "has been removed" in site.refusal("backup", backup, "--keep", "1", "--user", ANN)


@pytest.mark.parametrize(("option", "name", "text"), [
    ("--user", CY, "no such user"), ("--domain", OTHER, "no such domain"), ("--domain", "a b", "domain"), ("--user", "a@b@", "")])
def test_a_wrong_name_is_refused(site, option, name, text):
    assert text in site.refusal("backup", site.backups / "partial", "--keep", "1", option, name)
    assert not list(site.backups.glob("partial/generations/2*"))


@pytest.mark.parametrize(("seed", "steps"), [(1, 40), *(pytest.param(seed, 200, marks=pytest.mark.long) for seed in range(2, 6))])
def test_the_organisation_survives_in_a_backup_of_its_domain(site, make_site, seed, steps):
    site.server.domain_add(OTHER)
    site.server.user_add(f"eve@{OTHER}", PASSWORD)
    organisation = Organisation(site, seed, has_backups=False)
    back_up(site, "--domain", DOMAIN)
    organisation.run(steps)
    backup = back_up(site, "--domain", DOMAIN)
    assert OTHER.encode() not in content_of(backup)
    restored = serve(make_site, backup)
    for person in organisation.staff():
        ignored = dict.fromkeys(("last_login", "administrator", "support_grants"))  # rights over the site stay with it
        shown = [one.json("user", "show", person.address) | ignored for one in (site, restored)]
        assert shown[0] == shown[1]
        person.is_auditor = False
    organisation.site = restored
    organisation.check_policy()
    organisation.check_holds()
    for person in organisation.staff():
        organisation.check_inbox(person)
