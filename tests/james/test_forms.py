# SPDX-License-Identifier: Apache-2.0
"""The three forms of James that JAMES-3623 compares use as many lightweight transactions as they claim."""

import uuid

import pytest
from shared_keyspace import new_user

from support.james import FORMS, James

pytestmark = pytest.mark.long
COUNT = 5


def paxos_writes(session):
    query = "SELECT count FROM system_views.local_write_latency WHERE keyspace_name = 'system' AND table_name = 'paxos'"
    return session.execute(query).one().count


def paxos_writes_per_delivery(james, session):
    account = new_user(james, None).on_james
    messages = [f"Subject: {number}\r\n\r\nText.\r\n".encode() for number in range(COUNT + 1)]
    account.deliver(messages[0])  # which creates INBOX
    before = paxos_writes(session)
    account.deliver(*messages[1:])
    writes = paxos_writes(session) - before
    assert account.count() == len(messages)
    return writes / COUNT


def test_each_form_has_fewer_paxos_writes_and_the_last_has_none(tmp_path, node, session):
    keyspace = f"forms_{uuid.uuid4().hex[:8]}"
    found = {}
    for form in FORMS:
        # By default, James's read repair reads a mailbox at SERIAL in a tenth of its lookups.
        with James(tmp_path, node, keyspace, form=form, properties={"test.read.repair.chance": 0}) as james:
            found[form] = paxos_writes_per_delivery(james, session)
    assert found["default"] > found["weak"] > found["random"] == 0, found
