# SPDX-License-Identifier: Apache-2.0
"""Domains as a whole: isolation, limits, suspension, removal, and the DKIM key of a new one."""

import contextlib
import json
import urllib.error
from datetime import datetime

import pytest
from conftest import SETTINGS, Store

from support import hosting, lists, mirror, store_migration
from support.damage import change
from support.hosting import OUTSIDE, customer
from support.site import DOMAIN, Site, letter

pytestmark = pytest.mark.asan


@pytest.fixture
def stack():
    with contextlib.ExitStack() as one:
        yield one


@pytest.mark.parametrize("check", hosting.CHECKS)
def test_hosting(stack, check):
    check(Site(stack, hosting.SETTINGS))


def test_send_as_others_ends_at_an_isolated_domain(stack):
    site = Site(stack, {"smtp": {"send_as_others": True}})
    ann, amy = customer(site, "a.example", "ann", "amy")
    [bob] = customer(site, "b.example", "bob")
    site.run("domain", "set", "a.example", "--isolation", "on")
    cases = [(ann, amy, amy), (ann, OUTSIDE, OUTSIDE), (bob, f"x@{DOMAIN}", bob), (ann, bob, ann), (bob, ann, bob), (bob, "", ann)]
    assert [site.send(sender, [OUTSIDE], letter("hello", author), user)[0] for user, sender, author in cases] == list("222555")


def test_a_hold_or_the_postmaster_stops_a_removal_before_it_begins(stack):
    site = Site(stack, {"smtp": {"postmaster": "zoe@a.example"}})
    _, zoe = customer(site, "a.example", "ann", "zoe")
    remove = ("domain", "remove", "a.example", "--with-users", "--yes")
    before = site.json("domain", "show", "a.example")
    assert "postmaster" in site.refusal(*remove)
    hold = site.json("hold", "add", zoe, "--reason", "case 1")
    assert "hold" in site.refusal(*remove, "--force")
    assert site.json("domain", "show", "a.example") == before
    site.run("hold", "remove", zoe, hold["id"], "--yes")
    assert site.json(*remove, "--force")["removed_users"] == 2


def test_bad_settings_change_nothing(offline):
    offline.domain_add(DOMAIN)
    before = offline.json("domain", "show", DOMAIN)
    for words in ([DOMAIN], ["all", "--user-limit", "5"], [DOMAIN, "--isolation", "on", "--total-bytes", "5X"],
                  [DOMAIN, "--isolation", "yes"], [DOMAIN, "--user-limit", ""], [DOMAIN, "--total-messages", "1K"]):
        assert offline.error("domain", "set", *words) == (65, "invalid"), words
    assert offline.error("domain", "set", "other.example", "--user-limit", "5") == (67, "not found")
    assert offline.json("domain", "show", DOMAIN) == before


def test_a_new_domain_gets_a_key_from_level_2(stack):
    store = stack.enter_context(Store(settings={**SETTINGS}, listeners=lists.ADMIN))
    printed = store.lines("domain", "add", DOMAIN)
    assert any("._domainkey.example.org. IN TXT" in line for line in printed)
    assert printed == store.lines("domain", "add", DOMAIN) == store.lines("dns", DOMAIN)
    lists.Lists(store).request("PUT", "domains", f"sub.{DOMAIN}")
    keys = store.json("dkim", "list")
    assert [(one["domain"], one["state"]) for one in keys] == [(DOMAIN, "active"), (f"sub.{DOMAIN}", "pending")]
    store.cli("backup", str(store.data_dir / "copy"), "--domain", DOMAIN)
    store.cli("domain", "remove", DOMAIN)
    store.cli("restore", str(store.data_dir / "copy"), "--domain", DOMAIN)
    assert store.json("dkim", "list") == keys
    assert store.lines("dns", DOMAIN) == printed


def test_only_a_caller_for_all_domains_changes_a_domain(stack):
    store = stack.enter_context(Store(settings=SETTINGS, listeners=lists.ADMIN)).add_alice()
    store.domain_add("other.example")
    host = lists.Lists(store)
    host.request("PUT", "domains", DOMAIN, "settings", body={"user_limit": 5, "bytes_limit": "1G", "isolation": "on"})
    host.request("PUT", "domains", DOMAIN, "suspended")
    shown = host.get("domains", DOMAIN, "details")
    assert [shown[key] for key in ("user_limit", "bytes_limit", "isolated", "suspended")] == [5, 1 << 30, True, True]
    assert host.status("DELETE", "domains", DOMAIN) == 409
    assert host.get("domainDetails", search="EXAMPLE.o") == [shown]
    everything, host.token = host.token, store.json("token", "create", "own", "--scope", "all", "--domain", DOMAIN)["token"]
    assert host.get("domainDetails") == [host.get("domains", DOMAIN, "details")] == [shown]
    assert {host.status("PUT", "domains", DOMAIN, "settings", body={"user_limit": "none"}),
            host.status("DELETE", "domains", DOMAIN, "suspended"),
            host.status("POST", "domains", DOMAIN, "removal", body={"with-users": True}),
            host.status("GET", "domains", "other.example", "details")} == {403}
    assert store.code("policy", "unset", DOMAIN, "user-limit") != 0
    host.token = everything
    store.cli("task", "await", host.request("POST", "domains", DOMAIN, "removal", body={"with-users": True})["taskId"])
    assert host.get("domains") == ["other.example"]


def test_a_customer_is_told_why_a_request_is_refused(stack):
    site = Site(stack, protocols=("admin",))
    store = site.server
    store.alias_add(f"team@{DOMAIN}", "zed@later.example", "group")
    store.domain_add("later.example")
    api = lists.Lists(store)
    everything, api.token = api.token, site.json("token", "create", "own", "--scope", "all", "--domain", "later.example")["token"]

    def refusal(method, *segments, **more):
        with pytest.raises(urllib.error.HTTPError) as caught:
            api.request(method, *segments, **more)
        with caught.value as error:
            return json.load(error)["message"]

    assert "ask the administrator of the site" in refusal("PUT", "users", "zed@later.example", body={"password": "a long password"})
    store.user_add("zed@later.example", "a long password")
    assert '"to" is not in one of your domains' in refusal("POST", "policy", "route-test", body={"from": OUTSIDE, "to": OUTSIDE})
    api.token = everything
    assert refusal("POST", "policy", "route-test", body={"from": "zed@later.example"}) == "to: expected an address"
    assert refusal("GET", "trace").endswith("messageId, sender, recipient, failed, refused, since or until")
    assert refusal("GET", "trace", recipient="<>") == "recipient: expected an address or a domain"


def test_days_take_a_unit(offline):
    offline.domain_add(DOMAIN)
    offline.cli("retention", "set", DOMAIN, "1y", "--yes")
    assert [one["days"] for one in offline.json("retention", "list")] == ["365"]
    offline.cli("token", "create", "short", "--scope", "read", "--days", "2w")
    [token] = offline.json("token", "list")
    assert (datetime.fromisoformat(token["expires"]) - datetime.fromisoformat(token["created"])).days == 14
    assert offline.error("token", "create", "odd", "--scope", "read", "--days", "36h") == (65, "invalid")


def test_settings_reach_a_mirror_and_a_migrated_store(stack):
    primary, standby = mirror.pair(stack)
    primary.domain_add(DOMAIN)
    standby.run("mirror")
    primary.cli("domain", "set", DOMAIN, "--user-limit", "3", "--total-messages", "9")
    primary.cli("domain", "set", "all", "--isolation", "on")
    primary.cli("domain", "suspend", DOMAIN)
    standby.catch_up()
    shown = primary.cli("domain", "show", DOMAIN).stdout
    target = store_migration.store(stack)
    store_migration.migrate(primary, target)
    assert standby.cli("domain", "show", DOMAIN).stdout == target.cli("domain", "show", DOMAIN).stdout == shown


def test_attention_reads_no_users_without_a_limit(stack):
    store = stack.enter_context(Store(settings=SETTINGS, listeners=lists.ADMIN)).add_alice()
    api = lists.Lists(store)

    def pages():
        store.cli("attention", DOMAIN)
        return sum(count for name, count in api.statements().items() if "USER" in name and "PAGE" in name)

    before = pages()
    assert pages() == before
    store.cli("domain", "set", DOMAIN, "--user-limit", "5")
    assert pages() > before


def test_deliveries_to_10000_users_do_not_walk_the_domain(stack):
    store = stack.enter_context(Store(settings=SETTINGS, listeners=lists.ADMIN)).add_alice()
    numbers = "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 9999)"
    change(store, f"INSERT INTO user (name, domain) {numbers} SELECT printf('u%d@example.org', i), 'example.org' FROM n")
    store.cli("domain", "set", DOMAIN, "--total-messages", "3")
    api = lists.Lists(store)
    codes = [store.code("deliver", f"u{number}@{DOMAIN}", stdin=letter("hello")) for number in range(10)]
    assert codes == [0] * 3 + [75] * 7
    assert sum(count for name, count in api.statements().items() if "USAGE" in name) < 10100
