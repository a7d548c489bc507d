# SPDX-License-Identifier: Apache-2.0
"""OBJECTID (RFC 8474) where an id must be changed, which imap/objectid.txt cannot do."""

import pytest

from support.imap import Client

pytestmark = pytest.mark.asan


def test_the_case_of_an_emailid_counts(servers, number):
    """Section 7."""
    server = servers("standard")
    user = f"objectid{number}@example.org"
    server.user_add(user, "secret")
    with Client(server.listener_address("imap-plain"), user, "secret") as client:
        client.append(b"INBOX", b"Subject: one\r\n\r\nHello.\r\n")
        client.select(b"INBOX")
        client.command(b"FETCH 1 EMAILID")
        email_id = client.fetched[0][1][b"EMAILID"][0]
        assert client.search(b"SEARCH EMAILID " + email_id) == [1]
        assert client.search(b"SEARCH EMAILID " + email_id.swapcase()) == []
