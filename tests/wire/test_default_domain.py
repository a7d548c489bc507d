# SPDX-License-Identifier: Apache-2.0
"""`auth.default_domain` completes a login name without a domain, in every protocol and mechanism."""

import imaplib
import poplib
import smtplib

import pytest
from test_pop3_scram import Scram

from support.jmap import Jmap
from support.posthouse import Server

PASSWORD = "correct-horse-battery"
LISTENERS = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": "none"} for protocol in ["imap", "pop3", "submission", "jmap"]]


@pytest.fixture(scope="module")
def completing():
    with Server({"auth": {"default_domain": "Example.ORG", "failures_before_delay": 100}}, LISTENERS) as server:
        server.domain_add("example.org")
        server.domain_add("example.net")
        server.user_add("bob@example.org", PASSWORD)
        server.user_add("ann@example.net", PASSWORD)
        yield server


def imap(server):
    return imaplib.IMAP4(*server.address("imap", "none"), timeout=60)


@pytest.mark.asan
def test_every_protocol_completes_the_name(completing):
    with imap(completing) as client:
        assert client.login("Bob", PASSWORD)[0] == "OK"
    pop3 = poplib.POP3(*completing.address("pop3", "none"), timeout=60)
    pop3.user("bob")
    assert pop3.pass_(PASSWORD).startswith(b"+OK")
    pop3.quit()
    with smtplib.SMTP(*completing.address("submission", "none"), local_hostname="client.example", timeout=60) as smtp:
        smtp.login("bob", PASSWORD)
        assert smtp.mail("bob@example.org")[0] == 250
    with Jmap(completing.address("jmap", "none"), "bob", PASSWORD) as jmap:
        assert jmap.session()["username"] == "bob@example.org"


def test_scram_completes_the_name(completing):
    scram = Scram("bob", PASSWORD)
    steps = iter([lambda _: scram.first(), lambda challenge: scram.final(challenge.decode()), lambda _: ""])
    with imap(completing) as client:
        assert client.authenticate("SCRAM-SHA-256", lambda challenge: next(steps)(challenge))[0] == "OK"


def test_the_authorization_identity_may_have_the_domain(completing):
    with imap(completing) as client:
        with pytest.raises(imaplib.IMAP4.error):
            client.authenticate("PLAIN", lambda _: f"bob@example.net\0bob\0{PASSWORD}")
        assert client.authenticate("PLAIN", lambda _: f"bob@example.org\0bob\0{PASSWORD}")[0] == "OK"


def test_users_of_other_domains_need_the_full_name(completing):
    with imap(completing) as client:
        with pytest.raises(imaplib.IMAP4.error):
            client.login("ann", PASSWORD)
        assert client.login("ann@example.net", PASSWORD)[0] == "OK"


def test_an_invalid_domain_is_refused(completing):
    result = completing.cli("--set", "auth.default_domain=@example.org", "check-config", check=False)
    assert result.returncode != 0
    assert b"default_domain" in result.stderr + result.stdout
