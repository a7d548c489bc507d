# SPDX-License-Identifier: Apache-2.0
"""A removal or a handover of a domain that is interrupted or mistyped."""

import contextlib
import json

import pytest

from support.delegation import client
from support.domain_rename import run_all
from support.lockdown import store_of
from support.logins import DENIED, OK
from support.tenures import AL, BEA, OUTSIDE, SAM, make_site

pytestmark = pytest.mark.unencrypted
LISTS = ("alias", "policy", "route", "forwarding", "sender", "retention", "poster", "quota", "admin")


@pytest.fixture
def site():
    with contextlib.ExitStack() as stack:
        yield make_site(stack)


def interrupt(site, event, command):
    """Runs COMMAND until the write EVENT, which fails."""
    with store_of(site) as store, store:
        store.execute(f"CREATE TRIGGER interrupt BEFORE {event} BEGIN SELECT abs(-9223372036854775807 - 1); END")
    site.refusal(*command.split())
    with store_of(site) as store, store:
        store.execute("DROP TRIGGER interrupt")


def furnish(site, domain, customer):
    """Returns a client of the domain's administrator."""
    run_all(site, f"""
        domain add {domain}
        domain set {domain} --customer {customer}
        alias add @{domain} {AL}
        alias add out@{domain} {OUTSIDE}
        policy set {domain} journal {AL}
    """)
    return client(site.server, domain, domains=[domain])


def state(letter, verb="DELETE"):
    return f"{verb} ON annotation WHEN {'old' if verb == 'DELETE' else 'new'}.key GLOB '{letter}/*'"


@pytest.mark.parametrize("customer, options", [("none", ""), ("acme", "--with-users --yes")])
def test_a_domain_cannot_be_added_until_its_removal_is_complete(site, customer, options):
    site.run("alias", "add", "team@acme.test", AL, "--type", "group")
    site.run("poster", "add", "team@acme.test", AL)
    for number, event in enumerate([state("v", "INSERT"), state("V"), state("T"), "DELETE ON quotaLimit"]):
        domain = f"gone{number}.test"
        former = furnish(site, domain, customer)
        run_all(site, f"""
            route add {domain} smtp:old.example.net:25
            forwarding allow example.net --domain {domain}
            sender allow example.net --domain {domain}
            retention set {domain} 30
            poster add team@acme.test {domain}
            quota set {domain} --messages 5
        """)
        remove = f"domain remove {domain} {options}"
        interrupt(site, event, remove)
        assert f"posthouse domain remove {domain}" in site.refusal("domain", "add", domain), event
        run_all(site, f"{remove}\ndomain add {domain} --no-key")
        assert domain not in json.dumps([site.json(kind, "list") for kind in (*LISTS, "dkim")])
        assert site.json("domain", "show", domain).items() >= {"customer": None, "suspended": False}.items()
        assert former.status("GET", "/domains") == 401


@pytest.mark.parametrize("command", ["domain remove {} --with-users --yes", "domain set {} --customer bank --force"])
def test_a_domain_keeps_its_customer_until_the_links_to_it_are_gone(site, command):
    for number, event in enumerate(["DELETE ON rrt", "DELETE ON domains" if "remove" in command else state("V")]):
        domain = f"kept{number}.test"
        former = furnish(site, domain, "acme")
        interrupt(site, event, command.format(domain))
        assert site.json("domain", "show", domain)["customer"] == "acme"
        run_all(site, f"domain add {domain}\ndomain set {domain} --customer bank --force\ndomain resume {domain}")
        assert domain not in json.dumps([site.json("alias", "list"), [one for one in site.json("policy", "list") if AL in one.values()]])
        assert former.status("GET", "/domains") == 401


def test_a_mistyped_customer_locks_no_account(site, tmp_path):
    (tmp_path / "site.yaml").write_text("domains: {shop.test: {customer: acem}}")
    mistyped = ("domain", "set", "shop.test", "--customer", "acem")
    for words in (mistyped, ("apply", tmp_path / "site.yaml")):
        assert "the customer acem does not exist" in site.refusal(*words)
    assert site.json(*mistyped, "--dry-run")["locked"] == [SAM]
    assert site.login(SAM) == OK and site.json("domain", "show", "shop.test")["customer"] == "acme"
    run_all(site, "domain set bank.test --customer renamed --same-owner\ndomain set shop.test --customer next --force")
    assert (site.login(BEA), site.login(SAM)) == (OK, DENIED)
