# SPDX-License-Identifier: Apache-2.0
"""`posthouse solve-message-inconsistencies` and `recompute-counters`: lists of mailboxes and counters are set at variance from
outside, while the server runs."""

import json
import struct
import time
import uuid

from support.imap import Client

MAIL = b"Subject: one\r\n\r\nbody\r\n"

# A mark of profile deferred, as src/store/cluster/allotment.h has it.
GONE = 2
KEYS_FROM_US = 1577836800 * 10**6


def run(server, command, *options, status=0):
    """What it found: (kind, state) of each; a keyspace has more than one user's mail, so MAILBOX picks."""
    wait = ["--wait", "1"] if command.startswith("solve") else []
    result = server.cli("--json", command, "--rate", "0", *wait, *options, check=False, timeout=150)
    assert result.returncode == status, (result.stdout, result.stderr)
    return json.loads(result.stdout)


def test_mailboxes_list_what_they_have(variant, session, owner):
    owner.deliver(MAIL, MAIL, MAIL)
    tables = f"{variant.keyspace}.messageIdTable", f"{variant.keyspace}.imapUidTable"
    [inbox] = json.loads(variant.server.cli("--json", "mailbox", "list", owner.user).stdout)
    mailbox = session.execute(f"SELECT mailboxId FROM {variant.keyspace}.mailboxPathV3 WHERE namespace = '#private' AND user = %s "
                              "AND mailboxName = 'INBOX'", [owner.user]).one().mailboxid  # fmt: skip
    assert str(mailbox) == inbox["id"]
    unlisted, gone, right = session.execute(f"SELECT uid, messageId FROM {tables[0]} WHERE mailboxId = %s", [mailbox])
    session.execute(f"DELETE FROM {tables[0]} WHERE mailboxId = %s AND uid = %s", [mailbox, unlisted.uid])
    session.execute(f"DELETE FROM {tables[1]} WHERE messageId = %s AND mailboxId = %s", [gone.messageid, mailbox])

    wrong = {("listing-missing", unlisted.uid), ("listing-stale", gone.uid)}
    found = run(variant.server, "solve-message-inconsistencies", "--dry-run", status=65)
    assert {(one["kind"], one["uid"]) for one in found} == wrong and {one["state"] for one in found} == {"found"}
    found = run(variant.server, "solve-message-inconsistencies")
    assert {(one["kind"], one["uid"]) for one in found} == wrong and {one["state"] for one in found} == {"repaired"}
    assert run(variant.server, "solve-message-inconsistencies") == []
    listed = {row.uid for row in session.execute(f"SELECT uid, messageId FROM {tables[0]} WHERE mailboxId = %s", [mailbox])
              if row.messageid is not None}  # fmt: skip
    assert listed == {unlisted.uid, right.uid}
    if variant.profile != "lwt-free":
        with Client(variant.server.address("imap"), owner.user, owner.password) as client:
            client.select(b"INBOX")
            client.command(b"FETCH 1:* (UID)")
            assert len(set(client.mailbox.uids())) == 2


def test_what_is_listed_again_has_no_keywords_of_a_remnant(variant, session, owner):
    owner.deliver(MAIL)
    [inbox] = json.loads(variant.server.cli("--json", "mailbox", "list", owner.user).stdout)
    table, where = f"{variant.keyspace}.messageIdTable", f"WHERE mailboxId = {inbox['id']}"
    row = session.execute(f"SELECT uid, messageId FROM {table} {where} AND uid > 0").one()
    session.execute(f"UPDATE {table} SET messageId = null, userFlags = userFlags + {{'stale'}} {where} AND uid = {row.uid}")
    found = run(variant.server, "solve-message-inconsistencies")
    assert [(one["kind"], one["state"]) for one in found] == [("listing-missing", "repaired")]
    assert tuple(session.execute(f"SELECT messageId, userFlags FROM {table} {where} AND uid = {row.uid}").one()) == (row.messageid, None)


def test_what_was_expunged_and_is_back_is_told_of(variant, session, owner):
    """As when a replica missed the deletion, and no repair came within ten days."""
    if variant.profile == "lwt-free" or variant.is_shared:
        return  # nobody notes what is expunged there; of maildrops see test_fix_pop3.py
    owner.deliver(MAIL)
    [inbox] = json.loads(variant.server.cli("--json", "mailbox", "list", owner.user).stdout)
    uid = session.execute(f"SELECT uid FROM {variant.keyspace}.messageIdTable WHERE mailboxId = {inbox['id']}").one().uid
    for days, expected in ((9, []), (11, [("listing-returned", "found", uid)])):
        written = int((time.time() - days * 86400) * 1e6)
        if variant.profile == "deferred":
            mark = struct.pack(">BQI", GONE, uid, 0)
            session.execute(f"INSERT INTO {variant.keyspace}.messageIdTable (mailboxId, uid, changes) VALUES (%s, %s, %s) USING TTL 86400",
                            [uuid.UUID(inbox["id"]), (written - KEYS_FROM_US) << 12, mark])
        else:
            session.execute(f"INSERT INTO {variant.keyspace}.expunged (mailboxId, modseq, uids) VALUES ({inbox['id']}, {days}, '{uid}') "
                            f"USING TIMESTAMP {written}")
        found = run(variant.server, "solve-message-inconsistencies", status=65 if expected else 0)
        assert [(one["kind"], one["state"], one["uid"]) for one in found] == expected


def test_a_mark_says_what_was_deleted(variant, session, owner):
    """And not what got a flag: so the test before goes by what servers write."""
    if variant.profile != "deferred":
        return
    owner.deliver(MAIL, MAIL)
    [inbox] = json.loads(variant.server.cli("--json", "mailbox", "list", owner.user).stdout)
    rows = f"SELECT uid, messageId, changes FROM {variant.keyspace}.messageIdTable WHERE mailboxId = {inbox['id']}"
    gone, flagged = [(row.uid, str(row.messageid)) for row in session.execute(rows) if row.messageid]
    with Client(variant.server.address("imap"), owner.user, owner.password) as client:
        client.select(b"INBOX")
        client.command(b"STORE 2 +FLAGS (\\Flagged)")
    variant.server.cli("message", "delete", owner.user, gone[1])
    marks = [struct.unpack(">BQI", row.changes)[:2] for row in session.execute(rows) if row.changes and row.uid > 0 and not row.messageid]
    assert marks == [(0, flagged[0]), (GONE, gone[0])]


def test_counters_are_true(variant, session, owner):
    if not variant.is_shared:
        result = variant.server.cli("recompute-counters", check=False)
        assert result.returncode == 65 and b"not shared" in result.stderr
        return
    run(variant.server, "recompute-counters")  # what other tests left
    owner.deliver(MAIL, MAIL)
    [inbox] = json.loads(variant.server.cli("--json", "mailbox", "list", owner.user).stdout)
    assert run(variant.server, "recompute-counters") == []
    session.execute(f"UPDATE {variant.keyspace}.mailboxCounters SET count = count + 5, unseen = unseen - 1 WHERE mailboxId = {inbox['id']}")
    lists = [f"{variant.keyspace}.{name}" for name in ("firstUnseen", "messageDeleted")]
    first = session.execute(f"SELECT uid FROM {lists[0]} WHERE mailboxId = {inbox['id']}").one().uid
    session.execute(f"DELETE FROM {lists[0]} WHERE mailboxId = {inbox['id']} AND uid = {first}")
    session.execute(f"INSERT INTO {lists[1]} (mailboxId, uid) VALUES ({inbox['id']}, {first})")
    wrong = {"kind": "mailbox-counters", "mailbox": inbox["id"], "messages": 2, "unseen": 2, "counted_messages": 7, "counted_unseen": 1,
             "misplaced": 2}
    assert run(variant.server, "recompute-counters", "--dry-run", status=65) == [{**wrong, "state": "found"}]
    assert run(variant.server, "recompute-counters") == [{**wrong, "state": "repaired"}]
    counts = [len(list(session.execute(f"SELECT uid FROM {name} WHERE mailboxId = {inbox['id']}"))) for name in lists]
    assert counts == [2, 0]
    assert run(variant.server, "recompute-counters") == []
