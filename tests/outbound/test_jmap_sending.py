# SPDX-License-Identifier: Apache-2.0
"""JMAP EmailSubmission with sending enabled: delivery status, delayed send and undo (RFC 8621 section 7)."""

import contextlib
import datetime
import sqlite3
import time
import uuid

import pytest
from sending import PASSWORD, USER, inbox, letter, submit, wait_for_inbox

from support.jmap import SUBMISSION, Jmap, Refused
from support.process import until
from support.queue_admin import cancel, draft, envelope, queued, send, submission_of, wait_deferred, wait_status

BOB, CAROL = "bob@example.net", "carol@example.org"
LISTENERS = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": tls}
             for protocol, tls in (("submission", "starttls"), ("imap", "starttls"), ("jmap", "none"))]  # fmt: skip


def client_of(server, user=USER):
    return Jmap(server.address("jmap", "none"), user, PASSWORD)


@pytest.fixture
def sink(make_sink):
    return make_sink()


@pytest.fixture
def sender(make_sender, sink):
    server = make_sender(relay=sink.address, listeners=LISTENERS)
    server.user_add(CAROL, PASSWORD)
    return server


@pytest.fixture
def jmap(sender):
    with client_of(sender) as client:
        yield client


def seconds_of(date):
    return datetime.datetime.fromisoformat(date).timestamp()


def state_of(jmap):
    return jmap.call("EmailSubmission/get", ids=[])["state"]


def changes(jmap, since, **arguments):
    answer = jmap.call("EmailSubmission/changes", sinceState=since, **arguments)
    return answer["created"], answer["updated"], answer["destroyed"]


@pytest.mark.asan
def test_the_status_outlives_the_queue_and_a_restart(sender, sink, jmap):
    email = draft(jmap, f"Bcc: {CAROL}\r\n".encode() + letter())
    made = send(jmap, email)
    assert made["undoStatus"] == "final"  # the local copy is delivered
    assert made["envelope"] == envelope(USER, [BOB, CAROL])
    [received] = sink.wait()
    assert (received.sender, received.recipients, received.parsed["Bcc"]) == (USER, [BOB], None)
    wait_status(jmap, made["id"], BOB, "250")
    until(lambda: not queued(sender))
    assert cancel(jmap, made["id"]) == "cannotUnsend"
    sender.restart()
    with client_of(sender) as again, client_of(sender, CAROL) as other:
        found = submission_of(again, made["id"])
        assert {address: status["delivered"] for address, status in found["deliveryStatus"].items()} == {BOB: "unknown", CAROL: "yes"}
        assert (found["emailId"], found["identityId"]) == (email, "self")
        assert found["threadId"] == again.call("Email/get", ids=[email])["list"][0]["threadId"]
        assert other.call("EmailSubmission/get", ids=[made["id"]])["notFound"] == [made["id"]]
        assert cancel(other, made["id"]) == "notFound"
    sender.user_remove(USER)
    sender.user_add(USER, PASSWORD)
    with client_of(sender) as successor:
        assert successor.call("EmailSubmission/get", ids=None)["list"] == []


@pytest.mark.tsan
def test_deferral_refusal_and_deletion(sender, sink, jmap):
    sink.start("-r", "RCPT", "-b", "450 4.2.0 greylisted")
    email = draft(jmap, letter())
    refused, deleted, canceled = (send(jmap, email)["id"] for _ in range(3))
    assert wait_status(jmap, refused, BOB, "450") == {"smtpReply": "450 4.2.0 greylisted", "delivered": "queued", "displayed": "unknown"}
    in_queue = wait_deferred(sender, 3)
    before = state_of(jmap)
    sender.cli("queue", "delete", in_queue[1]["id"])
    assert cancel(jmap, canceled) is None
    sink.start("-f", "RCPT", "-B", "550 5.1.1 no such user")
    sender.cli("queue", "retry", "--all")
    assert wait_status(jmap, refused, BOB, "550")["delivered"] == "no"
    assert "administrator" in wait_status(jmap, deleted, BOB, "554")["smtpReply"]
    assert [submission_of(jmap, one)["undoStatus"] for one in (refused, deleted, canceled)] == ["final", "final", "canceled"]
    assert changes(jmap, before) == ([], [deleted, canceled, refused], [])


@pytest.mark.asan
def test_delayed_send_and_undo_include_local_recipients(sender, sink, jmap):
    capability = jmap.session()["accounts"][jmap.account]["accountCapabilities"][SUBMISSION]
    assert capability["submissionExtensions"]["FUTURERELEASE"][0] == str(capability["maxDelayedSend"]) == "604800"
    email = draft(jmap, letter("never"))
    held = send(jmap, email, envelope=envelope(USER, [BOB, CAROL], HOLDFOR="3600"))
    assert held["undoStatus"] == "pending"
    assert [item["state"] for item in queued(sender)] == ["scheduled"]
    sender.cli("queue", "retry", "--all")

    release = int(time.time()) + 2
    date = datetime.datetime.fromtimestamp(release, datetime.timezone(datetime.timedelta(hours=2))).isoformat()
    soon = send(jmap, draft(jmap, letter("soon")), envelope=envelope(USER, [BOB, CAROL], holdUntil=date))
    assert seconds_of(soon["sendAt"]) >= release
    assert seconds_of(held["sendAt"]) > release + 3000
    [local] = wait_for_inbox(sender, user=CAROL)
    assert time.time() >= release
    assert b"Subject: soon" in local
    assert wait_status(jmap, soon["id"], CAROL, "250")["delivered"] == "yes"
    assert cancel(jmap, soon["id"]) == "cannotUnsend"

    update = {held["id"]: {"undoStatus": "canceled"}}
    patch = {held["id"]: {"keywords/$draft": True}}
    undone, flagged = jmap.many(("EmailSubmission/set", {"update": update, "onSuccessUpdateEmail": patch}))
    assert (undone[1]["updated"], list(flagged[1]["updated"])) == ({held["id"]: None}, [email])
    assert cancel(jmap, held["id"]) is None
    until(lambda: not queued(sender))
    assert [message.parsed["Subject"] for message in sink.messages()] == ["soon"]
    assert len(inbox(sender, CAROL)) == 1
    assert inbox(sender) == []


def test_envelope_parameters(sender, sink, jmap):
    email = draft(jmap, letter())
    for wrong in ({"HOLDFOR": "604801"}, {"HOLDFOR": "-1"}, {"HOLDFOR": "9" * 30}, {"HOLDUNTIL": "tomorrow"}, {"RET": "SOME"},
                  {"HOLDFOR": "1", "HOLDUNTIL": "2001-01-01T00:00:00Z"}, {"REQUIRETLS": None}):  # fmt: skip
        error = send(jmap, email, envelope=envelope(USER, [BOB], **wrong))
        assert (error["type"], error["properties"]) == ("invalidProperties", ["envelope"]), wrong
    bad = ["nobody@example.org", "a@b@c", "x@example.net>\r\nRSET"]
    assert send(jmap, email, envelope=envelope(USER, [BOB, *bad]))["invalidRecipients"] == bad
    assert send(jmap, email, envelope=envelope(CAROL, [BOB]))["type"] == "forbiddenMailFrom"
    assert queued(sender) == []
    given = envelope(USER, [BOB], RET="HDRS", HOLDUNTIL="2001-01-01T00:00:00Z")
    given["rcptTo"][0]["parameters"] = {"NOTIFY": "success,failure", "ORCPT": "rfc822;b+1@example.net"}
    made = send(jmap, email, envelope=given)
    assert submission_of(jmap, made["id"])["envelope"] == given
    [received] = sink.wait()
    assert "RET=HDRS" in received.mail_args
    assert {"NOTIFY=SUCCESS,FAILURE", "ORCPT=rfc822;b+2B1@example.net"} <= set(received.rcpt_args[0].split())


def test_changes_query_and_destroy(sender, sink, jmap):
    emails = [draft(jmap, letter(subject)) for subject in ("a", "b")]
    empty = state_of(jmap)
    late, early, third = (send(jmap, emails[at], envelope=envelope(USER, [BOB], HOLDFOR=seconds))["id"]
                          for at, seconds in ((0, "7000"), (1, "4000"), (1, "9000")))  # fmt: skip
    page = jmap.call("EmailSubmission/changes", sinceState=empty, maxChanges=2)
    assert (page["created"], page["hasMoreChanges"]) == ([late, early], True)
    assert changes(jmap, page["newState"]) == ([third], [], [])

    def query(**arguments):
        return jmap.call("EmailSubmission/query", **arguments)["ids"]

    send_at = submission_of(jmap, late)["sendAt"]
    assert query(sort=[{"property": "sentAt"}]) == [early, late, third]
    assert query(sort=[{"property": "sentAt", "isAscending": False}], filter={"emailIds": [emails[1]]}) == [third, early]
    assert (query(filter={"before": send_at}), query(filter={"after": send_at})) == ([early], [late, third])
    assert query(filter={"operator": "NOT", "conditions": [{"identityIds": ["self"]}]}) == []
    for wrong, error in (({"filter": {"size": 1}}, "unsupportedFilter"), ({"sort": [{"property": "size"}]}, "unsupportedSort")):
        with pytest.raises(Refused, match=error):
            query(**wrong)

    pending = jmap.call("EmailSubmission/query", filter={"undoStatus": "pending"})
    answer = jmap.call("EmailSubmission/set", ifInState=pending["queryState"], destroy=[third],
                       update={early: {"undoStatus": "canceled"}, late: {"sendAt": "2030-01-01T00:00:00Z"}})  # fmt: skip
    assert (answer["oldState"], answer["newState"]) == (pending["queryState"], state_of(jmap))
    assert answer["notUpdated"][late]["type"] == "invalidProperties"
    assert changes(jmap, answer["oldState"]) == ([], [early], [third])
    assert changes(jmap, empty) == ([late, early], [], [])
    moved = jmap.call("EmailSubmission/queryChanges", filter={"undoStatus": "pending"}, sinceQueryState=pending["queryState"])
    assert (set(moved["removed"]), moved["added"]) == ({early, third}, [])
    assert len(queued(sender)) == 2  # destroying a submission does not cancel it
    for state in ("", "s", "s1_x", answer["newState"][:-1] + "x"):
        with pytest.raises(Refused, match="cannotCalculateChanges"):
            changes(jmap, state)

    # An SMTP client cannot create a submission through ENVID.
    submit(sender, [BOB], mail_options=[f"ENVID=jmap-{uuid.uuid1()}"])
    sink.wait()
    until(lambda: len(queued(sender)) == 2)
    assert changes(jmap, answer["newState"]) == ([], [], [])


def sortable_id(days_ago):
    """A TimeUUID as SQLite stores it."""
    ticks = int((time.time() - days_ago * 86400) * 1e7) + 0x01B21DD213814000
    return (ticks | 1 << 60).to_bytes(8, "big") + bytes.fromhex("8000000000000001")


@pytest.mark.unencrypted
def test_old_submissions_expire(sender, jmap):
    email = draft(jmap, letter(to=CAROL))
    send(jmap, email)
    sender.stop()
    with contextlib.closing(sqlite3.connect(sender.data_dir / "posthouse.db")) as db, db:
        [(topic, data)] = db.execute("SELECT topic, data FROM outboundSubmissions WHERE topic != submission")
        for old in map(sortable_id, (13, 16, 31)):
            db.executemany("INSERT INTO outboundSubmissions VALUES (?, ?, ?, ?, ?)", [(USER, one, old, old, data) for one in (topic, old)])
    with client_of(sender.start()) as again:
        assert len(again.call("EmailSubmission/get", ids=None)["list"]) == 2
        send(again, email)
    sender.stop()
    with contextlib.closing(sqlite3.connect(sender.data_dir / "posthouse.db")) as db:
        assert db.execute("SELECT count(DISTINCT submission) FROM outboundSubmissions").fetchone() == (4,)


def test_an_international_domain_needs_no_smtputf8(make_sender, make_peer):
    """Neither for a user's message, nor for an automatic reply."""
    relay, user = make_peer(), "ed@müller.example"
    server = make_sender(relay=relay.address, listeners=LISTENERS)
    server.domain_add("müller.example")
    server.user_add(user, PASSWORD)
    with client_of(server, user) as client:
        [identity] = client.call("Identity/get")["list"]
        [box] = client.call("Mailbox/query", filter={"role": "inbox"})["ids"]
        record = {"mailboxIds": {box: True}, "from": [{"email": identity["email"]}], "to": [{"email": "kim@bücher.example"}]}
        created = client.call("Email/set", create={"e": record})["created"]["e"]["id"]
        assert client.call("EmailSubmission/set", create={"s": {"emailId": created, "identityId": identity["id"]}})["created"]
    until(lambda: len(relay.messages) == 1)
    server.cli("vacation", "set", user, stdin=b"Away")
    server.deliver(b"From: bob@example.net\r\nTo: ed@xn--mller-kva.example\r\n\r\nx\r\n", user, sender=BOB)
    until(lambda: len(relay.messages) == 2)
    assert all(message.isascii() and b"ed@xn--mller-kva.example" in message for message in relay.messages)
