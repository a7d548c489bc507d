# SPDX-License-Identifier: Apache-2.0
"""Bounces, a relay's refusals, full accounts and used queue shares as problems; pauses and soft bounces."""

import json
import smtplib

import pytest
from incoming import connection, rcpt_code
from sending import PASSWORD, USER, inbox, letter, submission, submit
from stand_ins import tls_context

from support import delegation
from support.dns import NameServer
from support.process import until
from support.queue_admin import queued, wait_deferred
from support.remedies import repairing_after_restart

BLOCKED = "554 5.7.1 Client host [192.0.2.1] blocked using list.example.com"
UNKNOWN = "550 5.1.1 No such user"
KINDS = {"bounces", "relay", "account-full", "queue-share", "destination"}
LISTENERS = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": "none" if protocol == "admin" else "starttls"}
             for protocol in ("admin", "smtp", "submission", "imap")]


@pytest.fixture
def make_site(make_sender):
    with NameServer({}, port=0) as names:
        names.settings = {"resolvers": [names.endpoint], "dnssec": "off"}
        yield lambda peer, **outbound: make_sender(relay=peer.address, dns=names, outbound=outbound, listeners=LISTENERS)


def ask(server, *words):
    return json.loads(server.cli("--json", *words).stdout)


def problems(server, customer=None):
    answer = customer.get("/attention") if customer else ask(server, "attention")
    return [item for item in answer["items"] if item["kind"] in KINDS]


def customer_of(server, domain):
    return delegation.client(server, domain.replace(".", "-"), domains=[domain])


def send(server, *recipients):
    submit(server, list(recipients))
    until(lambda: not queued(server))


def many(count, domain="example.net"):
    return [f"user{i}@{domain}" for i in range(count)]


def bounced(server, *domain):
    return sum(hour["bounced"] for hour in ask(server, "statistics", *domain)["hours"])


@pytest.mark.asan
def test_refusals_by_policy_are_the_sites_problem_until_mail_is_accepted(make_site, make_peer):
    peer = make_peer(RCPT=BLOCKED)
    server = make_site(peer)
    server.domain_add("rival.example")
    send(server, *many(4))
    assert problems(server) == []
    send(server, *many(26))
    [item] = problems(server)
    assert (item["kind"], item["severity"], item["domain"]) == ("bounces", "warning", None)
    assert "30 times" in item["text"] and "example.net" in item["text"] and BLOCKED in item["text"]
    assert len(ask(server, *item["command"].split()[1:])["messages"]) == 2
    assert problems(server, customer_of(server, "example.org")) == []
    assert (bounced(server), bounced(server, "example.org"), bounced(server, "rival.example")) == (30, 30, 0)
    del peer.replies["RCPT"]
    send(server, "bob@example.net")
    assert problems(server) == []


def test_other_mail_through_the_relay_does_not_hide_a_domain_that_refuses(make_site, make_peer):
    peer = make_peer(RCPT=lambda _, command: BLOCKED if "@example.net" in command else "250 ok")
    server = make_site(peer)
    for recipient in many(5):
        send(server, recipient, "bob@example.com")
    send(server, "bob@example.com")
    [item] = problems(server)
    assert item["text"].startswith("example.net has refused mail 5 times") and BLOCKED in item["text"]
    del peer.replies["RCPT"]
    send(server, "bob@example.net")
    assert problems(server) == []


def test_a_relay_that_refuses_several_domains_by_policy_is_reported(make_site, make_peer):
    peer = make_peer(RCPT=BLOCKED)
    server = make_site(peer)
    send(server, *many(3), *many(2, "example.com"))
    [item] = problems(server)
    assert item["text"].startswith("the relay ") and "5 times" in item["text"]
    del peer.replies["RCPT"]
    send(server, "bob@other.example")
    assert problems(server) == []


def test_wrong_addresses_are_a_problem_only_in_numbers(make_site, make_peer):
    server = make_site(make_peer(RCPT=lambda _, command: UNKNOWN if "<user" in command else "250 ok"))
    send(server, *many(24), *many(24, "example.com"))
    submit(server, many(30), sender="")
    until(lambda: len(queued(server, "--state", "undeliverable")) == len(queued(server)) == 1)
    server.cli("queue", "delete", "--state", "undeliverable", "--yes")
    assert bounced(server) == 78
    assert problems(server) == []
    send(server, "user@Example.NET")
    send(server, "bob@example.com")
    [item] = problems(server)
    assert item["text"].startswith("example.net has refused mail 25 times") and "--to example.net" in item["command"]
    send(server, "bob@example.net")
    assert problems(server) == []


def test_a_blocklist_shows_when_each_destination_gets_one_message(make_sender, make_peer, dns):
    peer = make_peer(port=25, RCPT=BLOCKED)
    domains = [f"d{i}.example.net" for i in range(3)]
    dns.publish("\n".join([f"mx.example.net. A {peer.address.split(':')[0]}", *(f"{one}. MX 10 mx.example.net." for one in domains)]))
    server = make_sender(dns=dns)
    send(server, *(f"bob@{one}" for one in domains))
    [item] = problems(server)
    assert item["text"].startswith("3 destinations refuse mail")
    send(server, *many(4, domains[0]))
    assert {one["id"] for one in problems(server)} == {"bounces//blocklist", "bounces//d0.example.net 5.7.1"}
    del peer.replies["RCPT"]
    send(server, f"bob@{domains[0]}")
    assert problems(server) == []


@pytest.mark.parametrize(("verb", "reply", "text", "is_kept"), [
    ("MAIL", "530 5.7.0 Authentication required", "takes no mail", True),
    ("DOT", "550 5.4.5 Daily user sending limit exceeded", "takes no mail", True),
    ("DOT", "454 Throttling failure: Daily message quota exceeded", "takes no mail", True),
    ("MAIL", "550 5.7.1 Not your domain", f"refuses the sender <{USER}>", False),
    ("RCPT", "553 5.7.1 Sender address rejected: not owned by user", f"refuses the sender <{USER}>", False),
])  # fmt: skip
@pytest.mark.problem("RELAY_SITE", "RELAY_SENDER")
def test_a_relay_that_refuses_the_site_or_a_sender(make_site, make_peer, verb, reply, text, is_kept):
    peer = make_peer(**{verb: reply})
    server = make_site(peer)
    submit(server, many(6))
    until(lambda: len(server.events("outbound")) >= 6)
    [item] = problems(server)
    assert item["kind"] == "relay" and text in item["text"] and reply in item["text"]
    until(lambda: bool(queued(server)) == is_kept)
    with repairing_after_restart(server, "relay", text):
        assert len(problems(server)) == 1
        del peer.replies[verb]
        submit(server, ["bob@example.net"])
    until(lambda: problems(server) == [])


@pytest.mark.problem("RELAY_LOGIN")
def test_a_relay_that_refuses_the_login(make_site, make_peer, authority, tmp_path):
    def start_tls(session, _):
        session.send("220 go ahead")
        session.start_tls(context)

    peer = make_peer(["STARTTLS", "AUTH PLAIN"], STARTTLS=start_tls, AUTH="535 5.7.8 Wrong password")
    context = tls_context(authority, peer.address.split(":")[0])
    credentials = tmp_path / "credentials"
    credentials.write_text("site:top-secret\n")
    credentials.chmod(0o600)
    server = make_site(peer, relay_tls="starttls", relay_tls_verify=False, relay_credentials_file=str(credentials))
    submit(server, many(6))
    wait_deferred(server)
    [item] = problems(server)
    assert item["kind"] == "relay" and item["text"].endswith("as site: 535 5.7.8 Wrong password")
    with repairing_after_restart(server, "relay"):
        peer.replies["AUTH"] = "235 2.7.0 welcome"
        server.cli("queue", "retry", "--all")
    until(lambda: peer.messages)
    assert problems(server) == []


@pytest.mark.asan
@pytest.mark.problem("ACCOUNT_FULL")
def test_a_full_account_is_its_customers_problem_until_the_message_fits(make_site, make_peer):
    server = make_site(make_peer())
    server.domain_add("rival.example")
    own, rival = customer_of(server, "example.org"), customer_of(server, "rival.example")
    server.cli("quota", "set", USER, "--bytes", "2000")
    with connection(server) as client:
        client.mail("carol@example.com")
        client.rcpt(USER)
        assert client.data(letter(body="line\r\n" * 500))[0] == 452
    [item] = problems(server, own)
    assert (item["kind"], item["domain"]) == ("account-full", "example.org") and f"{USER} is over quota" in item["text"]
    assert [one["id"] for one in problems(server)] == [item["id"]] and problems(server, rival) == []
    assert server.cli(*item["command"].split()[1:]).returncode == 0
    server.stop()
    server.start()
    assert [one["id"] for one in problems(server)] == [item["id"]]
    server.cli("quota", "set", USER, "--bytes", "5000")
    assert problems(server) == []

    server.cli("quota", "set", USER, "--messages", "0")
    server.cli("route", "test", "--from", "carol@example.com", "--to", USER, check=False)
    assert problems(server) == []
    with connection(server) as client:
        assert rcpt_code(client, USER) == 452
    assert len(problems(server)) == 1
    server.cli("user", "remove", USER, "--yes")
    assert problems(server) == []


def test_a_full_domain_is_not_a_problem_of_each_account(make_site, make_peer):
    server = make_site(make_peer())
    server.cli("domain", "set", "example.org", "--total-messages", "1")
    submit(server, [USER])
    with connection(server) as client:
        assert rcpt_code(client, USER) == 452
    assert [item["id"] for item in problems(server)] == ["account-full/example.org/@example.org"]
    assert "total-quota" in {item["kind"] for item in ask(server, "attention")["items"]}


@pytest.mark.problem("QUEUE_SHARE")
def test_a_used_share_of_the_queue(make_site, make_peer):
    server = make_site(make_peer(RCPT="450 4.2.0 later"), owner_bytes=4096)
    submit(server, ["bob@example.net"])
    with pytest.raises(smtplib.SMTPRecipientsRefused):
        submit(server, ["bob@example.net"])
    [item] = problems(server, customer_of(server, "example.org"))
    assert item["kind"] == "queue-share" and item["text"].startswith(USER)
    wait_deferred(server)
    server.cli("queue", "delete", "--all", "--yes")
    until(lambda: problems(server) == [])


@pytest.mark.asan
@pytest.mark.problem("DESTINATION")
def test_paused_mail_waits_across_a_restart_and_leaves_when_resumed(make_site, make_peer):
    peer = make_peer()
    server = make_site(peer)
    server.cli("destination", "pause", "Example.NET", "bücher.example")
    submit(server, ["a@example.net", "b@xn--bcher-kva.example", "c@example.com"])
    wait_deferred(server)
    server.restart()
    server.cli("queue", "retry", "--all")
    until(lambda: len(server.events("outbound")) >= 2 and "paused" in server.cli("queue", "list").stdout.decode())
    assert peer.sent("RCPT") == ["RCPT TO:<c@example.com>"]
    _, item = problems(server)
    assert item["text"] == "sending to example.net is paused"
    server.cli(*item["command"].split()[1:])
    until(lambda: len(peer.messages) == 2)
    assert peer.sent("RCPT")[1:] == ["RCPT TO:<a@example.net>"]
    server.stop()
    server.cli("destination", "resume", "bücher.example")
    server.start()
    until(lambda: len(peer.messages) == 3)
    assert problems(server) == [] and ask(server, "destination", "list") == [] and inbox(server) == []


def test_a_pause_stops_mail_that_already_waits_for_a_connection(make_site, make_peer):
    def pause(*_):
        del peer.replies["DOT"]
        server.cli("destination", "pause", "example.net")
        return "250 ok"

    peer = make_peer(CONNECT=lambda *_: until(lambda: len(queued(server)) == 3) and "220 peer", DOT=pause)
    server = make_site(peer, destination_connections=1)
    with submission(server, USER, PASSWORD) as client:
        for recipients in (["a@example.net"], ["b@example.net"], ["c@example.net", "d@example.com"]):
            client.sendmail(USER, recipients, letter())
    wait_deferred(server, 2)
    assert peer.sent("RCPT") == ["RCPT TO:<a@example.net>", "RCPT TO:<d@example.com>"]


def test_a_soft_bounce_keeps_refused_mail(make_site, make_peer):
    peer = make_peer(RCPT=BLOCKED)
    server = make_site(peer)
    server.cli("destination", "soft-bounce", "example.net")
    submit(server, [*many(5), "bob@example.com"])
    wait_deferred(server)
    assert {(one["result"], one["status"]) for one in server.events("outbound")} == {("deferred", "4.7.1"), ("failed", "5.7.1")}
    assert {item["kind"] for item in problems(server)} == {"bounces", "destination"} and bounced(server) == 1
    del peer.replies["RCPT"]
    server.cli("destination", "resume", "example.net")
    until(lambda: not queued(server))
    assert (len(peer.messages), len(inbox(server)), problems(server)) == (1, 1, [])


def test_paused_mail_is_returned_at_the_end_of_its_lifetime(make_site, make_peer):
    peer = make_peer()
    server = make_site(peer, lifetime_seconds=0)
    server.cli("destination", "pause", "all")
    server.cli("destination", "soft-bounce", "example.net")
    send(server, "bob@example.net")
    [bounce] = inbox(server)
    assert b"paused" in bounce and peer.commands == [] and bounced(server) == 1


def test_only_the_site_has_destination_rules(make_site, make_peer):
    server = make_site(make_peer())
    site, customer = delegation.client(server, "site"), customer_of(server, "example.org")
    assert site.status("PUT", "/policy/destinations/all/pause") == site.status("PUT", "/policy/destinations/all/soft-bounce") == 200
    assert site.get("/policy/destinations") == [{"destination": "all", "action": "soft-bounce", "author": "site"}]
    for method, path in (("GET", ""), ("PUT", "/example.org/pause"), ("PUT", "/all/soft-bounce"), ("DELETE", "/all")):
        assert customer.status(method, f"/policy/destinations{path}") == 403
    assert problems(server, customer) == []
    for words, error in (("pause example.org", "is local"), ("pause a@example.net", "expected a domain or all"),
                         ("resume example.net", "no such rule")):
        assert error in server.cli("destination", *words.split(), check=False).stderr.decode()
    assert site.status("DELETE", "/policy/destinations/all") == 200


def test_failed_mail_is_found_by_its_from_field_after_a_restart(make_site, make_peer):
    server = make_site(make_peer(RCPT=UNKNOWN))
    server.alias_add(USER, "home@example.net", "forward")
    server.cli("destination", "pause", "all")
    with connection(server) as client:
        client.sendmail("bounce-77@mailer.example", [USER], letter(sender="Lab <results@lab.example>"))
    wait_deferred(server)
    server.restart()
    assert ask(server, "trace", "--failed")["messages"] == []
    server.cli("destination", "resume", "all")
    [message] = until(lambda: ask(server, "trace", "--failed", "--from", "results@lab.example")["messages"])
    failed = {event["recipient"]: event.get("from") for event in message["events"] if event["event"] == "failed"}
    assert failed["home@example.net"] == message["from"] == "results@lab.example"
