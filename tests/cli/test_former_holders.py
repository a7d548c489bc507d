# SPDX-License-Identifier: Apache-2.0
"""Scripts and bounces that were meant for an address's former holder do not reach the next one."""

import contextlib
import email.utils
import time

import pytest

from support.preload import move_to
from support.site import DOMAIN, Site

ANN, ANNA, BOB, CY, DEE = (f"{name}@{DOMAIN}" for name in ("ann", "anna", "bob", "cy", "dee"))


@pytest.fixture
def site():
    with contextlib.ExitStack() as stack:
        yield Site(stack)


def test_a_script_means_the_account_that_had_the_address(site):
    site.add(ANN, BOB, CY, DEE)
    site.put_script(BOB, f'redirect "ann+bob@{DOMAIN}";')
    site.put_script(CY, f'require "enotify"; notify "mailto:{ANN}";')
    site.run("user", "rename", ANN, ANNA, "--no-alias")
    site.add(ANN)
    assert site.receive(BOB, "renamed") == 250
    assert (site.inbox(ANNA), site.inbox(ANN), site.inbox(BOB)) == (["renamed"], [], [])

    site.server.user_remove(ANNA)
    assert site.receive(BOB, "removed") == site.receive(CY, "private") == 250
    site.flush()
    assert (site.inbox(ANN), site.inbox(BOB), site.inbox(CY)) == ([], ["removed"], ["private"])
    assert ["who had this address was removed" in one["reason"] for one in site.server.events("sieve-error")] == [True, True]

    site.put_script(BOB, f'redirect "ann+bob@{DOMAIN}";')
    assert site.receive(BOB, "confirmed") == 250 and site.inbox(ANN) == ["confirmed"]


def test_a_bounce_reaches_only_the_account_that_sent_the_message(site):
    def bounce(address, subject, seconds):
        date = email.utils.formatdate(time.time() + seconds)
        text = (f"From: <daemon@example.net>\r\nDate: {email.utils.formatdate()}\r\nSubject: failure\r\n\r\n"
                f"A copy of the message follows.\r\n\r\nFrom: <{address}>\r\nDate: {date}\r\nSubject: {subject}\r\n\r\nText\r\n")
        return site.send("", [address], text.encode())[:3]

    site.add(ANN, BOB, CY)
    site.server.user_remove(ANN)
    site.add(ANN)
    site.run("user", "rename", BOB, DEE)
    replies = [bounce(ANN, "former", -60), bounce(ANN, "own", 5), bounce(BOB, "renamed", -60), bounce(CY, "plain", -60)]
    assert replies == ["550", "250", "250", "250"]
    assert [site.inbox(user) for user in (ANN, DEE, CY)] == [["own"], ["renamed"], ["plain"]]


def bounce_of(site, address, body, protocol="smtp"):
    return site.send("", [address], f"From: <daemon@example.net>\r\nSubject: failure\r\n\r\n{body}".encode(), protocol=protocol)[:3]


def test_a_bounce_is_refused_only_if_its_date_shows_the_former_holder():
    with contextlib.ExitStack() as stack:
        site = Site(stack, protocols=("smtp", "lmtp"))
        site.add(ANN, BOB, CY)
        former = f"Date: {email.utils.formatdate(time.time() - 60)}\r\n"
        for user in (ANN, BOB):
            site.server.user_remove(user)
        site.add(ANN)
        site.server.alias_add(BOB, CY)
        assert [bounce_of(site, ANN, former, "lmtp"), bounce_of(site, BOB, former)] == ["550", "550"]
        filler = ("x" * 98 + "\r\n") * 1400
        assert [bounce_of(site, ANN, body) for body in ("", "No date\r\n", "Date: some day\r\n", filler + former)] == ["250"] * 4
        move_to(site.server, 31)
        assert bounce_of(site, ANN, former) == "250"


@pytest.mark.parametrize("is_added_again", [False, True])
def test_a_redirect_to_a_removed_domain_does_not_reach_its_next_customer(site, is_added_again):
    desk = "desk@rival.example"
    site.server.domain_add("rival.example")
    site.add(ANN, BOB)
    site.server.alias_add(desk, BOB)
    site.put_script(ANN, f'redirect "{desk}";')
    site.run("domain", "remove", "rival.example", "--yes")
    if is_added_again:
        site.server.domain_add("rival.example")
        site.add("zoe@rival.example")
        site.server.alias_add(desk, "zoe@rival.example")
    assert site.receive(ANN, "private") == 250
    site.flush()
    assert (site.inbox(ANN), site.relay.received) == (["private"], [])
