# SPDX-License-Identifier: Apache-2.0
"""Roundcube in Chromium, on a new account of a server that is configured as `posthouse init` does it."""

import pytest

from support.defaults import DEFAULTS, folders, imap_of
from support.roundcube import Roundcube

STEPS = r'''
def row(subject):
    return page.locator("#messagelist tr.message", has_text=subject)

def open_folder(name):
    page.goto(f"{address}?_task=mail&_mbox={name}")
    idle()

result = {"first": page.locator("#mailboxlist li > a").evaluate_all("all => all.map(a => a.getAttribute('rel'))")}

row("Tea at five").click()
expect(page.frame_locator("#messagecontframe").locator("#messagebody")).to_contain_text("Grüße from the kitchen")
idle()
page.locator("#toolbar-menu a.reply").click()
page.wait_for_url(re.compile("_action=compose"))
idle()
page.locator("#composebody").fill("I will bring biscuits.")
page.get_by_role("button", name="Send").click()
expect(page.locator("#mailboxlist")).to_be_visible()
idle()

page.get_by_role("button", name="Compose").first.click()
page.wait_for_url(re.compile("_action=compose"))
idle()
page.locator("#compose-subject").fill("Shopping list")
page.locator("#composebody").fill("Milk")
page.locator("#toolbar-menu a.save.draft").click()
expect(page.locator("#messagestack")).to_contain_text("saved to Drafts")
idle()

open_folder("INBOX")
for subject, button in (("Old offer", "delete"), ("Receipt", "archive"), ("Lottery win", "junk")):
    row(subject).click()
    expect(page.frame_locator("#messagecontframe").locator("h2.subject")).to_contain_text(subject)
    idle()
    page.locator(f"#toolbar-menu a.{button}").click()
    expect(row(subject)).to_be_hidden()
    idle()

page.goto(f"{address}?_task=settings&_action=folders")
idle()
page.locator("a.create:visible").first.click()
form = page.frame_locator("#preferences-frame")
form.locator("#_name").fill("amazon.com")
form.get_by_role("button", name="Save").click()
expect(page.locator("#subscription-table")).to_contain_text("amazon.com")

open_folder("Sent")
expect(row("Re: Tea at five")).to_be_visible()
result["last"] = page.locator("#mailboxlist > li > a").evaluate_all("all => all.map(a => a.getAttribute('rel'))")
'''


def letter(sender, subject, text):
    return (f"From: {sender}\r\nSubject: {subject}\r\nMessage-ID: <{len(subject)}@example.org>\r\nMIME-Version: 1.0\r\n"
            f"Content-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: 8bit\r\n\r\n{text}\r\n").encode()


@pytest.mark.timeout(900)
def test_a_new_account_reads_replies_drafts_deletes_and_files(make_server, make_account, tmp_path):
    server = make_server(settings={"mailboxes": {"separator": "/", "defaults": DEFAULTS}})
    account, friend = make_account(on=server), make_account(on=server)
    subjects = ("Tea at five", "Old offer", "Receipt", "Lottery winner")
    account.deliver(*(letter(friend.user, subject, "Grüße from the kitchen") for subject in subjects))

    with Roundcube(server, tmp_path, settings={"display_next": False}) as roundcube:
        seen = roundcube.browse(account, STEPS)
        assert roundcube.errors() == []

    assert sorted(seen["first"]) == sorted(["INBOX", *DEFAULTS])
    assert sorted(seen["last"]) == sorted(["INBOX", *DEFAULTS, "amazon.com"])
    [reply] = friend.fetch()
    assert b"Subject: Re: Tea at five\r\n" in reply and b"I will bring biscuits." in reply
    with imap_of(account) as imap:
        assert sorted(folders(imap)) == sorted(seen["last"])
        for name, search in (("INBOX", 'SEEN ANSWERED SUBJECT "Tea at five"'), ("Sent", "BODY biscuits"), ("Drafts", "SUBJECT Shopping"),
                             ("Trash", "SUBJECT offer"), ("Archive", "SUBJECT Receipt"), ("Junk", "SUBJECT Lottery")):  # fmt: skip
            assert b"* 1 EXISTS\r\n" in imap.command(b"EXAMINE " + name.encode()), name
            assert b"* SEARCH 1\r\n" in imap.command(b"SEARCH " + search.encode()), name
