# SPDX-License-Identifier: Apache-2.0
"""Mail that can be neither delivered nor returned is held. A relay that refuses the site, and not the message, defers it."""

import types

import pytest
from incoming import connection, rcpt_code
from routed import routed, send_to_each, verdicts
from sending import USER, inbox, letter, submit

from support import undeliverable
from support.damage import flip, rows
from support.metrics import metrics_of
from support.process import until
from support.queue_admin import queued, wait_deferred
from support.remedies import accept_event
from support.undeliverable import CAROL, DOCTOR, INFO, attention, only_held, receive

SITE_REFUSALS = [
    "530 5.7.0 Authentication Required",
    "530 Authentication required",
    "535 5.7.3 Authentication unsuccessful",
    "550 5.7.64 TenantAttribution; Relay Access Denied",
    "550 5.4.5 Daily user sending limit exceeded",
    "554 5.2.0 STOREDRV.Submission.Exception:SubmissionQuotaExceededException",
    "550 5.7.233 The tenant has exceeded its daily limit",
    "550 5.2.252 Sender throttled due to continuous send as denied errors",
    "454 Throttling failure: Daily message quota exceeded",
    "554 5.2.2 mailbox full; STOREDRV.Submission.Exception:QuotaExceededException.MapiExceptionShutoffQuotaExceeded",
    "554 4.3.2 mailbox busy; STOREDRV.Submission.Exception:QuotaExceededException.MapiExceptionMessagePerFolderCountQuotaExceeded",
    "554 5.2.0 STOREDRV.Submission.Exception:OutboundSpamException; Failed to process message due to a permanent exception",
    "550 5.1.8 Access denied, bad outbound sender",
    "550 5.7.51 TenantInboundAttribution; Rejecting. Recipient has a partner connector with RestrictDomainsToCertificate set.",
    "550 5.7.705 Access denied, tenant has exceeded threshold",
    "550 5.7.708 Access denied, traffic not accepted from this IP",
    "554 Message rejected: Sending paused for this account.",
    "554 Message rejected: Sending suspended for this account.",
    "554 Access denied: User `arn:aws:iam::1:user/smtp' is not authorized to perform `ses:SendRawEmail' on resource `example.org'",
]
MESSAGE_REFUSALS = [
    "554 5.2.252 SendAsDenied",
    "554 5.2.0 The message is malformed",
    "554 5.2.2 mailbox full; STOREDRV.Deliver.Exception:QuotaExceededException",
    "550 5.1.8 Sender address rejected: Domain not found",
    "550 5.7.1 Spam",
    "550 No",
]


@pytest.fixture
def names():
    with undeliverable.empty_dns() as settings:
        yield types.SimpleNamespace(settings=settings)


@pytest.fixture
def make_forwarder(make_sender, make_sink, names):
    """A server with an alias to an outside address, whose relay refuses every recipient."""

    def make(**outbound):
        server = make_sender(relay=make_sink("-f", "RCPT").address, dns=names, outbound=outbound)
        server.alias_add(INFO, DOCTOR)
        return server

    return make


def route_to(domain, sink):
    return [{"recipient_domain": domain, "relay_host": sink.address, "relay_tls": "none"}]


def pending(item):
    return [one["address"] for one in item["recipients"] if one["state"] == "pending"]


@pytest.mark.asan
@pytest.mark.problem("UNDELIVERABLE")
def test_a_forward_whose_bounce_is_refused_is_held_whole(make_sender, make_sink, names):
    sink = make_sink()
    undeliverable.check_refused_forward_and_bounce(make_sender(relay=sink.address, dns=names), sink)


@pytest.mark.tsan
def test_a_sent_bounce_ends_the_hold_also_after_a_crash(make_sender, make_sink):
    sink, origin = make_sink(), make_sink()
    server = make_sender(relay=sink.address, outbound={"routes": route_to("example.com", origin)})
    undeliverable.check_a_sent_bounce_ends_the_hold(server, sink, origin)


def test_mail_is_held_when_it_and_its_bounce_expire(make_sender, make_sink):
    server = make_sender(relay=make_sink("-f", "MAIL", "-B", SITE_REFUSALS[0]).address, outbound={"lifetime_seconds": 0})
    server.alias_add(INFO, DOCTOR)
    receive(server, CAROL, INFO)
    assert pending(only_held(server)[0]) == [DOCTOR]
    assert [event["recipient"] for event in server.events("outbound") if event["result"] == "expired"] == [DOCTOR, CAROL]
    assert metrics_of(server).by("posthouse_outbound_messages", "state") == {"held": 1}


def test_only_the_failed_recipients_are_held(make_forwarder, make_sink):
    slow = make_sink("-r", "RCPT")
    server = make_forwarder(routes=route_to("slow.example", slow))
    server.alias_add(INFO, "nurse@slow.example")
    receive(server, CAROL, INFO)
    until(lambda: sorted((item["state"], *pending(item)) for item in queued(server))
          == [("deferred", "nurse@slow.example"), ("held", DOCTOR)])
    slow.start()
    server.cli("queue", "retry", "--all")
    assert slow.wait()[0].recipients == ["nurse@slow.example"]
    assert pending(only_held(server)[0]) == [DOCTOR]


@pytest.mark.parametrize(("sender", "reason"), [("", "the sender is empty"), ("nobody@example.org", "no user or alias")])
def test_mail_is_held_if_no_bounce_can_be_stored(make_forwarder, sender, reason):
    server = make_forwarder()
    receive(server, sender, INFO)
    assert reason in only_held(server)[0]["hold_reason"]


@pytest.mark.parametrize(("script", "is_held"), [
    ('redirect "alice@example.net";', True),
    ('require "reject"; reject "no";', True),
    ('redirect "alice@example.net"; keep;', False),
])
def test_a_bounce_to_a_user_counts_only_if_a_mailbox_gets_it(make_forwarder, script, is_held):
    server = make_forwarder()
    server.cli("sieve", "put", USER, "main", "--activate", stdin=script.encode())
    submit(server, ["bob@example.net"])
    until(lambda: [pending(item) for item in queued(server) if item["state"] == "held"] == [["bob@example.net"]] * is_held
          and len(queued(server)) == is_held)
    assert len(inbox(server)) == (not is_held)


def test_mail_that_asks_for_no_bounce_is_not_held(make_forwarder):
    server = make_forwarder()
    receive(server, CAROL, INFO, rcpt_options=["NOTIFY=NEVER"])
    until(lambda: not queued(server))
    assert [event["result"] for event in server.events("outbound")] == ["failed"]


@pytest.mark.problem("UNDELIVERABLE_LIMIT")
def test_above_the_limit_accepted_mail_is_held_and_new_mail_is_deferred(make_forwarder):
    server = make_forwarder(undeliverable_bytes=2 * 65536)
    server.cli("destination", "pause", "all")
    for number in range(3):
        receive(server, f"forged{number}@example.com", INFO)
    wait_deferred(server, 3)
    assert "undeliverable-limit" not in attention(server)
    server.cli("destination", "resume", "all")
    only_held(server, 3)
    server.restart()
    assert attention(server)["undeliverable-limit"]["severity"] == "critical"
    with connection(server) as client:
        assert rcpt_code(client, INFO) == 451

    server.cli("sieve", "put", USER, "away", "--activate", stdin=b'redirect "alice@example.net";')
    receive(server, CAROL, USER)
    assert len(inbox(server)) == 1 and len(queued(server)) == 3

    server.alias_add(USER, "alice@example.net", "forward")
    with connection(server) as client:
        assert rcpt_code(client, USER) == 451
    submit(server, ["bob@example.net"], letter())
    assert only_held(server, 4)[3]["user"] == USER

    server.cli("queue", "delete", "--state", "undeliverable", "--yes")
    receive(server, "forged4@example.com", INFO)
    assert "forged4" in only_held(server)[0]["sender"]
    assert list(attention(server)) == ["undeliverable"]


@pytest.mark.problem("MAIL_LOST")
def test_failed_mail_with_damaged_content_is_reported(make_forwarder):
    server = make_forwarder()
    server.cli("destination", "pause", "all")
    receive(server, CAROL, INFO)
    wait_deferred(server)
    server.stop()
    [(segment, offset, length)] = rows(server, "SELECT segment, offset, length FROM blobs")
    flip(server.data_dir / "segments" / f"{segment:08}.seg", offset + length // 2)
    server.start().cli("destination", "resume", "all")
    until(lambda: server.events("undeliverable-not-held"))
    assert metrics_of(server).get("posthouse_outbound_notifications_total", type="unheld") == 1
    accept_event(server, "mail-lost")


def test_a_limit_of_zero_holds_nothing(make_forwarder):
    server = make_forwarder(undeliverable_bytes=0)
    receive(server, CAROL, INFO)
    until(lambda: server.events("dsn-dropped") and not queued(server))
    assert attention(server) == {} and server.events("undeliverable-not-held") == []


def test_a_relay_that_refuses_the_site_defers_at_every_stage(make_sender, make_peer):
    cases = {f"{stage.lower()}{number}": (stage, reply)
             for stage in ("MAIL", "RCPT", "DATA", "DOT") for number, reply in enumerate(SITE_REFUSALS + MESSAGE_REFUSALS)}
    server = routed(make_sender, {name: make_peer([], **{stage: reply}).address for name, (stage, reply) in cases.items()})
    found = {name: verdict.split()[0] for name, verdict in verdicts(send_to_each(server, cases)).items()}
    assert found == {name: "deferred" if reply in SITE_REFUSALS else "failed" for name, (_, reply) in cases.items()}


def test_mail_waits_for_the_end_of_a_daily_limit(make_sender, make_sink):
    sink = make_sink("-f", "DATA", "-B", "550 5.4.5 Daily user sending limit exceeded")
    server = make_sender(relay=sink.address)
    for number in range(3):
        submit(server, [f"bob{number}@example.net"])
    until(lambda: [item["state"] for item in queued(server)] == ["deferred"] * 3)
    sink.start()
    server.cli("queue", "retry", "--all")
    until(lambda: not queued(server))
    assert (len(sink.messages()), inbox(server)) == (3, [])


def test_a_recipient_s_own_server_is_believed(make_sender, make_sink, dns):
    sink = make_sink("-f", "MAIL", "-B", SITE_REFUSALS[0])
    dns.publish(f"example.net. A {sink.host}", unsigned=["example.net"])
    server = make_sender(dns=dns)
    submit(server, ["bob@example.net"])
    assert until(lambda: server.events("outbound"))[0]["result"] == "failed"
