# SPDX-License-Identifier: Apache-2.0
"""Runs the scripts and commands of quotas.md, site-rules.md and domain-changes.md, as the pages have them."""

import email.message
import email.policy
import re
import shlex
import smtplib

import pytest
from conftest import PASSWORD, SETTINGS, USER, Store

from support.documents import fenced_blocks, indented_blocks, section
from support.posthouse import ROOT

PAGES = ROOT / "docs" / "tasks"


def script(page, heading):
    (text,) = fenced_blocks(section(PAGES / page, heading), "sieve")
    return text


def commands(page, heading, directory):
    """Returns each block of commands as lists of words, with their files in DIRECTORY."""
    text = re.sub(r"(?ms)^```.*?^```$", "", section(PAGES / page, heading))
    text = text.replace("/srv/", f"{directory}/").replace("--script ", f"--script {directory}/")
    return [[shlex.split(line)[1:] for line in block.splitlines()] for block in indented_blocks("\n" + text)]


def run(site, block):
    for words in block:
        site.cli(*words)


def subjects(site, user=USER, mailbox="INBOX"):
    return [item["subject"] for item in site.json("message", "list", user, "--mailbox", mailbox, "--long")]


def test_archiving_by_year(tmp_path):
    with Store(settings=SETTINGS | {"mailboxes": {"separator": "/"}}) as site:
        site.add_alice().deliver(b"Date: 1 Jun 2001 12:00 +0000\r\nSubject: new\r\n\r\n", USER)
        fields = {"received": "Received: by a.example; 1 Jun 2019 12:00 +0000\nReceived: by b.example; 1 Jun 2003 12:00 +0000\n",
                  "dated": "Date: 1 Jun 2020 12:00 +0000\n", "undated": ""}  # fmt: skip
        mbox = tmp_path / "old"
        mbox.write_text("".join(f"From a@example.net Thu Jan  1 00:00:00 2015\n{fields[name]}Subject: {name}\n\nx\n\n" for name in fields))
        site.cli("import", USER, mbox, "--mailbox", "INBOX")
        (tmp_path / "archive.sieve").write_text(script("quotas.md", "Archiving by year"))
        for heading in ("Finding the largest", "Archiving by year"):
            run(site, *commands("quotas.md", heading, tmp_path))
        assert [sorted(subjects(site, mailbox=name)) for name in ("INBOX", "Archive/2019", "Archive/2020")] == [
            ["new", "undated"], ["received"], ["dated"]]  # fmt: skip


@pytest.fixture
def ruled(online):
    paths = {online.directory / "attachments.sieve": "Refusing attachment types",
             online.directory / "outside.sieve": "Tagging outside mail"}  # fmt: skip
    for path, heading in paths.items():
        path.write_text(script("site-rules.md", heading))
    online.config["sieve"] = {"before": list(map(str, paths))}
    online.write_config()
    online.add_alice().cli("reload")
    return online


def send(site, content, protocol="smtp", with_tls=False):
    with smtplib.SMTP(*site.address(protocol), local_hostname="client.example.net", timeout=60) as client:
        if with_tls:
            client.starttls()
        client.ehlo()
        if protocol == "submission":
            client.login(USER, PASSWORD)
        assert (client.mail(USER)[0], client.rcpt(USER)[0]) == (250, 250)
        return client.data(content)


def test_outside_mail_is_tagged_once(ruled):
    forged = "Received: from a ([192.0.2.1]) by mx.example.org with ESMTPSA id 1; 1 Jun 2026 12:00 +0000\r\n"
    for fields in ("Subject: plain\r\n", f"{forged}Subject: =?utf-8?q?gr=C3=BCn?=\r\n", "Subject: [EXTERNAL] again\r\n", ""):
        assert send(ruled, f"From: {USER}\r\n{fields}\r\nx\r\n", with_tls=forged in fields)[0] == 250
    for with_tls in (False, True):
        assert send(ruled, f"From: {USER}\r\nSubject: own\r\n\r\nx\r\n", "submission", with_tls)[0] == 250
    ruled.deliver(b"Subject: local\r\n\r\nx\r\n", USER)
    assert subjects(ruled) == ["[EXTERNAL] plain", "[EXTERNAL] grün", "[EXTERNAL] again", "[EXTERNAL]", "own", "own", "local"]


def test_attachment_types_are_refused(ruled):
    def with_attachment(name):
        made = email.message.EmailMessage(email.policy.SMTP)
        made.set_content("See setup.exe")
        made.add_attachment(b"MZ", "application", "octet-stream", filename=name)
        return made.as_bytes()

    refused = [*map(with_attachment, ("setup.exe", "Bill.pdf.SCR", "grün.js", "a.exe."))]
    refused.append(b'Content-Type: text/plain; name="a.vbs"\r\n\r\nx')
    for content in refused:
        assert send(ruled, content) == (550, b"5.7.1 This type of attachment is not accepted.")
    assert [send(ruled, with_attachment(name))[0] for name in ("bill.pdf", "data.json", "exe")] == [250] * 3
    assert len(subjects(ruled)) == 3


def test_merging_two_sites_and_then_their_domains(online, tmp_path):
    site, bob, second = online.add_alice(), "bob@example.net", "alice@example.net"
    with Store(settings=SETTINGS) as other:
        other.domain_add("example.net")
        for user in (bob, second):
            other.user_add(user, PASSWORD)
            other.deliver(b"Subject: early\r\n\r\n", user)
        other.alias_add("info@example.net", bob)
        backup, restore, publish, backup_again, restore_again = commands("domain-changes.md", "Two sites", tmp_path)
        run(other, backup)
        run(site, restore + publish)
        other.deliver(b"Subject: late\r\n\r\n", bob)
        run(other, backup_again)
        run(site, restore_again)
    assert subjects(site, bob) == ["early", "late"]
    site.cli("user", "verify", bob, "--password-stdin", stdin=PASSWORD.encode())

    for block in commands("domain-changes.md", "Two domains", tmp_path):
        run(site, block)
    for address in (bob, "info@example.net", second):
        site.deliver(f"Subject: {address}\r\n\r\n".encode(), address)
    assert sorted(site.lines("user", "list")) == [USER, "bob@example.org"]
    assert subjects(site, "bob@example.org") == ["early", "late", bob, "info@example.net"]
    assert (subjects(site), subjects(site, mailbox="Merged")) == ([second], ["early"])
