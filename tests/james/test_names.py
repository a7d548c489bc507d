# SPDX-License-Identifier: Apache-2.0
"""Subscriptions, passwords, login names and mailbox names are the same through James and through Posthouse."""

import base64
import hashlib
import imaplib
import poplib
import smtplib
import unicodedata
import uuid

import pytest
from james_doctor import james_findings
from shared_keyspace import DOMAIN, PASSWORD, JamesAccount, beside, new_name, new_user

from support.account import Account
from support.james import James, connect_imap

MESSAGE = b"From: ann@example.net\r\nSubject: names\r\n\r\nbody\r\n"
# SASLprep changes the first three, and prohibits the last, which mixes writing directions.
PASSWORDS = ["\u00b5sec-password", "m\u00b2\u00bd-password", "cafe\u0301-password", "\u05d0-password-\U0001f600"]


def login(server, name, password=PASSWORD):
    """Uses PLAIN, the only way in which James takes a password that is not ASCII."""
    client = connect_imap(server)
    try:
        client.authenticate("PLAIN", lambda _: f"\0{name}\0{password}".encode())
    except imaplib.IMAP4.error:
        client.shutdown()
        raise
    return client


def accepts(server, name, password=PASSWORD):
    try:
        login(server, name, password).logout()
    except imaplib.IMAP4.abort:
        raise
    except imaplib.IMAP4.error:
        return False
    return True


def names(response):
    assert response[0] == "OK"
    return sorted(line.decode().split(' "." ', 1)[1].strip('"') for line in response[1] if line)


def rows(session, james, name):
    return {row.mailbox for row in session.execute(f"SELECT mailbox FROM {james.keyspace}.subscription WHERE user = %s", [name])}


def add_row(session, james, name, mailbox):
    session.execute(f"INSERT INTO {james.keyspace}.subscription (user, mailbox) VALUES (%s, %s)", [name, mailbox])


@pytest.mark.parametrize("james_writes", [True, False])
def test_subscriptions_are_the_same_on_both(james, posthouse, session, user, james_writes):
    folders = ["Work", "Work.Old", "Entw&APw-rfe", "a:b:c"]
    first, second = (james, posthouse) if james_writes else (posthouse, james)
    with login(first, user.name) as writer, login(second, user.name) as reader:
        for folder in folders:
            assert writer.create(folder)[0] == writer.subscribe(folder)[0] == "OK"
        assert names(reader.lsub()) == names(writer.lsub())
        assert set(folders) <= set(names(reader.lsub()))
        assert f"#private:{user.name}:Entw\u00fcrfe" in rows(session, james, user.name)
        assert reader.unsubscribe("a:b:c")[0] == "OK"
        assert "a:b:c" not in names(writer.lsub())


def test_plain_subscription_rows_are_read_and_removed(james, posthouse, session, user):
    for row in ["Plain", "Both", f"#private:{user.name}:Both", "#private.Given"]:
        add_row(session, james, user.name, row)
    with login(posthouse, user.name) as client:
        assert names(client.lsub()) == ["#private.Given", "Both", "Plain"]
        for name in names(client.lsub()):
            assert client.unsubscribe(name)[0] == "OK"
    assert rows(session, james, user.name) == set()


@pytest.mark.parametrize("password", PASSWORDS)
def test_a_password_is_verified_as_sent(james, posthouse, password):
    name = new_user(james, posthouse, password).name
    assert accepts(james, name, password)
    assert accepts(posthouse, name, password)
    other = unicodedata.normalize("NFKC", password).removesuffix("\U0001f600")
    assert not accepts(james, name, other)
    assert not accepts(posthouse, name, other)


def test_every_protocol_takes_the_password_as_sent(james, posthouse):
    password = PASSWORDS[0]
    name = new_user(james, posthouse, password).name
    with connect_imap(posthouse) as imap:
        imap.literal = password.encode()
        assert imap.xatom("LOGIN", name)[0] == "OK"
    pop3 = poplib.POP3(*posthouse.address("pop3"), timeout=120)
    pop3.user(name)
    assert pop3.pass_(password).startswith(b"+OK")
    pop3.quit()
    with smtplib.SMTP(*posthouse.address("submission"), local_hostname="client.example", timeout=120) as smtp:
        smtp.ehlo()
        assert smtp.docmd("AUTH", "LOGIN " + smtplib.encode_base64(name.encode(), eol=""))[0] == 334
        assert smtp.docmd(smtplib.encode_base64(password.encode(), eol=""))[0] == 235


def test_a_password_set_by_posthouse_works_in_james(james, posthouse):
    name = new_name()
    posthouse.user_add(name, PASSWORDS[1])
    assert accepts(james, name, PASSWORDS[1])
    posthouse.user_passwd(name, PASSWORDS[3])
    assert accepts(james, name, PASSWORDS[3])
    assert accepts(posthouse, name, PASSWORDS[3])


def test_a_hash_of_the_prepared_password_still_verifies(james, posthouse):
    """Release 0.1.0 stored these."""
    name = new_user(james, posthouse, unicodedata.normalize("NFKC", PASSWORDS[0])).name
    assert accepts(posthouse, name, PASSWORDS[0])


def test_a_login_without_a_domain_needs_only_one_such_user(james, posthouse):
    domain = f"names-{uuid.uuid4().hex[:8]}.example"
    unique, ambiguous = (new_user(james, posthouse).name.split("@")[0] for _ in range(2))
    james.domain_add(domain)
    try:
        james.user_add(f"{ambiguous}@{domain}", PASSWORD)
        assert accepts(posthouse, unique.upper())
        assert not accepts(posthouse, unique, "wrong")
        assert not accepts(posthouse, ambiguous)
        with beside(james, auth={"default_domain": DOMAIN}) as server:
            assert accepts(server, ambiguous)
    finally:
        james.admin("DELETE", f"/users/{ambiguous}@{domain}")
        james.admin("DELETE", f"/domains/{domain}")


def test_private_names(james, posthouse, user):
    with login(james, user.name) as on_james, login(posthouse, user.name) as client:
        assert on_james.create("#private.Work")[0] == client.create("#private.Play")[0] == "OK"
        assert {"Work", "Play"} <= set(names(on_james.list()))
        assert client.append("#private.Work", None, None, MESSAGE)[0] == "OK"
        assert client.select(f"#private.{user.name}.Work") == client.select("#private.Work") == ("OK", [b"1"])
        assert client.copy("1", "#private.inbox")[0] == "OK"
        assert client.rename("#private.Play", "#private.Games")[0] == client.subscribe("#private.Games")[0] == "OK"
        assert names(client.list("#private.", "G%")) == names(client.lsub('""', "#private.G*")) == ["#private.Games"]
        assert names(client.list()) == names(on_james.list())
        assert "Games" in names(on_james.lsub())
        assert on_james.select("INBOX") == ("OK", [b"1"])


def test_user_names(james, posthouse, session, user):
    key = uuid.uuid4().hex[:8]
    owner, shown = f"ann.lee_{key}@{DOMAIN}", f"#user.ann__lee_-{key}"
    james.user_add(owner, PASSWORD)
    with login(james, owner) as on_james:
        assert on_james.create("Team")[0] == on_james.create("Secret")[0] == "OK"
        assert on_james.append("Team", None, None, MESSAGE)[0] == on_james.setacl("Team", user.name, "lr")[0] == "OK"
    with login(posthouse, user.name) as client:
        assert names(client.list('""', "#user.*")) == [shown, f"{shown}.Team"]
        assert client.select(f"{shown}.Team", readonly=True) == ("OK", [b"1"])
        assert client.select(f"{shown}@example__org.Team", readonly=True) == ("OK", [b"1"])
        assert client.select(f"{shown}.Secret", readonly=True)[0] == "NO"
        assert client.subscribe(f"{shown}.Team")[0] == "OK"
        assert rows(session, james, user.name) == {f"#private:{owner}:Team"}
        assert names(client.lsub()) == [f"Other Users.ann_lee=5F{key}@example_org.Team"]


def test_doctor_names_users_who_cannot_log_in(james, posthouse, session):
    key = uuid.uuid4().hex[:8]
    users = {f"old-{key}@{DOMAIN}": "MD2/plain", f"two..dots-{key}@{DOMAIN}": "SHA-512/plain", f"bare-{key}": "SHA-512/plain"}
    try:
        for row in users.items():
            session.execute(f"INSERT INTO {james.keyspace}.user (name, algorithm, passwd) VALUES (%s, %s, 'AAAA')", row)
        found = [finding["what"] for finding in james_findings(posthouse)]
    finally:
        for name in users:
            session.execute(f"DELETE FROM {james.keyspace}.user WHERE name = %s", [name])
    for name, cause in zip(users, ["unsupported algorithm", "canonical form", "without a domain"], strict=True):
        assert any(name in what and cause in what for what in found), found


def test_a_user_row_without_a_domain(james, posthouse, session):
    """The row is as James without virtual hosting writes it. The long test below runs such a James."""
    bob, ann = (f"{name}-{uuid.uuid4().hex[:8]}" for name in ["bob", "ann"])
    hashed = base64.encodebytes(hashlib.sha256(PASSWORD.encode()).digest()).decode().strip() + "\r\n"
    try:
        for name in [bob, ann]:
            session.execute(f"INSERT INTO {james.keyspace}.user (name, realname, algorithm, passwd) VALUES (%s, %s, 'SHA-256/plain', %s)",
                            [name, name, hashed])  # fmt: skip
        Account(posthouse, f"{bob}+tag@{DOMAIN}", PASSWORD).deliver(MESSAGE)
        with smtplib.SMTP(*posthouse.address("submission"), local_hostname="client.example", timeout=120) as smtp:
            smtp.login(ann, PASSWORD)
            with pytest.raises((smtplib.SMTPSenderRefused, smtplib.SMTPRecipientsRefused)):
                smtp.sendmail(f"{bob}@{DOMAIN}", [f"{ann}@{DOMAIN}"], MESSAGE)
            smtp.sendmail(f"{ann}@{DOMAIN}", [f"{bob}@{DOMAIN}"], MESSAGE.replace(b"ann@example.net", f"{ann}@{DOMAIN}".encode()))
        posthouse.user_passwd(bob, "another-password")
        for server in [posthouse, james]:
            with login(server, bob, "another-password") as client:
                assert client.select("INBOX") == ("OK", [b"2"])
        assert posthouse.cli("user", "add", f"{bob}@{DOMAIN}", "--password-stdin", stdin=PASSWORD.encode(), check=False).returncode != 0
        posthouse.cli("user", "remove", bob, "--yes")
        assert not accepts(posthouse, bob, "another-password")
    finally:
        for name in [bob, ann]:
            session.execute(f"DELETE FROM {james.keyspace}.user WHERE name = %s", [name])


@pytest.mark.long
def test_james_without_virtual_hosting(node, tmp_path):
    with James(tmp_path, node, "no_virtual_hosting_" + uuid.uuid4().hex[:6], virtual_hosting=False) as james, beside(james) as posthouse:
        for name in ["bob", "ann"]:
            james.user_add(name, PASSWORD)
        JamesAccount(james, f"bob@{DOMAIN}", PASSWORD).deliver(MESSAGE)
        Account(posthouse, f"bob@{DOMAIN}", PASSWORD).deliver(MESSAGE)
        with smtplib.SMTP(*posthouse.address("submission"), local_hostname="client.example", timeout=120) as smtp:
            smtp.login("ann", PASSWORD)
            smtp.sendmail(f"ann@{DOMAIN}", [f"bob@{DOMAIN}"], MESSAGE.replace(b"example.net", DOMAIN.encode()))
        posthouse.user_passwd("bob", "another-password")
        for server in [posthouse, james]:
            with login(server, "bob", "another-password") as client:
                assert client.select("INBOX") == ("OK", [b"3"])
        with login(james, "bob", "another-password") as client:
            assert client.setacl("INBOX", "ann", "lr")[0] == client.subscribe("INBOX")[0] == "OK"
            subscribed = names(client.lsub())
        with login(posthouse, "bob", "another-password") as client:
            assert names(client.lsub()) == subscribed != []
        with login(posthouse, "ann") as client:
            assert client.select("#user.bob.INBOX", readonly=True) == ("OK", [b"3"])
        assert posthouse.cli("user", "add", f"bob@{DOMAIN}", "--password-stdin", stdin=PASSWORD.encode(), check=False).returncode != 0
