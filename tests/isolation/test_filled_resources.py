# SPDX-License-Identifier: Apache-2.0
"""One customer fills a shared resource, and the other one is still served."""

import contextlib
import http.client
import json
import pathlib
import re
import smtplib
import statistics
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.delegation import client
from support.domain_rename import run_all
from support.imap import Plain
from support.problems import assert_reported, problems
from support.process import until
from support.remedies import accept_event
from support.provisioning import apply
from support.self_service import Page
from support.site import PASSWORD, SLOW, STRANGER, letter
from support.slow_script import slow_script
from support.tenures import AL, AMY, BEA, BEN, OUTSIDE, make_site

DEAD = "dead@example.net"


@pytest.fixture
def make():
    with contextlib.ExitStack() as stack:
        yield lambda **settings: make_site(stack, **settings)


def send_many(site, sender, recipient, count, user=None):
    with smtplib.SMTP(*site.server.address("submission" if user else "smtp", "none"), "client.example.net", timeout=60) as smtp:
        if user:
            smtp.login(user, PASSWORD)
        for number in range(count):
            smtp.sendmail(sender, [recipient], letter(f"n{number}", sender, f"To: <{recipient}>\r\n"))


def test_failed_mail_of_one_customer_leaves_room_for_that_of_another(make):
    site = make(outbound={"undeliverable_bytes": 2 * 65536})
    site.relay.replies |= dict.fromkeys((DEAD, STRANGER), "550 5.1.1 no such user")
    run_all(site, f"alias add {AL} {DEAD} --type forward\nalias add {BEA} {DEAD} --type forward")
    for recipient, code in ((AL, 250), (AL, 250), (AL, 451), (BEA, 250)):
        assert site.receive(recipient) == code
        site.settle("held")
    assert [len(site.queue("--user", user)) for user in (AL, BEA)] == [2, 1]


def test_owners_take_turns_at_a_relay(make):
    site = make(outbound={"relay_messages_per_minute": 300})
    send_many(site, AL, OUTSIDE, 100, AL)
    assert site.submit(BEA, OUTSIDE, "urgent") == 250
    sent = len(site.relay.messages)
    until(lambda: (OUTSIDE, "urgent") in site.relay.received)
    assert site.relay.received.index((OUTSIDE, "urgent")) <= sent + 10


def test_idle_connections_of_a_customer_leave_room_on_the_admin_listener(make):
    site = make()
    with contextlib.ExitStack() as stack:
        for _ in range(64):
            connection = stack.enter_context(contextlib.closing(http.client.HTTPConnection(*site.acme.address, timeout=60)))
            connection.request("GET", "/domains", headers={"Authorization": f"Bearer {site.acme.token}"})
            assert connection.getresponse().read().startswith(b"[")
        assert [site.bank.status("GET", path) for path in ("/domains", "/healthcheck")] == [200, 200]


def test_many_tokens_of_a_customer_get_no_more_connections(make):
    site = make()
    with contextlib.ExitStack() as stack:
        for number in range(16):
            token = client(site.server, f"token{number}", domains=["shop.test"]).token
            for _ in range(4):
                connection = stack.enter_context(contextlib.closing(http.client.HTTPConnection(*site.acme.address, timeout=60)))
                connection.request("GET", "/domains", headers={"Authorization": f"Bearer {token}"})
                assert connection.getresponse().read().startswith(b"[")
        assert site.bank.status("GET", "/domains") == 200


def test_running_requests_of_a_customer_leave_room_on_the_admin_listener(make):
    site = make()
    everything = client(site.server, "site")
    send_many(site, STRANGER, AL, 3)
    with Plain(site.server.address("imap", "none"), AL, PASSWORD) as imap:
        imap.command(b"SELECT INBOX")
        for _ in range(9):
            imap.command(b"COPY 1:* INBOX")
    # Tasks of one operation run one at a time, so this slow one keeps acme's task waiting.
    blocker = site.server.cli("task", "submit", "expire", AL, "--age", "999d", "--rate", "1", "--yes").stdout.decode().strip()
    task = json.loads(site.acme.send("DELETE", f"/messages?olderThan=999d&user={AMY}")[1])["taskId"]
    with ThreadPoolExecutor(60) as pool:
        try:
            waiting = [pool.submit(site.acme.status, "GET", f"/tasks/{task}/await") for _ in range(60)]
            until(lambda: sum(one.done() for one in waiting) == 60 - 32)
            assert [site.bank.status("GET", "/domains"), everything.status("GET", "/metrics")] == [200, 200]
            assert everything.status("GET", "/healthcheck/alive") == 204
            assert assert_reported(site.server, "share-used", "admin requests")["domain"] == "acme.test"
        finally:
            site.run("task", "cancel", blocker)
    assert sorted(one.result() for one in waiting) == [200] * 32 + [429] * 28


def test_trials_of_a_slow_script_take_turns(make):
    site = make()
    site.put_script(AL, slow_script(10))
    site.put_script(BEA, "keep;")
    finished = []

    def try_script(caller, user):
        name = site.json("sieve", "list", user)[0]["name"]
        assert caller.status("POST", f"/sieve/{user}/scripts/{name}/test", letter("hello", STRANGER, "")) == 200
        finished.append(user)

    with ThreadPoolExecutor(16) as pool:
        trials = [pool.submit(try_script, site.acme, AL) for _ in range(16)]
        until(lambda: finished)
        try_script(site.bank, BEA)
    assert [trial.result() for trial in trials] == [None] * 16
    assert finished.index(BEA) < 15


def test_parallel_passwords_are_hashed_two_at_a_time(make):
    hash_kib = 32768
    site = make(auth={"argon2_memory_kib": hash_kib, "argon2_passes": 1})
    everything = client(site.server, "site")

    def peak_kib():
        return int(re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{site.server.process.pid}/status").read_text())[1])

    before = peak_kib()
    with ThreadPoolExecutor(20) as pool:
        statuses = set(pool.map(lambda n: everything.status("PUT", f"/users/new{n}@acme.test", {"password": PASSWORD}), range(20)))
    assert statuses == {204}
    assert peak_kib() - before < 3 * hash_kib


def test_the_limit_of_a_customers_sender_rules_holds_under_parallel_requests(make):
    site = make()
    site.run("sender", "block", "site.example.net", "--domain", "acme.test")
    rules = [{"pattern": f"old{number}.example", "action": "block", "scope": "shop.test", "author": "customer"} for number in range(1995)]
    apply(site.server, json.dumps({"rules": {"sender": rules}}))

    def block(caller, domain, number):
        return caller.status("PUT", f"/policy/senders/new{number}.example.net?domain={domain}", {"action": "block"})

    with ThreadPoolExecutor(20) as pool:
        statuses = sorted(pool.map(lambda number: block(site.acme, "acme.test", number), range(20)))
    assert statuses == [200] * 5 + [409] * 15
    assert block(site.bank, "bank.test", 0) == 200


def test_the_grants_of_one_customer_do_not_slow_the_requests_of_another(make):
    site = make()
    path = f"/policy/send-as/{BEA}"

    def cpu_ns():
        return sum(int(one.read_text().split()[0]) for one in pathlib.Path(f"/proc/{site.server.process.pid}/task").glob("*/schedstat"))

    def costs():
        spent = {"PUT": [], "GET": [], "DELETE": []}
        for _ in range(15):
            for method, samples in spent.items():
                before = cpu_ns()
                assert site.bank.status(method, path if method == "GET" else f"{path}/{BEN}") == 200
                samples.append(cpu_ns() - before)
        return {method: statistics.median(samples) for method, samples in spent.items()}

    alone = costs()
    apply(site.server, json.dumps({"rules": {"send-as": [{"address": f"a{number}@acme.test", "user": AL} for number in range(2500)]}}))
    beside = costs()
    assert all(beside[method] < 2 * alone[method] for method in alone), (alone, beside)


def test_the_share_of_the_queue_holds_under_parallel_submissions(make):
    site = make(outbound={"owner_bytes": 3 * 4096})
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(smtplib.SMTP(*site.server.address("submission", "none"), timeout=60)) for _ in range(12)]
        for smtp in clients:
            smtp.login(AL, PASSWORD)
            assert [smtp.mail(AL)[0], smtp.rcpt(SLOW)[0], smtp.docmd("DATA")[0]] == [250, 250, 354]
        for smtp in clients:
            smtp.send(letter("parallel", AL, "") + b".\r\n")
        replies = [smtp.getreply()[0] for smtp in clients]
    assert set(replies) == {250, 451} and len(site.queue("--user", AL)) == replies.count(250) <= 3
    assert site.submit(BEA, SLOW, "another owner's") == 250


def test_the_limit_of_forwards_holds_under_parallel_requests(make):
    site = make()
    pages = [Page(site.server).sign_in(AL) for _ in range(6)]

    def put(number):
        targets = [f"to{number}-{index}@example.net" for index in range(10)]
        pages[number].call("PUT", "forwarding", {"targets": targets, "keep_copy": False})

    with ThreadPoolExecutor(len(pages)) as pool:
        list(pool.map(put, range(len(pages))))
    assert len(site.json("user", "show", AL)["forwards"]) == 10


@pytest.mark.long
def test_a_backlog_does_not_hide_the_held_mail_of_another_customer(make):
    site = make()
    send_many(site, AL, SLOW, 2010, AL)
    site.run("policy", "set", "bank.test", "total-per-hour", "1")
    send_many(site, BEA, OUTSIDE, 2, BEA)
    assert [item["domain"] for item in problems(site.server, "held")] == ["bank.test"]
    assert "held" in [item["kind"] for item in site.bank.get("/attention")["items"]]


@pytest.mark.long
@pytest.mark.problem("NOTICES_DROPPED")
def test_notifications_of_one_customer_do_not_displace_the_replies_of_another(make):
    site = make()
    users = [f"member{number}@acme.test" for number in range(50)]
    site.add(*users)
    for user in users:
        site.put_script(user, 'require "enotify"; notify "mailto:one@example.net"; notify "mailto:two@example.net"; discard;')
    site.run("alias", "add", "all@acme.test", "@acme.test", "--type", "group")
    site.run("vacation", "set", BEA, "--subject", "away", stdin=b"Away")
    senders = [f"writer{number}@example.net" for number in range(20)]
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda _: send_many(site, STRANGER, "all@acme.test", 10), range(4)))
    for sender in senders:
        send_many(site, sender, BEA, 1)
    until(lambda: set(senders) <= {recipient for recipient, _ in site.relay.received})
    assert assert_reported(site.server, "notices-dropped")["domain"] == "acme.test"
    assert len(problems(site.server, "notices-dropped")) == 1
    site.run("alias", "remove", "all@acme.test", "@acme.test", "--type", "group")
    accept_event(site.server, "notices-dropped")
