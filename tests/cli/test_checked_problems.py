# SPDX-License-Identifier: Apache-2.0
"""The problems that the server's checks find. Each test causes the fault, applies the printed remedy, and sees the problem end."""

import contextlib
import json
import os
import resource
import shlex
import shutil
import smtplib
import socket
import sqlite3
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import SETTINGS, USER, Store

from support import damage, logins, preload, tenures
from support.admin_socket import Admin
from support.backups import generations
from support.client_certificates import publish, root_ca, rule
from support.dns import NameServer
from support.posthouse import HOSTNAME
from support.problems import assert_cleared, assert_reported, problems, repairing
from support.process import run, until
from support.site import DOMAIN, PASSWORD, SLOW, STRANGER, Site, letter
from support.small_disk import SmallDisk

ANN, BOB, OUTSIDE = f"ann@{DOMAIN}", f"bob@{DOMAIN}", "friend@example.net"
SQL_ERROR = "SELECT abs(-9223372036854775807 - 1)"  # RAISE would look like an unmet condition


@pytest.fixture
def stack():
    with contextlib.ExitStack() as one:
        yield one


@pytest.fixture
def make(stack):
    def make_site(**settings):
        names = stack.enter_context(NameServer({}, port=0))
        site = Site(stack, {"dns": {"resolvers": [names.endpoint], "dnssec": "off"}, **settings}, protocols=("smtp", "lmtp"))
        site.names = names
        site.add(ANN)
        return site

    return make_site


def follow(server, problem, *more, check=True, **placeholders):
    """Runs the problem's command, and returns its JSON output."""
    program, *words = shlex.split(problem["command"])
    assert program == "posthouse"
    return json.loads(server.cli("--json", *(placeholders.get(word, word) for word in words), *more, check=check).stdout or "null")


def restart_with(server, section, **keys):
    server.config[section] = server.config.get(section, {}) | keys
    server.write_config()
    server.restart()


def execute(server, statement):
    with contextlib.closing(sqlite3.connect(server.data_dir / "posthouse.db", timeout=60)) as database, database:
        database.execute(statement)


@contextlib.contextmanager
def failing(server, event):
    """Makes the store fail each statement of a kind, such as `DELETE ON user`."""
    execute(server, f"CREATE TRIGGER fault BEFORE {event} BEGIN {SQL_ERROR}; END")
    yield
    execute(server, "DROP TRIGGER fault")


# ---- The store and the disk ----


@pytest.mark.problem("CONTENT")
def test_damaged_content_is_replaced_from_a_backup(offline):
    offline.add_alice().deliver(letter("damaged"), USER)
    offline.cli("backup", offline.directory / "backup")
    path, offset, length = damage.place_of(offline, "bodyContent", 0)
    damage.flip(path, offset + length - 20)
    assert offline.start().code("check", "--full") == 65
    with repairing(offline.restart(), "content", "1 damaged record") as problem:
        assert len(follow(offline, problem, check=False)) == 1
        follow(offline, problem, "--repair", "--from", offline.directory / "backup")


@pytest.mark.problem("UNREAD")
def test_a_check_that_cannot_read_ends_no_problem(make):
    server = make().server
    fail_a_task(server)
    assert_reported(server, "task")
    execute(server, "ALTER TABLE tasks RENAME TO missing")
    with repairing(server, "store", "cannot read the tasks"):
        assert problems(server, "task")
        execute(server, "ALTER TABLE missing RENAME TO tasks")


@pytest.fixture
def small(stack):
    """A server with a user on a small disk, and that disk."""
    server = Store(SETTINGS | {"limits": {"message_bytes": 10 << 20}})
    stack.callback(server.remove)
    disk = stack.enter_context(contextlib.closing(SmallDisk(server.data_dir, 128 << 20)))
    server.prefix = disk.prefix
    return stack.enter_context(server).add_alice(), disk


def leave_free(disk, size):
    disk.fill()
    os.truncate(disk.filler, disk.filler.stat().st_size - size)


@pytest.mark.problem("DISK")
def test_a_full_disk_needs_space_and_no_restart(small):
    server, disk = small
    assert problems(server, "disk") == []
    leave_free(disk, 8 << 20)
    with repairing(server, "disk", "large messages are refused") as problem:
        assert run(*disk.prefix, "sh", "-c", problem["command"]).stdout.split()[-1].decode() == str(server.data_dir)
        disk.filler.unlink()
    assert problems(server, "disk") == []


@pytest.mark.problem("DISK_HELD")
def test_a_replaced_store_on_a_full_disk_is_removed(small):
    server, disk = small
    replaced = disk.path / "before-restore-20260101T000000Z"
    replaced.mkdir()
    (replaced / "posthouse.db").write_bytes(bytes(1 << 20))
    leave_free(disk, 8 << 20)
    with repairing(server, "disk", "that a restore has replaced") as problem:
        assert replaced.name.encode() in run(*disk.prefix, "sh", "-c", problem["command"]).stdout
        shutil.rmtree(replaced)
    assert_reported(server, "disk", "large messages are refused")


@pytest.mark.problem("DISK_HOLDS")
def test_a_hold_that_keeps_more_than_is_free_is_ended(small):
    server, disk = small
    server.cli("hold", "add", USER, "--reason", "a lawsuit")
    server.deliver(b"Subject: large\r\n\r\n" + (b"x" * 998 + b"\r\n") * 9000, USER)
    server.cli("message", "delete", USER, server.json("message", "list", USER)[0]["id"])
    leave_free(disk, 4 << 20)
    with repairing(server, "disk", f"{USER} has the most deleted mail") as problem:
        [hold] = follow(server, problem)
        server.cli("hold", "remove", USER, hold["id"])
    assert_cleared(server, "disk", "legal hold")


# ---- Load ----


@pytest.mark.problem("WRITES")
def test_writes_wait_while_another_program_locks_the_database(stack):
    count = 4000  # each attempt to get the lock fails a part of them
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    stack.callback(resource.setrlimit, resource.RLIMIT_NOFILE, limits)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limits[1], limits[1]))
    server = stack.enter_context(Store(SETTINGS | {"limits": {"unauthenticated_per_address": 0}}, logins.listeners("lmtp"))).add_alice()
    server.deliver(letter("creates the mailbox"), USER)
    clients = [stack.enter_context(contextlib.closing(smtplib.LMTP(*server.address("lmtp", "none"), "client.example.net", timeout=120)))
               for _ in range(count)]
    for client in clients:
        assert [client.ehlo()[0], client.mail(STRANGER)[0], client.rcpt(USER)[0], client.docmd("DATA")[0]] == [250, 250, 250, 354]
    other = stack.enter_context(contextlib.closing(sqlite3.connect(server.data_dir / "posthouse.db", timeout=60)))
    other.execute("BEGIN IMMEDIATE")
    for client in clients:
        client.send(letter("waits") + b".\r\n")
    until(lambda: server.json("status")["waiting"]["plans"] >= 2000)
    with repairing(server, "writes", "writes are queued") as problem:
        assert follow(server, problem)["waiting"]["plans"] > 0
        other.rollback()
    assert {client.getreply()[0] for client in clients} <= {250, 451}


@contextlib.contextmanager
def logging_in(server, users):
    """Each user tries a wrong password again and again. Yields the outcomes so far."""
    outcomes, done = [], threading.Event()

    def repeat(user):
        while not done.is_set():
            outcomes.append(logins.with_password(server, "imap", user, "wrong"))

    with ThreadPoolExecutor(len(users)) as pool:
        clients = [pool.submit(repeat, user) for user in users]
        try:
            yield outcomes
        finally:
            done.set()
    for client in clients:
        client.result()


@pytest.mark.problem("PASSWORDS")
def test_logins_wait_until_there_are_more_threads(stack):
    auth = {"hash_threads": 1, "hash_queue": 6, "argon2_memory_kib": 16384, "argon2_passes": 2, "failure_delay_ms": 0,
            "plaintext_networks": ["127.0.0.0/8"]}
    server = stack.enter_context(Store({"auth": SETTINGS["auth"] | auth}, logins.listeners())).add_alice()
    users = [f"user{number}@{DOMAIN}" for number in range(6)]
    with logging_in(server, users):
        follow(server, assert_reported(server, "passwords", "logins are queued"))
    assert_cleared(server, "passwords")
    restart_with(server, "auth", hash_threads=len(users))
    with logging_in(server, users) as outcomes:
        until(lambda: len(outcomes) > 2 * len(users))
        assert_cleared(server, "passwords")


@pytest.mark.problem("CONNECTIONS")
def test_connections_near_the_limit_are_closed(stack):
    server = stack.enter_context(Store(SETTINGS | {"limits": {"connections": 40}}, logins.listeners()))
    for _ in range(37):
        assert stack.enter_context(socket.create_connection(server.address("imap", "none"), timeout=60)).recv(4) == b"* OK"
    with repairing(server, "connections", "the limit is 40") as problem:
        server.cli("connection", "close", *[str(one["id"]) for one in follow(server, problem) if one["protocol"] == "imap"][:10])


# ---- Certificates ----


@pytest.mark.problem("CERTIFICATES")
def test_a_certificate_near_its_end_is_renewed(offline):
    offline.authority.issue(HOSTNAME, days=3, age_days=87)
    with repairing(offline.start(), "certificates", "expires in"):
        offline.authority.issue(HOSTNAME)
        offline.cli("reload")


@pytest.mark.problem("CRL")
def test_one_expired_revocation_list_does_not_hide_another(stack, tmp_path_factory):
    cas = [root_ca(tmp_path_factory.mktemp("ca"), name) for name in ("First CA", "Second CA")]
    listeners = [{"protocol": "imap", "address": "127.0.0.1:0", "tls": "implicit", **rule(ca)} for ca in cas]
    server = stack.enter_context(Store(SETTINGS, listeners))
    for ca in cas:
        publish(server, ca, ca.crl(days=(-2, -1)))
    for ca in reversed(cas):
        with repairing(server, "crl", str(ca.path.with_name("crl"))):
            publish(server, ca, ca.crl())
    assert problems(server, "crl") == []


# ---- Backups and tasks ----


@pytest.mark.problem("BACKUP")
def test_a_missing_failed_or_old_backup_is_made(make):
    site = make()
    server, directory = site.server, site.backups / "mail"
    with repairing(server, "backup") as problem:
        assert problem["severity"] == "notice"
        follow(server, problem, DIRECTORY=directory)
    site.refusal("backup", directory)
    with repairing(server.restart(), "backup", "already contains backups") as problem:
        follow(server, problem, DIRECTORY=directory)
    with repairing(preload.move_to(server, 3), "backup") as problem:
        follow(server, problem, DIRECTORY=directory)


def test_a_failed_backup_does_not_end_the_problem_of_unpruned_ones(make):
    site = make()
    directory = site.backups / "mail"
    site.run("backup", directory, "--keep", "1")
    preload.move_to(site.server, 366)
    site.run("backup", directory, "--keep", "1")
    assert_reported(site.server, "backup-not-pruned")
    site.refusal("backup", directory)
    assert_reported(site.server, "backup", "already contains backups")
    assert problems(site.server, "backup-not-pruned") and len(generations(directory)) == 2


def run_task(server, *words):
    """Returns whether the task succeeds."""
    return server.cli("task", "await", server.cli("task", "submit", *words).stdout.decode().strip(), check=False).returncode == 0


def fail_a_task(server, user=ANN):
    server.deliver(letter("one"), user)
    with failing(server, "DELETE ON imapUidTable"):
        assert not run_task(server, "mailbox", "clear", user, "INBOX", "--yes")


@pytest.mark.problem("TASK")
def test_a_failed_task_is_submitted_again_and_a_customer_cannot_end_the_problem(stack):
    site = tenures.make_site(stack)
    fail_a_task(site.server, tenures.BEA)
    with repairing(site.server.restart(), "task", "mailbox clear") as problem:
        assert follow(site.server, problem)["status"] == "failed"
        site.server.deliver(letter("two"), tenures.AL)
        customer = tenures.client(site.server, "later", domains=["acme.test"])
        status, answer = customer.send("DELETE", f"/users/{tenures.AL}/mailboxes/INBOX/messages")
        assert status == 201, answer
        site.run("task", "await", json.loads(answer)["taskId"])
        assert problems(site.server, "task")
        assert run_task(site.server, "mailbox", "clear", tenures.BEA, "INBOX", "--yes")


@pytest.mark.problem("SCRUB")
def test_an_overdue_scrub_is_run(make):
    server = make(scrub={"days": 1}).server
    assert run_task(server, "check", "--repair")
    with failing(server, "INSERT ON tasks"):
        problem = assert_reported(preload.move_to(server, 4), "scrub", "`check` has not completed a scrub for 4 days")
    assert follow(server, problem)
    assert run_task(server, "check", "--repair")
    assert_cleared(server, "scrub")


# ---- Users and domains ----


@pytest.mark.problem("POSTMASTER")
def test_a_site_of_customers_needs_a_postmaster(make):
    site = make()
    site.run("domain", "set", DOMAIN, "--customer", "acme")
    site.run("domain", "add", "bank.test")
    site.run("domain", "set", "all", "--isolation", "on")
    site.server.config["hostname"] = "mx.hoster.example"
    site.server.write_config()
    with repairing(site.server.restart(), "postmaster"):
        restart_with(site.server, "smtp", postmaster=ANN)
    assert site.receive("postmaster") == 250 and "hello" in site.inbox(ANN)


@pytest.mark.problem("MAIL_ADDRESS")
def test_the_address_for_problems_gets_an_alias(make):
    site = make(problems={"mail_to": [BOB]})
    with repairing(site.server, "problem-mail", f"{BOB}, which takes no mail"):
        site.server.alias_add(BOB, ANN)


@pytest.mark.problem("ACCOUNT")
def test_an_account_that_lost_its_name_is_renamed_and_resumed(make):
    """The test stores the state that two datacenters leave when both give out a name."""
    site = make()
    site.run("user", "suspend", ANN)
    execute(site.server, "INSERT INTO annotation (mailboxId, key, value) "
                         f"SELECT mailboxId, 'z/{ANN}', 'wanted@{DOMAIN}' FROM annotation WHERE key = 's/{ANN}'")
    assert follow(site.server, assert_reported(site.server.restart(), "account", f"{ANN} has the mail"))["suspended"]
    site.run("user", "rename", ANN, BOB, "--no-alias")
    site.add(ANN)
    with repairing(site.server, "account", f"{BOB} has the mail"):
        site.run("user", "resume", BOB)


def test_the_problem_of_a_full_account_does_not_pass_to_the_next_holder_of_its_address(make):
    site = make()
    site.run("quota", "set", ANN, "--bytes", "1")
    with pytest.raises(smtplib.SMTPRecipientsRefused, match="452"), site.smtp() as client:
        client.sendmail(STRANGER, [ANN], letter("small", STRANGER, ""))
    site.run("user", "rename", ANN, BOB, "--no-alias")
    site.add(ANN)
    assert [site.send(STRANGER, [user], letter("small"))[:3] for user in (ANN, BOB)] == ["250", "452"]
    [problem] = problems(site.server.restart(), "account-full")
    assert BOB in problem["text"] and ANN not in problem["text"]


@pytest.mark.problem("DOMAIN_RENAME")
def test_an_interrupted_rename_of_a_domain_is_repeated(make):
    site = make()
    with failing(site.server, "INSERT ON annotation WHEN new.key GLOB 'o/*'"):  # the new name of an account
        site.refusal("domain", "rename", DOMAIN, "new.example")
        problem = assert_reported(site.server.restart(), "domain-rename")
    follow(site.server, problem)
    assert_cleared(site.server, "domain-rename")
    assert problems(site.server, "account") == [] and site.receive("ann@new.example") == 250


@pytest.mark.problem("TOTAL_QUOTA", "USER_LIMIT")
def test_the_limits_of_a_domain_are_raised(make):
    site = make()
    assert site.receive(ANN) == 250
    site.run("domain", "set", DOMAIN, "--total-messages", "1", "--user-limit", "1")
    for kind, option in ("total-quota", "--total-messages"), ("user-limit", "--user-limit"):
        with repairing(site.server.restart(), kind, "has reached") as problem:
            assert follow(site.server, problem)["users"] == 1
            site.run("domain", "set", DOMAIN, option, "10")


@pytest.mark.extended
@pytest.mark.unsanitized
def test_the_limit_of_a_customer_with_many_domains_takes_little_memory(make):
    def peak_kib():
        with open(f"/proc/{site.server.process.pid}/status", encoding="ascii") as status:
            return next(int(line.split()[1]) for line in status if line.startswith("VmHWM:"))

    site, domains = make(), [f"d{number}.example" for number in range(700)]
    with Admin(site.server.data_dir / "admin.sock") as admin:  # `apply` would generate a DKIM key for each
        assert not any("error" in admin.ask("domain add", {"domain": domain, "no-key": True}) for domain in domains)
    (site.backups / "site.json").write_text(json.dumps({"domains": {domain: {"customer": "one"} for domain in domains}}))
    site.run("apply", site.backups / "site.json")
    site.add(f"ann@{domains[0]}")
    site.add(f"bob@{domains[-1]}")
    site.server.restart()
    before = peak_kib()
    site.run("domain", "set", domains[0], "--user-limit", "2")
    assert site.run("attention").count("has reached its user limit: 2 of 2") == len(domains)
    assert peak_kib() - before < 40 * 1024


@pytest.mark.problem("DNS")
def test_the_printed_records_are_published(make):
    def found():
        answer = until(lambda: (one := site.json("attention", DOMAIN)) and not one["dns"]["running"] and one)
        return {item["id"].rsplit("/", 1)[1] for item in answer["items"] if item["kind"] == "dns"}

    site = make()
    assert found() >= {"mx", "spf"}
    for record in site.json("dns", DOMAIN)["records"]:
        if record["type"] in ("MX", "TXT"):
            value = record["value"].split()[1].rstrip(".") if record["type"] == "MX" else record["value"]
            site.names.records[record["name"].rstrip("."), record["type"]] = [value]
    site.run("domain", "check", DOMAIN)
    assert len(found()) == 1 and assert_reported(site.server, "dns", f"postmaster@{DOMAIN}")
    site.server.alias_add(f"postmaster@{DOMAIN}", ANN)
    site.run("domain", "check", DOMAIN)
    assert found() == set()


# ---- The queue ----


def act_on_listed(site, problem, action):
    site.run("queue", action, *(item["id"] for item in follow(site.server, problem)))


@pytest.mark.problem("QUEUE")
def test_queued_mail_leaves_when_sending_is_on_again(make):
    site = make()
    assert site.submit(ANN, SLOW, "waits") == 250
    site.settle("deferred")
    outbound = site.server.config.pop("outbound")
    restart_with(site.server, "outbound", mode="off")
    with repairing(site.server, "queue", "outbound.mode is off") as problem:
        assert len(follow(site.server, problem)) == 1
        restart_with(site.server, "outbound", **outbound)
    site.relay.slow_reply = "250 ok"
    site.run("queue", "retry", "--all")
    until(lambda: site.relay.received == [(SLOW, "waits")])


@pytest.mark.problem("HELD")
def test_mail_over_a_sending_limit_is_released(make):
    site = make()
    site.run("policy", "set", ANN, "limit-per-day", "1")
    assert [site.submit(ANN, OUTSIDE, subject) for subject in ("first", "second")] == [250, 250]
    site.settle("held")
    with repairing(site.server.restart(), "held", f"1 message of {DOMAIN}") as problem:
        act_on_listed(site, problem, "release")
    until(lambda: (OUTSIDE, "second") in site.relay.received)


@pytest.mark.problem("QUARANTINED")
def test_quarantined_mail_is_released(stack):
    site = tenures.make_site(stack)
    assert site.send(STRANGER, [tenures.AL], letter("suspect"), protocol="lmtp").startswith("250")
    with repairing(site.server.restart(), "quarantined") as problem:
        act_on_listed(site, problem, "release")
    until(lambda: "suspect" in site.inbox(tenures.AL))


@pytest.mark.problem("DEFERRED")
def test_late_mail_is_retried(make):
    site = make()
    assert site.submit(ANN, SLOW, "late") == 250
    site.settle("deferred")
    with repairing(preload.move_to(site.server, 1), "deferred") as problem:
        [item] = until(lambda: follow(site.server, problem))
        assert item["recipients"][0]["reply"] == site.relay.slow_reply
        site.relay.slow_reply = "250 ok"
        until(lambda: site.run("queue", "retry", "--all") is not None and (SLOW, "late") in site.relay.received)


@pytest.mark.problem("QUEUE_LONG")
def test_a_long_queue_is_deleted(make):
    site = make()
    site.run("destination", "pause", "all")

    def submit(count):
        with site.smtp("submission") as client:
            client.login(ANN, PASSWORD)
            for _ in range(count):
                client.sendmail(ANN, [OUTSIDE], letter("bulk", ANN))

    with ThreadPoolExecutor(10) as pool:
        list(pool.map(submit, [201] * 10))
    with repairing(site.server, "queue", "the queue is long") as problem:
        assert {item["user"] for item in follow(site.server, problem)} == {ANN}
        until(lambda: site.server.cli("queue", "delete", "--user", ANN, "--yes", check=False).returncode == 0)
