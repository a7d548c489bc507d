# SPDX-License-Identifier: Apache-2.0
"""The same trouble with the store, met by every protocol: each tells its client to come again, in its own words; the log names
the cause; and behind it all work as before, with nothing lost and nothing half done."""

import contextlib
import poplib
import smtplib

import pytest

from support import faults
from support.account import Account
from support.damage import place_of, rows
from support.imap import Client, Refused
from support.jmap import Jmap
from support.jmap import Refused as Unanswered

PASSWORD = "correct-horse-battery"
MESSAGES = [b"Subject: %d\r\n\r\ntext %d\r\n" % (number, number) for number in range(3)]
MAILBOXES = [b"Old", b"Plans", b"Work"]
NEW = b"Subject: new\r\n\r\ntext\r\n"
FULL = "452 4.3.1"
TROUBLE = "451 4.3.0"


@pytest.fixture
def server():
    one = faults.FaultyServer()
    one.config["listeners"].append({"protocol": "jmap", "address": "127.0.0.1:0", "tls": "none"})
    one.write_config()
    with one:
        one.domain_add("example.org")
        yield one


@pytest.fixture
def account(server):
    one = Account(server, "alice@example.org", PASSWORD)
    server.user_add(one.user, PASSWORD)
    one.deliver(*MESSAGES)
    with imap(one) as client:
        for name in MAILBOXES:
            client.command(b"CREATE " + name)
    return one


# ---- What each protocol says ----


def imap(account):
    return Client(account.server.address("imap"), account.user, PASSWORD)


def jmap(account):
    return Jmap(account.server.address("jmap", "none"), account.user, PASSWORD)


def told_by_smtp(account, protocol, tls):
    kind = smtplib.LMTP if protocol == "lmtp" else smtplib.SMTP
    with kind(*account.server.address(protocol, tls), local_hostname="client.example.net", timeout=60) as client:
        try:
            client.sendmail("sender@example.net", [account.user], NEW)
        except smtplib.SMTPDataError as error:
            return f"{error.smtp_code} {error.smtp_error.decode()}"
        except smtplib.SMTPRecipientsRefused as error:
            code, text = error.recipients[account.user]
            return f"{code} {text.decode()}"
    return "done"


def told_by_pop3(account, work):
    client = poplib.POP3(*account.server.address("pop3"), timeout=60)
    try:
        client.user(account.user)
        client.pass_(PASSWORD)
        work(client)
        client.quit()
        return "done"
    except poplib.error_proto as error:
        return error.args[0].decode()
    finally:
        client.close()


def told_by_imap(client, text):
    try:
        client.command(text)
        return "done"
    except Refused as error:
        return error.args[0].split(b" ", 1)[1].decode().rstrip()


def assert_told(told, wanted):
    """Of {who: what he was told}."""
    wrong = {who: text for who, text in told.items() if not text.startswith(wanted[who.split(" ")[0]])}
    assert not wrong, wrong


WRITES = {
    "APPEND": b"APPEND INBOX {%d+}\r\n%s" % (len(NEW), NEW),
    "STORE": b"STORE 1 +FLAGS (\\Flagged)",
    "COPY": b"COPY 1 Work",
    "MOVE": b"MOVE 1 Work",
    "CREATE": b"CREATE Other",
    "RENAME": b"RENAME Plans Play",
    "DELETE": b"DELETE Old",
    "SUBSCRIBE": b"SUBSCRIBE Work",
}


def write_by_all(account, client, web):
    told = {f"smtp by {protocol}": told_by_smtp(account, protocol, tls)
            for protocol, tls in [("smtp", "starttls"), ("lmtp", "none")]}
    told["pop3 QUIT"] = told_by_pop3(account, lambda session: session.dele(1))
    told |= {f"imap {name}": told_by_imap(client, text) for name, text in WRITES.items()}
    email = web.call("Email/query")["ids"][0]
    told["set Email"] = (web.call("Email/set", update={email: {"keywords/$flagged": True}}).get("notUpdated") or {}).get(
        email, {"type": "done"})["type"]
    told["set Mailbox"] = (web.call("Mailbox/set", create={"a": {"name": "Fresh"}}).get("notCreated") or {}).get(
        "a", {"type": "done"})["type"]
    response, _ = web.http("POST", f"/jmap/upload/{web.account}/", NEW, {"Content-Type": "message/rfc822"})
    told["upload"] = str(response.status)
    return told


def assert_untouched(account):
    account.assert_holds(*MESSAGES)
    with imap(account) as client:
        client.command(b'LIST "" "*"')
        assert sorted(line.words[4] for line in client.lines) == [b"INBOX", *MAILBOXES]
        client.select(b"INBOX")
        client.command(b"FETCH 1:* (FLAGS)")
        assert all(message.flags == frozenset() for message in client.mailbox.messages)


def assert_works(account):
    with imap(account) as client, jmap(account) as web:
        client.select(b"INBOX")
        assert set(write_by_all(account, client, web).values()) == {"done", "200"}


def reasons(server):
    return {line["reason"] for line in server.events("trouble")}


@pytest.mark.parametrize("kind, smtp, cause", [(faults.WRITE, FULL, "No space left on device"),
                                               (faults.READ_ONLY, TROUBLE, "Read-only file system")])
def test_nothing_can_be_written(server, account, kind, smtp, cause):
    with imap(account) as client, jmap(account) as web:
        client.select(b"INBOX")
        web.session()
        with server.fault(kind):
            told = write_by_all(account, client, web)
            assert_told(told, {"smtp": smtp, "pop3": "-ERR [SYS/TEMP]", "imap": "NO [UNAVAILABLE]", "set": "serverFail",
                               "upload": "503"})
            assert_untouched(account)
        protocols = {line["protocol"] for line in server.events("trouble")}
        assert protocols >= {"smtp", "lmtp", "pop3", "imap", "jmap"}, server.events("trouble")
        assert any(cause in reason for reason in reasons(server))
    assert_works(account)


def told_by_jmap(work):
    try:
        return work()
    except Unanswered as error:
        return error.args[0]


def read_by_jmap(web):
    """What it takes to show the oldest message: a listing, its text, and itself as a file."""
    listed = told_by_jmap(lambda: web.call("Email/query", sort=[{"property": "receivedAt"}])["ids"][0])
    told = {"jmap query": "done" if len(listed) == 36 else listed}
    if listed == "serverUnavailable":
        return told
    blob = told_by_jmap(lambda: web.call("Email/get", ids=[listed], properties=["blobId"])["list"][0]["blobId"])
    if listed in blob:
        told["download"] = {200: "done"}.get(status := web.download(blob)[0].status, str(status))
    else:
        told["jmap get"] = blob
    return told


def read_by_all(account):
    told = {"pop3 RETR": told_by_pop3(account, lambda session: session.retr(1))}
    try:
        with imap(account) as client:
            told["imap SELECT"] = told_by_imap(client, b"SELECT INBOX")
            if told["imap SELECT"] == "done":
                told["imap FETCH"] = told_by_imap(client, b"FETCH 1 (BODY.PEEK[])")
    except Refused as error:
        told["imap LOGIN"] = error.args[0].split(b" ", 1)[1].decode()
    with jmap(account) as web:
        if web.http("GET", "/.well-known/jmap")[0].status == 200:
            told |= read_by_jmap(web)
    return told


@pytest.mark.parametrize("is_torn", [False, True])
def test_a_segment_is_not_whole(server, account, is_torn):
    path, offset, _ = place_of(server, "headerContent", 0)
    whole = path.read_bytes()
    server.stop()
    if is_torn:
        path.write_bytes(whole[:offset + 8])
    else:
        path.unlink()
    server.start()
    told = read_by_all(account)
    assert told.pop("imap SELECT") == told.pop("jmap query") == "done", "listings need no content"
    assert_told(told, {"pop3": "-ERR [SYS/TEMP]", "imap": "NO [UNAVAILABLE]", "download": "503"})
    assert any("segment" in reason for reason in reasons(server))
    server.stop()
    path.write_bytes(whole)
    server.start()
    assert_untouched(account)
    assert_works(account)


@contextlib.contextmanager
def damaged_page(server, table):
    """The first page of TABLE, while the server is stopped."""
    server.stop()
    page = rows(server, "PRAGMA page_size")[0][0]
    root = rows(server, f"SELECT rootpage FROM sqlite_master WHERE name = '{table}'")[0][0]
    path = server.data_dir / "posthouse.db"
    whole = path.read_bytes()
    path.write_bytes(whole[:(root - 1) * page] + b"\xff" * page + whole[root * page:])
    yield
    path.write_bytes(whole)
    server.config_path.with_suffix(".yaml.store-id").unlink()  # accepts the older database


# What is told while the first page of a table is damaged; the rest is done as ever.
DAMAGED = {
    "messageIdTable": {"smtp DATA", "imap SELECT", "jmap query"},
    "messageSummary": {"smtp DATA", "jmap get"},
    "imapUidTable": {"smtp DATA", "pop3 RETR", "jmap get"},
    "pop3metadata": {"smtp DATA", "pop3 RETR"},
    "user": {"smtp DATA", "pop3 RETR", "imap LOGIN"},
}


@pytest.mark.parametrize("table", DAMAGED)
def test_a_page_of_the_database_is_damaged(server, account, table):
    """Who needs that page is told to come again, whoever does not is served."""
    with damaged_page(server, table):
        server.start()
        told = {"smtp DATA": told_by_smtp(account, "smtp", "starttls"), **read_by_all(account)}
        told = {who: text for who, text in told.items() if text != "done"}
        assert told.keys() == DAMAGED[table], told
        assert_told(told, {"smtp": "451 4.3.0", "pop3": "-ERR [SYS/TEMP]", "imap": ("NO [CORRUPTION]", "NO [UNAVAILABLE]"),
                           "jmap": "serverUnavailable"})
        assert any("malformed" in reason for reason in reasons(server))
        server.stop()
    server.start()
    assert_works(account)


def test_a_damaged_page_that_the_server_cannot_do_without(server, account):
    """It ends, and says why; whoever has mail for it finds nobody and comes again."""
    with damaged_page(server, "blobs"):
        with pytest.raises(AssertionError, match="ended with 74"):
            server.start()
        assert "malformed" in server.events("start-failed")[0]["reason"]
        server.process = None
    server.start()
    assert_works(account)
