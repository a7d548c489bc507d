# SPDX-License-Identifier: Apache-2.0
"""Search, previews, snippets and Sieve see the text that a reader sees. html5lib says what that is for HTML."""

import base64
import email
import glob
import pathlib
import random
import re

import html5lib
import pytest
from conftest import PASSWORD, SETTINGS, Store
from support.imap import Client
from support.jmap import Jmap
from support.messages import real_messages

pytestmark = pytest.mark.asan

HIDDEN = {"script", "style", "title", "iframe", "noembed", "noframes"}
FRAGMENTS = [
    *("<p>", "</p>", "<b>", "</b>", "<br/>", "<div class=a>", "</div >", "<a href='x>y'>", '<p a="1"">', "<p a=b'c>", '<i "x">'),
    *("<p a = 'b' c>", "<p/a=/>", "<p =>", "<a\n", ">", "<", "</", "</>", "</ x>", "<?x", "<!", "<!x>", "<!DOCTYPE html>"),
    *("<![CDATA[", "]]>", "<!--", "-->", "--!>", "<!-->", "<!--->", "-", "<![endif]-->", "<!--[if mso]>", "'", '"', "=", " ", "\r\n"),
    *("<script>", "</script>", "</script x>", "</scripts>", "<style>", "</STYLE>", "<title>", "</title>", "<xmp>", "</xmp>"),
    *("<textarea>", "</textarea>", "<iframe>", "</iframe>", "<noscript>", "</noscript>", "<noframes>", "</noframes>"),
    *("&", "&amp", "&amp;", "&notit;", "&notin;", "&uuml", "&Afr;", "&nGt;", "&#", "&#x", "&#65", "&#x41;", "&#150;", "&#xD800;", ";", "é"),
]  # fmt: skip


@pytest.fixture(scope="module")
def site():
    store = Store(settings=SETTINGS | {"auth": SETTINGS["auth"] | {"plaintext_networks": ["127.0.0.0/8"]}})
    store.config["listeners"].append({"protocol": "jmap", "address": "127.0.0.1:0", "tls": "none"})
    store.write_config()
    with store:
        store.domain_add("example.org")
        yield store


class Reader:
    """One user, by IMAP and by JMAP."""

    def __init__(self, site, user):
        site.user_add(user, PASSWORD)
        self.site, self.user = site, user
        self.imap = Client(site.address("imap"), user, PASSWORD)
        self.jmap = Jmap(site.address("jmap", "none"), user, PASSWORD)
        self.imap.select(b"INBOX")

    def add(self, message):
        return self.imap.append(b"INBOX", message)

    def search(self, text):
        wanted = text.encode()
        return self.imap.search(b"UID SEARCH CHARSET UTF-8 TEXT {%d+}\r\n%s" % (len(wanted), wanted))

    def finds(self, text):
        """Whether the only message is found. All three searches must agree."""
        by_jmap = self.jmap.call("Email/query", filter={"text": f'"{text}"'})["ids"]
        by_command = self.site.cli("search", "--user", self.user, "--text", text, "--json", check=False).stdout
        assert bool(self.search(text)) == bool(by_jmap) == (b'"mailbox"' in by_command), text
        return bool(by_jmap)

    def previews(self):
        self.imap.command(b"UID FETCH 1:* (PREVIEW)")
        return [items[b"PREVIEW"].decode() for _, items in self.imap.fetched]

    def snippet(self, text):
        ids = self.jmap.call("Email/query")["ids"]
        return self.jmap.call("SearchSnippet/get", filter={"text": text}, emailIds=ids)["list"][0]


@pytest.fixture
def reader(site, request):
    made = Reader(site, f"u{abs(hash(request.node.name))}@example.org")
    with made.imap, made.jmap:
        yield made


def part(text, media_type="text/html", more=""):
    content = text if isinstance(text, bytes) else text.encode()
    header = f"Content-Type: {media_type}; charset=utf-8\r\n{more}Content-Transfer-Encoding: base64\r\n\r\n"
    return header.encode() + base64.encodebytes(content).replace(b"\n", b"\r\n")


def multipart(*parts, subtype="mixed"):
    content = b"".join(b"--b\r\n%s\r\n" % one for one in parts)
    return b"Content-Type: multipart/%s; boundary=b\r\n\r\n%s--b--\r\n" % (subtype.encode(), content)


def shown(html):
    """Returns the text nodes that a browser shows."""

    def walk(element):
        if isinstance(element.tag, str) and element.tag not in HIDDEN:
            yield element.text or ""
            for child in element:
                yield from walk(child)
                yield child.tail or ""

    return list(walk(html5lib.parse(html, namespaceHTMLElements=False)))


def test_generated_html_reads_as_in_html5lib(reader):
    generator = random.Random(65)
    documents = ["".join(generator.choice([generator.choice(FRAGMENTS)] * 3 + [f"w{n}"]) for n in range(14)) for _ in range(1500)]
    for document in documents:
        reader.add(part("<body>x" + document))
    for document, preview in zip(documents, reader.previews(), strict=True):
        expected = re.sub(r"\s", "", "".join(shown("<body>x" + document)))
        found = preview.replace(" ", "")
        assert found == expected, document


def test_real_html_is_found(reader):
    pages = [pathlib.Path(path).read_text(errors="replace") for path in glob.glob("/usr/lib/python3.*/test/*.html")]
    for message in map(email.message_from_bytes, real_messages().values()):
        pages += [one.get_payload(decode=True).decode("latin-1") for one in message.walk() if one.get_content_type() == "text/html"]
    assert len(pages) >= 2
    for page in pages:
        uid = reader.add(part(page))
        for text in {" ".join(node.split()[:12]) for node in shown(page)} - {""}:
            assert uid in reader.search(text), text


INNER = b"From: ann@example.net\nSubject: =?utf-8?q?Gr=C3=BC=C3=9Fe?=\n\nmarzipan\n"
REPORT = b"Content-Type: message/delivery-status\r\n\r\nFinal-Recipient: rfc822; gone@example.net\r\n"


@pytest.mark.parametrize(
    ("message", "found", "not_found"),
    [
        (part('<td width="5"">Big discount</td><!-- note --><p title="tip">'), ["big discount"], ["note", "tip", "width"]),
        (part("<p>the annual\r\n   <b>re</b>port</p>"), ["annual report"], ["annualreport"]),
        (part('<a href="https://pay.phish.example/?a=1&amp;b=2">Pay</a>'), ["pay.phish.example/?a=1&b=2"], ["href"]),
        (part("Jérôme Dvořák O’Brien ΟΔΟΣ", "text/plain"), ["jerome dvorak", "O'Brien", "οδός"], ["jeromeo"]),
        (part("Donau \r\ndampfer 東京\r\n都", "text/plain; format=flowed; delsp=yes"), ["Donaudampfer", "東京都"], ["Donau dampfer"]),
        (part("dis&shy;co&zwnj;unt"), ["discount"], ["shy"]),
        (b'Content-Type: text/html\r\n\r\n<meta charset="windows-1251">\xef\xf0\xe8\xe2\xe5\xf2', ["привет"], ["meta"]),
        (multipart(part(INNER, "message/rfc822")), ["marzipan", "grüße"], ["bWFy"]),
        (multipart(part(part(INNER, "message/global"), "application/octet-stream; name=a.eml")), ["marzipan"], ["bWFy"]),
        (multipart(REPORT, subtype="report"), ["gone@example.net"], ["here@example.net"]),
        (b"From: ed@xn--mller-kva.example\r\n\r\nHi\r\n", ["ed@müller.example"], ["al@müller.example"]),
    ],
    ids="stray-quote wrapped link accents flowed joiners meta attached attached-twice report domain".split(),
)
def test_search(reader, message, found, not_found):
    reader.add(message)
    assert [text for text in found + not_found if reader.finds(text)] == found


def test_a_preview_is_the_first_text(reader):
    reader.add(part("<style>" + "p { margin: 0 }\n" * 5000 + "</style><p>Hello Bo"))
    reader.add(multipart(part(" \r\n", "text/plain"), part("BEGIN:VCALENDAR", "text/calendar"), part("<p>Lunch?"), subtype="alternative"))
    assert reader.previews() == ["Hello Bo", "Lunch?"]
    ids = reader.jmap.call("Email/query")["ids"]
    assert {one["preview"] for one in reader.jmap.call("Email/get", ids=ids, properties=["preview"])["list"]} == {"Hello Bo", "Lunch?"}


def test_a_snippet_marks_visible_text(reader):
    html = "<p style='margin:0'>" + "filler " * 9000 + "At the CAFÉ &amp; by\r\n Friday</p>" + "<p>é" * 500
    reader.add(b"Subject: =?utf-8?q?Caf=C3=A9_<3?=\r\n" + part(html))
    snippet = reader.snippet('cafe "by friday"')
    assert snippet["subject"] == "<mark>Café</mark> &lt;3"
    assert snippet["preview"].startswith("filler ") and len(snippet["preview"].encode()) <= 255
    assert "At the <mark>CAFÉ</mark> &amp; <mark>by Friday</mark> é é" in snippet["preview"]


def test_sieve_matches_a_wrapped_phrase(reader):
    script = b'require ["body", "fileinto", "mailbox"]; if body :text :contains "annual report" { fileinto :create "Found"; }'
    reader.site.cli("sieve", "put", reader.user, "rules", "--activate", stdin=script)
    for message in (part('<td a="1"">annual\r\n<b>report'), part("an\u00adnual\r\nreport", "text/plain"), part("<!-- annual report -->")):
        reader.site.deliver(b"From: ann@example.net\r\n" + message, reader.user)
    reader.imap.select(b"Found")
    assert reader.imap.search(b"SEARCH ALL") == [1, 2]
