# SPDX-License-Identifier: Apache-2.0
"""One set of defaults: a short file written by hand behaves as the one that `init` writes, and both are safe."""

import contextlib
import imaplib
import json
import poplib
import shutil
import smtplib
import subprocess

import pytest
from conftest import PASSWORD, SETTINGS, USER, Store

from support.dns import NameServer
from support.posthouse import BINARY, ROOT

FACTS_OF_THE_SITE = ("hostname", "data_dir", "user", "listeners.", "tls.certificates.", "outbound.mode", "smtp.postmaster")
CASSANDRA = "store: {engine: cassandra}\ncassandra: {contact_points: [192.0.2.1], local_datacenter: dc1, profile: lwt, %s}\n"


def settings_of(path):
    shown = json.loads(subprocess.run([BINARY, "--config", path, "--json", "check-config"], capture_output=True, check=True).stdout)
    return {key: value for key, value in shown.items() if not key.startswith(FACTS_OF_THE_SITE)}


def settings_for(tmp_path, text=""):
    (tmp_path / "short.yaml").write_text(f"data_dir: {tmp_path}\n{text}")
    return settings_of(tmp_path / "short.yaml")


def test_init_and_the_package_write_only_facts_of_the_site(tmp_path):
    command = [BINARY, "--config", tmp_path / "init.yaml", "init", "--hostname", "mx.example.org", "--data-dir", tmp_path / "store"]
    subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=True)
    assert settings_of(tmp_path / "init.yaml") == settings_for(tmp_path)
    packaged = (ROOT / "debian/posthouse.yaml").read_text().replace("\nuser: posthouse\n", "\n")
    (tmp_path / "packaged.yaml").write_text(packaged)
    assert settings_of(tmp_path / "packaged.yaml") == settings_for(tmp_path)


def test_a_file_without_keys_has_every_protection(tmp_path):
    expected = {
        "sender_auth.spf": "true", "sender_auth.dkim": "true", "sender_auth.dmarc": "true",
        "problems.mail_to": "postmaster", "problems.mail_customers": "true",
        "sandbox.directories": "", "sandbox.connect_ports": "",
        "erasure.deadline_days": "30", "outbound.owner_bytes": str(2 << 30), "vault.quota_percent": "300",
        "limits.connections_per_address": "0", "limits.unauthenticated_per_address": "500", "limits.connections_per_user": "200",
    }  # fmt: skip
    found = settings_for(tmp_path)
    assert {key: found[key] for key in expected} == expected


@pytest.mark.parametrize(("is_shared", "expected"), [("false", ("30", "/")), ("true", ("0", "."))])
def test_a_keyspace_that_is_shared_with_james_gets_what_james_needs(tmp_path, is_shared, expected):
    found = settings_for(tmp_path, CASSANDRA % f"shared_with_james: {is_shared}")
    assert (found["vault.days"], found["mailboxes.separator"]) == expected


@pytest.fixture
def site():
    """Nothing is turned off."""
    with NameServer({}, port=0) as names, contextlib.closing(Store(SETTINGS)) as store:
        store.config["dns"] = {"resolvers": [names.endpoint], "dnssec": "off"}
        store.turned_off = {}
        store.write_config()
        yield store.start().add_alice()


def test_a_user_cannot_write_as_a_colleague(site):
    site.user_add("ceo@example.org", PASSWORD)
    with smtplib.SMTP(*site.address("submission"), "client.example.org", timeout=60) as client:
        client.login(USER, PASSWORD)
        with pytest.raises(smtplib.SMTPDataError) as refusal:
            client.sendmail(USER, "ceo@example.org", b"From: ceo@example.org\r\n\r\nPay this.\r\n")
    assert refusal.value.smtp_code == 550 and site.json("message", "list", "ceo@example.org") == []


def test_a_new_account_has_its_folders_and_a_front_process(site):
    with imaplib.IMAP4(*site.address("imap"), timeout=60) as client:
        client.login(USER, PASSWORD)
        listed = {line.decode().split(' "/" ')[1].strip('"') for line in client.list()[1]}
    assert listed == {"INBOX", "Drafts", "Sent", "Junk", "Trash", "Archive"}
    assert site.events("front-started")


def test_mail_that_pop3_deleted_can_be_restored(site):
    site.deliver(b"Subject: tea\r\n\r\nText\r\n", USER)
    client = poplib.POP3(*site.address("pop3"), timeout=60)
    client.user(USER)
    client.pass_(PASSWORD)
    client.dele(1)
    client.quit()
    assert [one["subject"] for one in site.json("deleted", "list", USER)] == ["tea"]


def test_the_server_does_not_start_on_an_older_copy(site):
    site.stop()
    older = shutil.copytree(site.data_dir, site.directory / "older")
    site.start().user_add("bo@example.org", PASSWORD)
    site.stop()
    shutil.rmtree(site.data_dir)
    older.rename(site.data_dir)
    assert b"has an older state" in site.cli("serve", check=False).stderr
