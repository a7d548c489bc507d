# SPDX-License-Identifier: Apache-2.0
"""JMAP as a mail program uses it: what it sees of mail that comes in, what it changes, and that other programs see the same."""

import collections
import functools
import http.client
import imaplib
import json
import operator
import poplib
import random
import smtplib
import threading

import pytest

from conftest import PASSWORD
from support.damage import change
from support.jmap import CORE, MAIL, Jmap, Refused, ref
from support.jmap_copy import change_at_random

pytestmark = [pytest.mark.asan, pytest.mark.tsan]

PLAIN = b"""Message-ID: <one@example.net>\r
From: "Bob B." <bob@example.net>, carol@example.net\r
To: Friends: alice@example.org, =?UTF-8?Q?Zo=C3=AB?= <zoe@example.org>;\r
Subject: =?UTF-8?B?R3LDvMOfZQ==?= from Bob\r
Date: Sat, 19 Dec 2026 10:00:00 +0100\r
List-Post: <mailto:list@example.net>\r
X-Twice: a\r
X-Twice: b\r
\r
Hello Alice,\r
shall we have tea?\r
"""
REPLY = b"""Message-ID: <two@example.net>\r
In-Reply-To: <one@example.net>\r
References: <one@example.net>\r
From: alice@example.org\r
To: bob@example.net\r
Subject: Re: =?UTF-8?B?R3LDvMOfZQ==?= from Bob\r
Date: Sat, 19 Dec 2026 11:00:00 +0100\r
\r
Yes.\r
"""
PARTS = b"""From: bob@example.net\r
Subject: pictures\r
MIME-Version: 1.0\r
Content-Type: multipart/mixed; boundary=x\r
\r
--x\r
Content-Type: multipart/alternative; boundary=y\r
\r
--y\r
Content-Type: text/plain; charset=iso-8859-1\r
Content-Transfer-Encoding: quoted-printable\r
\r
Gr=FC=DFe\r
--y\r
Content-Type: text/html; charset=utf-8\r
\r
<p>Gr\xc3\xbc\xc3\x9fe</p>\r
--y--\r
--x\r
Content-Type: image/png; name="tea.png"\r
Content-Disposition: attachment; filename="tea.png"\r
Content-Transfer-Encoding: base64\r
\r
iVBORw0KGgo=\r
--x\r
Content-Type: message/rfc822\r
\r
Subject: inside\r
\r
Deeper.\r
--x--\r
"""


def mailboxes(jmap):
    return {one["name"]: one for one in jmap.call("Mailbox/get", ids=None)["list"]}


def newest(jmap, **arguments):
    """The newest message, with these properties."""
    answers = jmap.many(("Email/query", {"limit": 1}),
                        ("Email/get", {"#ids": ref(0, "Email/query", "/ids"), **arguments}))
    (email,) = answers[1][1]["list"]
    return email


# ---- Who may ask, and how ----


def test_session(jmap, user):
    session = jmap.session()
    account = jmap.account
    assert session["username"] == session["accounts"][account]["name"] == user
    assert session["primaryAccounts"][MAIL] == account and CORE in session["capabilities"]
    assert session["apiUrl"] == f"http://127.0.0.1:{jmap.address[1]}/jmap/api"
    for name in ("{accountId}", "{blobId}", "{name}", "{type}"):
        assert name in session["downloadUrl"]


def test_strangers(servers, user, jmap):
    address = servers("jmap").listener_address("jmap")
    with Jmap(address, user, "wrong") as stranger:
        response, content = stranger.http("GET", "/.well-known/jmap")
        assert response.status == 401 and "Basic" in response.headers["WWW-Authenticate"]
        assert json.loads(content)["status"] == 401
        stranger.headers = {}
        assert stranger.http("POST", "/jmap/api", "{}")[0].status == 401
    answer = jmap.request([["Mailbox/get", {"accountId": "uabc", "ids": None}, "a"]])
    assert answer["methodResponses"] == [["error", {"type": "accountNotFound", "description": "no such account"}, "a"]]
    assert jmap.http("GET", "/jmap/download/uabc/m1/x?accept=a")[0].status == 404


def problem(jmap, body, media_type="application/json; charset=utf-8"):
    response, content = jmap.http("POST", "/jmap/api", body, {"Content-Type": media_type})
    assert response.status == 400 and response.headers["Content-Type"] == "application/problem+json"
    return json.loads(content)["type"]


@pytest.mark.parametrize("body, kind", [
    (b"{", "notJSON"),
    (b'{"using": [], "using": []}', "notJSON"),
    (b"[]", "notRequest"),
    (b"{}", "notRequest"),
    (b'{"using": ["urn:ietf:params:jmap:core"], "methodCalls": [["Core/echo", {}]]}', "notRequest"),
    (b'{"using": ["urn:example:nothing"], "methodCalls": []}', "unknownCapability"),
])
def test_bad_requests(jmap, body, kind):
    assert problem(jmap, body) == f"urn:ietf:params:jmap:error:{kind}"


def test_more_than_the_session_says(jmap):
    """Each limit has the error that RFC 8620 names for it (sections 3.6.1, 5.1, 5.3 and 6.1)."""
    limits = jmap.session()["capabilities"][CORE]

    def refusal(path, **fields):
        response, content = jmap.http("POST", path, **fields)
        answer = json.loads(content)
        assert answer["type"] == "urn:ietf:params:jmap:error:limit" and response.status == answer["status"]
        return response.status, answer["limit"]

    calls = [["Core/echo", {}, "0"]] * limits["maxCallsInRequest"]
    assert len(jmap.request(calls)["methodResponses"]) == len(calls)
    body = json.dumps({"using": [CORE], "methodCalls": [*calls, calls[0]]})
    media_type = {"Content-Type": "application/json"}
    assert refusal("/jmap/api", body=body, headers=media_type) == (400, "maxCallsInRequest")
    for path, size, answer in [("/jmap/api", "maxSizeRequest", 400), (f"/jmap/upload/{jmap.account}/", "maxSizeUpload", 413)]:
        # Refused by what it says of its length: nothing of it is sent.
        assert refusal(path, headers={**media_type, "Content-Length": str(limits[size] + 1)}) == (answer, size)
        jmap.close()
    ids = [f"m{i}" for i in range(limits["maxObjectsInGet"] + 1)]
    assert len(jmap.call("Email/get", ids=ids[1:])["notFound"]) == len(ids) - 1
    for name, arguments in [("Email/get", {"ids": ids}), ("Mailbox/get", {"ids": ids}), ("Email/set", {"destroy": ids})]:
        with pytest.raises(Refused, match="requestTooLarge"):
            jmap.call(name, **arguments)


def test_values_without_end(jmap):
    """Each level takes some of the stack, and each value a hundred times its octets."""
    deep = b'[["Core/echo", {"a": ' + b"[" * 2000 + b"]" * 2000 + b'}, "0"]]'
    many = b'[["Core/echo", {"a": [' + b"{}," * 300000 + b'{}]}, "0"]]'
    for calls in (deep, many):
        assert problem(jmap, b'{"using": ["urn:ietf:params:jmap:core"], "methodCalls": ' + calls + b"}") == "urn:ietf:params:jmap:error:limit"


def test_a_form_of_another_page(jmap):
    """A browser that has the password would send it with the form; it sends no JSON."""
    body = json.dumps({"using": [CORE], "methodCalls": [["Core/echo", {}, "0"]]}).encode()
    for media_type in ("text/plain", "application/x-www-form-urlencoded", "multipart/form-data; boundary=application/json"):
        assert problem(jmap, body, media_type) == "urn:ietf:params:jmap:error:notJSON"


def test_echo_references_and_errors(jmap):
    answers = jmap.request([
        ["Core/echo", {"list": [{"id": "a", "more": [1, 2]}, {"id": "b", "more": [3]}], "a/b": {"~": "odd"}}, "0"],
        ["Core/echo", {"#ids": ref(0, "Core/echo", "/list/*/id"), "#all": ref(0, "Core/echo", "/list/*/more"),
                       "#odd": ref(0, "Core/echo", "/a~1b/~0")}, "1"],
        ["Core/echo", {"#ids": ref(0, "Core/echo", "/nothing")}, "2"],
        ["Core/echo", {"ids": 1, "#ids": ref(0, "Core/echo", "/list")}, "3"],
        ["No/such", {}, "4"],
        ["Email/get", {"accountId": jmap.account, "ids": [], "propertys": []}, "5"],
    ])["methodResponses"]
    assert answers[1] == ["Core/echo", {"ids": ["a", "b"], "all": [1, 2, 3], "odd": "odd"}, "1"]
    assert [answer[1]["type"] for answer in answers[2:]] == [
        "invalidResultReference", "invalidArguments", "unknownMethod", "invalidArguments"]
    assert [answer[2] for answer in answers] == list("012345")


# ---- Reading ----


def test_a_message(jmap, deliver, user):
    deliver(PLAIN)
    email = newest(jmap, fetchTextBodyValues=True, properties=[
        "id", "blobId", "mailboxIds", "keywords", "size", "receivedAt", "messageId", "from", "to", "subject", "sentAt",
        "preview", "hasAttachment", "textBody", "bodyValues", "header:To:asGroupedAddresses", "header:list-post:asURLs",
        "header:X-Twice:asText:all", "header:X-Twice", "header:None"])
    assert email["from"] == [{"name": "Bob B.", "email": "bob@example.net"}, {"name": None, "email": "carol@example.net"}]
    assert email["to"] == [{"name": None, "email": "alice@example.org"}, {"name": "Zoë", "email": "zoe@example.org"}]
    assert email["header:To:asGroupedAddresses"] == [{"name": "Friends", "addresses": email["to"]}]
    assert email["subject"] == "Grüße from Bob" and email["messageId"] == ["one@example.net"]
    assert email["sentAt"] == "2026-12-19T10:00:00+01:00"
    assert email["header:list-post:asURLs"] == ["mailto:list@example.net"]
    assert email["header:X-Twice:asText:all"] == ["a", "b"] and email["header:X-Twice"] == " b"
    assert email["header:None"] is None and email["keywords"] == {} and email["hasAttachment"] is False
    assert email["preview"] == "Hello Alice, shall we have tea?"
    (part,) = email["textBody"]
    assert part["type"] == "text/plain" and part["charset"] == "us-ascii"
    assert email["bodyValues"][part["partId"]] == {
        "value": "Hello Alice,\nshall we have tea?\n", "isEncodingProblem": False, "isTruncated": False}
    inbox = mailboxes(jmap)["INBOX"]
    assert email["mailboxIds"] == {inbox["id"]: True} and inbox["role"] == "inbox"
    assert (inbox["totalEmails"], inbox["unreadEmails"], inbox["totalThreads"], inbox["unreadThreads"]) == (1, 1, 1, 1)
    response, octets = jmap.download(email["blobId"], "Grüße.eml", "message/rfc822")
    assert response.status == 200 and octets.endswith(PLAIN) and len(octets) == email["size"]
    assert response.headers["Content-Type"] == "message/rfc822"
    assert response.headers["Content-Disposition"] == "attachment; filename*=UTF-8''Gr%C3%BC%C3%9Fe.eml"
    assert f"Delivered-To: {user}".encode() in octets


def test_parts(jmap, deliver):
    deliver(PARTS)
    email = newest(jmap, fetchAllBodyValues=True, maxBodyValueBytes=5,
                   properties=["textBody", "htmlBody", "attachments", "hasAttachment", "bodyStructure", "bodyValues"])
    (text,) = email["textBody"]
    (html,) = email["htmlBody"]
    picture, inside = email["attachments"]
    assert (text["type"], text["charset"], html["type"]) == ("text/plain", "iso-8859-1", "text/html")
    assert email["bodyValues"] == {
        text["partId"]: {"value": "Grü", "isEncodingProblem": False, "isTruncated": True},
        html["partId"]: {"value": "<p>Gr", "isEncodingProblem": False, "isTruncated": True}}
    assert (picture["name"], picture["size"], picture["disposition"]) == ("tea.png", 8, "attachment")
    assert jmap.download(picture["blobId"])[1] == b"\x89PNG\r\n\x1a\n"
    assert jmap.download(text["blobId"])[1] == "Grüße".encode("latin-1")
    assert email["hasAttachment"] is True
    assert [part["type"] for part in email["bodyStructure"]["subParts"]] == [
        "multipart/alternative", "image/png", "message/rfc822"]
    assert jmap.download(inside["blobId"])[1] == b"Subject: inside\r\n\r\nDeeper."
    parsed = jmap.call("Email/parse", blobIds=[inside["blobId"], "m1"], properties=["subject", "id", "textBody"])
    one = parsed["parsed"][inside["blobId"]]
    assert one["subject"] == "inside" and one["id"] is None and parsed["notFound"] == ["m1"]
    assert jmap.download(one["textBody"][0]["blobId"])[1] == b"Deeper."


def test_threads(jmap, deliver):
    deliver(REPLY, PLAIN, PARTS)  # an answer may arrive first
    found = jmap.call("Email/query", sort=[{"property": "sentAt"}])["ids"]
    assert len(found) == 3
    emails = {one["subject"]: one for one in jmap.call("Email/get", ids=found, properties=["subject", "threadId"])["list"]}
    thread = emails["Grüße from Bob"]["threadId"]
    assert emails["Re: Grüße from Bob"]["threadId"] == thread != emails["pictures"]["threadId"]
    answer = jmap.call("Thread/get", ids=[thread, "0" * 8])
    assert answer["list"] == [{"id": thread, "emailIds": [emails["Re: Grüße from Bob"]["id"], emails["Grüße from Bob"]["id"]]}]
    assert answer["notFound"] == ["0" * 8]
    collapsed = jmap.call("Email/query", collapseThreads=True, calculateTotal=True)
    assert collapsed["total"] == 2 and len(collapsed["ids"]) == 2
    deliver(REPLY.replace(b"two@", b"drei@").replace(b"Re: ", b"AW: Re: "))  # as programs say it elsewhere
    assert newest(jmap, properties=["threadId"])["threadId"] == thread
    assert mailboxes(jmap)["INBOX"]["totalThreads"] == 2


def thread_changes(jmap, since, **arguments):
    """(created, updated, destroyed), and the state behind them."""
    changes = jmap.call("Thread/changes", sinceState=since, **arguments)
    assert changes["oldState"] == since and not changes["hasMoreChanges"]
    return [changes[name] for name in ("created", "updated", "destroyed")], changes["newState"]


def test_changes_of_threads(jmap, deliver):
    state = jmap.call("Thread/get", ids=[])["state"]
    deliver(PLAIN)
    tea = newest(jmap, properties=["id", "threadId"])
    told, state = thread_changes(jmap, state)
    assert told == [[tea["threadId"]], [], []]
    deliver(REPLY, PARTS)
    pictures = newest(jmap, properties=["id", "threadId"])
    told, state = thread_changes(jmap, state)
    assert told == [[pictures["threadId"]], [tea["threadId"]], []]
    # What is moved, or has other flags, is in its thread still.
    work = jmap.call("Mailbox/set", create={"w": {"name": "Work"}})["created"]["w"]["id"]
    jmap.call("Email/set", update={tea["id"]: {"mailboxIds": {work: True}}, pictures["id"]: {"keywords/$seen": True}})
    told, state = thread_changes(jmap, state)
    assert told == [[], [], []]
    jmap.call("Email/set", destroy=[tea["id"], pictures["id"]])
    told, state = thread_changes(jmap, state)
    assert told == [[], [tea["threadId"]], [pictures["threadId"]]]
    assert thread_changes(jmap, state) == ([[], [], []], state)
    with pytest.raises(Refused, match="cannotCalculateChanges"):
        jmap.call("Thread/changes", sinceState="nonsense")


def test_what_imap_marks_deleted_and_takes_back(servers, jmap, deliver, user):
    deliver(PLAIN)
    letter = newest(jmap, properties=["id", "threadId"])
    state = jmap.call("Email/get", ids=[])["state"]
    with imaplib.IMAP4(*servers("jmap").listener_address("imap-plain"), timeout=60) as imap:
        imap.login(user, PASSWORD)
        imap.enable("QRESYNC")
        imap.select()
        (_, modseq), (_, validity) = imap.response("HIGHESTMODSEQ"), imap.response("UIDVALIDITY")
        for sign, told in (("+", "destroyed"), ("-", "created")):
            assert imap.store("1", f"{sign}FLAGS", "(\\Deleted)")[0] == "OK"
            for name, key in (("Email", "id"), ("Thread", "threadId")):
                changes = jmap.call(f"{name}/changes", sinceState=state)
                assert {kind: changes[kind] for kind in ("created", "updated", "destroyed") if changes[kind]} == {told: [letter[key]]}
            state = changes["newState"]
        # To IMAP it was there all the time.
        imap.unselect()
        imap._simple_command("SELECT", f"INBOX (QRESYNC ({validity[0].decode()} {modseq[0].decode()}))")
        assert imap.response("VANISHED")[1] == [None] and b"UID 1" in imap.response("FETCH")[1][0]


def test_queries(jmap, deliver):
    for i in range(10):
        deliver(f"From: sender{i} <s{i}@example.net>\r\nSubject: number {i}\r\n\r\n{'x' * i * 100} word{i}\r\n".encode())
    ids = jmap.call("Email/query", sort=[{"property": "receivedAt"}, {"property": "size"}])["ids"]
    subjects = {one["id"]: one["subject"] for one in jmap.call("Email/get", ids=ids, properties=["subject"])["list"]}

    def query(**arguments):
        return [int(subjects[one].split()[1]) for one in jmap.call("Email/query", **arguments)["ids"]]

    by_subject = [{"property": "subject", "isAscending": False}]
    assert query(sort=by_subject) == list(range(9, -1, -1))
    assert query(sort=by_subject, position=2, limit=3) == [7, 6, 5]
    assert query(sort=by_subject, position=-2) == [1, 0]
    fifth = jmap.call("Email/query", filter={"subject": "5"})["ids"][0]
    assert query(sort=by_subject, anchor=fifth, anchorOffset=-1, limit=2) == [6, 5]
    assert query(sort=by_subject, anchor=fifth, anchorOffset=2**63 - 1) == []
    assert query(sort=[{"property": "size", "isAscending": False}], limit=2) == [9, 8]
    assert query(filter={"subject": "NUMBER 3"}) == [3]
    assert query(filter={"from": "sender4"}) == [4] and query(filter={"body": "word5"}) == [5]
    assert query(filter={"text": "number word6"}) == [6] and query(filter={"text": '"number 7"'}) == [7]
    assert query(filter={"operator": "NOT", "conditions": [{"subject": "number"}]}) == []
    assert sorted(query(filter={"operator": "OR", "conditions": [{"subject": "8"}, {"body": "word9"}]})) == [8, 9]
    assert query(filter={"minSize": 1000, "header": ["Subject", "9"]}) == [9]
    assert query(filter={"before": "2020-01-01T00:00:00Z"}) == [] and len(query(filter={"after": "2020-01-01T00:00:00Z"})) == 10
    for arguments, kind in [({"filter": {"colour": "red"}}, "unsupportedFilter"), ({"filter": {"minSize": "a"}}, "invalidArguments"),
                            ({"sort": [{"property": "smell"}]}, "unsupportedSort"), ({"anchor": "x"}, "anchorNotFound")]:
        with pytest.raises(Refused) as refused:
            jmap.call("Email/query", **arguments)
        assert refused.value.args[0] == kind
    third = jmap.call("Email/query", filter={"subject": "3"})["ids"]
    (snippet,) = jmap.call("SearchSnippet/get", filter={"text": "word3"}, emailIds=third)["list"]
    assert "<mark>word3</mark>" in snippet["preview"] and snippet["subject"] is None


def follow(jmap, name, ids, state, **arguments):
    """The results of a query as a client has them who splices in what changed; and the new state."""
    told = jmap.call(f"{name}/queryChanges", sinceQueryState=state, **arguments)
    assert told["oldQueryState"] == state
    ids = [one for one in ids if one not in told["removed"]]
    for added in told["added"]:
        ids.insert(added["index"], added["id"])
    return ids, told["newQueryState"]


def test_a_client_that_splices_has_what_the_query_finds(jmap, deliver):
    """RFC 8620 section 5.6, with random changes."""
    chance = random.Random(8620)
    made = jmap.call("Mailbox/set", create={"w": {"name": "Work"}})["created"]["w"]["id"]
    inbox = mailboxes(jmap)["INBOX"]["id"]
    queries = [
        {"filter": {"inMailbox": inbox}},
        {"filter": {"hasKeyword": "$flagged"}, "sort": [{"property": "subject"}]},
        {"filter": {"operator": "NOT", "conditions": [{"inMailbox": made}]}, "sort": [{"property": "size", "isAscending": False}]},
    ]
    first = [jmap.call("Email/query", **query) for query in queries]
    assert all(found["canCalculateChanges"] for found in first)
    known = [(found["ids"], found["queryState"]) for found in first]
    for number in range(40):
        there = jmap.call("Email/query")["ids"]
        what = chance.randrange(4) if there else 0
        if what == 0:
            deliver(f"Subject: {chance.randrange(100)}\r\n\r\n{'x' * chance.randrange(500)}\r\n".encode())
        elif what == 1:
            jmap.call("Email/set", update={chance.choice(there): {"keywords/$flagged": chance.choice([True, None])}})
        elif what == 2:
            jmap.call("Email/set", update={chance.choice(there): {"mailboxIds": {chance.choice([inbox, made]): True}}})
        elif number % 3 == 0:
            jmap.call("Email/set", destroy=[chance.choice(there)])
        for i, query in enumerate(queries):
            if chance.random() < 0.5:
                known[i] = follow(jmap, "Email", *known[i], **query)
                assert known[i][0] == jmap.call("Email/query", **query)["ids"]
    by_thread = {"someInThreadHaveKeyword": "$flagged"}
    assert not jmap.call("Email/query", filter=by_thread)["canCalculateChanges"]
    with pytest.raises(Refused) as refused:
        jmap.call("Email/queryChanges", sinceQueryState=known[0][1], filter=by_thread)
    assert refused.value.args[0] == "cannotCalculateChanges"


def test_queries_of_mailboxes_tell_what_changed(jmap, deliver):
    arguments = {"sort": [{"property": "name"}], "sortAsTree": True}
    first = jmap.call("Mailbox/query", **arguments)
    known = first["ids"], first["queryState"]
    counted = jmap.call("Mailbox/query", calculateTotal=True)
    assert (counted["total"], counted["canCalculateChanges"]) == (len(first["ids"]), True)
    deliver(b"Subject: mail is no change\r\n\r\n")
    told = jmap.call("Mailbox/queryChanges", sinceQueryState=known[1], **arguments)
    assert (told["removed"], told["added"], told["newQueryState"]) == ([], [], known[1])
    made = jmap.call("Mailbox/set", create={"a": {"name": "Z"}, "b": {"name": "B", "parentId": "#a"}})["created"]
    known = follow(jmap, "Mailbox", *known, **arguments)
    assert known[0] == jmap.call("Mailbox/query", **arguments)["ids"] and made["b"]["id"] in known[0]
    jmap.call("Mailbox/set", update={made["a"]["id"]: {"name": "A"}}, destroy=[made["b"]["id"]])
    known = follow(jmap, "Mailbox", *known, **arguments)
    assert known[0] == jmap.call("Mailbox/query", **arguments)["ids"]


# ---- Changing ----


def test_mailboxes(jmap, deliver):
    made = jmap.call("Mailbox/set", create={"b": {"name": "Old", "parentId": "#a"}, "a": {"name": "Work"}})
    work, old = made["created"]["a"]["id"], made["created"]["b"]["id"]
    there = mailboxes(jmap)
    assert there["Old"]["parentId"] == work and there["Work"]["isSubscribed"] is True
    state = jmap.call("Mailbox/get", ids=[])["state"]
    changed = jmap.call("Mailbox/set", update={old: {"name": "Older", "parentId": None, "role": "archive"},
                                               work: {"totalEmails": 7}, "no": {"name": "x"}})
    assert changed["updated"] == {old: None}
    assert changed["notUpdated"][work]["properties"] == ["totalEmails"] and changed["notUpdated"]["no"]["type"] == "notFound"
    assert mailboxes(jmap)["Older"]["role"] == "archive"
    changes = jmap.call("Mailbox/changes", sinceState=state)
    assert (changes["created"], changes["updated"], changes["destroyed"]) == ([], [old], []) and changes["updatedProperties"] is None
    state = changes["newState"]
    deliver(PLAIN)
    changes = jmap.call("Mailbox/changes", sinceState=state)
    assert changes["updated"] == [there["INBOX"]["id"]] and "unreadEmails" in changes["updatedProperties"]
    email = newest(jmap, properties=["id"])["id"]
    jmap.call("Email/set", update={email: {"mailboxIds": {old: True}}})
    refused = jmap.call("Mailbox/set", destroy=[old, there["INBOX"]["id"]])
    assert refused["notDestroyed"][old]["type"] == "mailboxHasEmail"
    assert refused["notDestroyed"][there["INBOX"]["id"]]["type"] in ("forbidden", "mailboxHasEmail")
    assert jmap.call("Mailbox/set", destroy=[old, work], onDestroyRemoveEmails=True)["destroyed"] == [old, work]
    assert jmap.call("Email/get", ids=[email])["notFound"] == [email]
    assert sorted(mailboxes(jmap)) == ["INBOX"]
    tree = jmap.call("Mailbox/query", sort=[{"property": "name"}], sortAsTree=True, filter={"hasAnyRole": True})
    assert tree["ids"] == [there["INBOX"]["id"]]


def test_mailboxes_in_an_order_of_ones_own(jmap):
    made = jmap.call("Mailbox/set", create={name: {"name": name, "sortOrder": order} for name, order in (("b", 3), ("a", 4), ("c", 0))})
    ids = {name: one["id"] for name, one in made["created"].items()}

    def names():
        listed = jmap.call("Mailbox/query", sort=[{"property": "sortOrder"}])["ids"]
        return [name for one in listed for name in ids if ids[name] == one]

    assert names() == ["c", "b", "a"] and mailboxes(jmap)["b"]["sortOrder"] == 3
    state = jmap.call("Mailbox/get", ids=[])["state"]
    assert jmap.call("Mailbox/set", update={ids["a"]: {"sortOrder": 1}})["updated"] == {ids["a"]: None}
    assert names() == ["c", "a", "b"]
    assert jmap.call("Mailbox/changes", sinceState=state)["updated"] == [ids["a"]]
    for wrong in (-1, "1", 2**40):
        assert jmap.call("Mailbox/set", update={ids["a"]: {"sortOrder": wrong}})["notUpdated"][ids["a"]]["properties"] == ["sortOrder"]


def test_a_list_is_read_at_once(jmap, deliver, servers):
    """Whatever a program shows of fifty messages, previews too, is one page of the index and their own rows, and none of their texts."""
    deliver(*[b"Subject: %d\r\n\r\nText %d\r\n" % (number, number) for number in range(60)])

    def statements():
        status = json.loads(servers("jmap").cli("--json", "status").stdout)["statements"]
        return {name: one["count"] for name, one in status.items()}

    listing = (("Email/query", {"limit": 50}),
               ("Email/get", {"#ids": ref(0, "Email/query", "/ids"), "properties": [
                   "threadId", "mailboxIds", "keywords", "from", "subject", "receivedAt", "size", "preview", "hasAttachment"]}))

    def measure():
        before = statements()
        emails = jmap.many(*listing)[1][1]["list"]
        after = statements()
        assert [one["preview"] for one in emails] == [f"Text {number}" for number in range(59, 9, -1)]
        return collections.Counter(after) - collections.Counter(before)

    jmap.many(*listing)
    # Background work adds statements to some measurements. Those of the request are in all of them.
    cost = dict(functools.reduce(operator.and_, [measure() for _ in range(5)]))
    cost.pop("SEGMENT_LIST", None)  # of the status itself
    assert cost == {"ANNOTATION_LIST": 1, "MAILBOX_PATH_VIEW": 1, "SUBSCRIPTION_LIST": 1, "EMAIL_INDEX_STATE_GET": 1,
                    "EMAIL_INDEX_BEFORE": 1, "IMAP_UID_STATE_VIEW": 50}


def test_a_get_shows_a_change_made_after_the_query_of_the_same_request(jmap, deliver):
    deliver(*[b"Subject: %d\r\n\r\nText\r\n" % number for number in range(3)])
    flagged, destroyed, same = jmap.call("Email/query")["ids"]
    answers = jmap.many(("Email/query", {"limit": 3}),
                        ("Email/set", {"update": {flagged: {"keywords/$flagged": True}}, "destroy": [destroyed]}),
                        ("Email/get", {"#ids": ref(0, "Email/query", "/ids"), "properties": ["keywords"]}))
    assert answers[2][1]["list"] == [{"id": flagged, "keywords": {"$flagged": True}}, {"id": same, "keywords": {}}]
    assert answers[2][1]["notFound"] == [destroyed]


def test_quotas(jmap, deliver, user, servers):
    assert jmap.call("Quota/query")["ids"] == []
    servers("jmap").cli("quota", "set", user, "--bytes", "10M", "--messages", "5")
    state = jmap.call("Quota/get", ids=None)["state"]
    assert jmap.call("Quota/query", sort=[{"property": "name"}], calculateTotal=True)["ids"] == ["messages", "octets"]
    assert jmap.call("Quota/query", filter={"resourceType": "count", "type": "Mail"})["ids"] == ["messages"]
    assert jmap.call("Quota/changes", sinceState=state)["updated"] == []
    deliver(PLAIN)
    changes = jmap.call("Quota/changes", sinceState=state)
    assert sorted(changes["updated"]) == ["messages", "octets"] and changes["newState"] != state
    (messages,) = jmap.call("Quota/get", ids=["messages"])["list"]
    assert (messages["used"], messages["hardLimit"]) == (1, 5)


def test_emails_change_and_go(jmap, deliver):
    deliver(PLAIN, REPLY, PARTS)
    inbox = mailboxes(jmap)["INBOX"]["id"]
    trash = jmap.call("Mailbox/set", create={"t": {"name": "Trash"}})["created"]["t"]["id"]
    ids = jmap.call("Email/query")["ids"]
    state = jmap.call("Email/get", ids=[])["state"]
    answer = jmap.call("Email/set", update={
        ids[0]: {"keywords/$seen": True, "keywords/$work": True},
        ids[1]: {"keywords/$seen": True, "keywords/$work": True},
        ids[2]: {f"mailboxIds/{inbox}": None},
        "nobody": {"keywords": {}}})
    assert sorted(answer["updated"]) == sorted(ids[:2])
    assert answer["notUpdated"][ids[2]]["properties"] == ["mailboxIds"] and answer["notUpdated"]["nobody"]["type"] == "notFound"
    assert mailboxes(jmap)["INBOX"]["unreadEmails"] == 1
    changes = jmap.call("Email/changes", sinceState=state)
    assert sorted(changes["updated"]) == sorted(ids[:2]) and not changes["created"] and not changes["destroyed"]
    state = changes["newState"]
    jmap.call("Email/set", update={ids[0]: {f"mailboxIds/{trash}": True, f"mailboxIds/{inbox}": None}})
    jmap.call("Email/set", update={ids[1]: {f"mailboxIds/{trash}": True}})
    found = {one["id"]: one for one in jmap.call("Email/get", ids=ids, properties=["mailboxIds", "keywords"])["list"]}
    assert found[ids[0]]["mailboxIds"] == {trash: True} and found[ids[1]]["mailboxIds"] == {trash: True, inbox: True}
    assert found[ids[0]]["keywords"] == found[ids[1]]["keywords"] == {"$seen": True, "$work": True}
    assert jmap.call("Email/set", destroy=[ids[1], "nobody"])["destroyed"] == [ids[1]]
    deliver(PLAIN.replace(b"one@", b"three@"))
    new = newest(jmap, properties=["id"])["id"]
    changes = jmap.call("Email/changes", sinceState=state)
    assert (changes["created"], changes["updated"], changes["destroyed"]) == ([new], [ids[0]], [ids[1]])
    assert changes["newState"] == jmap.call("Email/get", ids=[])["state"]
    with pytest.raises(Refused, match="stateMismatch"):
        jmap.call("Email/set", ifInState=state, destroy=[new])


def test_what_came_and_was_filed_since_is_new(jmap, deliver):
    deliver(PLAIN)
    old = newest(jmap, properties=["id"])["id"]
    inbox = mailboxes(jmap)["INBOX"]["id"]
    work = jmap.call("Mailbox/set", create={"w": {"name": "Work"}})["created"]["w"]["id"]
    state = jmap.call("Email/get", ids=[])["state"]
    deliver(REPLY)
    new = newest(jmap, properties=["id"])["id"]
    for one in old, new:
        jmap.call("Email/set", update={one: {f"mailboxIds/{work}": True, f"mailboxIds/{inbox}": None}})
    changes = jmap.call("Email/changes", sinceState=state)
    assert (changes["created"], changes["updated"], changes["destroyed"]) == ([new], [old], [])
    deliver(PARTS)
    state = changes["newState"]
    gone = newest(jmap, properties=["id"])["id"]
    jmap.call("Email/set", destroy=[gone])
    changes = jmap.call("Email/changes", sinceState=state)
    assert (changes["created"], changes["updated"], changes["destroyed"]) == ([], [], [])


def test_a_state_from_before_the_log(servers, user, jmap, deliver):
    """Of what went since nobody knows all: a client that was told a part would keep what is gone."""
    deliver(PLAIN, REPLY, PARTS)
    ids = jmap.call("Email/query")["ids"]
    states = []
    for one in ids:
        states.append(jmap.call("Email/get", ids=[])["state"])
        jmap.call("Email/set", destroy=[one])
    assert sorted(jmap.call("Email/changes", sinceState=states[0])["destroyed"]) == sorted(ids)
    # As if a thousand more had gone since, behind which nothing is kept.
    inbox = f"(SELECT mailboxId FROM mailboxPathV3 WHERE user = '{user}' AND mailboxName = 'INBOX')"
    last = f"(SELECT max(modseq) FROM expunged WHERE mailboxId = {inbox})"
    change(servers("jmap"), f"DELETE FROM expunged WHERE mailboxId = {inbox} AND modseq < {last}",
           "INSERT INTO expunged (mailboxId, modseq, uids, messages) WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000) "
           f"SELECT {inbox}, {last} + i, '1', x'' FROM n")
    for name in ("Email", "Thread"):
        with pytest.raises(Refused, match="cannotCalculateChanges"):
            jmap.call(f"{name}/changes", sinceState=states[0])


def test_changes_in_pieces(jmap, deliver):
    state = jmap.call("Email/get", ids=[])["state"]
    deliver(*[f"Subject: {i}\r\n\r\n.\r\n".encode() for i in range(7)])
    known = set()
    while True:
        changes = jmap.call("Email/changes", sinceState=state, maxChanges=3)
        assert len(changes["created"]) <= 3 and not changes["updated"] and not known & set(changes["created"])
        known |= set(changes["created"])
        state = changes["newState"]
        if not changes["hasMoreChanges"]:
            break
    assert known == set(jmap.call("Email/query")["ids"])
    with pytest.raises(Refused, match="cannotCalculateChanges"):
        jmap.call("Email/changes", sinceState="nonsense")


def test_a_moved_message_is_not_new_in_pieces_either(jmap, deliver):
    deliver(*[f"Subject: {i}\r\n\r\n.\r\n".encode() for i in range(4)])
    ids = jmap.call("Email/query")["ids"]
    boxes = [mailboxes(jmap)["INBOX"]["id"], *(jmap.call("Mailbox/set", create={"w": {"name": name}})["created"]["w"]["id"] for name in "az")]
    for box, at_once in (boxes[1], 1), (boxes[2], 4), (boxes[0], 2), (boxes[1], 1):
        state = jmap.call("Email/get", ids=[])["state"]
        for at in range(0, 4, at_once):
            jmap.call("Email/set", update={one: {"mailboxIds": {box: True}} for one in ids[at:at + at_once]})
        more, told = True, set()
        while more:
            changes = jmap.call("Email/changes", sinceState=state, maxChanges=1)
            assert (changes["created"], changes["destroyed"]) == ([], [])
            told, state, more = told | set(changes["updated"]), changes["newState"], changes["hasMoreChanges"]
        assert told == set(ids)


def test_what_changed_at_once_comes_in_pieces_too(servers, jmap, deliver, user):
    """One command of IMAP, and one MODSEQ."""
    deliver(*[f"Subject: {i}\r\n\r\n.\r\n".encode() for i in range(25)])
    ids = sorted(jmap.call("Email/query")["ids"])
    state = jmap.call("Email/get", ids=[])["state"]
    with imaplib.IMAP4(*servers("jmap").listener_address("imap-plain"), timeout=60) as imap:
        imap.login(user, PASSWORD)
        imap.select()
        for command, kind in ((lambda: imap.store("1:*", "+FLAGS", "(\\Seen)"), "updated"),
                              (lambda: imap.store("1:*", "+FLAGS", "(\\Deleted)") and imap.expunge(), "destroyed")):
            assert command()[0] == "OK"
            told, more = [], True
            while more:
                changes = jmap.call("Email/changes", sinceState=state, maxChanges=4)
                told, state, more = told + changes[kind], changes["newState"], changes["hasMoreChanges"]
                assert len(changes[kind]) <= 4 and sum(len(changes[name]) for name in ("created", "updated", "destroyed")) == len(changes[kind])
            assert sorted(told) == ids
    assert state == jmap.call("Email/get", ids=[])["state"]


@pytest.mark.parametrize("seed", range(4))
def test_a_copy_that_is_kept_by_changes(jmap, deliver, seed):
    change_at_random(jmap, deliver, seed, 60)


def test_drafts_and_sending(jmap, user, servers):
    drafts = jmap.call("Mailbox/set", create={"d": {"name": "Drafts"}})["created"]["d"]["id"]
    blob = jmap.upload(bytes(range(256)) * 10, "application/x-bytes")
    (identity,) = jmap.call("Identity/get", ids=None)["list"]
    assert identity["email"] == user
    answers = jmap.many(
        ("Email/set", {"create": {"k": {
            "mailboxIds": {drafts: True}, "keywords": {"$draft": True}, "from": [{"name": "Ällice", "email": user}],
            "to": [{"name": None, "email": user}], "bcc": [{"email": user}], "subject": " ".join(["Grüße"] * 20),
            "textBody": [{"partId": "t", "type": "text/plain"}], "htmlBody": [{"partId": "h", "type": "text/html"}],
            "attachments": [{"blobId": blob, "type": "application/x-bytes", "name": "ö.bin"}],
            "bodyValues": {"t": {"value": "Tee?\nJa, Tee: ü =\n"}, "h": {"value": "<p>Tee</p>"}}}}}),
        ("EmailSubmission/set", {"create": {"s": {"emailId": "#k", "identityId": identity["id"]}},
                                 "onSuccessUpdateEmail": {"#s": {"keywords/$draft": None, "keywords/$seen": True}}}))
    assert "k" in answers[0][1]["created"], answers
    assert answers[1][1]["created"]["s"]["undoStatus"] == "final" and answers[2][0] == "Email/set"
    draft = answers[0][1]["created"]["k"]["id"]
    inbox = mailboxes(jmap)["INBOX"]["id"]
    (sent,) = jmap.call("Email/query", filter={"inMailbox": inbox})["ids"]
    one, copy = jmap.call("Email/get", ids=[sent, draft], fetchAllBodyValues=True)["list"]
    assert copy["keywords"] == {"$seen": True} and copy["bcc"] and not one["bcc"]
    for email in (one, copy):
        assert email["subject"] == " ".join(["Grüße"] * 20) and email["from"][0]["name"] == "Ällice"
        values = email["bodyValues"]
        assert values[email["textBody"][0]["partId"]]["value"] == "Tee?\nJa, Tee: ü =\n"
        assert email["attachments"][0]["name"] == "ö.bin"
        assert jmap.download(email["attachments"][0]["blobId"])[1] == bytes(range(256)) * 10
    pop3 = poplib.POP3(*servers("jmap").listener_address("pop3"), timeout=60)
    pop3.user(user)
    pop3.pass_(PASSWORD)
    assert max(len(line) for line in pop3.retr(1)[1]) <= 998
    pop3.quit()
    refused = jmap.call("EmailSubmission/set", create={
        "far": {"emailId": draft, "identityId": identity["id"], "envelope": {"mailFrom": {"email": user}, "rcptTo": [{"email": "x@example.com"}]}},
        "lie": {"emailId": draft, "identityId": identity["id"], "envelope": {"mailFrom": {"email": "boss@example.org"}, "rcptTo": [{"email": user}]}}})
    assert refused["notCreated"]["far"]["type"] == "invalidRecipients"
    assert refused["notCreated"]["lie"]["type"] == "forbiddenMailFrom"


def test_a_submission_is_over_when_it_is_answered(jmap):
    found = jmap.call("EmailSubmission/query", calculateTotal=True)
    assert (found["ids"], found["total"]) == ([], 0)
    state = jmap.call("EmailSubmission/get")["state"]
    assert jmap.call("EmailSubmission/changes", sinceState=state)["created"] == []
    told = jmap.call("EmailSubmission/queryChanges", sinceQueryState=found["queryState"])
    assert (told["removed"], told["added"]) == ([], [])
    with pytest.raises(Refused, match="cannotCalculateChanges"):
        jmap.call("EmailSubmission/changes", sinceState="x")


def test_identities(jmap, user, servers, number):
    """A name and signatures for one's own address, and identities for one's other addresses."""
    server, alias = servers("jmap"), f"info{number}@example.org"
    server.cli("alias", "add", alias, user)
    server.user_add(f"boss{number}@example.org", PASSWORD)
    state = jmap.call("Identity/get")["state"]
    signed = {"name": "Alice", "replyTo": [{"name": None, "email": alias}], "textSignature": "-- \nAlice\n"}
    answer = jmap.call("Identity/set", ifInState=state, update={"self": signed, "none": {}}, create={
        "i": {"email": alias, "name": "Information"}, "lie": {"email": f"boss{number}@example.org"},
        "far": {"email": "x@example.com"}, "empty": {"name": "x"}, "odd": {"email": user, "colour": "red"}})
    assert answer["updated"] == {"self": None} and answer["notUpdated"]["none"]["type"] == "notFound"
    assert {name: one["type"] for name, one in answer["notCreated"].items()} == {
        "lie": "forbiddenFrom", "far": "forbiddenFrom", "empty": "invalidProperties", "odd": "invalidProperties"}
    made = answer["created"]["i"]["id"]
    own, other = jmap.call("Identity/get")["list"]
    assert own == {"id": "self", "email": user, "bcc": None, "htmlSignature": "", "mayDelete": False, **signed}
    assert (other["id"], other["email"], other["mayDelete"]) == (made, alias, True)
    assert jmap.call("Identity/get", ids=[made, "x"], properties=["name"]) == {
        "accountId": jmap.account, "state": answer["newState"], "list": [{"id": made, "name": "Information"}], "notFound": ["x"]}
    changes = jmap.call("Identity/changes", sinceState=state)
    assert (changes["created"], changes["updated"], changes["destroyed"]) == ([made], ["self"], [])

    inbox = mailboxes(jmap)["INBOX"]["id"]
    for sender in (alias, f"boss{number}@example.org"):
        draft = {"mailboxIds": {inbox: True}, "from": [{"email": sender}], "to": [{"email": user}],
                 "textBody": [{"partId": "t"}], "bodyValues": {"t": {"value": "x"}}}
        sent = jmap.many(("Email/set", {"create": {"k": draft}}),
                         ("EmailSubmission/set", {"create": {"s": {"emailId": "#k", "identityId": made}}}))[1][1]
        assert bool(sent["created"]) == (sender == alias), sent
    assert sent["notCreated"]["s"]["type"] == "forbiddenFrom"
    received = jmap.call("Email/query", filter={"header": ["Return-Path", alias]})["ids"]
    assert len(received) == 1

    blank = jmap.call("Identity/set", update={"self": {"textSignature": None}}, create={"n": {"email": alias}})
    assert jmap.call("Identity/get", ids=["self"])["list"][0]["textSignature"] == ""
    with pytest.raises(Refused, match="cannotCalculateChanges"):
        jmap.call("Identity/changes", sinceState=changes["newState"], maxChanges=1)
    jmap.call("Identity/set", destroy=[blank["created"]["n"]["id"]], update={"self": signed})
    draft["from"] = [{"email": alias}]
    answers = jmap.many(("Email/set", {"create": {"k": draft}}), ("Identity/set", {"create": {"i": {"email": alias}}}),
                        ("EmailSubmission/set", {"create": {"s": {"emailId": "#k", "identityId": "#i"}, "t": {
                            "emailId": "#k", "identityId": "self", "envelope": {
                                "mailFrom": {"email": f"{alias}>\r\nX-Injected: <"}, "rcptTo": [{"email": user}]}}}}))
    assert list(answers[2][1]["created"]) == ["s"] and answers[2][1]["notCreated"]["t"]["type"] == "forbiddenMailFrom"
    jmap.call("Identity/set", destroy=[answers[1][1]["created"]["i"]["id"]])

    refused = jmap.call("Identity/set", destroy=["self", made, "x"])
    assert refused["destroyed"] == [made] and refused["notDestroyed"]["self"]["type"] == "forbidden"
    changes = jmap.call("Identity/changes", sinceState=changes["newState"])
    assert (changes["created"], changes["updated"], changes["destroyed"]) == ([], [], [made])


def test_bad_drafts(jmap):
    inbox = mailboxes(jmap)["INBOX"]["id"]
    good = {"mailboxIds": {inbox: True}, "textBody": [{"partId": "t"}], "bodyValues": {"t": {"value": "x"}}}
    bad = {
        "nowhere": {**good, "mailboxIds": {}},
        "injected": {**good, "header:X-A": " a\r\nX-B: b"},
        "twice": {**good, "subject": "a", "header:Subject": " b"},
        "content": {**good, "header:Content-Type": " text/html"},
        "address": {**good, "from": [{"email": "a@b>\r\nX: y"}]},
        "missing": {**good, "bodyValues": {}},
        "blob": {**good, "attachments": [{"blobId": "u" + "0" * 36}]},
        "unknown": {**good, "colour": "red"},
    }
    answer = jmap.call("Email/set", create={**bad, "good": good})
    assert list(answer["created"]) == ["good"] and set(answer["notCreated"]) == set(bad)
    assert answer["notCreated"]["blob"]["type"] == "blobNotFound"
    assert {one["type"] for name, one in answer["notCreated"].items() if name != "blob"} == {"invalidProperties"}


def test_import(jmap, servers, user):
    inbox = mailboxes(jmap)["INBOX"]["id"]
    blob = jmap.upload(PLAIN.replace(b"\r\n", b"\n"), "message/rfc822")
    answer = jmap.call("Email/import", emails={
        "a": {"blobId": blob, "mailboxIds": {inbox: True}, "keywords": {"$seen": True}, "receivedAt": "2020-02-03T04:05:06Z"},
        "b": {"blobId": "u" + "0" * 36, "mailboxIds": {inbox: True}}})
    assert answer["created"]["a"]["size"] == len(PLAIN) and answer["notCreated"]["b"]["properties"] == ["blobId"]
    email = newest(jmap, properties=["receivedAt", "keywords", "blobId"])
    assert email["receivedAt"] == "2020-02-03T04:05:06Z" and email["keywords"] == {"$seen": True}
    assert jmap.download(email["blobId"])[1] == PLAIN
    # What is uploaded is nobody else's.
    other = f"other.{user}"
    servers("jmap").user_add(other, PASSWORD)
    with Jmap(jmap.address, other, PASSWORD) as stranger:
        assert stranger.download(blob)[0].status == stranger.download(email["blobId"])[0].status == 404
        assert stranger.call("Email/get", ids=[email["id"]])["notFound"] == [email["id"]]


# ---- Those who mean harm ----


def test_answers_of_answers(jmap):
    """Each echo is twice the one before: sixty of them would be larger than any machine."""
    calls = [["Core/echo", {"a": "x" * 1000}, "0"]]
    for i in range(1, 60):
        calls.append(["Core/echo", {"#a": ref(i - 1, "Core/echo", ""), "#b": ref(i - 1, "Core/echo", "")}, str(i)])
    answers = jmap.request(calls)["methodResponses"]
    kinds = [answer[1].get("type") for answer in answers]
    first = kinds.index("requestTooLarge")
    assert 10 < first < 20 and set(kinds[first + 1:]) <= {"requestTooLarge", "invalidResultReference"}
    many = {f"#a{i}": ref(0, "Core/echo", "/a") for i in range(1000)}
    assert jmap.request([calls[0], ["Core/echo", many, "1"]])["methodResponses"][1][1]["type"] == "invalidResultReference"


def test_one_header_under_many_names(jmap, deliver):
    deliver(b"Subject: a\r\n" + b"".join(b"X-Long: " + b"y" * 900 + b"\r\n" for _ in range(1000)) + b"\r\n.\r\n")
    (email,) = jmap.call("Email/query")["ids"]
    names = ["header:" + "".join(c.upper() if i >> n & 1 else c for n, c in enumerate("x-long")) + ":all" for i in range(64)]
    names = [name for name in dict.fromkeys(names)]
    assert len(jmap.call("Email/get", ids=[email], properties=names[:5])["list"][0]["header:x-long:all"]) == 1000
    names += [name.replace(":all", ":asText:all") for name in names] + [name.replace(":all", ":asRaw:all") for name in names]
    with pytest.raises(Refused, match="requestTooLarge"):
        jmap.call("Email/get", ids=[email], properties=names)
    with pytest.raises(Refused, match="requestTooLarge"):
        jmap.call("Email/get", ids=[email], properties=["bodyStructure"], bodyProperties=names)
    with pytest.raises(Refused, match="requestTooLarge"):
        jmap.call("Email/get", ids=[email], properties=["preview"] * 100000)


@pytest.mark.parametrize("header, name", [(b"To: " + b"a," * 100000 + b"\r\n", "header:To:asAddresses"), (b"a:\r\n" * 100000, "headers"),
                                          (b"a:\r\n" * 100000, "header:a:all"), (b"a:" + b"<u>" * 100000 + b"\r\n", "header:a:asURLs")],
                         ids=["addresses", "headers", "all", "urls"])  # fmt: skip
def test_lists_without_end_in_the_header_of_a_part(jmap, header, name):
    blob = jmap.upload(b"Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n" + header + b"\r\nText.\r\n--b--\r\n")
    parsed = jmap.call("Email/parse", blobIds=[blob], properties=["textBody"], bodyProperties=[name])["parsed"][blob]
    assert len(parsed["textBody"][0][name]) == 20000


def test_one_message_under_two_spellings(jmap, deliver):
    deliver(PLAIN)
    (email,) = jmap.call("Email/query")["ids"]
    other = jmap.call("Mailbox/set", create={"m": {"name": "Other"}})["created"]["m"]["id"]
    answer = jmap.call("Email/set", update={one: {f"mailboxIds/{other}": True} for one in (email, email.upper())})
    assert list(answer["updated"]) == [email] and answer["notUpdated"][email.upper()]["type"] == "notFound"
    assert jmap.call("Email/set", destroy=[email, email])["destroyed"] == [email]


def test_texts_without_end(jmap):
    blob = jmap.upload(b"Subject: a\r\n\r\n" + b"0123456789abcde\n" * 65536)
    parsed = jmap.call("Email/parse", blobIds=[blob], fetchAllBodyValues=True)["parsed"][blob]
    assert len(parsed["bodyValues"]["1"]["value"]) == 1 << 20
    with pytest.raises(Refused, match="requestTooLarge"):
        jmap.call("Email/parse", blobIds=[blob] * 100, fetchAllBodyValues=True)
    assert len(jmap.call("Email/parse", blobIds=[blob] * 100, fetchAllBodyValues=True, maxBodyValueBytes=1000)["parsed"]) == 1


def test_filters_without_end(jmap, deliver):
    deliver(PLAIN)
    for condition, kind in [({"text": "a " * 100000}, "unsupportedFilter"), ({"header": ["Subject", "a" * 100000]}, "unsupportedFilter"),
                            ({"inMailboxOtherThan": [str(i) for i in range(100000)]}, "invalidArguments"),
                            ({"operator": "OR", "conditions": [{"someInThreadHaveKeyword": f"k{i}"} for i in range(100)]},
                             "unsupportedFilter")]:
        with pytest.raises(Refused, match=kind):
            jmap.call("Email/query", filter=condition)
    with pytest.raises(Refused, match="unsupportedFilter"):
        jmap.call("SearchSnippet/get", filter={"text": "a " * 100000}, emailIds=[])


def test_keywords_without_end(jmap, deliver):
    deliver(PLAIN)
    (email,) = jmap.call("Email/query")["ids"]
    for patch in ({f"keywords/k{i}{'x' * 240}": True for i in range(20000)}, {"keywords": {f"k{i}": True for i in range(65)}}):
        refused = jmap.call("Email/set", update={email: patch})["notUpdated"][email]
        assert (refused["type"], refused["properties"]) == ("tooManyKeywords", ["keywords"])
    refused = jmap.call("Email/set", update={email: {"keywords": {"a": True}, "keywords/b": True}})["notUpdated"][email]
    assert refused["type"] == "invalidPatch"


def test_a_mailbox_under_two_names(jmap, deliver):
    """Once by its id and once by that which it was made under: the message is there once."""
    deliver(PLAIN)
    (email,) = jmap.call("Email/query")["ids"]
    made = jmap.many(("Mailbox/set", {"create": {"a": {"name": "A"}}}))[0][1]["created"]["a"]["id"]
    account = jmap.account
    both = {"#a": True, made: True}
    draft = {"mailboxIds": both, "textBody": [{"partId": "t"}], "bodyValues": {"t": {"value": "x"}}}
    answers = jmap.request([["Email/set", {"accountId": account, "update": {email: {"mailboxIds": both}}, "create": {"d": draft}}, "0"]],
                           createdIds={"a": made})["methodResponses"]
    assert email in answers[0][1]["updated"] and "d" in answers[0][1]["created"], answers
    assert mailboxes(jmap)["A"]["totalEmails"] == 2


def test_senders_that_are_others(jmap, user):
    """Programs differ in which address they show; none may be another's."""
    inbox = mailboxes(jmap)["INBOX"]["id"]
    headers = [f"From: boss@example.org\r\nFrom: {user}", f"From: {user}, boss@example.org", f"From: {user}\r\nSender: boss@example.org",
               "Subject: nobody", f"From: {user}\r\n" + "From:\r\n" * 20000 + "From: boss@example.org"]
    emails = {str(i): {"blobId": jmap.upload(f"{header}\r\nTo: {user}\r\n\r\nPay!\r\n".encode()), "mailboxIds": {inbox: True}}
              for i, header in enumerate(headers)}
    ids = {name: one["id"] for name, one in jmap.call("Email/import", emails=emails)["created"].items()}
    refused = jmap.call("EmailSubmission/set", create={name: {"emailId": one, "identityId": "self"} for name, one in ids.items()})
    assert {name: one["type"] for name, one in refused["notCreated"].items()} == dict.fromkeys(ids, "forbiddenFrom")


def test_recipients_without_end(jmap, user):
    inbox = mailboxes(jmap)["INBOX"]["id"]
    draft = {"mailboxIds": {inbox: True}, "from": [{"email": user}], "to": [{"email": user}] * 2, "textBody": [{"partId": "t"}],
             "bodyValues": {"t": {"value": "x"}}}
    email = jmap.call("Email/set", create={"d": draft})["created"]["d"]["id"]
    submission = {"emailId": email, "identityId": "self"}
    crowd = {"mailFrom": {"email": user}, "rcptTo": [{"email": f"{i}@example.org"} for i in range(50000)]}
    refused = jmap.call("EmailSubmission/set", create={"s": {**submission, "envelope": crowd}})["notCreated"]["s"]
    assert (refused["type"], refused["maxRecipients"]) == ("tooManyRecipients", 1000)
    # To oneself once, and the same request sees it.
    answers = jmap.many(("Email/query", {}), ("EmailSubmission/set", {"create": {"s": submission}}), ("Email/query", {}))
    assert len(answers[0][1]["ids"]) == 1 and len(answers[2][1]["ids"]) == 2, answers


def test_parts_with_the_fields_of_a_message(jmap, user):
    inbox = mailboxes(jmap)["INBOX"]["id"]
    good = {"mailboxIds": {inbox: True}, "from": [{"email": "alice@example.org"}], "bodyValues": {"t": {"value": "x"}}}
    parts = {"from": {"header:From": " boss@example.org"}, "type": {"type": "text/plain", "header:Content-Type": " text/html"},
             "encoding": {"header:content-transfer-encoding": " base64"}, "cid": {"cid": "a", "header:Content-ID": " <b>"}}
    nul = jmap.upload(b"Subject: \0\r\n\r\n")
    records = {name: {**good, "bodyStructure": {"partId": "t", **part}} for name, part in parts.items()}
    records["nul"] = {**good, "bodyStructure": {"blobId": nul, "type": "message/rfc822"}}
    answer = jmap.call("Email/set", create={**records, "good": {**good, "bodyStructure": {"partId": "t", "header:Content-Language": " de"}}})
    assert list(answer["created"]) == ["good"] and set(answer["notCreated"]) == set(records)


def test_long_header_fields(jmap, servers, user):
    """No line is longer than mail allows, and all comes back as it was."""
    inbox = mailboxes(jmap)["INBOX"]["id"]
    blob = jmap.upload(b"Subject: inside\n.\nFrom: x\n\nlines\n", "message/rfc822")
    subject, name, file = "s" * 3000, "n" * 1500, "ü" * 400 + ".txt"
    draft = {"mailboxIds": {inbox: True}, "subject": subject, "from": [{"name": name, "email": user}], "textBody": [{"partId": "t"}],
             "header:X-Blanks:asText": "a" * 70 + " " * 10, "bodyValues": {"t": {"value": "x"}},
             "attachments": [{"blobId": blob, "type": "message/rfc822", "name": file}]}
    answer = jmap.call("Email/set", create={"d": draft, "long": {**draft, "header:X-Raw": "r" * 2000},
                                            "address": {**draft, "from": [{"email": "a" * 2000}]}})
    assert set(answer["notCreated"]) == {"long", "address"}
    email = newest(jmap, properties=["blobId", "subject", "from", "attachments"])
    assert (email["subject"], email["from"][0]["name"], email["attachments"][0]["name"]) == (subject, name, file)
    lines = jmap.download(email["blobId"])[1].split(b"\r\n")
    assert max(len(line) for line in lines) <= 998 and not any(b"\n" in line for line in lines)
    assert not [line for line in lines if line and not line.strip()]


def test_more_than_a_message_may_have(jmap):
    inbox = mailboxes(jmap)["INBOX"]["id"]
    blob = jmap.upload(bytes(4 << 20))
    draft = {"mailboxIds": {inbox: True}, "attachments": [{"blobId": blob, "type": "application/x-bytes"}] * 1000}
    assert jmap.call("Email/set", create={"d": draft})["notCreated"]["d"]["type"] == "tooLarge"


def test_keywords_of_threads(jmap, deliver):
    deliver(PLAIN, REPLY, PARTS)
    emails = {one["subject"]: one["id"] for one in jmap.call("Email/get", ids=jmap.call("Email/query")["ids"], properties=["subject"])["list"]}
    first, answer, alone = emails["Grüße from Bob"], emails["Re: Grüße from Bob"], emails["pictures"]
    jmap.call("Email/set", update={first: {"keywords/$seen": True, "keywords/a": True}, answer: {"keywords/a": True}})

    def query(name, keyword):
        return set(jmap.call("Email/query", filter={name: keyword})["ids"])

    assert query("someInThreadHaveKeyword", "$seen") == query("allInThreadHaveKeyword", "a") == {first, answer}
    assert query("allInThreadHaveKeyword", "$seen") == query("someInThreadHaveKeyword", "b") == set()
    assert query("noneInThreadHaveKeyword", "a") == {alone}


def test_an_order_by_keywords_of_threads(jmap, deliver):
    deliver(PLAIN, REPLY, PARTS)
    emails = {one["subject"]: one["id"] for one in jmap.call("Email/get", ids=jmap.call("Email/query")["ids"], properties=["subject"])["list"]}
    first, answer, alone = emails["Grüße from Bob"], emails["Re: Grüße from Bob"], emails["pictures"]
    archive = jmap.call("Mailbox/set", create={"a": {"name": "Old"}})["created"]["a"]["id"]
    inbox = mailboxes(jmap)["INBOX"]["id"]
    jmap.call("Email/set", update={first: {"keywords/$flagged": True, "mailboxIds": {archive: True}}, alone: {"keywords/a": True}})

    def order(name, keyword, is_ascending=False, **arguments):
        sort = [{"property": name, "keyword": keyword, "isAscending": is_ascending}, {"property": "subject"}]
        return jmap.call("Email/query", sort=sort, **arguments)["ids"]

    # The flagged one is in another mailbox, and counts all the same.
    assert order("someInThreadHaveKeyword", "$flagged", filter={"inMailbox": inbox}) == [answer, alone]
    assert order("someInThreadHaveKeyword", "$flagged", True, filter={"inMailbox": inbox}) == [alone, answer]
    assert order("allInThreadHaveKeyword", "$flagged")[-1] == alone
    assert order("allInThreadHaveKeyword", "a")[0] == alone and order("allInThreadHaveKeyword", "a", True)[-1] == alone
    options = jmap.session()["accounts"][jmap.account]["accountCapabilities"][MAIL]["emailQuerySortOptions"]
    assert {"hasKeyword", "allInThreadHaveKeyword", "someInThreadHaveKeyword"} < set(options)
    with pytest.raises(Refused, match="invalidArguments"):
        jmap.call("Email/query", sort=[{"property": "someInThreadHaveKeyword"}])


def test_snippets_of_any_script(jmap, deliver):
    text = "天地玄黃宇宙洪荒" * 20
    deliver(f"Subject: s\r\nContent-Type: text/plain; charset=utf-8\r\n\r\n{text}茶{text}\r\n".encode())
    ids = jmap.call("Email/query", filter={"text": "茶"})["ids"]
    (snippet,) = jmap.call("SearchSnippet/get", filter={"text": "茶"}, emailIds=ids)["list"]
    before, after = snippet["preview"].split("<mark>茶</mark>")
    assert before and after and text.endswith(before) and text.startswith(after)


# ---- Push ----


def events(jmap, types="*", closeafter="no", ping=0, **headers):
    """A response that goes on, as events come."""
    connection = http.client.HTTPConnection(*jmap.address, timeout=60)
    connection.request("GET", f"/jmap/events?types={types}&closeafter={closeafter}&ping={ping}",
                       headers={**jmap.headers, **headers})
    response = connection.getresponse()
    assert response.status == 200 and response.headers["Content-Type"] == "text/event-stream"
    return response


def read_event(response):
    """{field: value}; nothing at the end."""
    lines = {}
    while (line := response.readline().decode().rstrip("\n")):
        name, _, value = line.partition(": ")
        lines[name] = value
    return lines


def test_push(jmap, deliver):
    stream = events(jmap)
    deliver(PLAIN)
    event = read_event(stream)
    (changed,) = json.loads(event["data"])["changed"].values()
    assert event["event"] == "state" and set(changed) == {"Email", "EmailDelivery", "Mailbox", "Thread"}
    assert changed["Email"] == jmap.call("Email/get", ids=[])["state"]
    assert changed["Mailbox"] == jmap.call("Mailbox/get", ids=[])["state"]
    email = newest(jmap, properties=["id"])["id"]
    jmap.call("Email/set", update={email: {"keywords/$seen": True}})
    event = read_event(stream)
    assert "EmailDelivery" not in json.loads(event["data"])["changed"][jmap.account]
    stream.close()
    # Who comes again is told what he missed, and only that.
    jmap.call("Mailbox/set", create={"a": {"name": "Elsewhere"}})
    stream = events(jmap, closeafter="state", **{"Last-Event-ID": event["id"]})
    missed = read_event(stream)
    assert missed["event"] == "state" and read_event(stream) == {}
    stream = events(jmap, types="Email", ping=1, **{"Last-Event-ID": "0"})
    assert list(json.loads(read_event(stream)["data"])["changed"][jmap.account]) == ["Email"]
    assert read_event(stream) == {"event": "ping", "data": '{"interval":5}'}
    stream.close()


def test_push_ends_with_the_password(jmap, user, servers):
    stream = events(jmap)
    servers("jmap").user_passwd(user, "another one")
    assert read_event(stream) == {}


def test_push_ends_with_the_page(jmap):
    for _ in range(12):
        response = events(jmap)
        assert response.status == 200
        response.close()


# ---- Found by who meant harm ----


def test_line_ends_that_are_none(jmap, user):
    """Another program would take what is behind them for a sender."""
    inbox = mailboxes(jmap)["INBOX"]["id"]
    bodies = {"header": f"X: a\rFrom: boss@example.org\r\nFrom: {user}\r\nTo: {user}\r\n\r\nPay!\r\n",
              "body": f"From: {user}\r\nTo: {user}\r\n\r\nPay\r!\r\n", "end": f"From: {user}\r\nTo: {user}\r\n\r\nPay!\r",
              "good": f"From: {user}\r\nTo: {user}\r\n\r\nPay!\r\n"}
    emails = {name: {"blobId": jmap.upload(body.encode()), "mailboxIds": {inbox: True}} for name, body in bodies.items()}
    ids = {name: one["id"] for name, one in jmap.call("Email/import", emails=emails)["created"].items()}
    answer = jmap.call("EmailSubmission/set", create={name: {"emailId": id, "identityId": "self"} for name, id in ids.items()})
    assert list(answer["created"]) == ["good"], answer
    assert {one["type"] for one in answer["notCreated"].values()} == {"invalidEmail"}


def test_a_submission_with_the_name_of_its_message(jmap, user):
    inbox = mailboxes(jmap)["INBOX"]["id"]
    draft = {"mailboxIds": {inbox: True}, "keywords": {"$draft": True}, "from": [{"email": user}], "to": [{"email": user}],
             "textBody": [{"partId": "t"}], "bodyValues": {"t": {"value": "x"}}}
    answers = jmap.many(("Email/set", {"create": {"k": draft}}),
                        ("EmailSubmission/set", {"create": {"k": {"emailId": "#k", "identityId": "self"}},
                                                 "onSuccessUpdateEmail": {"#k": {"keywords/$draft": None}}}))
    assert list(answers[2][1]["updated"]) == [answers[0][1]["created"]["k"]["id"]], answers


def test_more_keywords_than_a_message_may_have(jmap, deliver):
    deliver(PLAIN)
    (id,) = jmap.call("Email/query")["ids"]

    def add(first, last):
        return jmap.call("Email/set", update={id: {f"keywords/k{i}": True for i in range(first, last)}})

    assert add(0, 60)["updated"] == {id: None}
    assert add(60, 70)["notUpdated"][id]["type"] == "tooManyKeywords"
    assert jmap.call("Email/set", update={id: {"keywords/k0": None}})["updated"] == {id: None}
    assert len(newest(jmap, properties=["keywords"])["keywords"]) == 59
    assert add(60, 65)["updated"] == {id: None}
    swap = {f"keywords/k{i}": True if i > 99 else None for i in (1, 2, 3, 100, 101, 102)}
    assert jmap.call("Email/set", update={id: swap})["updated"] == {id: None}
    half = jmap.call("Email/set", update={id: {"keywords/k4": None, "keywords/x": True, "keywords/y": True}})
    assert half["notUpdated"][id]["type"] == "tooManyKeywords"
    assert newest(jmap, properties=["keywords"])["keywords"]["k4"]
    # Others that get the same are not refused with it.
    deliver(PLAIN)
    other = newest(jmap, properties=["id"])["id"]
    answer = jmap.call("Email/set", update={one: {"keywords/last": True} for one in (id, other)})
    assert answer["updated"] == {other: None} and answer["notUpdated"][id]["type"] == "tooManyKeywords"


def test_keywords_with_slashes(jmap, deliver):
    """The names of a patch are JSON pointers (RFC 8620 section 5.3)."""
    deliver(PLAIN)
    (id,) = jmap.call("Email/query")["ids"]
    jmap.call("Email/set", update={id: {"keywords/a~1b": True, "keywords/~0c": True}})
    assert newest(jmap, properties=["keywords"])["keywords"] == {"a/b": True, "~c": True}
    jmap.call("Email/set", update={id: {"keywords/a~1b": None}})
    assert newest(jmap, properties=["keywords"])["keywords"] == {"~c": True}
    assert jmap.call("Email/set", update={id: {"keywords/a/b": True}})["notUpdated"][id]["type"] == "invalidPatch"


def test_a_renamed_mailbox_stays_subscribed(jmap):
    made = jmap.call("Mailbox/set", create={"w": {"name": "Work"}, "s": {"name": "Sub", "parentId": "#w"},
                                            "n": {"name": "Not", "parentId": "#w", "isSubscribed": False}})["created"]
    jmap.call("Mailbox/set", update={made["w"]["id"]: {"name": "Job"}})
    boxes = mailboxes(jmap)
    assert {name: boxes[name]["isSubscribed"] for name in ("Job", "Sub", "Not")} == {"Job": True, "Sub": True, "Not": False}


def test_mail_that_comes_during_a_change_is_told(jmap, deliver):
    """Either the client cannot take the new state for its own, or the next changes have it."""
    deliver(*[PLAIN] * 100)
    ids = jmap.call("Email/query")["ids"]
    state = jmap.call("Email/get", ids=[])["state"]
    known = set(ids)
    for flag in (True, None) * 5:
        delivery = threading.Thread(target=deliver, args=(REPLY,))
        delivery.start()
        answer = jmap.call("Email/set", update={id: {"keywords/$flagged": flag} for id in ids})
        delivery.join()
        if answer["oldState"] == state:
            state = answer["newState"]
        changes = jmap.call("Email/changes", sinceState=state)
        known |= set(changes["created"])
        state = changes["newState"]
    assert known == set(jmap.call("Email/query")["ids"])
