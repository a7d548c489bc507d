# SPDX-License-Identifier: Apache-2.0
"""A problem appears in time, hides no other one, ends only with its cause, and can be accepted."""

import contextlib
import smtplib
import socket

import pytest

from support import digests
from support.digests import PAGER, RELOAD, fail_reload, relayed, sections
from support.dns import NameServer
from support.logins import DENIED
from support.problems import assert_reported, problems, repairing
from support.process import until
from support.provisioning import apply
from support.site import DOMAIN, STRANGER, Site, letter

pytestmark = pytest.mark.asan
ANN, OUTSIDE = f"ann@{DOMAIN}", "friend@example.net"


@pytest.fixture
def make():
    with contextlib.ExitStack() as stack:
        names = stack.enter_context(NameServer({}, port=0))

        def make_site(**keys):
            site = Site(stack, digests.settings(names.endpoint, **keys))
            site.names = names
            site.add(ANN)
            return site

        yield make_site


def warnings(site):
    return {item["id"] for item in site.json("attention")["items"] if item["severity"] != "notice"}


def test_an_accepted_problem_is_not_resolved_and_hides_no_other(make):
    site = make(mail_to=[PAGER])
    site.names.records[DOMAIN, "MX"] = ["mx.example.org"]
    until(lambda: f"dns/{DOMAIN}/spf" in warnings(site) and sections(relayed(site.relay), "has no SPF record"))
    known = warnings(site)
    assert f"Id: dns/{DOMAIN}/spf" in site.run("attention") and "no open problem" in site.refusal("problem", "accept", "dns/typo")
    for one in known:
        site.run("problem", "accept", one)
    site.server.restart()
    until(lambda: f"Accepted: dns/{DOMAIN}/spf" in site.run("attention") and not site.json("attention")["dns"]["running"])
    assert site.server.cli("attention", "--check", check=False).returncode == 0

    del site.names.records[DOMAIN, "MX"]
    site.run("domain", "check", DOMAIN)
    assert warnings(site) == {f"dns/{DOMAIN}/mx"}
    until(lambda: sections(relayed(site.relay), "has no MX record"))
    assert sections(relayed(site.relay), "has no SPF record") == ["New"]
    site.run("problem", "accept", f"dns/{DOMAIN}/spf", "--undo")
    assert warnings(site) == {f"dns/{DOMAIN}/mx", f"dns/{DOMAIN}/spf"}


@pytest.mark.problem("RELAY_DOWN")
def test_a_relay_that_refuses_connections_is_a_problem_until_it_takes_mail(make):
    site = make()
    site.relay.close()
    assert site.submit(ANN, OUTSIDE, "waits") == 250
    assert_reported(site.server, "relay-unreachable", "refused")
    site.server.restart()
    with repairing(site.server, "relay-unreachable"):
        site.relay.socket, site.relay.allow_reuse_address = socket.socket(), True
        site.relay.server_bind()
        site.relay.server_activate()
        site.relay.start()
        site.run("queue", "retry", "--all")
    until(lambda: site.relay.received == [(OUTSIDE, "waits")])


@pytest.mark.problem("BOUNCES")
def test_a_blocklisting_outlasts_a_restart(make):
    site = make()
    site.relay.replies[OUTSIDE] = "554 5.7.1 blocked using a blocklist"
    assert [site.submit(ANN, OUTSIDE, "refused") for _ in range(5)] == [250] * 5
    assert_reported(site.server, "bounces")
    site.server.restart()
    with repairing(site.server, "bounces"):
        site.relay.replies.clear()
        assert site.submit(ANN, OUTSIDE, "accepted") == 250


def test_a_pause_does_not_stop_the_digest(make):
    site = make(mail_to=[PAGER])
    site.run("destination", "pause", "all")
    assert site.submit(ANN, PAGER, "paused") == 250
    fail_reload(site.server)
    until(lambda: sections([text for text in relayed(site.relay) if b"Problems of" in text], RELOAD))
    assert (PAGER, "paused") not in site.relay.received


def test_a_login_to_an_account_without_a_password_is_no_problem(make):
    site = make()
    apply(site.server, f"users: {{none@{DOMAIN}: {{}}, locked@{DOMAIN}: {{password: '!'}}}}")
    assert site.login(f"none@{DOMAIN}") == site.login(f"locked@{DOMAIN}") == DENIED
    assert problems(site.server, "password-hash") == []


def test_a_refusal_by_the_total_quota_is_a_problem_until_the_message_fits(make):
    site = make()
    site.run("domain", "set", DOMAIN, "--total-bytes", "50K")
    large = letter("large", STRANGER, "") + b"text\r\n" * 10000
    with pytest.raises(smtplib.SMTPRecipientsRefused, match="452"), site.smtp() as client:
        client.sendmail(STRANGER, [ANN], large)
    site.run("domain", "set", DOMAIN, "--total-bytes", "55K")
    with repairing(site.server, "account-full") as item:
        assert item["command"] == f"posthouse domain show {DOMAIN}"
        site.run("domain", "set", DOMAIN, "--total-bytes", "100K")


def test_a_full_account_stays_a_problem_when_it_is_renamed(make):
    site = make()
    site.run("quota", "set", ANN, "--bytes", "1")
    with pytest.raises(smtplib.SMTPRecipientsRefused, match="452"), site.smtp() as client:
        client.sendmail(STRANGER, [ANN], letter("small", STRANGER, ""))
    site.run("user", "rename", ANN, f"anna@{DOMAIN}")
    with repairing(site.server, "account-full"):
        site.run("quota", "set", f"anna@{DOMAIN}", "--bytes", "1M")


def test_a_full_account_is_a_problem_at_the_old_address_of_a_renamed_one(make):
    site = make()
    site.run("user", "rename", ANN, f"anna@{DOMAIN}", "--no-alias")
    site.server.user_add(ANN, "another long password")
    site.run("quota", "set", ANN, "--bytes", "1")
    with pytest.raises(smtplib.SMTPRecipientsRefused, match="452"), site.smtp() as client:
        client.sendmail(STRANGER, [ANN], letter("small", STRANGER, ""))
    with repairing(site.server, "account-full"):
        site.run("quota", "set", ANN, "--bytes", "1M")


def test_accepting_held_mail_does_not_hide_later_mail(make):
    site = make()
    site.run("policy", "set", ANN, "limit-per-day", "1")
    assert [site.submit(ANN, OUTSIDE, "known") for _ in range(2)] == [250, 250]
    site.run("problem", "accept", assert_reported(site.server, "held")["id"])
    assert [item["severity"] for item in problems(site.server, "held")] == ["notice"]
    assert site.submit(ANN, OUTSIDE, "later") == 250
    assert [item["severity"] for item in problems(site.server, "held")] == ["warning"]


def test_a_crash_right_after_an_accepted_one_is_mailed(make):
    site = make(mail_to=[PAGER])
    for count in (1, 2):
        site.server.kill9()
        site.server.start()
        until(lambda count=count: sections(relayed(site.relay), "did not stop cleanly").count("New") == count)
        site.run("problem", "accept", "unclean-end//")
