# SPDX-License-Identifier: Apache-2.0
"""Messages of 50 MB and of the greatest size that is taken, in and out, with content in Cassandra and in S3: whole, and in memory that does not
grow with them, as the kernel saw it at its peak."""

import hashlib
import smtplib
import socket
import threading

import pytest
from one_node import DOMAIN

from support.account import Account
from support.posthouse import Server
from support.s3 import Service

PASSWORD = "correct-horse-battery"
HEADER = b"From: a@example.net\r\nSubject: large\r\n\r\n"
GREATEST = 52428800  # limits.message_bytes
SIZES = [50_000_000, GREATEST]
GROWTH_KIB = 24 << 10  # of two that come at once, and of two that go
TRIES = 10


def make_message(size, seed):
    """Octets that do not compress, in lines, some of which begin with a dot."""
    line = hashlib.shake_256(b"%d" % seed).hexdigest(1 << 19).encode()
    lines = b"".join(b"." * (at % 5 == 0) + line[at:at + 900] + b"\r\n" for at in range(0, len(line), 900))
    body = lines * (size // len(lines) + 1)
    return HEADER + body[:size - len(HEADER) - 2].replace(b"\r", b"x").replace(b"x\n", b"\r\n") + b"\r\n"


@pytest.fixture(scope="module", params=["database", pytest.param("s3", marks=pytest.mark.thorough)])
def server(request, make_keyspace, tmp_path_factory):
    made = make_keyspace()
    settings = {**made, "store": {**made["store"], "content": request.param}}
    if request.param == "database":
        with Server(settings) as running:
            yield running
        return
    with Service(tmp_path_factory.mktemp("s3")) as service:
        with Server({**settings, "s3": service.settings(prefix="large/", timeout_ms=20000)}) as running:
            yield running


def peak_kib(server):
    """The most that the server had in memory since the last call."""
    directory = f"/proc/{server.process.pid}"
    with open(f"{directory}/status", encoding="ascii") as status:
        peak = next(int(line.split()[1]) for line in status if line.startswith("VmHWM"))
    with open(f"{directory}/clear_refs", "w", encoding="ascii") as clear:
        clear.write("5")
    return peak


def digest_of_retr(account, number):
    """(octets, digest) of what RETR gives, dots taken off; poplib would make a list of a million lines."""
    with socket.create_connection(account.server.address("pop3"), timeout=120) as connection, connection.makefile("rb", 1 << 20) as stream:
        assert stream.readline().startswith(b"+OK")
        for command in (f"USER {account.user}", f"PASS {account.password}", f"RETR {number}"):
            connection.sendall(command.encode() + b"\r\n")
            assert stream.readline().startswith(b"+OK"), command
        digest, size, is_behind = hashlib.sha256(), 0, False
        for line in iter(stream.readline, b".\r\n"):
            line = line[line.startswith(b"."):]
            is_behind = is_behind or line.startswith(b"From: a@example.net")
            if is_behind:
                digest.update(line)
                size += len(line)
        connection.sendall(b"QUIT\r\n")
        assert stream.readline().startswith(b"+OK")
        return size, digest.hexdigest()


def deliver(account, message):
    """As a relay does: who is told to come again later does so. A small node may not take 50 MB as fast as they come."""
    for _ in range(TRIES - 1):
        try:
            return account.deliver(message)
        except smtplib.SMTPDataError as refused:
            assert refused.smtp_code == 451, refused
    return account.deliver(message)


def at_once(*works):
    failures = []

    def guarded(work):
        try:
            work()
        except Exception as error:  # pylint: disable=broad-exception-caught
            failures.append(error)

    threads = [threading.Thread(target=guarded, args=(work,)) for work in works]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert failures == []


def test_large_messages_pass_through_little_memory(server):
    server.domain_add(DOMAIN)
    accounts = [Account(server, f"user{number}@{DOMAIN}", PASSWORD) for number in range(len(SIZES))]
    messages = [make_message(size, size) for size in SIZES]
    assert [len(message) for message in messages] == SIZES
    for account in accounts:
        server.user_add(account.user, account.password)
        account.deliver(HEADER + b"small\r\n")
        account.fetch()
    before = peak_kib(server)
    before = peak_kib(server)
    at_once(*[lambda account=account, message=message: deliver(account, message) for account, message in zip(accounts, messages)])
    grown = peak_kib(server) - before
    assert grown < GROWTH_KIB, f"{grown} KiB more for two deliveries"
    wanted = [(len(message), hashlib.sha256(message).hexdigest()) for message in messages]

    def fetch(account, expected):
        assert digest_of_retr(account, 2) == expected

    at_once(*[lambda account=account, one=one: fetch(account, one) for account, one in zip(accounts, wanted)])
    grown = peak_kib(server) - before
    assert grown < GROWTH_KIB, f"{grown} KiB more for two RETR"
    with accounts[0].pop3() as client:
        client.dele(2)
    with pytest.raises(smtplib.SMTPResponseException) as refused:
        accounts[0].deliver(messages[1] + b"x\r\n")
    assert refused.value.smtp_code == 552
    assert accounts[0].count() == 1
