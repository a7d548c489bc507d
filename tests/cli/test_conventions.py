# SPDX-License-Identifier: Apache-2.0
"""Commands of one kind take the same arguments and print the same names. The tests walk all commands, so a new one is covered too."""

import datetime
import functools
import json
import re
import shlex
import subprocess

import pytest
from conftest import PASSWORD, SETTINGS, USER, Store
from test_usage import commands, on_terminal

from support import declarations
from support.posthouse import BINARY

# Their items belong to one account, or to no domain of the site.
LISTS_OF_ONE_USER = {"app-password list", "deleted list", "mailbox list", "message list", "sieve list"}
LISTS_OF_THE_SITE = {"certificate list", "destination list", "domain list", "key list", "relay-recipient list", "route list", "task list",
                     "token list"}  # fmt: skip
# Here --until and --days select data by its age.
FILTERS = {"audit", "deleted list", "deleted purge", "deleted restore", "reports", "search", "task submit", "trace"}
DOMAINS = ("example.org", "müller.example")


def parse(*words):
    """The configuration is missing, so nothing runs. The exit code is then 78, but 65 for `doctor`."""
    return subprocess.run([BINARY, "--config", "/nonexistent/posthouse.yaml", *words], stdin=subprocess.DEVNULL, capture_output=True,
                          timeout=60, check=False)  # fmt: skip


@functools.cache
def help_of(command):
    return parse("help", *command.split()).stdout.decode()


def options(command):
    return set(re.findall(r"(?m)(?:^  (?:-\w,|   ) |\balso\s+)(--[a-z-]+)", help_of(command)))


def example(command):
    return shlex.split(help_of(command).split("Example:\n")[1].replace("\\\n", "").split(" < ")[0])[1:]


@pytest.fixture
def site(online):
    online.add_alice().deliver(b"Subject: tea\r\n\r\n", USER)
    online.user_add("bob@example.org", PASSWORD)
    return online


def test_every_operation_that_changes_something_accepts_yes():
    table = declarations.operations()
    changing = [name for name in commands() if name in table and "EXEMPT" not in table[name].flags]
    assert "user lockdown" in changing and len(changing) > 100
    assert [name for name in changing if parse(*example(name), "--yes").returncode != 78] == []


def test_every_list_and_export_takes_a_domain():
    lists = {name for name in commands() if name.endswith(" list")} - LISTS_OF_ONE_USER - LISTS_OF_THE_SITE
    wanted = lists | {name for name in commands() if " [DOMAIN]" in help_of(name).split("\n")[0]} | {"quota show", "user export"}
    assert {"alias list", "user list", "dump", "statistics"} <= wanted
    assert [name for name in sorted(wanted) if parse(*name.split(), "--domain", "example.org").returncode not in (65, 78)] == []


def test_a_list_has_only_the_items_of_its_domain(online):
    for domain in DOMAINS:
        ann, bob, team = (f"{name}@{domain}" for name in ("ann", "bob", "team"))
        online.domain_add(domain)
        for user in (ann, bob):
            online.user_add(user, PASSWORD)
        for line in (f"alias add {team} {ann} --type group", f"quota set {ann} --bytes 1G", f"quota set {domain} --bytes 2G",
                     f"admin add {bob} --role administrator", f"support grant {ann} --to {bob} --reason r", f"hold add {ann} --reason r",
                     f"retention set {domain} never --yes", f"send-as grant {team} {bob}", f"deputy add {ann} {bob}",
                     f"poster add {team} {ann}", f"policy set {ann} spam tag"):  # fmt: skip
            online.cli(*line.split())
    for name in ("admin", "alias", "deputy", "hold", "policy", "poster", "quota", "retention", "send-as", "support", "user"):
        everything = online.lines(name, "list")
        for domain in DOMAINS:
            assert online.lines(name, "list", "--domain", domain) == [line for line in everything if domain in line] != [], name
        assert online.code(name, "list", "--domain", "missing.example") == 67, name
    for name in ("admin", "alias", "poster", "quota", "send-as"):
        assert online.lines(name, "list", "XN--mller-kva.example") == online.lines(name, "list", "--domain", DOMAINS[1]), name
    assert online.lines("connection", "list", "--domain", DOMAINS[0]) == online.lines("lockout", "list", DOMAINS[0]) == []


def test_every_lifetime_can_be_given_with_for():
    limited = {name for name in commands() if options(name) & {"--until", "--days"}} - FILTERS
    assert {"deputy add", "token create", "vacation set"} <= limited
    assert [name for name in limited if "--for" not in options(name)] == []


def test_for_counts_whole_days(site):
    def today():
        return datetime.datetime.now(datetime.UTC).date()

    before = today()
    site.cli("deputy", "add", USER, "bob@example.org", "--for", "2w")
    assert site.json("deputy", "list")[0]["access"] in {f"write until {day + datetime.timedelta(days=13)}" for day in (before, today())}
    site.cli("vacation", "set", USER, "--from", "2099-02-27", "--for", "3d", stdin=b"Away")
    assert site.json("vacation", "show", USER)[0]["until"] == "2099-03-01T23:59:59Z"
    site.cli("token", "create", "brief", "--for", "2w")
    [token] = site.json("token", "list")
    assert (datetime.datetime.fromisoformat(token["expires"]) - datetime.datetime.fromisoformat(token["created"])).days == 14
    for wrong in (["2h"], ["0d"], [""], ["4000000y"], ["1d", "--until", "2099-01-01"]):
        refused = site.cli("deputy", "add", USER, "bob@example.org", "--for", *wrong, check=False)
        assert refused.returncode == 65 and b"--for" in refused.stderr, wrong


def test_json_calls_sizes_bytes(site, tmp_path):
    seen = set()

    def check(members):
        assert not any("octets" in name for name in members), words
        if any("bytes" in name for name in members):
            seen.add(words[0])
        return members

    table = declarations.operations()
    reading = [example(name) for name in commands() if name in table and table[name].flags & {"EXEMPT", "READS"}
               and name.split()[-1] in ("list", "show", "status", "preview")]  # fmt: skip
    for words in [*reading, ["backup", tmp_path / "backup"], ["backup", tmp_path / "backup", "--list"], ["export", USER, tmp_path / "mail"],
                  ["import", "bob@example.org", tmp_path / "mail"], ["message", "list", USER]]:  # fmt: skip
        printed = site.cli("--json", *words, check=False).stdout
        json.loads(printed or "null", object_hook=check)
    assert seen >= {"backup", "export", "import", "index", "mailbox", "message", "quota", "status"}


def test_renaming_a_domain_asks_only_on_a_terminal():
    with Store(settings=SETTINGS) as site:
        site.add_alice()
        words = ["--config", site.config_path, "domain", "rename"]
        assert on_terminal([*words, "example.org", "one.example"], [(b"[y/N] ", b"n\n")])[0] == 77
        assert site.lines("user", "list") == [USER]
        assert on_terminal([*words, "example.org", "one.example"], [(b"[y/N] ", b"y\n")])[0] == 0
        assert on_terminal([*words, "one.example", "two.example", "--yes"], [])[0] == 0
        site.cli("domain", "rename", "two.example", "three.example")
        assert site.lines("user", "list") == ["alice@three.example"]


def test_one_command_revokes_a_shared_mailbox(site, tmp_path):
    desk, team = "desk@example.org", "team@example.org"
    site.alias_add(team, USER, "group")
    for grantee in (team, USER):
        site.cli("shared-mailbox", "create", desk, grantee)
    site.cli("mailbox", "create", desk, "Orders")
    site.cli("mailbox", "grant", desk, "Orders", USER, "lra")
    (tmp_path / "site.yaml").write_bytes(site.cli("dump").stdout)
    assert b"this access remains: " in site.cli("shared-mailbox", "revoke", desk, USER).stderr
    assert b"is skipped, because it was removed" in site.cli("apply", tmp_path / "site.yaml", "--dry-run").stderr
    assert [rule["user"] for rule in site.json("send-as", "list")] == [team]
    for words in (("shared-mailbox", "revoke", desk, team), ("alias", "remove", team, USER, "--type", "group")):
        site.cli("shared-mailbox", "create", desk, team)
        site.cli(*words)
        assert site.json("send-as", "list") == [] == site.json("user", "show", desk)["shares"]
    assert [site.code("shared-mailbox", "revoke", address, team) for address in (desk, "none@example.org", USER)] == [67, 67, 73]
