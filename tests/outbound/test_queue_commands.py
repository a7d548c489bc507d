# SPDX-License-Identifier: Apache-2.0
"""`posthouse queue`, and the same through the admin API."""

import http.client
import json
import os
import pty
import subprocess

import pytest
from sending import PASSWORD, USER, inbox, letter, submission, submit

from support.process import until
from support.queue_admin import queued, wait_deferred

CAROL = "carol@example.org"
MISSING = "f5ba2a10-dc4a-11f0-8000-000000000001"
LISTENERS = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": tls}
             for protocol, tls in (("submission", "starttls"), ("imap", "starttls"), ("admin", "none"))]  # fmt: skip
MAILS = "/mailQueues/outgoing/mails"


@pytest.fixture
def sink(make_sink):
    return make_sink("-r", "RCPT", "-b", "450 4.2.0 <b>later</b> \x1b[2J")


@pytest.fixture
def sender(make_sender, sink):
    """A server with three deferred messages: two from USER, and one from CAROL."""
    server = make_sender(relay=sink.address, listeners=LISTENERS)
    server.user_add(CAROL, PASSWORD)
    submit(server, ["bob@example.net", "eve@example.com"], letter("one \x1b]0;title\x07 \u009b2J"))
    submit(server, ["bob@example.net"], letter("two"), sender="")
    with submission(server, CAROL) as client:
        client.sendmail(CAROL, ["dan@example.com"], letter("three", sender=CAROL))
    wait_deferred(server, 3)
    return server


def ids(server, *filters):
    return [item["id"] for item in queued(server, *filters)]


def changed(server, *words):
    return json.loads(server.cli("--json", "queue", *words).stdout)["messages"]


def on_terminal(server, *words):
    reader, writer = pty.openpty()
    subprocess.run([server.binary, "--config", server.config_path, *words], stdout=writer, check=True, timeout=60)
    os.close(writer)
    with open(reader, "rb", buffering=0) as terminal:
        shown = b""
        while not shown.endswith(b".\r\n"):
            shown += terminal.read(65536)
    return shown.decode()


@pytest.mark.asan
def test_list_and_show(sender):
    one, two, three = ids(sender)
    assert ids(sender, "--user", CAROL.upper()) == [three]
    assert ids(sender, "--sender", "<>") == [two]
    assert ids(sender, "--sender", f"<{USER}>") == [one]
    assert ids(sender, "--domain", "example.com") == [one, three]
    assert ids(sender, "--user", USER, "--recipient", "bob@example.net") == [one, two]
    assert ids(sender, "--state", "held") == []
    assert ids(sender, "--after", one, "--limit", "1") == [two]

    item = queued(sender)[0]
    assert (item["sender"], item["user"], item["attempts"]) == (USER, USER, 1)
    assert {found["address"]: found["status"] for found in item["recipients"]} == {"bob@example.net": "4.2.0", "eve@example.com": "4.2.0"}

    lines = sender.cli("queue", "list").stdout.decode().splitlines()
    assert [line.split("\t")[0] for line in lines] == [one, two, three]
    mailq = on_terminal(sender, "queue", "list")
    assert mailq.count("said: 450 4.2.0 <b>later</b>") == 4
    assert "3 messages" in mailq
    shown = sender.cli("queue", "show", one).stdout.decode()
    assert "Subject: one ?]0;title? ?2J\n" in shown
    assert "Hello." not in shown
    as_json = sender.cli("--json", "queue", "show", one).stdout.decode()
    assert "\x1b]0;title" in json.loads(as_json)["header"]
    assert not {"\x1b", "\x07", "\x9b"} & set(mailq + shown + as_json + "".join(lines))


@pytest.mark.tsan
@pytest.mark.parametrize("is_running", [True, False], ids=["online", "offline"])
def test_hold_release_retry_and_delete(sender, sink, is_running):
    one, two, three = ids(sender)
    if not is_running:
        sender.stop()
    for words in ([], ["--user", ""], ["--sender", ""], ["--state", "old"], [one, "--all"], ["nonsense"]):
        assert sender.cli("queue", "delete", *words, check=False).returncode == 65, words
    assert sender.cli("queue", "show", MISSING, check=False).returncode == 67
    assert sender.cli("queue", "hold", MISSING, one, check=False).returncode == 67
    assert ids(sender, "--state", "held") == [one]
    assert b"queue release" in sender.cli("queue", "retry", one, check=False).stderr
    assert changed(sender, "delete", "--user", CAROL) == 1
    assert three not in ids(sender)

    sink.start()
    assert changed(sender, "retry", "--all") == 1
    if not is_running:
        sender.start()
    until(lambda: ids(sender) == [one])
    assert [message.parsed["Subject"] for message in sink.messages()] == ["two"]
    assert changed(sender, "release", "--user", USER) == 1
    until(lambda: ids(sender) == [])
    assert {address for message in sink.messages()[1:] for address in message.recipients} == {"bob@example.net", "eve@example.com"}
    assert inbox(sender, CAROL) == []  # a deleted message does not bounce
    assert on_terminal(sender, "queue", "list") == "No queued messages.\r\n"
    assert two not in ids(sender)


@pytest.mark.parametrize(("is_running", "selection"), [(True, "--recipient=Bob@example.net"), (False, "--domain=example.net")])
def test_deleting_a_recipient_leaves_the_others(sender, sink, is_running, selection):
    one, _, three = ids(sender)
    if not is_running:
        sender.stop()
    assert changed(sender, "delete", "--yes", selection) == 2
    assert ids(sender) == ids(sender, "--domain", "example.com") == [one, three]
    assert changed(sender, "delete", "--yes", selection) == 0
    sink.start()
    if not is_running:
        sender.start()
    sender.cli("queue", "retry", "--all")
    until(lambda: ids(sender) == [])
    assert sorted(address for message in sink.messages() for address in message.recipients) == ["dan@example.com", "eve@example.com"]
    assert inbox(sender, USER) == []


def test_more_messages_than_a_page(make_sender, sink):
    server = make_sender(relay=sink.address, outbound={"user_limit_per_hour": 1})
    with submission(server) as client:
        for _ in range(520):
            client.sendmail(USER, ["bob@example.net"], letter())
    assert len(set(ids(server))) == 520
    assert changed(server, "delete", "--user", USER, "--state", "held") == 519
    assert len(ids(server)) == 1


def api_of(server, scope):
    token = json.loads(server.cli("--json", "token", "create", scope, "--scope", scope).stdout)["token"]

    def ask(method, path, body=None):
        connection = http.client.HTTPConnection(*server.address("admin", "none"), timeout=120)
        connection.request(method, path, body and json.dumps(body), {"Authorization": f"Bearer {token}"})
        response = connection.getresponse()
        content = response.read()
        connection.close()
        return response.status, json.loads(content) if content else None

    return ask


@pytest.mark.asan
def test_the_api(sender, sink):
    ask, read = api_of(sender, "all"), api_of(sender, "read")
    one, two, three = ids(sender)

    def task(method, query):
        status, submitted = ask(method, MAILS + query)
        assert status == 201, submitted
        assert ask("GET", f"/tasks/{submitted['taskId']}/await")[1]["status"] == "completed"

    assert read("GET", "/mailQueues") == (200, ["outgoing"])
    assert read("GET", "/mailQueues/outgoing")[1]["size"] == 3
    assert read("GET", "/mailQueues/spool")[0] == ask("DELETE", "/mailQueues/spool/mails")[0] == 404
    [mail] = read("GET", f"{MAILS}?limit=1")[1]
    assert (mail["name"], mail["sender"], mail["recipients"]) == (one, USER, ["bob@example.net", "eve@example.com"])
    assert mail["nextDelivery"] > mail["queuedDate"]
    assert mail["deliveries"][0]["reply"].startswith("450 4.2.0")
    assert [mail["name"] for mail in read("GET", f"{MAILS}?after={one}")[1]] == [two, three]
    assert "Subject: two" in ask("GET", f"{MAILS}/{two}")[1]["header"]
    assert read("GET", f"{MAILS}/{two}")[0] == read("DELETE", MAILS)[0] == 403
    assert ask("DELETE", f"{MAILS}?sender=")[0] == ask("POST", f"{MAILS}?action=delete")[0] == 400
    assert ask("DELETE", f"{MAILS}/{MISSING}")[0] == 404

    assert ask("POST", f"{MAILS}/{one}?action=hold")[0] == 204
    assert ask("POST", f"{MAILS}/{one}?action=retry")[0] == 409
    task("DELETE", "?recipient=dan%40example.com")
    assert ids(sender) == [one, two]
    sink.start()
    assert ask("PATCH", f"{MAILS}?delayed=true", {"delayed": True})[0] == 400
    assert ask("PATCH", f"{MAILS}?delayed=true", {"delayed": False})[0] == 204
    until(lambda: ids(sender) == [one])
    task("POST", "?action=release&user=alice%40example.org")
    until(lambda: ids(sender) == [])
    assert {message.sender for message in sink.messages()} == {"", USER}
