# SPDX-License-Identifier: Apache-2.0
"""`apply` and `dump`."""

import contextlib
import json
import re

import pytest
import yaml
from support import self_service
from support.audit import records
from support.dns import NameServer
from support.posthouse import ROOT
from support.provisioning import EVERYTHING, apply, commands, dump

from conftest import PASSWORD, SETTINGS, USER, Store

BOB, CAT = "bob@example.org", "cat@example.org"
EXAMPLE = re.search(r"(?s)```yaml\n(.*?)```", (ROOT / "docs/tasks/provisioning.md").read_text())[1]


@pytest.fixture
def sending():
    """Makes stores that accept outside targets."""
    with contextlib.ExitStack() as stack:
        names = stack.enter_context(NameServer({}, port=0))
        settings = SETTINGS | {"outbound": {"mode": "direct"}, "dns": {"resolvers": [names.endpoint], "dnssec": "off"}}
        yield lambda: stack.enter_context(contextlib.closing(Store(settings=settings)))


def test_the_example_is_applied_once(store):
    store.domain_add("example.org")
    before = dump(store)
    planned = apply(store, EXAMPLE, "--dry-run")
    assert planned["changed"] and planned["dry_run"] and dump(store) == before
    done = apply(store, EXAMPLE)
    assert done["changes"] == planned["changes"] and done["warnings"] == planned["warnings"] == []
    store.cli("user", "verify", USER, "--password-stdin", stdin=PASSWORD.encode())
    store.deliver(b"Subject: tea\r\n\r\n", "team@example.org", sender="pat@example.com")
    assert len(store.lines("message", "list", BOB)) == 1
    assert store.json("user", "show", BOB)["login_limits"]["protocols"] == "imap submission"

    audited = records(store)
    assert {"alias add", "send-as grant", "user import", "quota set"} <= {one["operation"] for one in audited}
    assert PASSWORD not in json.dumps([audited, done])
    assert apply(store, EXAMPLE, "--prune")["changed"] is False
    assert store.cli("apply", "-", stdin=EXAMPLE.encode()).stdout == b"0 changes\n"
    assert records(store) == audited


def test_a_dump_builds_the_same_site(sending):
    first, second = sending(), sending()
    apply(first, EVERYTHING)
    assert commands(first, EVERYTHING, "--prune") == []
    text = dump(first, "--with-passwords")
    site = yaml.safe_load(text)
    assert all(site["rules"].values()), "EVERYTHING needs a rule of each type"
    assert site["users"][BOB] == {"protocols": "imap pop3", "networks": "192.0.2.0/24", "quota_messages": 0, "suspended": True,
                                  "password": "{NONE}"}
    assert (site["users"][USER]["display_name"], site["users"][USER]["oidc_subject"]) == ("No", "007")
    assert site["domains"]["bücher.example"]["user_limit"] == 9
    assert "password" not in dump(first)
    apply(second, text)
    assert dump(second, "--with-passwords") == text
    second.cli("user", "verify", USER, "--password-stdin", stdin=PASSWORD.encode())
    assert commands(second, second.cli("--json", "dump").stdout, "--prune") == []

    emptied = {name: site[name] for name in ("site", "domains")} | {"rules": dict.fromkeys(site["rules"])}
    apply(second, json.dumps(emptied), "--prune")
    left = {kind: rules for kind, rules in second.json("dump")["rules"].items() if rules}
    assert left == {"poster": [{"group": "all@example.org", "who": "example.org", "removed": True}]}  # the group stays closed


def test_one_domain_is_dumped_and_pruned_alone(sending):
    store = sending()
    apply(store, EVERYTHING)
    text = dump(store, "XN--BCHER-KVA.example")
    assert "site" not in yaml.safe_load(text) and "alice" not in text and "jörg@bücher.example" in text and "198.51" not in text
    assert commands(store, text, "--prune") == []
    assert store.code("dump", "missing.example") == 67


def test_a_password_is_set_only_for_a_new_user(offline):
    text = f"domains: [example.org]\nusers:\n  {USER}: {{password: 0012345678901}}\n"
    apply(offline, text)
    offline.cli("user", "verify", USER, "--password-stdin", stdin=b"0012345678901")
    offline.user_passwd(USER, PASSWORD)
    assert commands(offline, text) == []
    offline.cli("user", "verify", USER, "--password-stdin", stdin=PASSWORD.encode())


def test_settings_are_changed_and_removed_only_if_named(offline):
    apply(offline, EXAMPLE)
    assert commands(offline, f"users: {{{USER}: {{quota_bytes: 10240M}}}}") == []
    assert commands(offline, f"users: {{{USER}: {{quota_bytes: default, display_name: ''}}, {BOB}: {{protocols: ALL}}}}") == [
        f"user set {USER} --display-name ''", f"quota set {USER} --bytes default", f"user set {BOB} --protocols all"]
    assert offline.json("dump")["users"][USER] == {}


def test_every_error_is_named_with_its_line_before_any_change(offline):
    offline.add_alice()
    before = dump(offline)
    lines = [
        ("domains:", None), ("  new.example: {user_limit: many}", "expected a number"), ("  bad..example:", "bad..example"),
        ("users:", None), ("  a@new.example: {pasword: secret-word}", 'unknown key "pasword"'),
        ("  A@NEW.example:", "is already on line 5"), ("  b@absent.example:", "the domain absent.example does not exist"),
        ("  c@new.example: {password: '{SSHA}!'}", "user add c@new.example: "), ("  d@new.example: {password: }", "found no value"),
        ("  e@new.example: {suspended: maybe}", "true or false"), ("  f@new.example: {protocols: [gopher]}", "gopher"),
        ("aliases:", None), ("  a@new.example: c@new.example", "is a user"), ("  x@new.example: out@example.net", "outbound.mode"),
        ("forwards:", None), (f"  nobody@new.example: {USER}", "does not exist"),
        ("rules:", None), ("  poster:", None), (f"    - {{group: none@new.example, who: {USER}}}", "no such group"),
        ("  sender:", None), ("    - {pattern: example.net}", '"action" is missing'), ("    - {pattern: example.com, action: x}", "block"),
        ("  forwarding:", None), ("    - {target: new.example}", "is local"), ("  holds: []", 'unknown key "holds"'),
        ("user: {}", 'unknown key "user"'),
    ]  # fmt: skip
    result = apply(offline, "\n".join(line for line, _ in lines), code=65)
    expected = {number: cause for number, (_, cause) in enumerate(lines, 1) if cause}
    assert [error["line"] for error in result["errors"]] == list(expected)
    assert [error for error in result["errors"] if expected[error["line"]] not in error["message"]] == []
    assert not result["changed"] and "secret-word" not in str(result) and dump(offline) == before


@pytest.mark.parametrize(("text", "cause"), [
    ("# nothing\n", "input: error: the file is empty"), ("users:\n\ta@b: {}\n", ":2: error: the line is indented with a tab"),
    ("aliases:\n  @example.org: a@b\n", "needs quotes"), ("users: {}\nusers: {}\n", ":2: error: users is already on line 1"),
    ("users: {}\n---\ngroups: {}\n", "found a second"), ("users: {a@b: {password: !vault x}}", "tag is not supported"),
    ("site:\n  quota_bytes:\u00a02G\n", ":2: error: a no-break space"),
    ("users: &a [*a]", "no earlier anchor"), ("users: " + "[" * 5000, "nested deeper"),
    ("a: &a [[[[[x]]]]]\nb: [[[[*a]]]]", "nested deeper"), ("#" * (17 << 20), "larger than 16 MiB"),
    ("a0: &a0 x\n" + "".join(f"a{n + 1}: &a{n + 1} [{f'*a{n},' * 40}]\n" for n in range(6)), "aliases resolved"),
], ids=lambda value: value[:20])  # fmt: skip
def test_bad_yaml_is_refused(offline, text, cause):
    result = offline.cli("apply", "-", stdin=text.encode(), check=False)
    assert result.returncode == 65 and cause in result.stderr.decode()


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "cp1252"])
def test_usual_spellings(offline, encoding):
    apply(offline, ("---\r\nDomains: [XN--BCHER-KVA.Example]\r\nUSERS:\r\n"
                    "  Ann@Bücher.example: &usual {Display-Name: yes, suspended: Off}\r\n"
                    "  ben@bücher.example: {<<: *usual, Display-Name: 1.10}\r\n---\r\n").encode(encoding))
    assert offline.json("dump")["users"] == {
        "ann@bücher.example": {"display_name": "yes"}, "ben@bücher.example": {"display_name": "1.10"}}


def test_pruning_covers_only_the_sections_and_domains_of_the_file(store):
    apply(store, EXAMPLE)
    apply(store, "domains: [other.example]\nusers: [x@other.example]\naliases: {y@other.example: x@other.example}")
    store.deliver(b"Subject: tea\r\n\r\n", BOB, sender="pat@example.com")
    text = f"domains: [example.org]\nusers: [{USER}]\naliases:\nforwards:\nrules: {{sender: [], policy: []}}"
    assert commands(store, text) == []
    assert commands(store, text, "--prune") == [
        "policy unset example.org outside-forwarding", f"user suspend {BOB}", f"alias remove info@example.org {USER} --type alias",
        f"alias remove {BOB} {USER} --type forward", f"alias remove @example.org {USER} --type alias",
        f"alias remove {BOB} {BOB} --type forward"]
    again = apply(store, text, "--prune")
    assert (again["changed"], again["unlisted_users"]) == (False, [BOB])
    assert len(store.lines("message", "list", BOB)) == 1
    assert commands(store, "site:\n" + text, "--prune") == ["sender remove example.net"]
    assert "resumes the user" in apply(store, f"users: [{BOB}]")["warnings"][0]["message"]
    assert commands(store, f"users: {{{BOB}: {{suspended: no}}}}", "--update") == [f"user resume {BOB}"]
    assert "lacks it" in apply(store, "users:", "--prune", code=65)["errors"][0]["message"]


def test_a_group_keeps_its_rules_while_its_members_change(offline):
    apply(offline, EXAMPLE)
    rules = "rules: {send-as: [{address: info@example.org, user: team@example.org}]}"
    before = offline.json("dump")["rules"]
    apply(offline, "domains: [example.org]\ngroups: {team@example.org: info@example.org}", "--prune")
    assert offline.json("dump")["rules"] == before and offline.json("dump")["groups"] == {"team@example.org": ["info@example.org"]}
    assert "would remove team@" in apply(offline, f"domains: [example.org]\ngroups:\n{rules}", "--prune", code=65)["errors"][0]["message"]


@pytest.mark.parametrize("is_closed", [False, True])
def test_a_cycle_of_aliases_is_pruned(offline, is_closed):
    head = f"domains: [example.org]\nusers: {{{USER}: }}\ngroups:\n"
    apply(offline, f"{head}  a@example.org: [b@example.org, {USER}]\n  b@example.org: a@example.org\n  c@example.org: b@example.org\n")
    if is_closed:
        offline.cli("alias", "remove", "a@example.org", USER, "--type", "group")
    planned = commands(offline, head, "--prune", "--dry-run")
    assert commands(offline, head, "--prune") == planned and len(planned) == 4 - is_closed
    assert offline.json("alias", "list") == []


def test_pruning_keeps_what_users_have_set():
    with Store(settings=self_service.SETTINGS, listeners=self_service.LISTENERS) as server:
        apply(server, f"domains: [example.org]\nusers: {{{USER}: {{password: {PASSWORD}}}, {BOB}: }}")
        page = self_service.Page(server).sign_in(USER)
        page.call("PUT", "forwarding", {"targets": [BOB], "keep_copy": True})
        page.call("POST", "senders", {"pattern": "example.net", "block": True})
        server.cli("user", "rename", BOB, CAT)
        text = dump(server)
        assert yaml.safe_load(text)["forwards"] == {} and "example.net" not in text
        server.alias_add(USER, "cat+site@example.org", "forward")
        server.cli("sender", "block", "example.com", "--user", USER)
        assert commands(server, text, "--prune") == [
            f"sender remove example.com --user {USER}", f"alias remove {USER} cat+site@example.org --type forward"]


def test_renames_leavers_and_lockdowns_survive_an_outdated_file(offline):
    apply(offline, f"domains: [example.org, old.example]\nusers: [{USER}, {BOB}, dan@example.org, eve@old.example]")
    offline.user_passwd(USER, PASSWORD)
    for command in (f"user rename {BOB} {CAT}", f"user lockdown {USER}", f"user leave dan@example.org --forward {CAT}",
                    "domain rename old.example new.example"):
        offline.cli(*command.split())
    text = "domains: [example.org, old.example]\naliases:\nforwards:\nusers:\n"
    text += f"  {USER}: {{suspended: no}}\n  dan@example.org: {{suspended: no}}\n"
    assert f"was renamed: write {CAT}" in apply(offline, f"{text}  {BOB}:", "--prune", code=65)["errors"][0]["message"]
    result = apply(offline, f"{text}  {CAT}:", "--prune", "--update")
    assert not result["changed"] and ["stays suspended" in one["message"] for one in result["warnings"]] == [True, True]


def test_an_outdated_file_gives_back_nothing_that_a_lockdown_or_a_departure_took(offline):
    text = f"""
    domains: [example.org]
    users: [{USER}, {BOB}, {CAT}]
    groups: {{team@example.org: [{BOB}, {CAT}]}}
    forwards: {{{USER}: {CAT}, {CAT}: [{BOB}]}}
    rules:
      send-as: [{{address: {CAT}, user: {USER}}}]
      deputy: [{{user: {CAT}, deputy: {USER}, access: read}}, {{user: {CAT}, deputy: {BOB}, access: write}}]
    """
    apply(offline, text)
    offline.cli("user", "lockdown", USER)
    offline.cli("user", "leave", BOB)
    result = apply(offline, text)
    assert not result["changed"]
    assert sum("is skipped" in one["message"] for one in result["warnings"]) == 4


def test_a_domain_restore_adds_no_deputy(offline, tmp_path):
    apply(offline, f"{{domains: [example.org], users: [{USER}, {BOB}]}}")
    offline.cli("deputy", "add", USER, BOB)
    offline.cli("backup", tmp_path / "backup")
    offline.cli("deputy", "remove", USER, BOB)
    restored = offline.cli("restore", tmp_path / "backup", "--domain", "example.org", "--force")
    assert b"adds no deputy" in restored.stdout + restored.stderr
    assert offline.json("deputy", "list") == []


def test_pruning_keeps_a_retention_rule_that_protects_mail(offline):
    offline.add_alice()
    head = "site:\ndomains: [example.org]\nrules:\n  retention:\n"
    wide = head + "    - {name: all, days: 30}\n"
    text = wide + f"    - {{name: {USER}, days: never}}\n    - {{name: example.org, days: 7, mailbox: Lists}}\n"
    assert not apply(offline, text, code=77)["changed"]
    assert [command.split()[3] for command in commands(offline, text, "--yes")] == ["never", "30", "7"]
    result = apply(offline, wide, "--prune")
    assert [change["command"] for change in result["changes"]] == ["retention remove example.org --mailbox Lists"]
    assert any("might then delete mail" in one["message"] for one in result["warnings"])
    assert [command.split()[2] for command in commands(offline, head, "--prune")] == ["all", USER]


def test_a_failure_reports_what_was_done_and_a_repeat_continues(store):
    store.domain_add("example.org")
    text = f"domains: {{example.org: {{user_limit: 1}}}}\nusers:\n  {USER}:\n  {BOB}:\naliases: {{info@example.org: {BOB}}}"
    result = apply(store, text, code=77)
    assert [change["command"] for change in result["changes"]] == ["domain set example.org --user-limit 1", f"user add {USER}"]
    assert (result["changed"], result["remaining"], [error["line"] for error in result["errors"]]) == (True, 2, [4])
    assert commands(store, text.replace("limit: 1", "limit: 2"))[1:] == [
        f"user add {BOB}", f"alias add info@example.org {BOB} --type alias"]


def test_users_are_added_in_several_batches(online):
    text = "domains: [example.org]\nusers:\n" + "".join(f"  u{number}@example.org:\n" for number in range(260))
    assert len(commands(online, text)) == 261 and len(online.lines("user", "list")) == 260
    assert commands(online, text, "--prune") == []
