# SPDX-License-Identifier: Apache-2.0
"""Attachments are stored decoded in a SQLite store."""

import base64
import contextlib
import random
import struct

import pytest

from support.account import Account
from support.damage import flip, place_of
from support.imap import Client
from support.posthouse import Server

USER, PASSWORD = "alice@example.org", "a-long-password"
BASE64 = 0xB6
FRAME_BYTES, RECORD_HEADER_BYTES, TABLE_ENTRY_BYTES = 65536, 56, 8


def attachment(seed: int) -> bytes:
    return random.Random(seed).randbytes(300_001)


def message(seed: int) -> bytes:
    header = b"Subject: file\r\nMIME-Version: 1.0\r\nContent-Type: application/pdf\r\nContent-Transfer-Encoding: base64\r\n\r\n"
    return header + base64.encodebytes(attachment(seed)).replace(b"\n", b"\r\n")


def encoding_of(server: Server, number: int) -> int:
    """Returns the first byte of the first frame of a body."""
    path, offset, _ = place_of(server, "bodyContent", number)
    record = path.read_bytes()[offset:]
    frames = -(-struct.unpack_from("<I", record, 24)[0] // FRAME_BYTES)
    return record[RECORD_HEADER_BYTES + frames * TABLE_ENTRY_BYTES]


def add_account(server: Server) -> Account:
    server.domain_add("example.org")
    server.user_add(USER, PASSWORD)
    return Account(server, USER, PASSWORD)


@pytest.mark.asan
@pytest.mark.unencrypted
def test_a_new_store_keeps_attachments_decoded_and_checked(tmp_path):
    with Server() as server:
        account = add_account(server)
        account.deliver(message(1))
        assert encoding_of(server, 0) == BASE64
        assert place_of(server, "bodyContent", 0)[2] < len(attachment(1)) * 1.01
        account.assert_holds(message(1))
        with Client(server.address("imap"), USER, PASSWORD) as imap:
            imap.select(b"INBOX")
            imap.command(b"FETCH 1 (BINARY.SIZE[1] BINARY.PEEK[1])")
            items = imap.fetched[-1][1]
            assert (int(items[b"BINARY.SIZE[1]"]), items[b"BINARY[1]"]) == (len(attachment(1)), attachment(1))

        server.stop()
        server.cli("backup", tmp_path / "backups")
        with contextlib.closing(Server()) as restored:
            restored.cli("restore", tmp_path / "backups")
            Account(restored.start(), USER, PASSWORD).assert_holds(message(1))

        server.cli("check", "--full")
        path, offset, length = place_of(server, "bodyContent", 0)
        flip(path, offset + length // 2)
        assert server.cli("check", "--full", check=False).returncode != 0
