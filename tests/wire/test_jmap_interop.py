# SPDX-License-Identifier: Apache-2.0
"""JMAP requests as aerc, Twake Mail, browsers and RFC conformance suites send them."""

import email
import email.policy
import imaplib
import json

import pytest
import websocket
from servers import WireServer

from conftest import PASSWORD
from support.jmap import CORE, MAIL, Jmap, Refused
from support.jmap_queries import check_query_changes

pytestmark = pytest.mark.asan

NEWSLETTER = (b"List-Unsubscribe: <https://example.net/leave>\r\nSubject: news\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n"
              b"--b\r\n\r\nA rather long text.\r\n--b\r\nContent-Type: application/pdf\r\n\r\n%PDF\r\n--b--\r\n")


def inbox_id(jmap):
    return jmap.call("Mailbox/query", filter={"role": "inbox"})["ids"][0]


def create(jmap, **properties):
    """Returns the parsed message, or the SetError."""
    record = {"mailboxIds": {inbox_id(jmap): True}, "bodyValues": {"t": {"value": "Grüße \nand more"}}, **properties}
    answer = jmap.call("Email/set", create={"d": record})
    if not answer["created"]:
        return answer["notCreated"]["d"]
    return email.message_from_bytes(jmap.download(answer["created"]["d"]["blobId"])[1], policy=email.policy.default)


# ---- Header fields of body parts ----


@pytest.mark.parametrize("field", [
    {"header:Content-Type": " text/plain; format=flowed; delsp=yes"},
    {"header:content-type:asText": 'TEXT/PLAIN; charset="iso-8859-1"; format="flowed"; delsp=yes', "type": "text/plain"},
    {"header:Content-Type:asRaw:all": ["text/plain;\r\n format=flowed; delsp=yes"]},
])
def test_flowed_text(jmap, field):
    message = create(jmap, textBody=[{"partId": "t", **field}])
    assert len(message.get_all("Content-Type")) == 1
    assert dict(message["Content-Type"].params) == {"charset": "utf-8", "format": "flowed", "delsp": "yes"}
    assert message.get_content() == "Grüße \r\nand more"


def test_an_invitation(jmap):
    blob = jmap.upload(b"BEGIN:VCALENDAR\r\n")
    message = create(jmap, bodyStructure={
        "header:Content-Type": 'multipart/related; type="text/calendar"; boundary=mine',
        "header:Message-ID:asMessageIds": ["a@example.org"],
        "subParts": [
            {"partId": "t", "header:Content-Type": "text/calendar; method=REQUEST", "language": ["de", "en-GB"],
             "header:X-Part:asText": "é"},
            {"blobId": blob, "name": "für.ics", "header:Content-Disposition": "inline; size=17; filename=old",
             "header:Content-Type": "application/ics; name*=UTF-8''f%C3%BCr.ics"}]})
    text, attached = message.iter_parts()
    assert message.get_param("type") == "text/calendar" and message.get_all("Message-ID") == ["<a@example.org>"]
    assert (text.get_content_type(), text.get_param("method"), text["X-Part"]) == ("text/calendar", "REQUEST", "é")
    assert attached.get_content_disposition() == "inline" and attached["Content-Type"].params["name"] == "für.ics"
    assert dict(attached["Content-Disposition"].params) == {"size": "17", "filename": "für.ics"}
    (stored,) = jmap.call("Email/get", ids=jmap.call("Email/query")["ids"], properties=["bodyStructure"])["list"]
    assert stored["bodyStructure"]["subParts"][0]["language"] == ["de", "en-GB"]


def test_contradictory_or_unsafe_part_fields_are_refused(jmap):
    for part in ({"header:Content-Type": "text/html", "type": "text/plain"}, {"header:Content-Type": "multipart/mixed; boundary=a"},
                 {"header:Content-Type": "text/plain\r\nBcc: a@example.org"}, {"header:Content-Type:all": ["text/plain", "text/html"]},
                 {"header:Content-Disposition": "inline", "disposition": "attachment"}, {"header:X-A": "1", "header:x-a:asText": "2"},
                 {"language": ["de"], "header:Content-Language": "en"}, {"language": ["de\r\nBcc: a"]}, {"language": "de"},
                 {"header:Subject": "twice"}):
        assert create(jmap, subject="once", bodyStructure={"partId": "t", **part})["type"] == "invalidProperties", part


def test_a_forwarded_attachment_has_both_ids(jmap):
    blob = jmap.upload(b"the file")
    message = create(jmap, textBody=[{"partId": "t", "blobId": blob}],
                     attachments=[{"partId": part, "blobId": blob, "type": "text/plain", "disposition": "inline"} for part in ("3", "t")])
    assert [part.get_content() for part in message.iter_parts()] == ["Grüße \r\nand more", "the file", "the file"]


def test_empty_lists_of_subparts(jmap):
    message = create(jmap, bodyStructure={"subParts": [{"partId": "t", "subParts": []}, {"subParts": []}]})
    assert [part.defects for part in message.walk()] == [[]] * 4
    (stored,) = jmap.call("Email/get", ids=jmap.call("Email/query")["ids"], properties=["bodyValues"], fetchAllBodyValues=True)["list"]
    assert [one["value"] for one in stored["bodyValues"].values()] == ["Grüße \nand more", ""]


# ---- Patches, arguments and errors ----


@pytest.mark.parametrize("kind, arguments, wrong", [
    ("Mailbox", {}, {"totalThreads": 7}),
    ("Mailbox", {"properties": ["namespace", "rights", "myRights"]}, {"myRights/mayReadItems": False}),
    ("Identity", {}, {"mayDelete": True}),
    ("Email", {}, {"size": 1}),
    ("Email", {"fetchAllBodyValues": True, "maxBodyValueBytes": 5}, {"bodyValues": {"1": {"value": "other"}}}),
    ("Email", {"properties": ["bodyStructure", "attachments", "headers"], "bodyProperties": ["type", "headers"]}, {"attachments": []}),
])
def test_a_fetched_object_is_a_valid_patch(jmap, deliver, kind, arguments, wrong):
    deliver(NEWSLETTER)
    ids = jmap.call("Email/query")["ids"] if kind == "Email" else None
    objects = {one["id"]: one for one in jmap.call(f"{kind}/get", ids=ids, **arguments)["list"]}
    answer = jmap.call(f"{kind}/set", update=objects)
    assert answer["notUpdated"] is None and set(answer["updated"]) == set(objects)
    first = next(iter(objects))
    assert jmap.call(f"{kind}/set", update={first: wrong})["notUpdated"][first]["type"] == "invalidProperties"


@pytest.mark.parametrize("method", ["Email/import", "Email/parse", "SearchSnippet/get"])
def test_required_arguments(jmap, method):
    with pytest.raises(Refused, match="invalidArguments"):
        jmap.call(method)


def test_no_method_runs_without_its_capability(jmap):
    calls = [["Core/echo", {}, "0"], ["Mailbox/get", {"accountId": jmap.account}, "1"], ["PushSubscription/get", {}, "2"]]
    assert [answer[1]["type"] for answer in jmap.request(calls, using=[])["methodResponses"]] == ["unknownMethod"] * 3


def test_files_that_are_not_mail(jmap):
    others = [jmap.upload(data) for data in (b"\x89PNG\r\n\x1a\n\0\0", b"%PDF-1.4\n", b"just some words\n", b'{"a": 1}', b"https://example.org/")]
    mail = [jmap.upload(data) for data in (b"X-Only: 1\r\n\r\n", b"From a Mon Jan 1 00:00:00 2024\r\nSubject: a\r\n\r\n",
                                           b"\xef\xbb\xbfCc: a\r\n")]
    answer = jmap.call("Email/parse", blobIds=others + mail)
    assert answer["notParsable"] == others and set(answer["parsed"]) == set(mail)


def test_a_duplicate_mailbox_name(jmap):
    made = jmap.call("Mailbox/set", create={"a": {"name": "A"}, "b": {"name": "B"}})["created"]
    a, b = made["a"]["id"], made["b"]["id"]
    answer = jmap.call("Mailbox/set", create={"a": {"name": "A"}, "i": {"name": "Inbox"}}, update={b: {"name": "A"}, a: {"name": "inbox"}})
    errors = [answer["notCreated"]["a"], answer["notUpdated"][b], answer["notCreated"]["i"], answer["notUpdated"][a]]
    assert [(error["type"], error["existingId"]) for error in errors] == [
        ("alreadyExists", one) for one in (a, a, inbox_id(jmap), inbox_id(jmap))]


# ---- aerc ----


def test_query_changes_list_only_what_entered_left_or_moved(jmap, deliver):
    check_query_changes(jmap, deliver)


def test_query_changes_after_bulk_operations(jmap):
    """There are more changes than the digest can decide one by one."""
    inbox, blob = inbox_id(jmap), jmap.upload(b"Subject: a\r\n\r\n")
    other = jmap.call("Mailbox/set", create={"o": {"name": "Other"}})["created"]["o"]["id"]
    made = jmap.call("Email/import", emails={str(i): {"blobId": blob, "mailboxIds": {other if i == 0 else inbox: True}}
                                             for i in range(260)})
    entering, leaving, *staying = (made["created"][str(i)]["id"] for i in range(260))
    query = {"filter": {"inMailbox": inbox}}
    state = jmap.call("Email/query", **query)["queryState"]
    jmap.call("Email/set", update={entering: {"mailboxIds": {inbox: True}}, leaving: {"mailboxIds": {other: True}},
                                   **{one: {"keywords/$seen": True} for one in staying}})
    changes = jmap.call("Email/queryChanges", sinceQueryState=state, **query)
    assert changes["removed"] == [leaving] and [one["id"] for one in changes["added"]] == [entering]
    # A state of release 0.1.0 has no digest.
    changes = jmap.call("Email/queryChanges", sinceQueryState=state.split("~")[0], **query)
    assert (set(changes["removed"]), [one["id"] for one in changes["added"]]) == ({entering, leaving}, [entering])


# ---- Twake Mail ----


def test_list_and_trace_fields_as_text(jmap, deliver):
    deliver(NEWSLETTER)
    names = ["header:List-Unsubscribe:asText", "header:Return-Path:asText"]
    (found,) = jmap.call("Email/get", ids=jmap.call("Email/query")["ids"], properties=names)["list"]
    assert found[names[0]] == "<https://example.net/leave>" and found[names[1]].startswith("<")


def test_james_mailbox_properties_and_roles(servers, jmap, user):
    made = jmap.call("Mailbox/set", create={role: {"name": role.title(), "role": role} for role in ("outbox", "templates")})["created"]
    friend = f"friend-of-{user}"
    servers("jmap").user_add(friend, PASSWORD)
    with imaplib.IMAP4(*servers("jmap").listener_address("imap"), timeout=60) as imap:
        imap.login(user, PASSWORD)
        assert imap.setacl("Templates", friend, "lr")[0] == "OK"
        assert imap.list('""', "Outbox")[1][0].startswith(b"(\\HasNoChildren) ")
    found = jmap.call("Mailbox/get", ids=[made["outbox"]["id"], made["templates"]["id"]],
                      properties=["role", "namespace", "rights"])["list"]
    assert [(one["role"], one["namespace"], one["rights"]) for one in found] == [
        ("outbox", "Personal", {}), ("templates", "Personal", {friend: ["l", "r"]})]
    assert jmap.call("Mailbox/query", filter={"role": "outbox"})["ids"] == [made["outbox"]["id"]]
    jmap.call("Mailbox/set", update={made["outbox"]["id"]: {"role": None}})
    assert jmap.call("Mailbox/query", filter={"role": "outbox"})["ids"] == []


# ---- Browsers and configuration ----


def test_an_event_source_can_reconnect_from_another_origin(jmap):
    response, _ = jmap.http("OPTIONS", "/jmap/events", headers={"Origin": "https://webmail.example.org"})
    assert {"last-event-id", "cache-control", "authorization"} <= set(response.headers["Access-Control-Allow-Headers"].lower().split(", "))


def test_configured_origins_and_the_upload_status():
    server = WireServer("jmap")
    server.config.update(jmap={"websocket_origins": ["https://Webmail.example.org:443/", "http://localhost:8080"]})
    server.write_config()
    with server:
        server.domain_add("example.org")
        server.user_add("bo@example.org", PASSWORD)
        with Jmap(server.listener_address("jmap"), "bo@example.org", PASSWORD) as jmap:
            assert jmap.http("POST", f"/jmap/upload/{jmap.account}/", b"a")[0].status == 200
            url = jmap.session()["capabilities"]["urn:ietf:params:jmap:websocket"]["url"]
        for origin in ("https://webmail.example.org", "http://localhost:8080"):
            socket = websocket.create_connection(url, timeout=60, subprotocols=["jmap"], header=jmap.headers, origin=origin)
            socket.send(json.dumps({"@type": "Request", "using": [CORE, MAIL], "methodCalls": []}))
            assert json.loads(socket.recv())["@type"] == "Response"
            socket.close()
        for origin in ("http://webmail.example.org", "https://webmail.example.org.example.net", "http://localhost", "null"):
            with pytest.raises(websocket.WebSocketBadStatusException, match="403"):
                websocket.create_connection(url, timeout=60, subprotocols=["jmap"], header=jmap.headers, origin=origin)
        refused = server.cli("--set", "jmap.websocket_origins=[webmail.example.org]", "check-config", check=False)
        assert b"an origin such as" in refused.stderr
