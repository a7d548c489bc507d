# SPDX-License-Identifier: Apache-2.0
"""Domains, users, aliases: what the commands do, say and return."""

import imaplib
import poplib
import time

import pytest

from conftest import PASSWORD, USER

pytestmark = pytest.mark.asan


def test_domains(store):
    store.cli("token", "create", "first")  # creates the store
    assert store.lines("domain", "list") == []
    assert store.json("domain", "list") == []
    store.domain_add("example.org")
    store.domain_add("Example.NET")
    assert sorted(store.lines("domain", "list")) == ["example.net", "example.org"]
    assert sorted(item["domain"] for item in store.json("domain", "list")) == ["example.net", "example.org"]
    assert store.json("domain", "add", "EXAMPLE.org")["domain"] == "example.org" and len(store.lines("domain", "list")) == 2
    assert store.error("domain", "add", "not a domain") == (65, "invalid")
    store.cli("domain", "remove", "example.net")
    assert store.lines("domain", "list") == ["example.org"]
    assert store.error("domain", "remove", "example.net") == (67, "not found")


def test_a_domain_with_users_stays(store):
    store.add_alice()
    assert store.error("domain", "remove", "example.org") == (73, "conflict")
    store.user_remove(USER)
    store.cli("domain", "remove", "example.org")


def test_users(store):
    store.add_alice()
    store.domain_add("example.net")
    store.user_add("Bob@Example.Net", PASSWORD)
    assert sorted(store.lines("user", "list")) == [USER, "bob@example.net"]
    assert store.lines("user", "list", "example.net") == ["bob@example.net"]
    assert store.json("user", "list", "example.org") == [{"user": USER}]
    assert store.error("user", "list", "nowhere.example") == (67, "not found")
    password = PASSWORD.encode() + b"\n"
    assert store.error("user", "add", USER, "--password-stdin", stdin=password) == (73, "conflict")
    assert store.error("user", "add", "x@nowhere.example", "--password-stdin", stdin=password) == (67, "not found")
    assert store.error("user", "add", "no-address", "--password-stdin", stdin=password) == (65, "invalid")
    assert store.error("user", "remove", "nobody@example.org") == (67, "not found")
    store.user_remove(USER)
    assert store.lines("user", "list", "example.org") == []
    assert store.error("user", "verify", USER, "--password-stdin", stdin=password) == (67, "not found")


def test_passwords(store):
    store.add_alice()
    verify = ["user", "verify", USER, "--password-stdin"]
    assert store.code(*verify, stdin=PASSWORD.encode()) == 0
    assert store.code(*verify, stdin=PASSWORD.encode() + b"\r\nmore") == 0
    assert store.error(*verify, stdin=b"wrong\n") == (77, "denied")
    assert store.error(*verify, stdin=b"\n") == (65, "invalid")
    assert store.error(*verify, stdin=b"x" * 5000) == (65, "invalid")
    store.user_passwd(USER, "päss wörd")
    assert store.code(*verify, stdin=PASSWORD.encode()) == 77
    assert store.code(*verify, stdin="päss wörd\n".encode()) == 0
    assert store.error("user", "passwd", "nobody@example.org", "--password-stdin", stdin=b"x\n") == (67, "not found")


def test_a_new_password_holds_at_once(online):
    """A server remembers who logged in; a change makes it forget."""
    online.add_alice()

    def login(password):
        client = poplib.POP3(*online.address("pop3"), timeout=60)
        try:
            client.user(USER)
            client.pass_(password)
            client.quit()
            return True
        except poplib.error_proto:
            return False
        finally:
            client.close()

    assert login(PASSWORD)
    online.user_passwd(USER, "another one")
    assert not login(PASSWORD)
    assert login("another one")
    online.user_remove(USER)
    assert not login("another one")


def test_aliases(store):
    store.add_alice()
    store.alias_add("info@example.org", USER)
    store.alias_add("team@example.org", USER, "group")
    store.alias_add("@example.org", USER)
    assert sorted(store.lines("alias", "list")) == [
        f"@example.org\t{USER}\talias", f"info@example.org\t{USER}\talias", f"team@example.org\t{USER}\tgroup"]
    assert store.json("alias", "list", "team@example.org") == [
        {"address": "team@example.org", "target": USER, "type": "group"}]
    assert store.error("alias", "add", "info@example.org", USER) == (73, "conflict")
    assert store.error("alias", "add", "x@example.org", USER, "--type", "magic") == (65, "invalid")
    assert store.error("alias", "add", "x@example.org", "someone@elsewhere.example") == (77, "denied")
    store.cli("alias", "remove", "team@example.org", USER, "--type", "group")
    assert store.error("alias", "remove", "team@example.org", USER, "--type", "group") == (67, "not found")
    assert store.lines("alias", "list", "team@example.org") == []


@pytest.mark.parametrize("count", [3000])
def test_a_long_list_comes_whole(online, count):
    online.add_alice()
    wanted = sorted(f"address-{number:05}@example.org" for number in range(count))
    # One command each would take minutes: the admin socket takes one request after another.
    with online.admin() as admin:
        for address in wanted:
            admin.ask("alias add", {"address": address, "target": USER})
    assert sorted(item["address"] for item in online.json("alias", "list")) == wanted
    assert sorted(line.split("\t")[0] for line in online.lines("alias", "list")) == wanted


def test_a_new_password_logs_out(online):
    online.add_alice()
    client = imaplib.IMAP4(*online.address("imap"))
    client.login(USER, PASSWORD)
    online.user_passwd(USER, "another one")
    assert client.readline().startswith(b"* BYE")
    client.shutdown()


def test_whoever_is_removed_is_logged_out(online):
    """Or he would go on in the mail of the next who gets his name."""
    online.add_alice()
    online.deliver(b"Subject: tea\r\n\r\n", USER)
    client = imaplib.IMAP4(*online.address("imap"))
    client.login(USER, PASSWORD)
    client.select("INBOX")
    online.user_remove(USER)
    online.user_add(USER, "another one")
    online.deliver(b"Subject: for the next\r\n\r\n", USER)
    with pytest.raises((imaplib.IMAP4.abort, OSError)):
        for _ in range(20):
            client.noop()
            time.sleep(0.1)
    client.shutdown()


def test_the_long_list_has_every_user_of_many_pages(store, tmp_path):
    store.domain_add("example.org")
    users = [f"user{number:04}@example.org" for number in range(1100)]
    (tmp_path / "users").write_text("".join(f"{user}:{{SHA}}2jmj7l5rSw0yVb/vlWAYkK/YBwk=\n" for user in users))
    store.cli("user", "import", tmp_path / "users", "--format", "passwd")
    assert store.lines("user", "list", "--long") == [f"{user}\tactive\t0\t0\t" for user in users]
    assert store.error("user", "list", "--long", "nowhere.example") == (67, "not found")


@pytest.mark.parametrize(("target", "cause", "remedy"), [
    ("|/usr/bin/tickets", "delivery to a command", "route add"),
    ('"|/usr/bin/tickets --to a@example.org"', "delivery to a command", "route add"),
    ("/var/mail/archive", "delivery to a file", "route add"),
    (":include:/etc/list", ":include:", "list its addresses"),
])
def test_a_target_that_is_no_address_gets_the_reason_of_the_import(offline, target, cause, remedy):
    offline.add_alice()
    added = offline.cli("alias", "add", "list@example.org", target, check=False)
    message = added.stderr.decode()
    assert added.returncode == 65 and cause in message and remedy in message
    imported = offline.cli("alias", "import", "-", stdin=f"list@example.org: {target}\n".encode(), check=False)
    assert message[message.index(cause):].strip() in (imported.stdout + imported.stderr).decode()
    assert offline.json("alias", "list") == []


def test_an_address_may_start_like_a_file(offline):
    offline.add_alice()
    offline.cli("alias", "add", "/s=lee/@example.org", USER)
    offline.cli("alias", "add", "list@example.org", "/s=lee/@example.org")
    assert b"address has no domain" in offline.cli("alias", "add", "list@example.org", "lee", check=False).stderr
