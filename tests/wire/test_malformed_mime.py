# SPDX-License-Identifier: Apache-2.0
"""Common MIME faults give the same, readable result in IMAP and JMAP."""

import pytest
from conftest import PASSWORD
from maildrops import deliver

from support.imap import Client

pytestmark = pytest.mark.asan


@pytest.fixture
def show(servers, user, jmap):
    """Delivers messages. Returns their JMAP objects in order, and an IMAP client that has INBOX selected."""
    server = servers("jmap")
    with Client(server.listener_address("imap-plain"), user, PASSWORD) as client:

        def run(*messages):
            deliver(server, user, *(b"X-Order: %d\r\n" % at + message for at, message in enumerate(messages)))
            client.select(b"INBOX")
            properties = ["header:X-Order", "subject", "from", "preview", "attachments", "textBody", "bodyValues"]
            emails = jmap.call("Email/get", ids=jmap.call("Email/query")["ids"], properties=properties, fetchTextBodyValues=True)
            return sorted(emails["list"], key=lambda email: int(email["header:X-Order"])), client

        yield run


def fetch(client, number, item):
    client.command(b"FETCH %d (%s)" % (number, item))
    return next(value for name, value in client.fetched[-1][1].items() if name.startswith(item[:4]))


def search(client, key, text):
    return client.search(b"SEARCH CHARSET UTF-8 %s {%d+}\r\n%s" % (key, len(text.encode()), text.encode()))


def text_of(email):
    return email["bodyValues"][email["textBody"][0]["partId"]]["value"]


def mixed(header, *parts):
    body = b"".join(b"--x\r\n%s\r\n" % part for part in parts) + b"--x--\r\n"
    return header + b"Content-Type: multipart/mixed; boundary=x\r\n\r\n" + body


def test_noise_in_the_transfer_encoding(show):
    bodies = dict.fromkeys([b"base64;", b'"Base64"', b"base64; charset=utf-8", b"BASE-64 encoded", b"(a) base64, base64"], b"dG9uZXI=")
    bodies |= {b"quoted_printable": b"to=6Eer", b"Quoted Printable;": b"to=6Eer", b"8-bits": b"toner"}
    emails, client = show(*(mixed(b"", b"Content-Transfer-Encoding: %s\r\n\r\n%s" % pair) for pair in bodies.items()))
    for number, email in enumerate(emails, 1):
        assert (text_of(email), email["preview"], fetch(client, number, b"BINARY.PEEK[1]")) == ("toner", "toner", b"toner")
    assert fetch(client, 1, b"BODYSTRUCTURE")[0][5] == b"base64"
    assert len(search(client, b"BODY", "toner")) == len(bodies)


def test_windows_characters_in_japanese_text(show):
    emails, client = show(
        b"Content-Type: text/plain; charset=iso-2022-jp\r\n\r\n\x1b$B-j|bF|K\\)!F|K\\\x1b(B\r\n",
        b"Content-Type: text/plain; charset=euc-jp\r\n\r\n\xad\xea\xfc\xe2\xc6\xfc\xcb\xdc\xa9\xa1\xc6\xfc\xcb\xdc\r\n")
    assert [text_of(email) for email in emails] == ["㈱髙日本\ufffd日本\n"] * 2
    assert len(search(client, b"BODY", "髙日本")) == 2


def test_unquoted_file_names(show):
    names = {
        b"Minutes of May.pdf": "Minutes of May.pdf",
        b"Scan (2).pdf; size=1": "Scan (2).pdf",
        b"a\r\n b.pdf size=1": "a b.pdf",
        b"a.pdf (a comment)": "a.pdf",
    }
    [email], client = show(mixed(b"", *(b"Content-Disposition: attachment; filename=%s\r\n\r\nx" % name for name in names)))
    assert [part["name"] for part in email["attachments"]] == list(names.values())
    assert fetch(client, 1, b"BODYSTRUCTURE")[0][9][1] == [b"filename", b"Minutes of May.pdf"]


def test_multipart_without_parts(show):
    inner = b"Content-Type: multipart/alternative; boundary=y\r\n\r\nPaper jam"
    emails, client = show(inner + b"\r\n", b"Content-Type: multipart/mixed\r\n\r\nPaper jam\r\n", mixed(b"", inner))
    assert [(text_of(email).strip(), email["preview"]) for email in emails] == [("Paper jam", "Paper jam")] * 3
    assert fetch(client, 1, b"BODY.PEEK[1]") == b"Paper jam\r\n"
    assert len(search(client, b"BODY", "jam")) == 3


def test_specials_in_an_encoded_name(show):
    [email], client = show(b"From: =?utf-8?Q?L=C3=B3pez,_Eva_(HR);_a:?= <eva@example.net>, =?x?q?a?=@example.net\r\n\r\n")
    assert email["from"] == [{"name": "López, Eva (HR); a:", "email": "eva@example.net"}, {"name": None, "email": "=?x?q?a?=@example.net"}]
    assert len(fetch(client, 1, b"ENVELOPE")[2]) == 2


def test_raw_headers_in_the_declared_charset(show, jmap):
    def raw(charset, text):
        return f"Subject: {text}\r\nFrom: {text} <a@example.net>\r\nX-Note: {text}\r\n".encode(charset)

    def typed(charset):
        return f"Content-Type: text/plain; charset={charset}\r\n\r\nx\r\n".encode()

    texts = ["Яблоко", "Арбуз", "ソ表", "Вишня"]
    attachment = "Content-Disposition: attachment; filename=Счёт 1.txt\r\n\r\nx".encode("cp1251")
    emails, client = show(
        raw("koi8-r", texts[0]) + typed("koi8-r"),
        mixed(raw("cp1251", texts[1]), typed("windows-1251"), attachment),
        raw("cp932", texts[2]) + typed("shift_jis"),
        raw("utf-8", texts[3]) + typed("koi8-r"))
    for number, (email, text) in enumerate(zip(emails, texts, strict=True), 1):
        assert (email["subject"], email["from"][0]["name"]) == (text, text)
        assert fetch(client, number, b"ENVELOPE")[1] == text.encode()
        assert [search(client, key, text) for key in (b"SUBJECT", b"TEXT", b"HEADER X-Note")] == [[number]] * 3
        assert jmap.call("Email/query", filter={"subject": text})["ids"] == [email["id"]]
    assert emails[1]["attachments"][0]["name"] == "Счёт 1.txt"
