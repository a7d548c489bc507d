# SPDX-License-Identifier: Apache-2.0
"""`posthouse trace`, and `posthouse history` for a message with several recipients."""

import imaplib
import re
import smtplib

import pytest
from conftest import PASSWORD, SETTINGS, USER, Store
from test_api import Api, token
from test_usage import on_terminal

from support.history_lines import append, moment, new_id, record

pytestmark = pytest.mark.asan

BOB, SENDER = "bob@example.org", "sam@example.net"
MESSAGE = b"Message-ID: <tea@example.net>\r\nSubject: tea\r\n\r\nEarl Grey.\r\n"
HOUR, DAY = 3600, 86400


@pytest.fixture
def server():
    listeners = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": "none"} for protocol in ("admin", "smtp", "imap")]
    with Store(settings=SETTINGS, listeners=listeners) as one:
        one.add_alice()
        one.user_add(BOB, PASSWORD)
        yield one


def ids(server, *words):
    return [message["id"] for message in server.json("trace", *words)["messages"]]


def events(server, *words):
    [message] = server.json("trace", *words)["messages"]
    return [(event["event"], event["user"]) for event in message["events"]]


def send(server, *recipients):
    """Return the id in the log."""
    with smtplib.SMTP(*server.address("smtp", "none")) as client:
        client.sendmail(SENDER, recipients, MESSAGE)
    return server.events("message")[-1]["id"]


def read_inbox(server, user):
    with imaplib.IMAP4(*server.address("imap", "none")) as client:
        client.login(user, PASSWORD)
        client.select()
        return client.fetch("1", "(BODY.PEEK[])")[1][0][1]


def test_every_recipient_of_a_message(server):
    server.alias_add("team@example.org", BOB)
    trace = send(server, USER, "team@example.org", "nobody@example.org")
    read_inbox(server, BOB)
    [copy] = [one["id"] for one in server.json("message", "list", BOB)]
    server.cli("message", "delete", BOB, copy)
    expected = events(server, trace)
    assert sorted(expected[:3]) == [("refused", ""), ("stored", USER), ("stored", BOB)]
    assert expected[3:] == [("read", BOB), ("deleted", BOB)]
    for words in ([trace.upper()], [copy], ["--message-id", "tea@example.net"], ["--message-id", "<tea@example.net>"],
                  ["--from", "EXAMPLE.net"], ["--to", "Team@example.org"], ["--to", "nobody@example.org"], ["--since", "2h"]):
        assert events(server, *words) == expected, words
    [message] = server.json("trace", copy)["messages"]
    assert (message["id"], message["sender"], message["message_id"]) == (trace, SENDER, "<tea@example.net>")
    lines = server.lines("trace", trace)
    assert lines[0] == f"{trace}  from {SENDER}  Message-ID <tea@example.net>"
    assert any(re.search(f"stored +to=team@example.org user={BOB} mailbox=INBOX .* id={copy}$", line) for line in lines)
    assert "Earl" not in str(message) + str(lines)
    server.stop()
    assert events(server, trace) == expected


def test_the_logged_id_finds_the_copy_of_each_user(server):
    trace = send(server, USER, BOB)
    assert trace.encode() in read_inbox(server, BOB)
    [copy] = [one["id"] for one in server.json("message", "list", BOB)]
    assert copy != trace

    def history(user):
        return [(one["event"], one["message"]) for one in server.json("history", user, trace)]

    assert history(USER) == [("stored", trace), ("is there", trace)]
    assert history(BOB) == [("stored", copy), ("read", copy), ("is there", copy)]
    server.cli("user", "rename", BOB, "rob@example.org")
    server.cli("message", "delete", "rob@example.org", copy)
    events = [("stored", copy), ("read", copy), ("deleted", copy)]
    assert history("rob@example.org") == [*events, ("is in the vault, deleted from", copy)]
    server.cli("deleted", "purge", "--days", "0")
    assert history("rob@example.org")[-1] == ("is not there", trace)


def test_a_forward_is_followed_by_queue_id_and_recipient(server):
    trace, queued = new_id(60), new_id(60)
    common = {"trace": trace, "sender": SENDER}
    record(server, 60, "forwarded", queued, user=USER, recipient="a@example.com", **common)
    record(server, 60, "forwarded", queued, user=BOB, recipient="b@example.com", **common)
    record(server, 50, "deferred", queued, recipient="a@example.com", reason="450 later", **common)
    record(server, 50, "deferred", queued, recipient="b@example.com", reason="451 busy", **common)
    record(server, 40, "sent", queued, recipient="a@example.com", reason="250 ok", **common)
    record(server, 30, "canceled", queued)
    for words in ([], [trace], [queued]):
        found = [(one["event"], one.get("reason")) for one in server.json("history", USER, *words)]
        assert found[:3] == [("forwarded", None), ("deferred", "450 later"), ("sent", "250 ok")]
        assert found[3:] == ([("is not there", None)] if words else [])
    assert [one["event"] for one in server.json("history", BOB)] == ["forwarded", "deferred", "canceled"]
    assert [name for name, _ in events(server, queued)] == ["forwarded", "forwarded", "deferred", "deferred", "sent", "canceled"]


def test_filters(server):
    old, bounce, outgoing, foreign = new_id(3 * DAY), new_id(3 * HOUR), new_id(HOUR), new_id(60)
    record(server, 3 * DAY, "stored", old, user=USER, trace=old, sender=SENDER)
    record(server, 3 * HOUR, "stored", bounce, user=BOB, trace=bounce, sender="")
    record(server, HOUR, "queued", new_id(HOUR), user=USER, trace=outgoing, sender=USER, recipient="x@example.com")
    record(server, 60, "refused", trace=foreign, to=BOB, sender="Jörg@xn--bcher-kva.example", reason=f"not {old}")
    record(server, 30, "read", old, user=USER)
    for words, expected in [
        (["--since", "4d"], [old, bounce, outgoing, foreign]),
        (["--since", "2h"], [outgoing, foreign]),  # a read does not select a message
        (["--until", "2h"], [old, bounce]),
        (["--until", f"{moment(3 * DAY):%Y-%m-%d}"], [old]),
        (["--since", f"{moment(4 * HOUR):%Y-%m-%dT%H:%M:%SZ}", "--to", "example.org"], [bounce, foreign]),
        (["--from", "<>"], [bounce]),
        (["--from", f"<{SENDER}>"], [old]),
        (["--from", "@example.org"], [outgoing]),
        (["--from", "ample.net"], []),
        (["--from", "BÜCHER.example"], [foreign]),
        (["--from", "jöRG@bücher.example"], [foreign]),
        (["--to", USER], [old]),  # not the mail that she sent
        (["--to", "example.com"], [outgoing]),
        (["--from", SENDER, "--to", BOB], []),
        ([old], [old]),
        ([old, "--to", BOB], []),
    ]:
        assert ids(server, *words) == expected, words
    assert events(server, "--until", "2d") == [("stored", USER), ("read", USER)]


def test_lines_of_earlier_releases(server):
    stored, appended, queued = new_id(90), new_id(90), new_id(90)
    record(server, 90, "stored", stored, user=USER, sender=SENDER)
    record(server, 80, "stored", appended, user=USER)
    record(server, 70, "refused", user=USER, sender=SENDER, reason="the account is over quota")
    record(server, 60, "refused", user=USER, sender=SENDER, reason="a Sieve script rejected it")
    append(server, 55, '{"time":"2026-01-31T12:00:00.000Z","level":"info","event":"stored","sender":"sam@example.net","us\n')
    record(server, 50, "deleted", appended, stored, user=USER)
    record(server, 40, "sent", queued, user=USER, sender=USER, recipient=SENDER, reason="250 ok")
    assert ids(server, "--from", SENDER) == ids(server, "--to", USER) == [stored, "", ""]
    assert events(server, stored) == events(server, appended) == [("stored", USER), ("deleted", USER)]
    assert ids(server, queued) == ids(server, "--to", SENDER) == [queued]


def test_limits(server):
    traces = [new_id(DAY + 3000 - at) for at in range(3000)]  # more than two blocks of the reader
    for at, trace in enumerate(traces):
        record(server, DAY + 3000 - at, "stored", trace, user=USER, trace=trace, sender=f"{at}@example.net")
    record(server, DAY, "moved", *[new_id() for _ in range(15000)], user=USER)  # one line of more than two blocks
    found = server.json("trace", "--from", "example.net")
    assert ([one["id"] for one in found["messages"]], found["more"], found["truncated"]) == (traces[-100:], True, False)
    for part in range(3):  # no line is lost between blocks
        until = moment(DAY + 1000 * part + 0.5)
        page = ids(server, "--until", f"{until:%Y-%m-%dT%H:%M:%SZ}", "--limit", "1000")
        assert page == traces[traces.index(page[0]):traces.index(page[-1]) + 1] and len(page) > 900
    assert server.json("trace", "--from", "0@example.net", "--limit", "1")["more"] is False
    assert b"Older messages match too" in server.cli("trace", "--to", USER, "--limit", "2").stderr
    record(server, 60, "read", *[traces[0]] * 20001, user=USER)
    assert b"some were left out" in server.cli("trace", traces[0]).stderr


def test_older_days_are_not_read(server):
    recent = new_id(60)
    record(server, 60, "stored", recent, user=USER, trace=recent, sender=SENDER)
    (server.data_dir / "history" / f"{moment(5 * DAY):%Y-%m-%d}.jsonl").mkdir()  # reading it fails
    assert ids(server, "--since", "3d") == ids(server, recent) == [recent]
    assert server.json("history", USER, recent)[0]["event"] == "stored"
    failure = server.cli("trace", "--from", SENDER, check=False)
    assert failure.returncode != 0 and b"Is a directory" in failure.stderr


def test_a_sender_cannot_control_the_terminal(server):
    trace, hostile = new_id(), "\x1b[2J\x9b\u202e\n"
    record(server, 0, "refused", user=USER, trace=trace, to=hostile, message_id=hostile, sender=hostile, reason=hostile)
    lines = server.lines("trace", trace)
    assert len(lines) == 3 and "".join(lines).count("?[2J???") == 4
    assert server.cli("--json", "trace", trace).stdout.isascii()
    code, table = on_terminal(["--config", server.config_path, "history", USER], [])
    assert code == 0 and b"REASON" in table and table.count(b"?[2J???") == 2


def test_a_reader_other_than_the_owner_is_named(server):
    message = new_id()
    record(server, 2, "read", message, user=USER, protocol="imap", by="bob@example.org", credential="password")
    record(server, 1, "read", message, user=USER, protocol="imap", credential="support:help@example.org")
    rows = [line.split("\t")[-2:] for line in server.lines("history", USER) if message in line]
    assert rows == [["bob@example.org", "password"], ["", "support:help@example.org"]]
    traced = "\n".join(server.lines("trace", message))
    assert " by=bob@example.org " in traced and " credential=support:help@example.org" in traced
    table = on_terminal(["--config", server.config_path, "history", USER], [])[1]
    assert b"CREDENTIAL" in table and b"support:help@example.org" in table


def test_mistakes_are_explained(offline):
    offline.domain_add("example.org")

    def complaint(*words):
        result = offline.cli("trace", *words, check=False)
        assert result.returncode == 65
        return result.stderr.decode()

    assert "expected an id or a filter" in complaint() + complaint("--limit", "5")
    assert "--message-id" in complaint("<tea@example.net>")
    assert "expected a message id" in complaint("123")
    assert "an age such as 2h" in complaint("--since", "2")
    assert "from 1 to 1000" in complaint("--since", "2h", "--limit", "0")
    assert "from 1 to 1000" in complaint("--since", "2h", "--limit", "1001")
    assert "from: expected 1 to 1000 bytes" in complaint("--from", "")
    assert "to: expected an address or a domain" in complaint("--to", "<>")
    assert "message-id: expected a value" in complaint("--message-id", "<>")
    assert b"No message in the history matches" in offline.cli("trace", "--since", "2h").stderr
    offline.config["history"] = {"days": 0}
    offline.write_config()
    assert "no message history is kept" in complaint("--since", "2h")
    offline.user_add(USER, PASSWORD)
    assert b"no message history is kept" in offline.cli("history", USER).stderr


def test_api(server):
    trace = send(server, USER, BOB)
    api = Api(server, token(server, scope="read"))
    for query in (f"message={trace}", "messageId=%3Ctea%40example.net%3E", f"sender=example.net&recipient={BOB}&since=1h&limit=1&here"):
        status, answer = api.ask("GET", f"/trace?{query}")
        assert (status, answer) == (200, server.json("trace", trace))
    assert api.ask("GET", "/trace?until=1h") == (200, {"messages": [], "more": False, "truncated": False, "unanswered": []})
    assert api.status("GET", "/trace") == api.status("GET", "/trace?since=soon") == 400
    others = Api(server, token(server, "others", scope="accounts,server,metrics"))
    for path in ("/trace", "/trace/matches", "/trace/events"):
        assert [one.status("GET", f"{path}?message={trace}") for one in (api, others, Api(server))] == [200, 403, 401]
