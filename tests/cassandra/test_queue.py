# SPDX-License-Identifier: Apache-2.0
"""The outbound queue with several servers on one keyspace. All mail is relayed to smtp-sink on loopback."""

import contextlib
import json
import signal
import smtplib
import time
import uuid

import pytest
from one_node import DOMAIN

from support.metrics import Metrics
from support.posthouse import Server
from support.problems import repairing
from support.process import run, until
from support.smtp_sink import Sink

SENDER, RECIPIENT = f"alice@{DOMAIN}", "bob@example.net"
QUICK, NEVER = 4, 3600  # outbound.takeover_seconds
DEFER = ("-r", "RCPT")
QUEUE_TABLES = ["outboundmessage", "outboundlog", "outboundlane"]


def letter(subject, size=0):
    lines = "".join(f"{number:078}\r\n" for number in range(size // 80))
    return f"From: {SENDER}\r\nSubject: {subject}\r\n\r\n{lines}The end.\r\n".encode()


def send(server, *subjects, size=0):
    with smtplib.SMTP(*server.address("smtp"), local_hostname="client.example.org", timeout=60) as client:
        for subject in subjects:
            client.sendmail(SENDER, [RECIPIENT], letter(subject, size))


def try_send(server, subject):
    with contextlib.suppress(smtplib.SMTPDataError):
        send(server, subject)
        return True
    return False


def queued(server, *filters):
    return json.loads(server.cli("--json", "queue", "list", *filters).stdout)


def lanes(server):
    return json.loads(server.cli("--json", "queue", "lanes").stdout)


def statements(server):
    """Returns the counts of the queue's statements, by name."""
    values = Metrics(server.cli("metrics").stdout).values
    counts = {}
    for (name, labels), value in values.items():
        statement = dict(labels).get("statement", "")
        if name == "posthouse_statements_total" and statement.startswith("LANE_") and value:
            counts[statement] = counts.get(statement, 0) + int(value)
    return counts


def taken_over(server):
    return sum(int(event["messages"]) for event in server.events("queue-takeover"))


class Site:
    """Servers on one keyspace, and the sink to which they relay."""

    def __init__(self, settings, session, stack):
        self.settings, self.session, self.stack = settings, session, stack
        self.keyspace = settings["cassandra"]["keyspace"]
        self.sink = stack.enter_context(contextlib.closing(Sink()))

    def server(self, name, takeover_seconds=NEVER, mode="relay"):
        """Returns a server that is not started."""
        outbound = {"mode": mode, "takeover_seconds": takeover_seconds}
        if mode == "relay":
            outbound |= {"relay_host": self.sink.address, "relay_tls": "none", "relay_networks": ["127.0.0.0/8"],
                         "retry_seconds": 3600, "dane": False, "mta_sts": False}  # fmt: skip
        settings = {**self.settings, "hostname": f"{name}.{DOMAIN}", "outbound": outbound}
        server = self.stack.enter_context(contextlib.closing(Server(settings)))
        server.cli("domain", "add", "relay.invalid", check=False)  # a store without a domain relays nothing; it may exist already
        return server

    def defer(self, server, *subjects, size=0):
        """Queues messages whose first attempt fails. Returns their ids."""
        self.sink.start(*DEFER)
        before = {message["id"] for message in queued(server)}
        send(server, *subjects, size=size)
        until(lambda: len(queued(server, "--state", "deferred")) == len(before) + len(subjects))
        self.sink.start()
        return [message["id"] for message in queued(server) if message["id"] not in before]

    def flush(self, server):
        """Sends what is deferred. Returns the subjects of all that the sink has received."""
        server.cli("queue", "retry", "--all")
        until(lambda: not queued(server))
        return sorted(message.parsed["Subject"] for message in self.sink.messages())

    def execute(self, text, *values):
        return list(self.session.execute(text.format(self.keyspace), values, timeout=120))

    def stored_ids(self):
        return {str(row.id) for row in self.execute("SELECT DISTINCT id FROM {}.outboundmessage")}

    def paxos_rows(self):
        """Returns the keyspace's Paxos state. It outlasts TRUNCATE, so it may include rounds of earlier tests."""
        tables = {row.id for row in self.execute("SELECT id FROM system_schema.tables WHERE keyspace_name = '{}'")}
        rows = self.execute("SELECT cf_id, row_key, in_progress_ballot FROM system.paxos")
        return {tuple(row) for row in rows if row.cf_id in tables}


@pytest.fixture(scope="module")
def settings(make_keyspace):
    return make_keyspace()


@pytest.fixture
def site(settings, session):
    """An empty queue. Deleting its rows is much faster than truncating the keyspace."""
    with contextlib.ExitStack() as stack:
        made = Site(settings, session, stack)
        made.execute("DELETE FROM {}.outboundlane WHERE kind = 'all'")
        for message in made.stored_ids():
            made.execute("DELETE FROM {}.outboundmessage WHERE id = %s", uuid.UUID(message))
        yield made


@pytest.fixture
def make_site(kept_keyspaces, session):
    """make_site(**settings of the section cassandra) returns a site with a keyspace of its own."""
    with kept_keyspaces.maker() as make, contextlib.ExitStack() as stack:
        yield lambda **of_cassandra: Site(make(**of_cassandra), session, stack)


# ---- Takeovers ----


@pytest.mark.asan
def test_another_server_sends_the_mail_of_a_killed_one(site):
    earlier_rounds = site.paxos_rows()
    first = site.server("first").start()
    send(first, "sent")
    until(lambda: not queued(first))
    sizes = {"small": 0, "chunks": 300_000, "large": 3_000_000}
    for subject, size in sizes.items():
        site.defer(first, subject, size=size)
    first.kill9()
    second = site.server("second", QUICK).start()
    until(lambda: second.events("queue-takeover"))
    assert [message["server"] for message in queued(second)] == [f"second.{DOMAIN}"] * 3
    assert "450" in queued(second)[0]["recipients"][0]["reply"]
    assert site.flush(second) == ["chunks", "large", "sent", "small"]
    for message in site.sink.messages():
        subject = message.parsed["Subject"]
        assert message.data.split(b"\r\n\r\n", 1)[1] == letter(subject, sizes.get(subject, 0)).split(b"\r\n\r\n", 1)[1]
    until(lambda: not site.stored_ids())
    assert site.paxos_rows() <= earlier_rounds


@pytest.mark.tsan
def test_a_paused_server_loses_its_lane_and_opens_another(site):
    first = site.server("first").start()
    site.defer(first, "one", "two")
    first.stop()
    first.config["outbound"]["takeover_seconds"] = QUICK
    first.write_config()
    first.start()
    until(lambda: taken_over(first) >= 2)
    first.process.send_signal(signal.SIGSTOP)
    try:
        second = site.server("second", QUICK).start()
        until(lambda: taken_over(second) >= 2)
        second.stop()
        third = site.server("third").start()
        until(lambda: taken_over(third) >= 2)
        third.cli("queue", "hold", "--all")
    finally:
        first.process.send_signal(signal.SIGCONT)
    until(lambda: first.events("queue-fenced"))
    until(lambda: sorted((lane["server"], lane["state"]) for lane in lanes(third))
          == [(f"first.{DOMAIN}", "active"), (f"third.{DOMAIN}", "active")])  # fmt: skip
    # The first server has forgotten the messages, so it passes the command on.
    first.cli("queue", "release", "--all")
    until(lambda: not queued(first))
    assert sorted((message.parsed["Subject"], message.helo) for message in site.sink.messages()) == [
        ("one", f"third.{DOMAIN}"), ("two", f"third.{DOMAIN}")]  # fmt: skip


def test_a_server_whose_lane_is_claimed_does_not_send_the_final_dot(site):
    server = site.server("first").start()
    (lane,) = lanes(server)
    site.sink.process.send_signal(signal.SIGSTOP)
    try:
        send(server, "one")
        site.execute("INSERT INTO {}.outboundlane (kind, id, datacenter, heartbeat, claim) VALUES ('all', now(), 'dc1', 1, %s)",
                     uuid.UUID(lane["lane"]))  # fmt: skip
        until(lambda: server.events("queue-fenced"))
    finally:
        site.sink.process.send_signal(signal.SIGCONT)
    # The claimant is alive as far as the server can tell, so the message stays in the old lane.
    until(lambda: [one["state"] for one in lanes(server) if one["server"]] == ["released", "active"])
    until(lambda: try_send(server, "two"))
    until(lambda: len(queued(server)) == 1)
    assert [message.parsed["Subject"] for message in site.sink.messages()] == ["two"]
    site.execute("UPDATE {}.outboundlane SET released = now() WHERE kind = 'all' AND id = %s",
                 next(uuid.UUID(one["lane"]) for one in lanes(server) if not one["server"]))  # fmt: skip
    until(lambda: taken_over(server) == 1)
    assert site.flush(server) == ["one", "two"]


@pytest.mark.parametrize("ending", [pytest.param("stop", marks=pytest.mark.long), "drain"])
def test_an_orderly_end_hands_over_without_waiting(site, ending):
    first, second = site.server("first").start(), site.server("second").start()
    site.defer(first, "one")
    getattr(first, ending)()
    until(lambda: taken_over(second) == 1)
    assert site.flush(second) == ["one"]


def test_a_restarted_server_does_not_wait_for_its_own_lane(site):
    server = site.server("first").start()
    site.defer(server, "one")
    server.kill9()
    server.start()
    until(lambda: taken_over(server) == 1)
    assert site.flush(server) == ["one"]


def test_one_of_several_servers_takes_over(site):
    first = site.server("first").start()
    subjects = [f"m{number:03}" for number in range(140)]
    site.defer(first, *subjects)
    others = [site.server(f"other{number}").start() for number in range(3)]
    first.stop()
    until(lambda: sum(map(taken_over, others)) >= len(subjects) and len(lanes(others[0])) == len(others))
    assert sorted(map(taken_over, others)) == [0, 0, len(subjects)]
    bystander = next(server for server in others if not taken_over(server))
    assert site.flush(bystander) == subjects
    assert statements(bystander)["LANE_REQUEST_PUT"] == 2  # for 128 messages each


@pytest.mark.parametrize("count", [1100, pytest.param(100_000, marks=pytest.mark.long)])
def test_a_takeover_reads_no_tombstones(site, count):
    first = site.server("first")
    for table in QUEUE_TABLES:  # new tables have new statistics
        site.execute(f"DROP TABLE {{}}.{table}")
    first.cli("schema", "upgrade", timeout=300)
    first.start()
    site.defer(first, "old")
    first.cli("queue", "hold", "--all")
    run("smtp-source", "-d", "-s", "10", "-m", str(count), "-l", "500", "-M", "client.example.org", "-f", SENDER,
        "-t", RECIPIENT, "{}:{}".format(*first.address("smtp")), timeout=3000)  # fmt: skip
    until(lambda: lanes(first)[0]["messages"] == 1 and statements(first)["LANE_MESSAGE_DELETE"] >= count, 3000)
    until(lambda: site.execute("SELECT replicatedSegment FROM {}.outboundlane")[0][0] >= 2)
    first.stop()
    second = site.server("second").start()
    until(lambda: taken_over(second) == 1)
    assert statements(second)["LANE_MESSAGE_GET"] == 1
    assert statements(second).get("LANE_MESSAGE_DELETE", 0) < max(count // 4, 1100)
    reads = site.execute("SELECT table_name, count, max FROM system_views.tombstones_per_read WHERE keyspace_name = '{}'")
    # The histogram's lowest bucket is 1. A read of one deleted message would fall into it; the count above excludes that.
    assert {row.table_name for row in reads if row.count and row.max <= 1} >= set(QUEUE_TABLES)
    assert len(site.stored_ids()) == 1


def test_statements_per_message(site):
    server = site.server("first").start()
    until(lambda: "LANE_LOG_DELETE" in statements(server))  # the first checkpoint
    send(server, *map(str, range(20)))
    until(lambda: statements(server).get("LANE_MESSAGE_DELETE") == 20 == statements(server)["LANE_LOG_PUT"] - 20)
    counts = {name: count for name, count in statements(server).items() if name.startswith("LANE_MESSAGE_")}
    assert counts.pop("LANE_MESSAGE_UPDATE", 0) <= 20
    assert counts == {"LANE_MESSAGE_PUT": 20, "LANE_MESSAGE_READ": 20, "LANE_MESSAGE_DELETE": 20}


# ---- Commands ----


def manage(site, server, ids):
    """Runs every command through SERVER. Leaves the first message held."""
    assert [message["id"] for message in queued(server)] == ids
    assert b"Subject: one" in server.cli("queue", "show", ids[0]).stdout
    server.cli("queue", "hold", "--all")
    server.cli("queue", "release", ids[1])
    server.cli("queue", "delete", "--yes", ids[2])
    assert server.cli("queue", "delete", "--yes", ids[2], check=False).returncode == 67
    assert [message["id"] for message in queued(server, "--state", "held")] == ids[:1]
    assert ids[2] not in site.stored_ids()


@pytest.mark.parametrize("is_running", [True, False], ids=["from another server", "without a server"])
def test_commands_reach_the_owner(site, is_running):
    first, second = site.server("first").start(), site.server("second")
    ids = site.defer(first, "one", "two", "three")
    manage(site, second.start() if is_running else second, ids)
    until(lambda: len(queued(first)) == 1)
    assert [message.parsed["Subject"] for message in site.sink.messages()] == ["two"]


@pytest.mark.parametrize("ending", ["stop", "kill9"])
def test_commands_work_when_no_server_runs(site, ending):
    first = site.server("first").start()
    ids = site.defer(first, "one", "two", "three")
    getattr(first, ending)()
    manage(site, site.server("shell", takeover_seconds=1), ids)
    first.start()
    until(lambda: len(queued(first)) == 1)
    assert [message["state"] for message in queued(first)] == ["held"]
    assert [message.parsed["Subject"] for message in site.sink.messages()] == ["two"]


@pytest.mark.parametrize("is_running", [True, False], ids=["through the owner", "without an owner"])
def test_deleting_a_recipient_leaves_the_others(site, is_running):
    first = site.server("first").start()
    site.sink.start(*DEFER)
    with smtplib.SMTP(*first.address("smtp"), local_hostname="client.example.org", timeout=60) as client:
        client.sendmail(SENDER, [RECIPIENT, "eve@example.com"], letter("one"))
    until(lambda: queued(first, "--state", "deferred"))
    if not is_running:
        first.stop()
    site.server("shell").cli("queue", "delete", "--yes", "--recipient", RECIPIENT)
    site.sink.start()
    assert site.flush(first if is_running else first.start()) == ["one"]
    assert [message.recipients for message in site.sink.messages()] == [["eve@example.com"]]


def test_a_request_with_a_slow_clock_is_answered(site):
    first, second = site.server("first").start(), site.server("second")
    (message,) = site.defer(first, "one")
    second.cli("queue", "hold", message)
    (request,) = (row for row in site.execute("SELECT segment, ids, action FROM {}.outboundlog")
                  if row.action is not None and row.ids == uuid.UUID(message).bytes)  # fmt: skip
    ahead = uuid.UUID(int=uuid.uuid1().int + (100 << 80))  # by about 12 hours
    site.execute("INSERT INTO {}.outboundlog (segment, id, ids, action) VALUES (%s, %s, %s, 0)", request.segment, ahead, ahead.bytes)
    until(lambda: site.execute("SELECT results FROM {}.outboundlog WHERE segment = %s AND id = %s", request.segment, ahead)[0].results)
    second.cli("queue", "release", message)
    site.sink.wait()


def test_a_request_that_has_failed_takes_no_effect_later(site):
    first, shell = site.server("first").start(), site.server("shell")
    (message,) = site.defer(first, "one")
    first.process.send_signal(signal.SIGSTOP)
    try:
        assert b"has not answered" in shell.cli("queue", "delete", "--yes", message, check=False, timeout=120).stderr
    finally:
        first.process.send_signal(signal.SIGCONT)
    assert site.flush(shell) == ["one"]  # requests are answered in order


def test_a_damaged_record_is_listed_and_can_be_deleted(site):
    server = site.server("first").start()
    (message,) = site.defer(server, "one")
    server.stop()
    site.execute("UPDATE {}.outboundmessage SET record = 0x0102 WHERE id = %s AND chunk = 0", uuid.UUID(message))
    server.start()
    until(lambda: server.events("queue-takeover"))
    assert server.events("queue-record-damaged")
    assert [one["id"] for one in queued(server)] == [message]
    server.cli("queue", "delete", "--yes", message)
    assert not queued(server) and not site.stored_ids()


def test_a_server_sends_what_a_command_has_queued(site):
    shell = site.server("shell")
    shell.domain_add("example.com")
    shell.alias_add("info@example.com", RECIPIENT)
    shell.deliver(letter("forwarded"), "info@example.com", sender=SENDER)
    assert [(lane["state"], lane["server"]) for lane in lanes(shell)] == [("released", f"shell.{DOMAIN}")]
    site.server("first").start()
    assert site.sink.wait()[0].recipients == [RECIPIENT]


def test_takeover_needs_a_silent_remote_datacenter(site):
    first = site.server("first").start()
    site.defer(first, "one")
    (lane,) = lanes(first)
    first.kill9()
    site.execute("UPDATE {}.outboundlane SET datacenter = 'far' WHERE kind = 'all' AND id = %s", uuid.UUID(lane["lane"]))
    second = site.server("second").start()
    for datacenter, code, text in [("dc1", 65, b"local datacenter"), ("atlantis", 67, b"no lanes"), ("far", 75, b"heartbeat")]:
        result = second.cli("queue", "takeover", "--yes", datacenter, check=False)
        assert (result.returncode, text in result.stderr) == (code, True), result
    shell = site.server("shell", takeover_seconds=1)
    until(lambda: lanes(shell)[0]["state"] == "silent")
    assert b"queue takeover far" in shell.cli("queue", "hold", "--all", check=False).stderr
    shell.cli("queue", "takeover", "--yes", "far")
    until(lambda: lanes(second)[0]["state"] == "moved")
    assert site.flush(second) == ["one"]


@pytest.mark.problem("QUEUE_LANE")
def test_mail_of_a_silent_datacenter_is_a_problem_until_it_is_taken_over(site):
    first, shell = site.server("first", QUICK).start(), site.server("shell")
    site.defer(first, "one")
    (lane,) = until(lambda: [one for one in lanes(shell) if one["messages"] == 1])  # a heartbeat stores the count
    first.kill9()
    site.execute("UPDATE {}.outboundlane SET datacenter = 'far' WHERE kind = 'all' AND id = %s", uuid.UUID(lane["lane"]))
    second = site.server("second", QUICK).start()
    with repairing(second, "queue-lane", "datacenter far") as problem:
        second.cli(*problem["command"].split()[1:], "--yes")
    until(lambda: taken_over(second) == 1)
    assert site.flush(second) == ["one"]


# ---- Content ----


def test_queued_content_is_not_orphaned(site):
    server = site.server("first").start()
    before = site.execute("SELECT id, chunk FROM {}.content")
    site.defer(server, "one", size=300_000)
    # No release's removal of orphans can reach it, at any age: that looks only at this table, or at S3.
    assert site.execute("SELECT id, chunk FROM {}.content") == before
    server.cli("remove-orphaned-content", "--age", "1", "--rate", "0")
    assert site.flush(server) == ["one"]


def test_a_closed_lane_is_purged_with_content_that_never_got_a_record(site):
    first = site.server("first").start()
    (incomplete, late) = map(uuid.UUID, site.defer(first, "incomplete", "late", size=300_000))
    first.stop()
    site.execute("DELETE FROM {}.outboundmessage WHERE id = %s AND chunk = 0", incomplete)
    # As if a takeover two hours ago had seen neither record.
    (lane,) = site.execute("SELECT id, released FROM {}.outboundlane")
    site.execute("TRUNCATE {}.outboundlane")  # an earlier deletion of the partition would hide older writes
    site.execute("INSERT INTO {}.outboundlane (kind, id, datacenter, released, lastSegment) VALUES ('all', %s, 'dc1', %s, 1)",
                 lane.id, lane.released)  # fmt: skip
    site.execute("UPDATE {}.outboundlane USING TIMESTAMP %s SET closed = %s WHERE kind = 'all' AND id = %s",
                 int((time.time() - 7200) * 1e6), lane.released, lane.id)  # fmt: skip
    second = site.server("second").start()
    until(lambda: taken_over(second) == 1)
    assert site.stored_ids() == {str(late)}
    assert site.flush(second) == ["late"]

    old = uuid.uuid1()
    site.execute("INSERT INTO {}.outboundlane (kind, id, datacenter, closed) VALUES ('all', %s, 'dc1', %s) USING TIMESTAMP %s",
                 old, old, int((time.time() - 7200) * 1e6))  # fmt: skip
    until(lambda: not site.execute("SELECT id FROM {}.outboundlane WHERE kind = 'all' AND id = %s", old))
    assert site.execute("SELECT id FROM {}.outboundlane WHERE kind = 'all' AND id = %s", lane.id)


def test_a_new_route_applies_to_queued_mail(site):
    server = site.server("first").start()
    site.defer(server, "one")
    with contextlib.closing(Sink("-L")) as program:
        server.cli("route", "add", RECIPIENT, f"lmtp:{program.address}")
        try:
            assert site.flush(server) == []
        finally:
            server.cli("route", "remove", RECIPIENT)
        assert [message.recipients for message in program.wait()] == [[RECIPIENT]]


def test_mail_that_no_server_sends_is_reported(site):
    def health(server):
        return json.loads(server.cli("--json", "health", "queue").stdout)[0]

    sending = site.server("sending").start()
    site.defer(sending, "one", "two")
    receiving = site.server("receiving", mode="off").start()
    assert health(receiving)["status"] == "healthy" and not receiving.events("health")
    sending.stop()
    until(lambda: health(receiving)["status"] == "degraded", 10)
    [logged] = receiving.restart().events("health")
    assert logged["reason"].startswith("2 queued messages cannot be sent, because outbound.mode is off")


# ---- Keyspaces ----


def holding_server(site, name, takeover_seconds=QUICK):
    """Returns a started server with sending off, whose milter is missing, so that it quarantines all mail."""
    server = site.server(name, takeover_seconds, mode="off")
    server.config["milters"] = [{"address": f"unix:{server.directory}/none", "default_action": "quarantine"}]
    server.write_config()
    return server.start()


def hold(server, user, *subjects):
    """Returns the ids of all quarantined messages."""
    with smtplib.SMTP(*server.address("smtp"), local_hostname="client.example.org", timeout=60) as client:
        for subject in subjects:
            client.sendmail(RECIPIENT, [user], letter(subject))
    return [message["id"] for message in queued(server, "--state", "quarantined")]


def add_user(server):
    server.cli("domain", "add", DOMAIN, check=False)
    user = f"{uuid.uuid4().hex}@{DOMAIN}"
    server.user_add(user, "correct-horse-battery")
    return user


def delivered(server, user):
    return len(json.loads(server.cli("--json", "message", "list", user).stdout))


def test_a_server_with_sending_off_holds_quarantined_mail(site):
    first, other = holding_server(site, "first"), holding_server(site, "other")
    assert statements(first).keys() == {"LANE_LIST"}
    user = add_user(first)
    assert lanes(first) == []
    ids = hold(first, user, *"abcde")
    assert delivered(first, user) == 0
    first.cli("queue", "release", ids[0])
    other.cli("queue", "release", ids[1])
    other.cli("queue", "delete", ids[2], "--yes")
    first.kill9()
    first.start().cli("queue", "release", ids[3])
    until(lambda: len(lanes(first)) == 1)
    first.stop()
    other.cli("queue", "release", ids[4])
    assert (delivered(other, user), queued(other), site.stored_ids()) == (4, [], set())
    first.start()
    until(lambda: first.events("queue-takeover"))
    assert lanes(first.restart()) == []


@pytest.mark.long
def test_quarantined_mail_outlives_its_server_and_other_mail_is_left_alone(site):
    sending, lost, other = site.server("sending").start(), holding_server(site, "lost"), holding_server(site, "other")
    user = add_user(lost)
    site.defer(sending, "outside")
    [held] = hold(lost, user, "one")
    sending.stop()
    lost.kill9()
    other.cli("queue", "release", held)
    assert delivered(other, user) == 1
    hold(other, user, "two")
    until(lambda: [event["server"] for event in other.events("queue-takeover")] == [f"lost.{DOMAIN}"])
    assert sorted(lane["server"] for lane in lanes(other)) == [f"other.{DOMAIN}", f"sending.{DOMAIN}"]
    sending.start()
    until(lambda: taken_over(sending) == 1)


@pytest.mark.parametrize(("profile", "is_shared"), [pytest.param("deferred", False, marks=pytest.mark.long), ("lwt", True)])
def test_other_keyspaces_queue_without_conditional_statements(make_site, profile, is_shared):
    site = make_site(profile=profile, shared_with_james=is_shared)
    server = site.server("first").start()
    site.defer(server, "one")
    server.restart()
    until(lambda: taken_over(server) == 1)
    assert site.flush(server) == ["one"]
    values = Metrics(server.cli("metrics").stdout).values
    assert not any(value for (name, _), value in values.items() if name == "posthouse_statements_conditional_total")


def test_mail_from_the_sendmail_spool_is_queued(site):
    server = site.server("first").start()
    server.stop()
    server.cli("sendmail", RECIPIENT, stdin=letter("spooled"))
    server.start()
    assert [message.parsed["Subject"] for message in site.sink.wait()] == ["spooled"]


@pytest.mark.long
def test_the_queue_survives_a_profile_change(make_site):
    site = make_site()
    server = site.server("first").start()
    site.defer(server, "one")
    site.sink.stop()
    site.sink = site.stack.enter_context(contextlib.closing(Sink()))  # the reloaded relay must survive too
    server.config["outbound"]["relay_host"] = site.sink.address
    try:
        server.config["cassandra"] = {**server.config["cassandra"], "profile": "deferred"}
        server.write_config()
        server.reload()
        until(lambda: ("deferred",) in map(tuple, site.execute("SELECT operation FROM {}.tasks WHERE kind = 'presence'")))
        server.cli("schema", "upgrade", "--profile", "deferred", timeout=300)
        until(lambda: server.events("serving-again") and taken_over(server) == 1)
        send(server, "two")
        server.cli("--set", f"sendmail.socket={server.directory}/none", "sendmail", RECIPIENT, stdin=letter("spooled"))
        until(lambda: any("file" in line for line in server.events("message")))
        assert site.flush(server) == ["one", "spooled", "two"]
    finally:
        server.close()
        site.execute("DROP KEYSPACE {}")
