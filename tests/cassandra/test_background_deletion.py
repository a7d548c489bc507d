# SPDX-License-Identifier: Apache-2.0
"""A large deletion writes a record and removes the listing rows. Primary rows, content and vault copies follow in the background."""

import contextlib
import itertools
import json
import time
import uuid

import pytest
from one_node import DOMAIN, key_of

from support.account import Account
from support.imap import Plain
from support.jmap import Jmap
from support.metrics import metrics_of
from support.posthouse import WITH_JMAP, Server

LARGE = 70  # the deleter takes 64 messages or more
PASSWORD = "correct-horse-battery"
STALLED = {"deletions_per_second": 1}  # a large deletion then stays in the backlog for more than a minute
VAULT = {"vault": {"days": 30}}
numbers = itertools.count(1)
in_both_profiles = pytest.mark.parametrize("profile", ["lwt-free", "deferred"])


def await_value(read, expected):
    deadline = time.monotonic() + 180
    while (found := read()) != expected and time.monotonic() < deadline:
        time.sleep(0.2)
    assert found == expected


def said(server, *words):
    return json.loads(server.cli("--json", *words, timeout=300).stdout)


def backlog(server):
    return said(server, "status")["cassandra"]["deletion_backlog"]


def mails(count):
    return [b"Message-ID: <%d@example.net>\r\nSubject: tea %d\r\n\r\nAssam\r\n" % (number, number) for number in range(count)]


class Site:
    """One keyspace. Its servers are killed at the end, because a server that stops finishes its backlog."""

    def __init__(self, stack, session, settings):
        self.stack, self.session, self.settings = stack, session, settings
        self.keyspace = settings["cassandra"]["keyspace"]
        self.has_domain = False

    def start(self, settings=None, listeners=WITH_JMAP, **of_cassandra):
        server = Server({**self.settings, **(settings or {}), "cassandra": self.settings["cassandra"] | of_cassandra})
        server.config["listeners"] += listeners
        server.write_config()
        self.stack.callback(server.close)
        self.stack.callback(lambda: server.process and server.kill9())
        server.start()
        if not self.has_domain:
            server.domain_add(DOMAIN)
        self.has_domain = True
        return server

    def rows(self, table):
        return self.session.execute(f"SELECT count(*) FROM {self.keyspace}.{table}").one().count

    def stored(self):
        return self.rows("imapuidtable"), self.rows("content")


@pytest.fixture
def make_site(make_keyspace, session):
    with contextlib.ExitStack() as stack:
        yield lambda profile="deferred", **more: Site(stack, session, make_keyspace(profile=profile, **more))


def filled(server, count=LARGE):
    account = Account(server, f"user{next(numbers)}@{DOMAIN}", PASSWORD)
    server.user_add(account.user, PASSWORD)
    account.deliver(*mails(count))
    return account


def jmap_of(server, account):
    return Jmap(server.address("jmap", "none"), account.user, PASSWORD)


def by_pop3(account, count):
    with account.pop3() as client:
        for number in range(count):
            client.dele(number + 1)


def by_imap(account, count):
    with Plain(account.server.address("imap"), account.user, PASSWORD) as imap:
        imap.command(b"SELECT INBOX")
        imap.command(b"STORE 1:%d +FLAGS.SILENT (\\Deleted)" % count)
        assert imap.command(b"EXPUNGE").count(b" EXPUNGE\r\n") == count


def by_jmap(account, count):
    with jmap_of(account.server, account) as jmap:
        emails = jmap.call("Email/get", ids=jmap.call("Email/query")["ids"], properties=["subject"])["list"]
        chosen = [one["id"] for one in emails if int(one["subject"].split()[1]) < count]
        assert len(jmap.call("Email/set", destroy=chosen)["destroyed"]) == count


def statements_of(server, action):
    """Returns how often ACTION made the server send each statement about messages, listings or deletions."""
    before = said(server, "status")["statements"]
    action()
    after = said(server, "status")["statements"]
    counts = {name: one["count"] - before.get(name, {}).get("count", 0) for name, one in after.items()}
    subjects = ("DELETION_", "IMAP_UID_", "MESSAGE_", "POP3_METADATA_", "POP3_LATE_", "CONTENT_", "EMAIL_INDEX_", "ALLOTMENT_MARK_")
    return {name: count for name, count in counts.items() if count and name.startswith(subjects) and name != "DELETION_WALK"}


@pytest.mark.founding
@in_both_profiles
def test_quit_takes_the_same_statements_for_100_and_1000_messages(make_site, profile):
    """Without JMAP. Its email index adds two statements for each message to the same batch."""
    server = make_site(profile, serves_jmap=False).start(VAULT, [], **STALLED)
    costs = []
    for count in (100, 1000):
        account = filled(server, count)
        with contextlib.ExitStack() as session:
            client = session.enter_context(account.pop3())
            for number in range(count):
                client.dele(number + 1)
            costs.append(statements_of(server, session.close))
        assert account.count() == 0
    marks = {"ALLOTMENT_MARK_INSERT": 1, "ALLOTMENT_MARK_END": 1}
    find = {"DELETION_FIND_KEYS": 1} if profile == "lwt-free" else {"DELETION_FIND_RANGE": 1, **marks}
    assert costs == [{**find, "DELETION_FIND_TIMES": 1, "DELETION_PUT": 1, "DELETION_UNLIST": 2}] * 2


@pytest.mark.parametrize(("profile", "delete"),
                         [("lwt-free", by_pop3), ("deferred", by_pop3), ("deferred", by_imap), ("deferred", by_jmap)],
                         ids=["pop3-random-keys", "pop3", "imap", "jmap"])  # fmt: skip
def test_deleted_mail_is_gone_before_its_rows_are_and_a_crash_keeps_it_so(make_site, tmp_path, profile, delete):
    site = make_site(profile)
    first, second = site.start(**STALLED), site.start(**STALLED)
    account = filled(first, LARGE + 1)
    first.cli("quota", "set", account.user, "--messages", str(LARGE + 1))
    there = Account(second, account.user, PASSWORD)
    with jmap_of(second, account) as jmap:
        ids = jmap.call("Email/query")["ids"]
        before = jmap.call("Email/get", ids=ids, properties=["subject", "blobId"])
        threads = jmap.call("Thread/get", ids=[])["state"]
        [kept] = [one for one in before["list"] if one["subject"] == f"tea {LARGE}"]
        gone = [one for one in before["list"] if one is not kept]
        assert jmap.call("Mailbox/get")["list"][0]["totalEmails"] == LARGE + 1

        delete(account, LARGE)

        metrics = metrics_of(first)
        assert metrics.get("posthouse_deletion_backlog_messages") == LARGE and metrics.get("posthouse_deletion_backlog_age_seconds") > 0
        first.kill9()
        assert site.stored() == (LARGE + 1, LARGE + 1) and site.rows("emailbythread") == 1
        assert [one["id"] for one in jmap.call("Email/get", ids=ids, properties=["id"])["list"]] == [kept["id"]]
        assert jmap.call("Email/query", sort=[{"property": "receivedAt"}])["ids"] == [kept["id"]]
        assert sorted(jmap.call("Email/changes", sinceState=before["state"])["destroyed"]) == sorted(one["id"] for one in gone)
        assert len(jmap.call("Thread/changes", sinceState=threads)["destroyed"]) == LARGE
        assert jmap.call("Mailbox/get")["list"][0]["totalEmails"] == 1
        assert jmap.download(gone[0]["blobId"])[0].status == 404
        assert list(jmap.call("Email/set", update={gone[0]["id"]: {"keywords/$seen": True}})["notUpdated"]) == [gone[0]["id"]]
    if profile == "deferred":
        with Plain(second.address("imap"), account.user, PASSWORD) as imap:
            assert b"* 1 EXISTS" in imap.command(b"SELECT INBOX")
    there.assert_holds(mails(LARGE + 1)[-1])
    for repair in ("fix-pop3-inconsistencies", "solve-message-inconsistencies"):
        assert said(second, repair, "--rate", "0", "--wait", "0") == []
    assert said(second, "backup", tmp_path)["copied"] == 1
    there.deliver(*mails(1))  # the quota has room
    assert there.count() == 2 and site.stored() == (LARGE + 2, LARGE + 2)

    third = site.start(deletion_backlog_max=0)
    await_value(lambda: metrics_of(third).get("posthouse_deletion_finished_messages_total"), LARGE)
    assert site.stored() == (2, 2) and backlog(third) == 0
    assert there.count() == 2


@in_both_profiles
def test_the_vault_has_each_message_once_and_a_restored_one_survives_the_removal(make_site, profile):
    site = make_site(profile)
    first, second = site.start(VAULT, **STALLED), site.start(VAULT, **STALLED)
    account = filled(first)
    ids = account.uidl()
    by_pop3(account, LARGE)
    first.kill9()
    assert site.stored() == (LARGE, LARGE)
    assert sorted(one["id"] for one in said(second, "deleted", "list", account.user)) == sorted(ids)
    assert said(second, "deleted", "restore", account.user, ids[0]) == {"restored": 1}

    third = site.start(VAULT)
    await_value(lambda: metrics_of(third).get("posthouse_deletion_finished_messages_total"), LARGE)
    assert sorted(one["id"] for one in said(third, "deleted", "list", account.user)) == sorted(ids[1:])
    assert site.stored() == (LARGE, LARGE)
    Account(third, account.user, PASSWORD).assert_holds(*mails(1))
    with jmap_of(third, account) as jmap:
        assert len(jmap.call("Email/query", sort=[{"property": "receivedAt"}])["ids"]) == 1


def test_the_thread_fills_the_vault_and_keeps_the_content_of_copies(make_site):
    site = make_site()
    server = site.start(VAULT)
    account = filled(server)
    by_pop3(account, LARGE)
    await_value(lambda: metrics_of(server).get("posthouse_deletion_finished_messages_total"), LARGE)
    assert site.stored() == (LARGE, LARGE) and site.rows("pop3metadata") == LARGE  # all are the vault's
    assert said(server, "deleted", "purge", account.user, "--yes", "--days", "0") == {"deleted": LARGE}
    assert site.stored() == (0, 0)


def test_a_backup_a_rename_and_a_removal_do_not_wait_for_the_thread(make_site, tmp_path):
    site = make_site()
    server = site.start(VAULT, **STALLED)
    saved, renamed, removed = (filled(server) for _ in range(3))
    by_pop3(renamed, LARGE)
    server.cli("user", "rename", renamed.user, f"renamed@{DOMAIN}", timeout=300)
    assert len(said(server, "deleted", "list", f"renamed@{DOMAIN}")) == LARGE
    by_pop3(removed, LARGE)
    server.user_remove(removed.user)
    assert site.rows("content") == 2 * LARGE
    server.user_add(removed.user, PASSWORD)
    assert said(server, "deleted", "list", removed.user) == []
    by_pop3(saved, LARGE)
    assert said(server, "backup", tmp_path)["copied"] == 2 * LARGE


def test_emptying_the_vault_includes_an_unfinished_deletion(make_site):
    server = make_site().start(VAULT, **STALLED)
    account = filled(server)
    by_pop3(account, LARGE)
    assert backlog(server) == LARGE
    assert said(server, "deleted", "purge", account.user, "--days", "0", "--yes")["deleted"] == LARGE
    assert said(server, "deleted", "list", account.user) == []


def test_a_full_backlog_held_mail_and_a_few_messages_are_removed_before_the_reply(make_site):
    site = make_site()
    server = site.start(**STALLED, deletion_backlog_max=LARGE)
    by_pop3(filled(server, 10), 10)
    assert (backlog(server), site.stored()) == (0, (0, 0))
    held = filled(server)
    server.cli("hold", "add", held.user, "--reason", "case 1", timeout=300)
    by_pop3(held, LARGE)
    assert (backlog(server), site.stored(), site.rows("pop3metadata")) == (0, (LARGE, LARGE), LARGE)
    for _ in range(2):
        by_pop3(filled(server), LARGE)
        assert (backlog(server), site.stored()) == (LARGE, (2 * LARGE, 2 * LARGE))
    server.stop()
    assert site.stored() == (LARGE, LARGE)


def test_moved_mail_is_found_by_id_and_a_copy_keeps_its_content(make_site):
    """A copy has a later key than its id, and a timestamp in the future while the id is young."""
    site = make_site()
    server = site.start()
    account = filled(server)
    with Plain(server.address("imap"), account.user, PASSWORD) as imap:
        for command in (b"CREATE Tea", b"SELECT INBOX", b"MOVE 1:* Tea", b"SELECT Tea", b"COPY 1 INBOX", b"MOVE 2:* INBOX"):
            imap.command(command)
        by_pop3(account, LARGE)
        assert account.count() == 0 and b"* 0 EXISTS" in imap.command(b"SELECT INBOX")
        await_value(lambda: metrics_of(server).get("posthouse_deletion_finished_messages_total"), LARGE)
        assert site.stored() == (1, 1)
        imap.command(b"SELECT Tea")
        imap.command(b"MOVE 1 INBOX")
    account.assert_holds(*mails(1))


@in_both_profiles
def test_a_message_with_a_second_row_loses_both(make_site, session, profile):
    """An interrupted move into a mailbox that has the message leaves two rows, and writes the maildrop row again."""
    site = make_site(profile)
    server = site.start(**STALLED)
    account = filled(server)
    message = uuid.UUID(account.uidl()[0])
    key = key_of(time.time() + 3600)
    for table in ("imapuidtable", "messageidtable", "pop3metadata"):
        rows = [json.loads(row[0]) for row in session.execute(f"SELECT JSON * FROM {site.keyspace}.{table}")]
        [row] = [row for row in rows if row["messageid"] == str(message)]
        session.execute(f"INSERT INTO {site.keyspace}.{table} JSON %s", [json.dumps(row | ({"uid": key} if "uid" in row else {}))])
    by_pop3(account, LARGE)
    assert backlog(server) == LARGE - 1
    assert session.execute(f"SELECT uid FROM {site.keyspace}.imapuidtable WHERE messageid = %s", [message]).one() is None


def test_a_keyspace_shared_with_james_removes_everything_before_the_reply(make_site):
    site = make_site("lwt-free", shared_with_james=True)
    server = site.start(**STALLED)
    by_pop3(filled(server), LARGE)
    assert (backlog(server), site.rows("imapuidtable"), site.rows("deletions")) == (0, 0, 0)


@pytest.mark.long
def test_profile_lwt_is_refused_while_deletions_are_unfinished(make_site, session):
    site = make_site()
    server = site.start(**STALLED)
    by_pop3(filled(server), LARGE)
    server.kill9()
    session.execute(f"DELETE FROM {site.keyspace}.tasks WHERE kind = 'presence'")
    with contextlib.closing(Server({**site.settings, "cassandra": site.settings["cassandra"] | {"profile": "lwt"}})) as other:
        refused = other.cli("schema", "upgrade", "--profile", "lwt", check=False, timeout=300)
    assert refused.returncode != 0 and b"deletions that are not finished" in refused.stderr
    site.start()
    await_value(site.stored, (0, 0))


def test_old_records_leave_one_tombstone(make_site, session):
    site = make_site("lwt-free")
    server = site.start()
    account = filled(server)
    mailbox = session.execute(f"SELECT mailboxid FROM {site.keyspace}.pop3metadata LIMIT 1").one().mailboxid
    day_ago = time.time() - 86400
    for number in range(20):
        session.execute(f"DELETE FROM {site.keyspace}.deletions USING TIMESTAMP %s WHERE mailboxid = %s AND id = minTimeuuid(%s)",
                        [int(day_ago * 1e6), mailbox, int(day_ago * 1000) - number])  # fmt: skip

    def tombstones():
        trace = session.execute(f"SELECT * FROM {site.keyspace}.deletions WHERE mailboxid = %s", [mailbox], trace=True).get_query_trace(60)
        [line] = [event.description for event in trace.events if "tombstone cells" in event.description]
        return int(line.split()[-3])

    assert tombstones() == 20
    by_pop3(account, LARGE)
    await_value(lambda: metrics_of(server).get("posthouse_deletion_finished_messages_total"), LARGE)
    assert tombstones() == 2  # the two bounds of the range
