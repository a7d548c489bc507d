# SPDX-License-Identifier: Apache-2.0
"""`denormalize-metadata` on a keyspace whose rows lack columns, while a client changes flags and deletes."""

import os
import random
import uuid
from concurrent.futures import ThreadPoolExecutor

from one_node import DOMAIN
from test_budgets import Costs
from test_imap_costs import LISTING, deliver, start

from support import old_rows
from support.generator import Generator
from support.imap import Client

MESSAGES = 10000 if "POSTHOUSE_TEST_LONG" in os.environ else 150
SECONDS = 4  # that the task takes at least
SOURCE, OLD = f"source@{DOMAIN}", f"old@{DOMAIN}"
ITEMS = b"(UID FLAGS MODSEQ SAVEDATE BODYSTRUCTURE " + LISTING[len(b"(UID FLAGS "):]
FILLED = (*old_rows.FOUR, "bodyContent", "envelope", "bodystructure")


def columns_of(table, uid):
    """None of the four; some; all, in one table alone; all but the summary, which is filled without another look at the truth."""
    in_one = old_rows.FOUR if table == old_rows.TABLES[uid % 2] else ()
    return ((), old_rows.FOUR[:2], old_rows.FOUR[1:], in_one, FILLED[:5])[uid % 5]


def fetch(client, uids=b"1:*"):
    client.command(b"UID FETCH %s %s" % (uids, ITEMS))
    return {int(items[b"UID"]): {**items, b"FLAGS": set(items[b"FLAGS"]) - {b"\\Recent"}} for _, items in client.fetched if b"ENVELOPE" in items}


def connect(server, user):
    client = Client(server.address("imap"), user, "secret")
    client.select(b"INBOX", parameters=b" (CONDSTORE)")
    return client


def change_one(client, truth, chance):
    uid = chance.choice(list(truth))
    if chance.random() < 0.4 and len(truth) > MESSAGES // 2:
        client.command(b"UID STORE %d +FLAGS.SILENT (\\Deleted)" % uid)
        client.command(b"UID EXPUNGE %d" % uid)
        del truth[uid]
    else:
        flag = chance.choice([b"\\Seen", b"\\Flagged", b"later"])
        client.command(b"UID STORE %d FLAGS (%s)" % (uid, flag))
        truth[uid].update({b"FLAGS": {flag}, b"MODSEQ": client.fetched[-1][1][b"MODSEQ"]} if truth[uid][b"FLAGS"] != {flag} else {})


def test_every_answer_is_the_same_before_during_and_after(make_keyspace, shared_session):
    settings = make_keyspace(profile="lwt", shared_with_james=True)
    keyspace = settings["cassandra"]["keyspace"]
    chance = random.Random(3)
    with start(settings) as server:
        deliver(server, SOURCE, Generator(13).messages(MESSAGES))
        server.user_add(OLD, "secret")
        connect(server, OLD).close()  # his INBOX is there from now on
        with connect(server, SOURCE) as client:
            truth = fetch(client)
        server.stop()
        assert old_rows.on_cassandra(shared_session, keyspace, SOURCE, OLD, columns_of) == MESSAGES
        server.start()
        with connect(server, OLD) as client, ThreadPoolExecutor() as pool:
            assert fetch(client) == truth
            task = pool.submit(server.cli, "denormalize-metadata", "--rate", str(4 * MESSAGES // SECONDS), timeout=1800)
            while not task.done():
                change_one(client, truth, chance)
                first = chance.choice(list(truth))
                assert fetch(client, b"%d:%d" % (first, first + 9)) == {uid: truth[uid] for uid in range(first, first + 10) if uid in truth}
            task.result()
        assert len(truth) < MESSAGES
        server.restart()
        with connect(server, OLD) as client:
            with Costs(server).of() as cost:
                assert fetch(client) == truth
            # The server reads the list of UIDs once more 30 seconds after the last change, which can fall into this FETCH.
            names = cost.names.keys() - {"MESSAGE_ID_VIEW"}
            assert {name for name in names if name.startswith(("MESSAGE", "CONTENT", "IMAP_UID"))} == {"MESSAGE_ID_ROWS_SUMMARY"}
            client.command(b"STATUS INBOX (MAILBOXID)")
            mailbox = uuid.UUID(client.lines[0].words[3][1][0].decode())
    for table in old_rows.TABLES:
        rows = [row for row in shared_session.execute(f"SELECT * FROM {keyspace}.{table}") if row.mailboxid == mailbox]
        assert sorted(row.uid for row in rows) == sorted(truth), f"{table}: something of a deleted row is back"
        assert all(getattr(row, name.lower()) is not None for row in rows for name in FILLED)
