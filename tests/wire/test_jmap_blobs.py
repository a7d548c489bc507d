# SPDX-License-Identifier: Apache-2.0
"""Blobs within a request (RFC 9404)."""

import base64
import contextlib
import hashlib
import http.client
import os
import random
import time
from pathlib import Path

import pytest

from support.jmap import CORE, MAIL, Refused, ref

pytestmark = pytest.mark.asan

BLOB = "urn:ietf:params:jmap:blob"


def call(jmap, name, **arguments):
    [[answered, answer, _]] = jmap.request([[name, {"accountId": jmap.account, **arguments}, "0"]], using=[CORE, BLOB])["methodResponses"]
    if answered == "error":
        raise Refused(answer["type"])
    return answer


def upload(jmap, *data, **members):
    answer = call(jmap, "Blob/upload", create={"a": {"data": list(data), **members}})
    return answer["created"]["a"] if "created" in answer else answer["notCreated"]["a"]


def test_made_of_pieces(jmap):
    first = upload(jmap, {"data:asText": "tea for Zoë"}, type="text/plain")
    assert first["size"] == 12 and first["type"] == "text/plain"
    second = upload(jmap, {"data:asBase64": "AP8="}, {"blobId": first["id"], "offset": 4, "length": 4}, {"data:asText": "two"})
    assert jmap.download(second["id"])[1] == b"\0\xfffor two" and second["type"] is None
    assert upload(jmap)["size"] == 0
    assert upload(jmap, {"blobId": "none"}) == {"type": "blobNotFound", "notFound": ["none"], "description": "no such blob"}
    for wrong in ({"blobId": first["id"], "offset": 13}, {"blobId": first["id"], "length": 13}, {"data:asBase64": "?"}, {"blobId": first["id"], "offset": -1}, {}, 1):
        assert upload(jmap, wrong)["type"] == "invalidProperties", wrong


def test_made_and_read_in_one_request(jmap):
    account = jmap.account
    answers = jmap.request([["Blob/upload", {"accountId": account, "create": {"a": {"data": [{"data:asText": "tea"}]}}}, "0"],
                            ["Blob/get", {"accountId": account, "ids": ["#a"]}, "1"]], using=[CORE, BLOB])["methodResponses"]
    (blob,) = answers[1][1]["list"]
    assert blob == {"id": answers[0][1]["created"]["a"]["id"], "data:asText": "tea", "size": 3}


def test_read_in_pieces(jmap):
    octets = "a".encode() + b"\xc3\xab" * 1000
    blob = jmap.upload(octets)

    def read(*properties, **arguments):
        (found,) = call(jmap, "Blob/get", ids=[blob], properties=properties, **arguments)["list"]
        del found["id"]
        return found

    assert read("data:asText", "size", offset=1, length=4) == {"data:asText": "ëë", "size": 2001}
    half = base64.b64encode(b"\xab\xc3").decode()
    assert read("data", offset=2, length=2) == {"data:asBase64": half, "isEncodingProblem": True}
    assert read("data:asText", offset=2, length=2) == {"data:asText": None, "isEncodingProblem": True}
    assert read("data:asBase64", offset=1999, length=4) == {"data:asBase64": "w6s=", "isTruncated": True}
    assert read("digest:sha-256") == {"digest:sha-256": base64.b64encode(hashlib.sha256(octets).digest()).decode()}
    assert read("digest:sha-512", length=1) == {"digest:sha-512": base64.b64encode(hashlib.sha512(b"a").digest()).decode()}
    assert call(jmap, "Blob/get", ids=["u", "m" + blob[1:], "#a"])["notFound"] == ["u", "m" + blob[1:], "#a"]
    with pytest.raises(Refused, match="invalidArguments"):
        read("digest:md5")


def test_what_a_blob_is_part_of(jmap, deliver):
    deliver(b"Subject: tea\r\n\r\nEarl Grey\r\n")
    account = jmap.account
    [[_, got, _]] = [one for one in jmap.request([["Email/query", {"accountId": account}, "0"],
        ["Email/get", {"accountId": account, "#ids": {"resultOf": "0", "name": "Email/query", "path": "/ids"},
                       "properties": ["blobId", "threadId", "mailboxIds", "textBody"]}, "1"]], using=[CORE, MAIL])["methodResponses"]
                     if one[0] == "Email/get"]
    (email,) = got["list"]
    part = email["textBody"][0]["blobId"]
    uploaded = jmap.upload(b"tea")
    nothing = {"Email": [], "Thread": [], "Mailbox": []}
    answer = call(jmap, "Blob/lookup", typeNames=["Email", "Thread", "Mailbox"], ids=[email["blobId"], part, uploaded, "none"])
    matched = {"Email": [email["id"]], "Thread": [email["threadId"]], "Mailbox": list(email["mailboxIds"])}
    assert answer["notFound"] == []
    assert {one["id"]: one["matchedIds"] for one in answer["list"]} == {
        email["blobId"]: matched, part: matched, uploaded: nothing, "none": nothing}
    with pytest.raises(Refused, match="unknownDataType"):
        call(jmap, "Blob/lookup", typeNames=["Tea"], ids=[])


@pytest.mark.parametrize("wanted, status, content", [
    ("bytes=2-4", 206, b"234"), ("bytes=7-", 206, b"789"), ("bytes=-2", 206, b"89"), ("bytes=8-100", 206, b"89"), ("bytes=-100", 206, b"0123456789"),
    ("bytes=10-", 200, b"0123456789"), ("bytes=4-2", 200, b"0123456789"), ("bytes=1-2,4-5", 200, b"0123456789"), ("lines=1-2", 200, b"0123456789"),
])
def test_a_part_of_a_download(jmap, wanted, status, content):
    blob = jmap.upload(b"0123456789")
    jmap.headers["Range"] = wanted
    response, found = jmap.download(blob)
    assert (response.status, found) == (status, content) and response.headers["Accept-Ranges"] == "bytes"
    if status == 206:
        first = 10 - len(content) if wanted.startswith("bytes=-") else int(wanted[6])
        assert response.headers["Content-Range"] == f"bytes {first}-{first + len(content) - 1}/10"


# ---- Downloads as they are sent ----


def parts(jmap):
    """The parts of the newest message, by their names."""
    found = jmap.many(("Email/query", {"limit": 1}), ("Email/get", {
        "#ids": ref(0, "Email/query", "/ids"), "properties": ["attachments"], "bodyProperties": ["blobId", "name"]}))[1][1]["list"][0]
    return {one["name"]: one["blobId"] for one in found["attachments"]}


def test_parts_without_their_encoding(jmap, deliver):
    octets = random.Random(5).randbytes(200001)
    text = b"gr\xc3\xbcn =\r\n" * 30000
    inner = b"Subject: inner\r\nContent-Type: multipart/mixed; boundary=i\r\n\r\n--i\r\nContent-Transfer-Encoding: base64\r\n\r\n" + (
        base64.encodebytes(octets).replace(b"\n", b"\r\n")) + b"--i--\r\n"
    deliver(b"Subject: parts\r\nContent-Type: multipart/mixed; boundary=o\r\n\r\n"
            b"--o\r\nContent-Type: application/x; name=a\r\nContent-Transfer-Encoding: base64\r\n\r\n" + base64.encodebytes(octets).replace(b"\n", b"\r\n")
            + b"--o\r\nContent-Type: application/x; name=b\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n"
            + b"gr=C3=BCn =3D\r\n" * 30000
            + b"\r\n--o\r\nContent-Type: message/rfc822; name=c\r\n\r\n" + inner
            + b"\r\n--o\r\nContent-Type: application/x; name=d\r\nContent-Transfer-Encoding: base64\r\n\r\n\r\n--o--\r\n")
    blobs = parts(jmap)
    whole = {blobs["a"]: octets, blobs["b"]: text, blobs["c"]: inner, blobs["c"] + "_1": octets, blobs["d"]: b""}
    for blob, content in whole.items():
        response, found = jmap.download(blob)
        assert response.status == 200 and found == content
    for first, last in [(0, 0), (49151, 98305), (65535, 65536), (131071, 199999), (200000, 300000)]:
        jmap.headers["Range"] = f"bytes={first}-{last}"
        for blob in (blobs["a"], blobs["b"], blobs["c"], blobs["c"] + "_1"):
            response, found = jmap.download(blob)
            assert response.status == 206 and found == whole[blob][first:last + 1], (first, last)
            assert response.headers["Content-Range"].endswith(f"/{len(whole[blob])}")


def test_a_download_is_kept_nowhere_meanwhile(servers, jmap):
    """Who reads slowly costs a piece of what he reads: no copy lies in a file, nor in memory."""
    octets = random.Random(6).randbytes(40 << 20)
    blob = jmap.upload(octets)
    process = servers("jmap").process.pid

    def nameless():
        names = []
        for descriptor in Path(f"/proc/{process}/fd").iterdir():
            with contextlib.suppress(FileNotFoundError):  # closed since it was listed
                names.append(os.readlink(descriptor))
        return [name for name in names if "/#" in name]

    while nameless():  # the upload's own, for a moment
        time.sleep(0.05)
    connection = http.client.HTTPConnection(*jmap.address, timeout=120)
    connection.request("GET", f"/jmap/download/{jmap.account}/{blob}/a?accept=a", headers=jmap.headers)
    response = connection.getresponse()
    assert response.headers["Content-Length"] == str(len(octets))
    assert response.read(1000) == octets[:1000] and nameless() == []
    assert response.read() == octets[1000:]
    connection.request("GET", f"/jmap/download/{jmap.account}/{blob}/a?accept=a", headers=jmap.headers)
    assert connection.getresponse().read(1000) == octets[:1000]
    connection.close()  # nobody takes the rest
    assert jmap.download(jmap.upload(b""))[1] == b""


def test_a_page_is_saved_not_shown(jmap):
    response, content = jmap.download(jmap.upload(b"<script>alert(1)</script>", "text/html"), name="Zoë's page.html", media_type="text/html")
    assert response.status == 200 and content == b"<script>alert(1)</script>"
    assert response.headers["Content-Type"] == "text/html" and response.headers["X-Content-Type-Options"] == "nosniff"
    assert response.headers["Content-Disposition"] == "attachment; filename*=UTF-8''Zo%C3%AB%27s%20page.html"
    assert response.headers["Content-Security-Policy"] == "sandbox; default-src 'none'"
