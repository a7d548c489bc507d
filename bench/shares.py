#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures one user's IMAP NOOP while another account keeps the server busy (docs/tasks/hosting.md). POSTHOUSE_BIN names the binary."""

import argparse
import contextlib
import http.client
import imaplib
import json
import pathlib
import smtplib
import sys
import threading
import time

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "tests"))

from support import logins
from support.posthouse import Server

BUSY, OTHER, PASSWORD = "busy@example.org", "other@example.org", "correct-horse-battery"
CONNECTIONS = 40
SCRIPT = ('require ["regex", "variables"]; set "a" "aaaaaaaaaaaaaaaa";' + 'set "a" "${a}${a}";' * 12 +
          'if string :regex "${a}" "(a|b)*a(a|b){200}c" { keep; }' * 10)


def session(server: Server, user: str) -> imaplib.IMAP4:
    client = imaplib.IMAP4(*server.address("imap", "none"))
    client.login(user, PASSWORD)
    client.select("INBOX")
    return client


def scripts(server: Server) -> None:
    with smtplib.SMTP(server.host, server.port("smtp", "none"), "client.example.net") as client:
        while True:
            client.sendmail("zed@example.net", [BUSY], b"Subject: x\r\n\r\nx\r\n")


def searches(server: Server) -> None:
    client = session(server, BUSY)
    while True:
        client.search(None, "NOT HEADER X-Field a " * 200 + "ALL")


def sign_ins(server: Server) -> None:
    connection = http.client.HTTPConnection(*server.address("jmap", "none"))
    while True:
        connection.request("POST", "/account/api/session", json.dumps({"user": BUSY, "password": PASSWORD}),
                           {"Content-Type": "application/json"})
        response = connection.getresponse()
        content = response.read()
        assert response.status < 300, content


LOADS = {"Sieve scripts": scripts, "searches": searches, "sign-ins": sign_ins}


def measure(name: str, seconds: float) -> list[float]:
    """Returns the sorted latencies, in milliseconds."""
    def load() -> None:
        with contextlib.suppress(OSError, imaplib.IMAP4.error, http.client.HTTPException):  # the server's end stops it
            LOADS[name](server)

    with Server(listeners=logins.listeners("smtp")) as server:
        server.domain_add("example.org")
        for user in (BUSY, OTHER):
            server.user_add(user, PASSWORD)
        server.deliver(b"".join(b"X-Field: %d\r\n" % number for number in range(3000)) + b"\r\nText.\r\n", BUSY)
        server.cli("sieve", "put", BUSY, "slow", "--activate", stdin=SCRIPT.encode())
        client = session(server, OTHER)
        threads = [threading.Thread(target=load, daemon=True) for _ in range(CONNECTIONS)]
        for thread in threads:
            thread.start()
        latencies = []
        end = time.monotonic() + seconds
        while (began := time.monotonic()) < end:
            client.noop()
            latencies.append((time.monotonic() - began) * 1000)
            time.sleep(0.005)
        assert all(thread.is_alive() for thread in threads), f"the load of {name} has ended early"
        server.kill9()
    return sorted(latencies)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=5, help="for each load")
    seconds = parser.parse_args().seconds
    print("| load | commands | median ms | p99 ms |\n|---|---|---|---|")
    for name in LOADS:
        found = measure(name, seconds)
        print(f"| {name} | {len(found)} | {found[len(found) // 2]:.1f} | {found[len(found) * 99 // 100]:.1f} |")


if __name__ == "__main__":
    main()
