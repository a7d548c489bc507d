# SPDX-License-Identifier: Apache-2.0
"""James describes mail that Posthouse stored as it describes its own, and the repairs complete older rows."""

import json

import pytest
from james_doctor import james_findings
from shared_keyspace import beside, new_user

from support.james import James, connect_imap

PROPERTIES = (
    "bodyOctets, textualLineCount, mediaType, subType, contentId, contentDescription, contentLocation, contentMd5, "
    "contentTransferEncoding, contentDispositionType, contentLanguage, contentTypeParameters, contentDispositionParameters"
)
TEXT = b"one\r\ntwo\r\n"
PARTS = (
    b"--b\r\nContent-Type: text/plain\r\n\r\nsee the file\r\n--b\r\nContent-Type: application/pdf\r\n"
    b'Content-Disposition: attachment; filename="a.pdf"\r\nContent-Transfer-Encoding: base64\r\n\r\nJVBERg==\r\n--b--\r\n'
)


def message(*fields, body=TEXT):
    return b"".join(field + b"\r\n" for field in (b"From: ann@example.net", b"Subject: shape", *fields)) + b"\r\n" + body


WITH_ATTACHMENT = message(b'Content-Type: multipart/mixed; boundary="b"', body=PARTS)
HTML = message(b"Content-Type: TEXT/Html; Charset=UTF-8; format=flowed", b"Content-Transfer-Encoding: Quoted-Printable")
SHAPES = [
    WITH_ATTACHMENT,
    HTML,
    message(),
    message(body=b""),
    message(body=b"a line of a long body\r\n" * 9000),
    message(b"Content-Type: message/rfc822", body=WITH_ATTACHMENT),
    message(b"Content-Type: multipart/mixed; charset=utf-8"),
    message(b"Content-Type: text; charset=utf-8"),
    message(b"Content-Type:", b"Content-Transfer-Encoding:", b"Content-Disposition:", b"Content-ID:", b"Content-Language:"),
    message(b"content-type : image/png;", b"Content-Type: text/html"),
    message(b'Content-Type: text/plain (a (nested) note);\r\n\tz = "a\\"b\\c;" ; flag; a=1; A=2; e=; =nameless; words=x  y'),
    message(b'Content-Type: application/pdf; name="=?utf-8?q?caf=C3=A9?=.pdf"; title*=utf-8\'\'%C3%A9; raw="\xc3\xa9"'),
    message(b'Content-Type: image/png; name="caf\xe9.png"', b"Content-Description: caf\xe9"),
    message(b"Content-Description: caf\xc3\xa9 =?utf-8?q?x?=\r\n  folded ", b"Content-ID: <1@example.net> (note)",
            b"Content-MD5: Q2hlY2s="),
    message(b"Content-Language: en-GB, (note) de,,fr", b"Content-Location: http://example.net/a\r\n b.html"),
    message(b'Content-Disposition: Attachment; FileName="a b.txt"; size=10'),
    message(b"Content-Disposition: attachment; filename*=iso-8859-1'fr'caf%E9+x.txt"),
    message(b'Content-Disposition: inline; filename*0="long"; filename*1="name.txt"'),
    message(b"Content-Disposition: attachment; filename*0*=utf-8''%C3%A9; filename*1*=%C3%A8.txt"),
    message(b'Content-Disposition: attachment; filename="=?utf-8?b?w6k=?= it\'s Ann\'s.txt"'),
    message(b"Content-Type: image/png; name=caf\xc3\xa9.png", b'Content-Disposition: attachment; filename="caf\xc3\xa9.png"'),
    message(b"Content-Disposition: attachment; filename*=unknown''%41"),
    message(body=b"bare\nline feeds\nand no last one"),
]


def login(account):
    client = connect_imap(account.server)
    client.login(account.user, account.password)
    return client


def append(account, folder, messages):
    with login(account) as client:
        assert client.create(folder)[0] == "OK"
        for one in messages:
            assert client.append(folder, None, None, one)[0] == "OK", (folder, one)


def structures(user, folder):
    """What James answers."""
    with login(user.on_james) as client:
        count = int(client.select(folder, readonly=True)[1][0])
        return [client.fetch(str(number), "(BODYSTRUCTURE)") for number in range(1, count + 1)]


class Tables:
    def __init__(self, session, james, user):
        self.session, self.keyspace, self.user = session, james.keyspace, user.name

    def run(self, text, *values):
        return list(self.session.execute(text.replace(" .", f" {self.keyspace}."), values))

    def listed(self, folder):
        [path] = self.run("SELECT mailboxId FROM .mailboxPathV3 WHERE namespace = '#private' AND user = %s AND mailboxName = %s",
                          self.user, folder)  # fmt: skip
        return self.run("SELECT messageId, mailboxId, uid FROM .messageIdTable WHERE mailboxId = %s", path.mailboxid)

    def properties(self, folder):
        rows = [self.run(f"SELECT {PROPERTIES} FROM .messageV3 WHERE messageId = %s", row.messageid)[0] for row in self.listed(folder)]
        return [{name: dict(value) if hasattr(value, "keys") else value for name, value in row._asdict().items()} for row in rows]


@pytest.fixture
def tables(session, james, user):
    return Tables(session, james, user)


def test_appended_mail_has_the_properties_that_james_writes(user, tables):
    append(user.on_james, "Theirs", SHAPES)
    append(user.on_posthouse, "Ours", SHAPES)
    pairs = zip(tables.properties("Ours"), tables.properties("Theirs"), strict=True)
    assert [(number, name, ours[name], theirs[name]) for number, (ours, theirs) in enumerate(pairs) for name in ours
            if ours[name] != theirs[name]] == []  # fmt: skip
    assert structures(user, "Ours") == structures(user, "Theirs")


def test_james_shows_the_attachments_of_delivered_and_copied_mail(user):
    append(user.on_james, "Theirs", SHAPES[:3])
    expected = structures(user, "Theirs")
    assert b"a.pdf" in expected[0][1][0]
    user.on_posthouse.deliver(*SHAPES[:3])
    assert structures(user, "INBOX") == expected
    with login(user.on_posthouse) as client:
        client.select("Theirs")
        assert client.copy("1:3", "Theirs")[0] == "OK"  # a second copy in one mailbox is a new message
    without_number = [answer[1][0].partition(b" ")[2] for answer in structures(user, "Theirs")]
    assert without_number[3:] == without_number[:3]


@pytest.mark.long
def test_check_repairs_rows_without_properties(tmp_path, node, session):
    with James(tmp_path, node, "properties") as james, beside(james) as posthouse:
        user = new_user(james, posthouse)
        tables = Tables(session, james, user)
        append(user.on_james, "Old", SHAPES)
        expected = tables.properties("Old"), structures(user, "Old")
        assert not any("MIME properties" in finding["what"] for finding in james_findings(posthouse))
        for row in tables.listed("Old"):
            tables.run(f"DELETE {PROPERTIES} FROM .messageV3 WHERE messageId = %s", row.messageid)
        assert b"a.pdf" not in structures(user, "Old")[0][1][0]
        assert any("MIME properties" in finding["what"] for finding in james_findings(posthouse))

        found = json.loads(posthouse.cli("--json", "check", "--repair", "--rate", "0", "--wait", "1", timeout=600).stdout)
        assert [item["state"] for item in found if item["kind"] == "mime-properties"] == ["repaired"] * len(SHAPES)
        assert (tables.properties("Old"), structures(user, "Old")) == expected
