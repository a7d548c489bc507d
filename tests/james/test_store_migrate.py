# SPDX-License-Identifier: Apache-2.0
"""`posthouse store migrate` out of a keyspace that James wrote."""

import contextlib
import email
import json
import urllib.parse
import uuid

import pytest
from shared_keyspace import DOMAIN, PASSWORD, JamesAccount, beside, new_name

from support.account import Account
from support.james import James, connect_imap
from support.managesieve import ManageSieve, literal
from support.process import until
from support.store_migration import letter, migrate, refusal, store

SCRIPT = b'require "fileinto";\r\nif header :is "subject" "filed" { fileinto "Work"; }'
FOLDERS = ["Work", "Entw&APw-rfe", "a:b:c"]
VACATION = {"enabled": True, "subject": "Away", "textBody": "Back soon"}
PERIOD = {"fromDate": "2020-01-01T00:00:00Z", "toDate": "2090-02-01T00:00:00Z"}
REGEX_MAPPING = f"/mappings/regex/old@{DOMAIN}/targets/"


def login(server, user):
    client = connect_imap(server)
    client.login(user, PASSWORD)
    return client


def imap_state(server, user):
    with login(server, user) as client:
        subscribed = {line.rpartition(b" ")[2].strip(b'"').decode() for line in client.lsub()[1]}
        client.select("INBOX", readonly=True)
        messages = [literal_part[1] for literal_part in client.uid("FETCH", "1:*", "(BODY.PEEK[])")[1][::2]]
        return subscribed, client.response("UIDVALIDITY")[1], client.uid("SEARCH", "FLAGGED")[1], messages


def fill(james, user):
    james.user_add(user, PASSWORD)
    JamesAccount(james, user, PASSWORD).deliver(letter("one"), letter("two", 200_000))
    with login(james, user) as client:
        for folder in FOLDERS:
            assert client.create(folder)[0] == client.subscribe(folder)[0] == "OK"
        client.select("INBOX")
        assert client.store("2", "+FLAGS", "\\Flagged")[0] == "OK"
    with ManageSieve(james.address("managesieve")) as client:
        assert client.authenticate(user, PASSWORD).startswith(b"OK")
        client.ok(b'PUTSCRIPT "main"', literal(SCRIPT))
        client.ok(b'PUTSCRIPT "spare"', literal(b"keep;"))
        client.ok(b'SETACTIVE "main"')
    james.admin("POST", f"/vacation/{user}", VACATION | PERIOD)
    james.admin("POST", REGEX_MAPPING + urllib.parse.quote(f".*:{user}", safe=""))


def settings(server, user):
    commands = [("vacation", "show", user), ("sieve", "list", user)]
    return [json.loads(server.cli("--json", *command).stdout) for command in commands]


@pytest.mark.long
def test_mail_subscriptions_scripts_and_vacations_leave_james(node, tmp_path):
    user = new_name()
    with contextlib.ExitStack() as stack, James(tmp_path, node, f"leave_{uuid.uuid4().hex[:8]}") as james:
        fill(james, user)
        wanted, uidls = imap_state(james, user), Account(james, user, PASSWORD).uidl()
        assert set(FOLDERS) <= wanted[0] and wanted[2] == [b"2"] and len(wanted[3]) == len(uidls) == 2
        james.stop()
        source, target = stack.enter_context(contextlib.closing(beside(james, pop3={"james_uidls": True}))), store(stack)
        wanted_settings = settings(source.start(), user)
        assert "Back soon" in str(wanted_settings[0]) and len(wanted_settings[1]) == 2

        first_pass = source.cli("store", "migrate", "--to", target.config_path, timeout=600)
        assert f"the mapping old@{DOMAIN} ".encode() in first_pass.stderr
        source.stop()
        assert f"the mapping old@{DOMAIN} " in refusal(source, target)
        james.start().admin("DELETE", REGEX_MAPPING + urllib.parse.quote(f".*:{user}", safe=""))
        james.stop()
        assert migrate(source, target, "--verify")["complete"]

        account = Account(target.start(), user, PASSWORD)
        assert imap_state(target, user) == wanted
        assert account.uidl() == uidls
        assert settings(target, user) == wanted_settings
        friend = Account(target, new_name(), PASSWORD)
        target.user_add(friend.user, PASSWORD)
        account.deliver(f"From: {friend.user}\r\nTo: {user}\r\nSubject: filed\r\n\r\nText.\r\n".encode(), sender=friend.user)
        assert email.message_from_bytes(until(friend.fetch)[0]).get_payload(decode=True) == b"Back soon"
        with login(target, user) as client:
            assert client.select("Work") == ("OK", [b"1"])
        target.cli("check", "--full")
