# SPDX-License-Identifier: Apache-2.0
"""What is sent by JMAP is what was checked."""

import pytest

pytestmark = pytest.mark.asan

READ_OF_A_HEADER = 4 * 1024 * 1024


def test_a_header_that_is_cut_does_not_go_on_in_the_body(jmap, user):
    """Bcc is left out, so the rest is within every limit. The line that is cut would take the empty one for its end."""
    header = f"From: {user}\r\nTo: {user}\r\n".encode()
    line = b"Bcc:" + b" " * 894 + b"\r\n"
    header += line * ((READ_OF_A_HEADER - len(header)) // len(line))
    header += b"X-Cut: " + b"x" * 950 + b"\r\n"
    [inbox] = jmap.call("Mailbox/query", filter={"role": "inbox"})["ids"]
    blob = jmap.upload(header + b"\r\nFrom: boss@example.org\r\n\r\nPay!\r\n")
    email = jmap.call("Email/import", emails={"e": {"blobId": blob, "mailboxIds": {inbox: True}}})["created"]["e"]["id"]
    answer = jmap.call("EmailSubmission/set", create={"s": {"emailId": email, "identityId": "self"}})
    assert not answer.get("created") and answer["notCreated"]["s"]["type"] == "invalidEmail"
    assert jmap.call("Email/query")["ids"] == [email]


def submit(jmap, user, fields, **more):
    [inbox] = jmap.call("Mailbox/query", filter={"role": "inbox"})["ids"]
    blob = jmap.upload(f"From: {user}\r\n{fields}\r\n\r\nText\r\n".encode())
    email = jmap.call("Email/import", emails={"e": {"blobId": blob, "mailboxIds": {inbox: True}}})["created"]["e"]["id"]
    return jmap.call("EmailSubmission/set", create={"s": {"emailId": email, "identityId": "self", **more}})


@pytest.mark.parametrize("name", ["To", "Cc", "Bcc"])
def test_every_field_of_a_name_has_recipients(jmap, user, name):
    answer = submit(jmap, user, f"{name}: ghost@example.org\r\n{name}: {user}")
    assert answer["notCreated"]["s"]["invalidRecipients"] == ["ghost@example.org"]
    assert submit(jmap, user, f"{name}: {user}\r\n{name}:")["created"]


def test_no_recipient_is_dropped_silently(jmap, user):
    envelope = {"mailFrom": {"email": user}, "rcptTo": [{"email": user}]}
    for rest in (" Bob <bob@example.org>", " bob@example.org", " (Me :-(), bob@example.org", ", (bob@example.org", ' "x, bob@example.org'):
        fields = f"To: Me <{user}>{rest}"
        assert submit(jmap, user, fields)["notCreated"]["s"]["type"] == "invalidEmail"
        assert submit(jmap, user, fields, envelope=envelope)["created"]
    assert submit(jmap, user, f'To: "me@home (" <{user}> (me@work, (x)), us: <@a.example,@b.example:{user}>;')["created"]
    for line in ("bob@example.org", "Subject: x\r\n\ufeffCc: bob@example.org"):
        assert submit(jmap, user, f"To: {user},\r\n{line}")["notCreated"]["s"]["type"] == "invalidEmail"
    assert submit(jmap, user, f"To: {user}\r\nReferences: <a@example.org>\r\n<b@example.org>")["created"]
