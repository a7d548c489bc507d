# SPDX-License-Identifier: Apache-2.0
"""sieve-connect, and Roundcube's Filters and Vacation pages in Chromium."""

import pytest

from support.account import Account
from support.defaults import DEFAULTS, imap_of
from support.managesieve import logged_in, serve_managesieve
from support.posthouse import HOSTNAME, Server
from support.process import program, run, until
from support.roundcube import Roundcube

PASSWORD = "correct-horse-battery"


@pytest.fixture
def alice():
    with serve_managesieve(Server({"mailboxes": {"separator": "/", "defaults": DEFAULTS}})) as server:
        server.domain_add("example.org")
        server.user_add("alice@example.org", PASSWORD)
        yield Account(server, "alice@example.org", PASSWORD)


def test_sieve_connect(alice, tmp_path):
    host, port = alice.server.address("managesieve")

    def connect(*words, check=True):
        return run(program("sieve-connect"), "--nosrv", "--server", host, "--port", port, "--user", alice.user, "--passwordfd", "0",
                   "--tlscafile", alice.server.authority.certificate, "--tlshostname", HOSTNAME, *words,
                   stdin=PASSWORD.encode() + b"\n", check=check)  # fmt: skip

    good, bad, copy = tmp_path / "good", tmp_path / "bad", tmp_path / "copy"
    good.write_text('require "fileinto";\nif header :contains "Subject" "Grüße" { fileinto "Archive"; }\n')
    bad.write_text('keep;\nfileinto "Archive";\n')
    connect("--upload", "--localsieve", good, "--remotesieve", "main")
    connect("--activate", "--remotesieve", "main")
    assert connect("--list").stdout.split() == [b'"main"', b"ACTIVE"]
    connect("--download", "--localsieve", copy, "--remotesieve", "main")
    assert copy.read_text().strip() == good.read_text().strip()
    refused = connect("--checkscript", "--localsieve", bad, check=False)
    assert refused.returncode != 0 and b"line 2" in refused.stdout + refused.stderr
    connect("--deactivate")
    connect("--delete", "--remotesieve", "main")
    assert connect("--list").stdout == b""


STEPS = r'''
page.goto(f"{address}?_task=settings&_action=plugin.managesieve")
idle()
page.locator("a.create:visible").first.click()
form = page.frame_locator("#filter-box")
form.locator("#_name").fill("Receipts")
form.locator("input[name^='_rule_target']:visible").first.fill("receipt")
form.locator("#action_mailbox0").select_option("Archive")
form.get_by_role("button", name="Save").click()
expect(page.locator("#filterslist")).to_contain_text("Receipts")

page.goto(f"{address}?_task=settings&_action=plugin.managesieve-vacation")
idle()
page.locator("#vacation_subject").fill("On holiday")
page.locator("#vacation_reason").fill("Back on Monday. Grüße")
page.locator("#vacation_status").select_option("on")
page.get_by_role("button", name="Save").click()
expect(page.locator("#messagestack")).to_contain_text("saved successfully")

page.goto(f"{address}?_task=settings&_action=plugin.managesieve-vacation")
idle()
result = page.locator("#vacation_reason").input_value()
'''


@pytest.mark.timeout(900)
def test_roundcube_filters_and_vacation(alice, tmp_path):
    server = alice.server
    server.user_add("bob@example.org", PASSWORD)
    bob = Account(server, "bob@example.org", PASSWORD)
    with Roundcube(server, tmp_path) as roundcube:
        assert roundcube.browse(alice, STEPS) == "Back on Monday. Grüße"
        assert roundcube.errors() == []
    with logged_in(alice) as client:
        [listed] = client.list()
        assert listed.endswith(b" ACTIVE")

    alice.deliver(b"From: bob@example.org\r\nTo: alice@example.org\r\nSubject: Your receipt\r\n\r\n3 euros\r\n", sender=bob.user)
    with imap_of(alice) as imap:
        assert b"* 1 EXISTS\r\n" in imap.command(b"EXAMINE Archive")
    assert alice.count() == 0
    [reply] = until(bob.fetch)
    assert b"Subject: On holiday\r\n" in reply
