# SPDX-License-Identifier: Apache-2.0
"""Messages, blobs and mailbox names in their less usual spellings, by JMAP and IMAP."""

import base64
import email
import unicodedata

import pytest
from conftest import PASSWORD
from support.imap import Client, Refused
from support.jmap import CORE, MAIL

pytestmark = pytest.mark.asan

INNER = b"From: ann@example.net\nTo: bo@example.org\nSubject: Inner\n\nmarzipan\n"
COMPOSED, DECOMPOSED = "Café", unicodedata.normalize("NFD", "Café")


@pytest.fixture
def imap(servers, user):
    with Client(servers("jmap").listener_address("imap"), user, PASSWORD) as client:
        yield client


def inbox(jmap):
    return {jmap.call("Mailbox/query", filter={"role": "inbox"})["ids"][0]: True}


def emails(jmap, *properties, **options):
    return jmap.call("Email/get", ids=jmap.call("Email/query")["ids"], properties=list(properties), **options)["list"]


def only_email(jmap, *properties, **options):
    [found] = emails(jmap, *properties, **options)
    return found


def parsed_text(jmap, blob):
    parsed = jmap.call("Email/parse", blobIds=[blob], properties=["subject", "textBody"])["parsed"][blob]
    return parsed["subject"], jmap.download(parsed["textBody"][0]["blobId"])[1]


def names(jmap):
    return {box["id"]: box["name"] for box in jmap.call("Mailbox/get")["list"]}


def create(jmap, *wanted):
    return [jmap.call("Mailbox/set", create={"m": {"name": name}})["created"]["m"]["id"] for name in wanted]


@pytest.mark.parametrize(
    "file",
    [INNER, INNER.replace(b"\n", b"\r"), INNER.decode().encode("utf-16"), b"\xef\xbb\xbfFrom ann Mon Jan  1 00:00:00 2024\n" + INNER],
)
def test_a_saved_file_is_parsed_and_imported(jmap, file):
    blob = jmap.upload(file)
    assert parsed_text(jmap, blob) == ("Inner", b"marzipan\r\n")
    created = jmap.call("Email/import", emails={"e": {"blobId": blob, "mailboxIds": inbox(jmap)}})["created"]["e"]
    assert jmap.download(created["blobId"])[1] == INNER.replace(b"\n", b"\r\n")


def test_an_attached_message_in_base64(jmap, imap):
    header = b"Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\ntext\r\n--b\r\nContent-Type: message/rfc822\r\n"
    imap.append(b"INBOX", header + b"Content-Transfer-Encoding: base64\r\n\r\n" + base64.b64encode(INNER) + b"\r\n--b--\r\n")
    [attachment] = only_email(jmap, "attachments")["attachments"]
    assert (jmap.download(attachment["blobId"])[1], attachment["size"]) == (INNER, len(INNER))
    assert parsed_text(jmap, attachment["blobId"]) == ("Inner", b"marzipan\r\n")
    imap.select(b"INBOX")
    imap.command(b"FETCH 1 BINARY.PEEK[2]")
    assert imap.fetched[0][1][b"BINARY[2]"] == INNER


def test_an_import_is_dated_by_its_last_received_field(jmap):
    trace = b"Received: by b; Tue, 3 Mar 2020 11:00:00 +0100\r\nReceived: by a; Mon, 2 Mar 2020 10:00:00 +0000\r\n"
    jmap.call("Email/import", emails={"e": {"blobId": jmap.upload(trace + INNER), "mailboxIds": inbox(jmap)}})
    assert only_email(jmap, "receivedAt")["receivedAt"] == "2020-03-03T10:00:00Z"


def test_a_creation_id_names_a_blob_in_every_method(jmap):
    calls = [
        ("Blob/upload", {"create": {"b": {"data": [{"data:asText": INNER.decode()}]}}}),
        ("Email/import", {"emails": {"e": {"blobId": "#b", "mailboxIds": inbox(jmap)}}}),
        ("Email/set", {"create": {"f": {"mailboxIds": inbox(jmap), "attachments": [{"blobId": "#b"}]}}}),
        ("Email/parse", {"blobIds": ["#b", "#unknown"], "properties": ["subject"]}),
    ]
    listed = [[name, {"accountId": jmap.account, **arguments}, name] for name, arguments in calls]
    answers = [answer for _, answer, _ in jmap.request(listed, (CORE, MAIL, "urn:ietf:params:jmap:blob"))["methodResponses"]]
    assert answers[1]["created"] and answers[2]["created"]
    assert (answers[3]["parsed"], answers[3]["notFound"]) == ({"#b": {"subject": "Inner"}}, ["#unknown"])


def test_html_is_related_to_its_images(jmap):
    record = {
        "mailboxIds": inbox(jmap),
        "textBody": [{"partId": "t"}],
        "htmlBody": [{"partId": "h"}],
        "bodyValues": {"t": {"value": "Hi"}, "h": {"value": '<img src="cid:logo@x">'}},
        "attachments": [
            {"blobId": jmap.upload(b"png"), "type": "image/png", "cid": "logo@x", "disposition": "inline"},
            {"blobId": jmap.upload(b"pdf"), "type": "application/pdf"},
        ],
    }
    message = email.message_from_bytes(jmap.download(jmap.call("Email/set", create={"e": record})["created"]["e"]["blobId"])[1])
    parts = list(message.walk())
    assert [one.get_content_subtype() for one in parts] == ["mixed", "alternative", "plain", "related", "html", "png", "pdf"]
    assert parts[3].get_param("type") == "text/html"


def test_the_start_of_related_parts_is_the_body(jmap, deliver):
    deliver(
        b'Content-Type: multipart/related; boundary=b; start="<h@x>"\r\n\r\n--b\r\nContent-Type: image/png\r\n'
        b"Content-Disposition: inline\r\n\r\npng\r\n--b\r\nContent-Type: text/html; charset=utf-8\r\n"
        b"Content-ID: <h@x>\r\n\r\n<p>\xef\xbf\xbd\r\n--b--\r\n"
    )
    found = only_email(jmap, "htmlBody", "hasAttachment", "bodyValues", fetchAllBodyValues=True)
    assert [one["type"] for one in found["htmlBody"]] == ["text/html"] and not found["hasAttachment"]
    assert found["bodyValues"]["2"] == {"value": "<p>\ufffd", "isEncodingProblem": False, "isTruncated": False}


def test_an_inline_document_is_an_attachment(jmap, deliver):
    deliver(
        b"Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\ntext\r\n--b\r\nContent-Type: application/pdf\r\n"
        b"Content-Disposition: inline; filename=a.pdf\r\n\r\npdf\r\n--b--\r\n"
    )
    assert only_email(jmap, "hasAttachment")["hasAttachment"]


def test_replies_share_a_thread_in_every_language(jmap, deliver):
    replies = [f"References: <1@x>\r\nSubject: {prefix}Plan\r\n\r\nYes\r\n".encode() for prefix in ("回复：", "Отв: Re[2]: ", "YNT: ")]
    deliver(b"Message-ID: <1@x>\r\nSubject: Plan\r\n\r\nWell?\r\n", *replies)
    assert len({one["threadId"] for one in emails(jmap, "threadId")}) == 1


def test_both_normalization_forms_name_one_mailbox(jmap, imap):
    imap.command(b"ENABLE IMAP4rev2")
    imap.command(f'CREATE "{DECOMPOSED}"'.encode())
    with pytest.raises(Refused, match="ALREADYEXISTS"):
        imap.command(f'CREATE "{COMPOSED}"'.encode())
    imap.append(f'"{DECOMPOSED}"'.encode(), b"Subject: x\r\n\r\nx\r\n")
    for name in (COMPOSED, DECOMPOSED):
        imap.select(f'"{name}"'.encode())
        assert len(imap.mailbox.uids()) == 1
    answer = jmap.call("Mailbox/set", create={"a": {"name": DECOMPOSED}, "b": {"name": DECOMPOSED + "s"}})
    assert answer["notCreated"]["a"]["type"] == "alreadyExists" and answer["created"]["b"]["name"] == COMPOSED + "s"
    assert COMPOSED in names(jmap).values()


def test_mailboxes_exchange_names_in_one_call(jmap):
    a, b, c, d = create(jmap, "A", "B", "C", "D")
    answer = jmap.call("Mailbox/set", update={d: {"name": "A"}, a: {"name": "B"}, b: {"name": "C"}, c: {"name": "A"}})
    assert set(answer["updated"]) == {a, b, c} and answer["notUpdated"][d]["existingId"] == c
    assert [names(jmap)[box] for box in (a, b, c, d)] == ["B", "C", "A", "D"]
    assert all(box["isSubscribed"] for box in jmap.call("Mailbox/get", ids=[a, b, c])["list"])
    assert set(jmap.call("Mailbox/set", update={a: {"name": "D"}, d: {"name": "E"}})["updated"]) == {a, d}
