# SPDX-License-Identifier: Apache-2.0
"""Content in a shared keyspace: James's garbage collector, deduplication, and freeing what James wrote."""

import concurrent.futures
import threading
import uuid

import pytest
from james_doctor import james_findings
from shared_keyspace import beside, new_user

from support.james import James, connect_imap

COLLECT = "/blobs?scope=unreferenced&expectedBlobCount=100000"


def mail(number, body=b"the same body\r\n"):
    return b"From: ann@example.net\r\nSubject: number %d\r\n\r\n" % number + body


def login(account):
    client = connect_imap(account.server)
    client.login(account.user, account.password)
    return client


def messages(account, folder="INBOX"):
    with login(account) as client:
        client.select(folder, readonly=True)
        status, answer = client.fetch("1:*", "(BODY.PEEK[])")
        assert status == "OK", answer
        return [item[1] for item in answer if isinstance(item, tuple)]


@pytest.fixture(scope="module")
def deduplicating_user(deduplicating_james):
    """Returns a function that makes a user. James has stored mail before Posthouse starts."""
    new_user(deduplicating_james, None).on_james.deliver(mail(0))
    with beside(deduplicating_james) as server:
        yield lambda: new_user(deduplicating_james, server)


def test_mail_delivered_during_garbage_collection_survives(deduplicating_james, deduplicating_user):
    user = deduplicating_user()
    sent = []
    finished = threading.Event()

    def deliver():
        while not finished.is_set():
            batch = [mail(len(sent) + number) for number in range(5)]
            user.on_posthouse.deliver(*batch)
            sent.extend(batch)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        delivering = pool.submit(deliver)
        try:
            runs = 0
            while (runs < 3 or len(sent) < 20) and not delivering.done():
                deduplicating_james.task("DELETE", COLLECT)
                runs += 1
        finally:
            finished.set()
        delivering.result()
    for account in user.on_posthouse, user.on_james:
        found = messages(account)
        assert len(found) == len(sent)
        assert all(got.endswith(wanted) for got, wanted in zip(found, sent, strict=True))


def with_attachment():
    """A message that no other test stores."""
    return (
        b"From: ann@example.net\r\nSubject: file\r\nMIME-Version: 1.0\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n"
        b"--b\r\nContent-Type: text/plain\r\n\r\ntext\r\n--b\r\nContent-Type: application/pdf\r\n"
        b'Content-Disposition: attachment; filename="a.pdf"\r\n\r\n%s\r\n--b--\r\n' % uuid.uuid4().hex.encode()
    )


def stored_messages(session, james, user):
    """The rows of messageV3 for the user's INBOX."""
    paths = session.execute(f"SELECT mailboxName, mailboxId FROM {james.keyspace}.mailboxPathV3 WHERE namespace = '#private' AND user = %s",
                            [user.name])  # fmt: skip
    [inbox] = [row.mailboxid for row in paths if row.mailboxname == "INBOX"]
    listed = session.execute(f"SELECT messageId FROM {james.keyspace}.messageIdTable WHERE mailboxId = %s", [inbox])
    return [session.execute(f"SELECT * FROM {james.keyspace}.messageV3 WHERE messageId = %s", [row.messageid]).one() for row in listed]


def attachment_blobs(session, james, row):
    found = session.execute(f"SELECT blobId FROM {james.keyspace}.attachmentV2 WHERE message_id = %s ALLOW FILTERING", [row.messageid])
    return [attachment.blobid for attachment in found]


def existing(session, james, blobs):
    def exists(table, blob):
        return session.execute(f"SELECT id FROM {james.keyspace}.{table} WHERE id = %s", [blob]).one() is not None

    return [blob for blob in blobs if exists("blobs", blob) or exists("blobParts", blob)]


def empty(account, folder="INBOX"):
    with login(account) as client:
        client.select(folder)
        assert client.store("1:*", "+FLAGS", r"(\Deleted)")[0] == "OK"
        assert client.expunge()[0] == "OK"


def test_new_blobs_have_the_generation_of_james_and_are_freed(deduplicating_james, deduplicating_user, session):
    user = deduplicating_user()
    user.on_james.deliver(mail(1))
    user.on_posthouse.deliver(mail(2))
    theirs, ours = stored_messages(session, deduplicating_james, user)
    family, generation, _ = theirs.bodycontent.split("_", 2)
    blobs = [ours.headercontent, ours.bodycontent]
    assert all(blob.startswith((f"{family}_{generation}_", f"{family}_{int(generation) + 1}_")) for blob in blobs), blobs
    empty(user.on_posthouse)
    assert existing(session, deduplicating_james, blobs) == []


def test_deduplicated_content_stays_for_the_other_message(deduplicating_james, deduplicating_user, session):
    one, other = deduplicating_user(), deduplicating_user()
    message = with_attachment()
    one.on_james.deliver(message)
    other.on_james.deliver(message)
    [deleted], [kept] = (stored_messages(session, deduplicating_james, user) for user in (one, other))
    assert deleted.bodycontent == kept.bodycontent
    [attachment] = attachment_blobs(session, deduplicating_james, deleted)
    empty(one.on_posthouse)
    assert attachment_blobs(session, deduplicating_james, deleted) == []
    assert existing(session, deduplicating_james, attachment_blobs(session, deduplicating_james, kept)) == [attachment]
    for account in other.on_posthouse, other.on_james:
        assert [found.endswith(message) for found in messages(account)] == [True]


def test_content_from_james_is_freed_with_its_last_copy(james, user, session):
    message = with_attachment()
    user.on_james.deliver(message)
    [row] = stored_messages(session, james, user)
    blobs = [row.headercontent, row.bodycontent, *attachment_blobs(session, james, row)]
    assert len(blobs) == 3
    with login(user.on_posthouse) as client:
        for folder in "Copied", "Moved":
            assert client.create(folder)[0] == "OK"
        client.select("INBOX")
        assert client.copy("1", "Copied")[0] == "OK"
        assert client.uid("MOVE", "1", "Moved")[0] == "OK"
    empty(user.on_posthouse, "Copied")
    assert existing(session, james, blobs) == blobs
    assert [found.endswith(message) for found in messages(user.on_james, "Moved")] == [True]
    empty(user.on_posthouse, "Moved")
    assert existing(session, james, blobs) == []
    assert attachment_blobs(session, james, row) == []


def test_doctor_reports_deduplication_and_a_wrong_family(deduplicating_user):
    findings = james_findings(deduplicating_user().on_posthouse.server, "--set", "cassandra.james_generation_family=7")
    said = [finding["what"] for finding in findings]
    assert any("James deduplicates content" in what for what in said), said
    assert any("james_generation_family is 7, but James's newest sampled blob has family 1" in what for what in said), said


@pytest.mark.long
def test_other_generation_settings_are_detected_and_encryption_is_refused(tmp_path, node, session):
    properties = {"test.generation.family": 5, "test.generation.seconds": 1}
    with James(tmp_path, node, f"generations{uuid.uuid4().hex[:8]}", deduplication=True, properties=properties) as james:
        first = new_user(james, None)
        first.on_james.deliver(mail(0))
        with beside(james) as server:
            test_mail_delivered_during_garbage_collection_survives(james, lambda: new_user(james, server))
            server.stop()
            [row] = stored_messages(session, james, first)
            stream = b"\x28" + bytes(range(39)) + bytes(row.bodystartoctet + 16)  # header, ciphertext and tag
            session.execute(f"UPDATE {james.keyspace}.blobParts SET data = %s WHERE id = %s AND chunkNumber = 0",
                            [stream, row.headercontent])  # fmt: skip
            refusal = server.cli("serve", check=False)
            assert refusal.returncode != 0 and b"James's content is encrypted" in refusal.stderr, refusal
            assert any("James's content is encrypted" in finding["what"] for finding in james_findings(server))
