# SPDX-License-Identifier: Apache-2.0
"""Mail about problems. src/admin/problems/mail_ledger_test.c tests flapping, the spacing and the limits in detail.
The name server has no records, so every domain has a problem from the second check on."""

import contextlib
from collections.abc import Iterator
from typing import Any

import pytest
from conftest import Store

from support import digests, preload
from support.digests import PAGER, RELOAD, fail_reload, parse, relayed, sections
from support.dns import NameServer
from support.process import until
from support.site import DOMAIN, Site

BOSS = f"boss@{DOMAIN}"


@pytest.fixture
def make() -> Iterator[Any]:
    with contextlib.ExitStack() as stack:
        names = stack.enter_context(NameServer({}, port=0))
        yield lambda more=None, **problems: Site(stack, digests.settings(names.endpoint, **problems) | (more or {}))


def mailed(site: Any, event: str = "problems-mailed") -> list[str]:
    return [line["to"] for line in site.server.events(event)]


def mail_problems(site: Any) -> list[str]:
    return [item["text"] for item in site.json("attention")["items"] if item["kind"] == "problem-mail"]


def test_a_problem_is_mailed_when_it_begins_and_ends_and_a_restart_repeats_nothing(make: Any) -> None:
    site = make(mail_to=[PAGER])
    fail_reload(site.server)
    until(lambda: sections(relayed(site.relay), RELOAD) and sections(relayed(site.relay), f"postmaster@{DOMAIN}"))
    sender, _, text = site.relay.messages[0]
    first = parse(text)
    assert (sender, first["Auto-Submitted"], first["To"]) == ("", "auto-generated", PAGER)
    assert first["Subject"].startswith("Problems of mx.example.org: ") and first["Date"] and first["Message-ID"]
    assert b"Remedy: Correct the configuration, then reload.\r\n  Next step: posthouse check-config" in b"".join(relayed(site.relay))
    count = len(site.relay.messages)
    site.server.restart()
    until(lambda: len(site.relay.messages) > count)
    assert parse(site.relay.messages[count][2])["Subject"].endswith(": 1 resolved")
    assert sections(relayed(site.relay), RELOAD) == ["New", "Resolved"]
    assert sections(relayed(site.relay), "backup") == []  # a notice


def test_what_the_daily_limit_holds_back_is_mailed_the_next_day(make: Any) -> None:
    site = make(mail_to=[PAGER], mail_per_day=1)
    [text] = until(lambda: relayed(site.relay))
    assert b"The daily limit" in text
    site.settle()
    site.server.config["problems"]["mail_to"].append("second@example.net")
    site.server.write_config()
    site.server.restart()
    site.run("backup", site.backups)
    site.refusal("backup", site.backups)
    until(lambda: relayed(site.relay, "second@example.net"))
    site.settle()
    assert len(relayed(site.relay)) == 1
    preload.move_to(site.server, 1)
    assert until(lambda: sections(relayed(site.relay), "backup")) == ["New"]


def test_a_customer_gets_only_the_problems_of_their_domains(make: Any) -> None:
    site = make(mail_to=[PAGER], mail_customers=True)
    ann, away, desk, eve = "ann@acme.test", "away@acme.test", "desk@acme.test", "eve@rival.test"
    for domain in ("acme.test", "rival.test", "sold.test"):
        site.server.domain_add(domain)
    site.add(ann, away, desk, eve, BOSS)
    site.run("user", "suspend", away)
    fail_reload(site.server)
    site.run("policy", "set", ann, "limit-per-day", "1")
    for _ in range(2):
        site.submit(ann, "friend@example.net", "hello")
    until(lambda: all(sections(relayed(site.relay), words) for words in (RELOAD, "is held", "postmaster@sold.test")))
    site.run("admin", "add", BOSS, "--role", "administrator")
    for user, role, domains in [(away, "administrator", "acme.test"), (desk, "helpdesk", "acme.test"),
                                (eve, "administrator", "rival.test,sold.test"), (ann, "administrator", "acme.test")]:
        site.run("admin", "add", user, "--role", role, "--domain", domains)
    until(lambda: {ann, eve} <= set(mailed(site)))
    [own] = map(parse, site.folders(ann)["INBOX"])
    body = own.get_content()
    assert own["Subject"] == "Problems of your mail domains: 5 new"  # the held message, and four of the DNS
    assert "1 message of acme.test is held" in body and "Publish the records that the domain's DNS page shows." in body
    assert [word for word in ("posthouse", "rival", "sold", "reload", "Next step", "Reported by") if word in body] == []

    # A domain that leaves the role is not reported as resolved.
    site.run("admin", "add", eve, "--role", "administrator", "--domain", "rival.test")
    site.run("queue", "delete", site.queue("--state", "held")[0]["id"])
    until(lambda: mailed(site).count(ann) == 2 and len(sections(relayed(site.relay), "is held")) == 2)
    assert sorted(sections(site.folders(ann)["INBOX"], "is held")) == ["New", "Resolved"]
    assert sorted(one for one in mailed(site) if one != PAGER) == [ann, ann, eve]


def test_an_address_that_takes_no_mail_is_reported_and_gets_its_digest_later(make: Any) -> None:
    site = make(mail_to=["postmaster"], mail_customers=True)
    until(lambda: "postmaster" in mailed(site, "problems-not-mailed"))
    assert "problems are mailed to postmaster, which takes no mail" in site.server.cli("doctor", check=False).stdout.decode()
    site.add(BOSS)
    site.run("quota", "set", BOSS, "--messages", "1")
    site.server.deliver(b"Subject: the last one\r\n\r\n", BOSS)
    site.server.alias_add(f"postmaster@{DOMAIN}", BOSS)
    until(lambda: mailed(site))
    [digest] = [text for text in site.folders(BOSS)["INBOX"] if b"Subject: Problems of" in text]
    assert sections([digest], DOMAIN) and sections([digest], "takes no mail") == [] and mail_problems(site) == []


def test_a_refused_digest_is_a_problem_that_causes_no_mail(make: Any) -> None:
    site = make(mail_to=["gone@example.net", PAGER])
    site.relay.replies["gone@example.net"] = "550 5.1.1 no such user"
    until(lambda: relayed(site.relay))
    site.settle()
    [text] = mail_problems(site)
    assert "gone@example.net" in text and "no such user" in text
    fail_reload(site.server)
    until(lambda: sections(relayed(site.relay), RELOAD))
    site.settle()
    assert not any(b"gone@" in one for one in relayed(site.relay))


def test_an_outside_address_needs_sending(make: Any) -> None:
    [text] = mail_problems(make({"outbound": {"mode": "off", "relay_host": ""}}, mail_to=[PAGER]))
    assert PAGER in text and "outbound.mode is off" in text


@pytest.mark.parametrize("value", ["root", "", "a@example.net, b@example.net"])
def test_a_malformed_address_is_refused(value: str) -> None:
    with contextlib.closing(Store(settings={"problems": {"mail_to": [value]}})) as store:
        assert "one address such as admin@example.net, or postmaster" in store.cli("check-config", check=False).stderr.decode()
