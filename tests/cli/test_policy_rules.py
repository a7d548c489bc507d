# SPDX-License-Identifier: Apache-2.0
"""The commands and API routes that keep policy rules. cassandra/test_policy_rules.py has the cluster."""

import contextlib
import re

import pytest

from support import policy_rules
from support.lists import Lists
from support.policy_rules import ANN, BOB, CY, INFO, NEWS, OF_ANN, STAFF, add_people, all_rules, fill, rows, rules_in, run
from support.self_service import Page
from support.site import DOMAIN, PASSWORD, Site
from support.store_migration import migrate, store

pytestmark = pytest.mark.asan

INVALID, NOT_FOUND, DENIED = 65, 67, 77


@pytest.fixture
def site():
    with contextlib.ExitStack() as stack:
        yield Site(stack, policy_rules.SETTINGS)


@pytest.fixture(scope="module")
def unchanged():
    """A server with people and no rules, which its tests leave so."""
    with contextlib.ExitStack() as stack:
        server = Site(stack).server
        add_people(server)
        yield server
        assert all_rules(server) == []


@pytest.mark.parametrize("check", policy_rules.CHECKS)
def test_rules_in_one_store(site, check):
    check(site)


@pytest.mark.parametrize(("add", "listed", "remove"), [
    (f"send-as grant <Info@Example.ORG.> {ANN.upper()}", f"{INFO} {ANN}", f"send-as revoke {INFO} <{ANN}>"),
    (f"send-as grant {ANN} {STAFF}", f"{ANN} {STAFF}", f"send-as revoke {ANN} {STAFF}"),
    ("sender block @XN--BCHER-KVA.example.", "bücher.example block all", "sender remove BÜCHER.example"),
    (f"sender allow *@example.net --domain {DOMAIN}.", f"example.net allow {DOMAIN}", f"sender remove example.net --domain {DOMAIN}"),
    (f"sender block Zed@a_b.example --user {ANN}", f"zed@a_b.example block {ANN}", f"sender remove zed@a_b.example --user {ANN}"),
    ("sender block [192.0.2.1]", "192.0.2.1/32 block all", "sender remove 192.0.2.1"),
    ("sender allow 2001:DB8:0::/32", "2001:db8::/32 allow all", "sender remove 2001:db8::/32"),
    (f"poster add {NEWS} @{DOMAIN}", f"{NEWS} {DOMAIN} active", f"poster remove {NEWS} {DOMAIN} --open"),
    (f"poster add {NEWS} 192.0.2.0/24", f"{NEWS} 192.0.2.0/24 active", f"poster remove {NEWS} 192.0.2.0/24 --open"),
    ("policy set ALL Spam TAG", "all spam tag", "policy unset all spam"),
    (f"policy set {DOMAIN} total-per-day 0100", f"{DOMAIN} total-per-day 100", f"policy unset {DOMAIN} total-per-day"),
    (f"policy set {ANN} journal None", f"{ANN} journal none", f"policy unset {ANN} journal"),
    (f"policy set all journal {STAFF}", f"all journal {STAFF}", "policy unset all journal"),
    ("policy set all journal Archive@example.net", "all journal archive@example.net", "policy unset all journal"),
    ("forwarding allow Example.NET", "example.net all", "forwarding remove @example.net"),
    (f"route add {DOMAIN} LMTP:tickets.example.net", f"{DOMAIN} lmtp:tickets.example.net:24", f"route remove {DOMAIN}"),
    (f"route add {CY} smtp:[2001:db8::1]", f"{CY} smtp:[2001:db8::1]:25", f"route remove {CY}"),
    ("route add example.net default", "example.net default", "route remove example.net"),
    ("relay-recipient add <Zed@example.com>", "zed@example.com", "relay-recipient remove zed@example.com"),
])
def test_a_rule_is_stored_in_one_spelling_and_removed_once(unchanged, add, listed, remove):
    [listing] = [command for command in policy_rules.LISTS if command.split()[0] == add.split()[0]]
    assert run(unchanged, f"{add}\n{add}") == ""
    assert rows(unchanged, listing) == [listed]
    run(unchanged, remove)
    assert rows(unchanged, listing) == []
    assert unchanged.cli(*remove.split(), check=False).returncode == NOT_FOUND


@pytest.mark.parametrize(("command", "code", "text"), [
    (f"send-as grant zed@example.net {ANN}", NOT_FOUND, "example.net is not a local domain"),
    (f"send-as grant {INFO} {CY}", NOT_FOUND, f"no such user or group: {CY}"),
    (f"send-as grant {DOMAIN} {ANN}", INVALID, "expected an address"),
    ("sender block <>", INVALID, "expected an address, a domain or a network"),
    ("sender block 192.0.2", INVALID, "is not a network"),
    ("sender block 192.0.2.1/24", INVALID, "has host bits set"),
    (f"sender block {'ü' * 300}", INVALID, "found a long text"),
    (f"sender block example.net --user {CY}", NOT_FOUND, CY),
    (f"sender block example.net --user {DOMAIN}", INVALID, "expected a user"),
    (f"sender block example.net --user {ANN} --domain {DOMAIN}", INVALID, "only one scope"),
    ("sender list --domain example.net", NOT_FOUND, "not a local domain"),
    (f"poster add {ANN} {BOB}", NOT_FOUND, f"no such group: {ANN}"),
    (f"poster add {NEWS} zed@example.net", NOT_FOUND, "not a local domain"),
    ("policy set all colour red", INVALID, "journal, hold-notice"),
    ("policy set all spam-forwarding no", INVALID, "expected keep, always or never"),
    ("policy set all limit-per-day 99999999999", INVALID, "expected a number"),
    (f"policy set {ANN} total-per-day 5", INVALID, "only for a domain"),
    (f"policy set all journal {CY}", NOT_FOUND, "does not exist"),
    (f"policy list {CY}", NOT_FOUND, CY),
    (f"forwarding allow {ANN}", INVALID, "is local"),
    ("route add example.net mail.example.net", INVALID, "a next hop is"),
    ("route add 192.0.2.0/24 default", INVALID, "expected an address or a domain"),
    (f"relay-recipient add zed@example.com {DOMAIN} zoe@example.com", INVALID, f"{DOMAIN} is local"),
], ids=lambda value: str(value)[:40])
def test_a_mistake_is_named_and_stores_nothing(unchanged, command, code, text):
    result = unchanged.cli(*command.split(), check=False)
    assert result.returncode == code and text in result.stderr.decode(), result.stderr


def test_rules_that_send_mail_need_sending(offline):
    for command in ("route add example.net default", "relay-recipient add example.net", "policy set all journal zed@example.net"):
        result = offline.cli(*command.split(), check=False)
        assert result.returncode == DENIED and b"outbound.mode" in result.stderr
    offline.cli("--set", "outbound.mode=direct", "route", "add", "example.net", "default")
    assert offline.json("route", "list") == [{"pattern": "example.net", "hop": "default", "author": "site"}]
    offline.cli("route", "remove", "example.net")


def test_lists_are_sorted_and_filtered_and_only_changes_are_audited(site):
    server = site.server
    fill(server)
    assert "bounced later" in run(server, "relay-recipient add example.net b@example.com a@example.com")
    assert "no such rule: c@example.com" in site.refusal("relay-recipient", "remove", "a@example.com", "c@example.com")
    assert rows(server, "relay-recipient list") == ["a@example.com", "b@example.com", "example.net", "zed@example.com"]
    run(server, f"sender allow example.net --user {ANN}")
    assert rows(server, "sender list") == ["192.0.2.0/24 allow all"]
    assert site.json("sender", "list", "--user", ANN) == [{"pattern": "example.net", "scope": ANN, "action": "allow", "author": "site"}]
    assert rows(server, f"send-as list {ANN}") == [f"{ANN} {STAFF}"]
    assert rows(server, f"policy list {DOMAIN}") == [f"{DOMAIN} journal {ANN}"]
    assert len(all_rules(server)) == 13
    records = site.json("audit")
    assert not [record for record in records if record["operation"].endswith(" list")]
    arguments = {record["operation"]: record["arguments"] for record in records}
    assert arguments["route add"] == {"pattern": ANN, "hop": "smtp:old.example.net"}
    assert arguments["poster add"] == {"group": NEWS, "who": ANN}
    assert {"name": ANN, "key": "spam", "value": "tag"} in [record["arguments"] for record in records]


@pytest.mark.parametrize("command", ["leave", "lockdown"])
def test_the_end_of_access_revokes_send_as(site, command):
    fill(site.server)
    if command == "leave":
        assert "journal" in site.refusal("user", "leave", ANN)
    assert rules_in(site.json("user", command, ANN, *["--force"] * (command == "leave"))) == {"send_as": [INFO]}
    if command == "lockdown":
        assert site.json("user", "review", ANN, "--keep", "all")["kept"] == [{"kind": "send-as", "name": STAFF}]
    assert rules_in(site.json("user", "show", ANN)) | {"send_as": [INFO]} == OF_ANN
    assert rows(site.server, f"send-as list {INFO}") == []


def test_only_the_last_poster_stays_as_removed(site):
    server = site.server
    add_people(server)
    site.add(CY)
    run(server, f"poster add {NEWS} {ANN}\n poster add {NEWS} {CY}")
    site.run("user", "remove", ANN)
    assert rows(server, "poster list") == [f"{NEWS} {CY} active"]
    site.run("user", "remove", CY)
    assert site.json("poster", "list", NEWS) == [{"group": NEWS, "who": CY, "state": "removed", "author": "site"}]
    run(server, f"poster add {NEWS} {BOB}")
    assert rows(server, "poster list") == [f"{NEWS} {BOB} active"]


@pytest.mark.parametrize("who", [ANN, STAFF, DOMAIN, "192.0.2.0/24"])
def test_a_group_stays_closed_after_its_last_poster(site, who):
    add_people(site.server)
    run(site.server, f"poster add {NEWS} {who}\n poster remove {NEWS} {who}")
    assert "--open" in site.refusal("poster", "remove", NEWS, who)
    assert rows(site.server, "poster list") == [f"{NEWS} {who} removed"] and site.receive(NEWS) == 550
    Lists(site.server).request("DELETE", "policy", "posters", NEWS, who, open="true")
    assert site.receive(NEWS) == 250


def test_pruning_the_last_poster_leaves_the_group_closed(site):
    add_people(site.server)
    site.run("poster", "add", NEWS, ANN)
    site.run("apply", "-", "--prune", "--yes", stdin=f"domains: [{DOMAIN}]\nrules: {{poster: []}}\n".encode())
    assert rows(site.server, "poster list") == [f"{NEWS} {ANN} removed"] and site.receive(NEWS) == 550


@pytest.mark.parametrize("command", [f"alias remove --type group {STAFF} {BOB}", f"user remove {BOB}"])
def test_a_later_group_inherits_no_right(site, command):
    server = site.server
    add_people(server)
    run(server, f"""send-as grant {INFO} {STAFF}
        send-as grant {STAFF} {ANN}
        poster add {NEWS} {STAFF}
        poster add {STAFF} {ANN}
        alias add --type group {NEWS} {ANN}
        alias add --type group {STAFF} {ANN}""")
    assert run(server, f"alias remove --type group {STAFF} {ANN}") == "" and len(all_rules(server)) == 4
    assert f"{STAFF} has no target left" in run(server, command)
    server.alias_add(STAFF, ANN, "group")
    assert all_rules(server) == [f"poster {NEWS} {STAFF} removed"]
    assert [row["target"] for row in site.json("alias", "list", NEWS)] == [ANN] and site.receive(NEWS) == 550


def test_a_new_user_keeps_the_rules_of_the_address_with_a_warning(site):
    site.add(ANN, CY)
    site.run("user", "remove", CY)
    run(site.server, f"route add {CY} default\n send-as grant {CY} {ANN}")
    warning = site.server.cli("user", "add", CY, "--password-stdin", stdin=PASSWORD.encode()).stderr.decode()
    assert "route list" in warning and "send-as list" in warning
    assert rules_in(site.json("user", "remove", CY)) == {"delegates": [ANN], "route": ["default"]}
    assert all_rules(site.server) == []


def test_the_rules_of_a_domain_end_with_it(site):
    server = site.server
    add_people(server)
    server.domain_add("example.com")
    site.add("cy@example.com")
    server.alias_add("team@example.com", ANN, "group")
    run(server, f"""policy set cy@example.com spam tag
        user rename cy@example.com {CY} --no-alias
        send-as grant info@example.com {ANN}
        send-as grant {INFO} team@example.com
        sender block example.com
        sender block example.net --domain example.com
        poster add team@example.com {ANN}
        poster add {NEWS} example.com
        policy set example.com spam tag
        policy set all journal team@example.com
        forwarding allow example.net --domain example.com
        route add example.com default
        route add zed@example.com default
        route add sub.example.com default""")
    assert "2 send-as, 1 sender, 2 poster, 2 policy, 1 forwarding, 2 route" in run(server, "domain remove example.com")
    assert all_rules(server) == [
        "sender example.com block all", f"poster {NEWS} example.com removed", f"policy {CY} spam tag", "route sub.example.com default"]
    run(server, f"poster remove {NEWS} example.com --open")


def test_backups_and_migrations_carry_the_rules(site):
    server, backup = site.server, site.backups / "backup"
    fill(server)
    before = all_rules(server)
    site.run("backup", backup)
    restored, migrated = store(site.stack), store(site.stack)
    restored.cli("restore", backup)
    migrate(server, migrated)
    assert all_rules(restored) == all_rules(migrated) == before and len(before) == 10


@pytest.mark.parametrize("is_journal_replaced", [False, True])
def test_restore_of_a_user_brings_back_settings_but_no_grants(site, is_journal_replaced):
    backup = site.backups / "backup"
    fill(site.server)
    site.run("policy", "set", ANN, "journal", BOB)
    site.run("backup", backup)
    site.run("user", "remove", ANN, "--force")
    if is_journal_replaced:
        site.run("user", "remove", BOB)
        site.add(BOB)
    report = site.run("restore", backup, "--user", ANN)
    assert f"not restored: send_as {INFO}" in report
    assert (f"not restored: policy {ANN} journal" in report) == is_journal_replaced
    journal = [] if is_journal_replaced else [{"key": "journal", "value": BOB, "author": "site"}]
    expected = {name: OF_ANN[name] for name in ("sender_rules", "may_forward_to")} | {"policy": journal + OF_ANN["policy"]}
    assert rules_in(site.json("user", "show", ANN)) == expected


def test_the_users_page_obeys_the_ban_on_forwarding(site):
    def forward(*targets):
        return page.send("PUT", "forwarding", {"targets": targets, "keep_copy": True})[0]

    add_people(site.server)
    page = Page(site.server).sign_in(ANN)
    assert forward("old@example.net") == 200
    run(site.server, f"policy set {DOMAIN} outside-forwarding deny\n forwarding allow example.com --user {ANN}")
    assert [forward("old@example.net", target) for target in ("new@example.net", "ann@example.com", BOB)] == [403, 200, 200]
    assert page.call("GET", "forwarding")["allows_outside"] is False
    site.run("policy", "set", ANN, "outside-forwarding", "allow")
    assert forward("new@example.net") == 200


def test_the_api_keeps_every_kind_of_rule(site):
    add_people(site.server)
    api = Lists(site.server)
    for path, request, item in [
        (["send-as", INFO, STAFF], {}, {"address": INFO, "user": STAFF}),
        (["senders", "192.0.2.0/24"], {"body": {"action": "block"}, "user": ANN},
         {"pattern": "192.0.2.0/24", "scope": ANN, "action": "block"}),
        (["posters", NEWS, ANN], {}, {"group": NEWS, "who": ANN, "state": "active"}),
        (["settings", "all", "spam"], {"body": {"value": "tag"}}, {"name": "all", "key": "spam", "value": "tag"}),
        (["forwarding", "example.net"], {"domain": DOMAIN}, {"scope": DOMAIN, "target": "example.net"}),
        (["routes", DOMAIN], {"body": {"hop": "lmtp:example.net"}}, {"pattern": DOMAIN, "hop": "lmtp:example.net:24"}),
        (["relay-recipients", "zed@example.com"], {}, {"pattern": "zed@example.com"}),
    ]:
        scope = {name: value for name, value in request.items() if name != "body"}
        assert api.request("PUT", "policy", *path, **request) == {}
        assert api.get("policy", path[0]) == api.get("policy", *path[:-1], **scope) == [item | {"author": "site"}]
        assert api.get("policy", path[0], offset=1) == []
        assert [api.status("DELETE", "policy", *path, **scope) for _ in range(2)] == [None, 404]
    assert "bounced later" in api.request("PUT", "policy", "relay-recipients", "example.com")["warning"]
    for body in ({"action": "remove"}, {"action": "block", "user": ANN}, ["block"]):
        assert api.status("PUT", "policy", "senders", "example.net", body=body) == 400
    assert api.status("PUT", "policy", "senders", "example.net", body={"action": "block"}, user="") == 400
    document = api.get("openapi.json")
    assert set(re.findall(r"#/components/schemas/(\w+)", str(document["paths"]))) <= set(document["components"]["schemas"])
    api.token = site.json("token", "create", "reader", "--scope", "read")["token"]
    assert api.get("policy", "relay-recipients") == [{"pattern": "example.com", "author": "site"}]
    assert api.status("DELETE", "policy", "relay-recipients", "example.com") == 403
    assert all_rules(site.server) == [f"poster {NEWS} {ANN} removed", "relay-recipient example.com"]


@pytest.mark.parametrize("pattern", ["198.51.100.1-198.51.100.20", "198.51.100.1-20", "198.51.100", "198.51.100.", "198.51.100.*",
                                     "198.51.100.1 - 198.51.100.20", "198.51.100.256", "2001:db8::1-2001:db8::20"])
def test_a_range_of_addresses_is_refused(unchanged, pattern):
    for words in (["sender", "block", pattern], ["sender", "allow", pattern], ["poster", "add", NEWS, pattern]):
        assert unchanged.cli(*words, check=False).returncode == 65
