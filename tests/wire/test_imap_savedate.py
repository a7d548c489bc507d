# SPDX-License-Identifier: Apache-2.0
"""SAVEDATE (RFC 8514 section 3) where time must pass, which imap/savedate.txt cannot show."""

import datetime
import time

import pytest

from support.imap import Client

pytestmark = pytest.mark.asan


def save_dates(client):
    client.command(b"FETCH 1:* SAVEDATE")
    return [datetime.datetime.strptime(items[b"SAVEDATE"].decode().strip(), "%d-%b-%Y %H:%M:%S %z") for _, items in client.fetched]


def test_what_is_copied_or_moved_is_saved_anew_and_what_stays_is_not(servers, number):
    server = servers("standard")
    user = f"saved{number}@example.org"
    server.user_add(user, "secret")
    with Client(server.listener_address("imap-plain"), user, "secret") as client:
        client.command(b"CREATE Trash")
        for subject in (b"copied", b"moved"):
            client.append(b"INBOX", b"Subject: %s\r\n\r\nHello.\r\n" % subject)
        client.select(b"INBOX")
        before = save_dates(client)
        time.sleep(1.1)  # dates are told in seconds
        client.command(b"STORE 1 +FLAGS (\\Flagged)")
        client.command(b"COPY 1 Trash")
        client.command(b"MOVE 2 Trash")
        assert save_dates(client) == before[:1]
        client.select(b"Trash")
        copied, moved = save_dates(client)
        assert copied > before[0] and moved > before[1]
