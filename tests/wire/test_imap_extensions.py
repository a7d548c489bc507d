# SPDX-License-Identifier: Apache-2.0
"""CATENATE (RFC 4469), ESORT (RFC 5267), THREADID and MAILBOXID (RFC 8474). tests/cassandra/test_copy.py runs the same tests on
two nodes."""

import contextlib
import re

import pytest
from servers import WireServer
from support.imap import Refused
from test_imap_copy import LARGE, SETTINGS, SMALL, Store, User

pytestmark = pytest.mark.asan

MIXED = (b"Subject: plan\r\nTo: bo@example.org\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n"
         b"--b\r\nContent-Type: text/plain\r\n\r\nfirst\r\n--b\r\nContent-Type: text/csv\r\n\r\n1,2,3\r\n--b--\r\n")


def literal(data):
    return b"{%d+}\r\n%s" % (len(data), data)


def catenate(session, parts):
    """Return the message that PARTS make."""
    uid = re.match(rb"\[APPENDUID \d+ (\d+)\]", session.command(b"APPEND INBOX CATENATE (%s)" % parts))[1]
    return session.fetch(b"BODY.PEEK[]")[int(uid)]


def status(session, name, item):
    session.command(b"STATUS %s (%s)" % (name, item))
    return re.search(item + rb" \(?([\w-]+)", session.lines[0].octets)[1]


def assert_refused(session, command, reply):
    with pytest.raises(Refused) as refusal:
        session.command(command)
    assert reply in refusal.value.args[0]


@pytest.fixture(scope="module")
def store():
    with WireServer("jmap", SETTINGS) as server:
        yield Store(server, server)


class TestExtensions:
    @pytest.fixture
    def new_user(self, store):
        with contextlib.ExitStack() as stack:
            yield lambda: User(store, stack)

    def test_catenate_copies_the_bytes_of_each_kind_of_url(self, new_user):
        user = new_user()
        session = user.open()
        assert {b"CATENATE", b"ESORT"} <= set(session.command(b"CAPABILITY") and session.lines[0].words)
        session.command(b'CREATE "Entw&APw-rfe 1"')
        session.append(b'"Entw&APw-rfe 1"', MIXED)
        session.append(b"INBOX", LARGE)
        url = b"/Entw%%C3%%BCrfe%%201;UIDVALIDITY=%s/;UID=1" % status(session, b'"Entw&APw-rfe 1"', b"UIDVALIDITY")
        for suffix, expected in {
            b"": MIXED,
            b"/;section=TEXT": MIXED.partition(b"\r\n\r\n")[2],
            b"/;SECTION=2.MIME": b"Content-Type: text/csv\r\n\r\n",
            b"/;SECTION=2/;PARTIAL=2.2": b"2,",
            b"/;SECTION=1/;PARTIAL=3": b"st",
            b"/;SECTION=HEADER.FIELDS%20(To)": b"To: bo@example.org\r\n\r\n",
        }.items():
            parts = b'TEXT %s URL "%s" TEXT {0+}\r\n TEXT %s' % (literal(b"A: b\r\n\r\n"), url + suffix, literal(b"end"))
            assert catenate(session, parts) == b"A: b\r\n\r\n" + expected + b"end"
        assert catenate(session, b'URL "/inbox/;UID=1" URL ;UID=1') == LARGE * 2
        assert catenate(session, b"URL %s TEXT %s URL %s" % (literal(url), literal(b"-"), literal(url))) == MIXED + b"-" + MIXED
        assert session.flags()[1] == set()
        assert user.open(b'"Entw&APw-rfe 1"').search(b"SEARCH RECENT UNSEEN") == [1]

    def test_catenate_in_multiappend_and_replace(self, new_user):
        session = new_user().open()
        session.append(b"INBOX", SMALL)
        session.command(b'APPEND INBOX (\\Draft) CATENATE (URL "/INBOX/;UID=1") %s (tea) "01-Feb-2020 10:00:00 +0000" '
                        b'CATENATE (TEXT %s URL "/INBOX/;UID=1")' % (literal(MIXED), literal(b"A: b\r\n")))
        assert session.fetch(b"BODY.PEEK[]") == {1: SMALL, 2: SMALL, 3: MIXED, 4: b"A: b\r\n" + SMALL}
        assert session.flags() == {1: set(), 2: {b"\\Draft"}, 3: set(), 4: {b"tea"}}
        assert b"Feb-2020" in session.fetch(b"INTERNALDATE")[4]
        session.command(b'UID REPLACE 3 INBOX CATENATE (URL "/INBOX/;UID=3/;SECTION=HEADER")')
        assert session.fetch(b"RFC822.SIZE").keys() == {1, 2, 4, 5}

    def test_a_refused_catenate_adds_nothing(self, new_user):
        session = new_user().open()
        session.append(b"INBOX", SMALL)
        for url in (b"/INBOX/;UID=9", b"/Missing/;UID=1", b"/INBOX;UIDVALIDITY=1/;UID=1", b"/INBOX/;UID=1/;SECTION=4", b"/INBOX",
                    b"imap://example.org/INBOX/;UID=1", b"/INBOX/;UID=0", b"/IN%0", b"/INBOX/;UID=1;URLAUTH=anonymous"):
            command = b'APPEND INBOX %s CATENATE (URL "%s" TEXT %s URL "/Later")' % (literal(SMALL), url, literal(b"x LOGOUT\r\n"))
            assert_refused(session, command, b" NO [BADURL %s] " % url)
        assert_refused(session, b"APPEND INBOX CATENATE (URL %s)" % literal(b"a]\r\n* BYE"), b"[BADURL a%5D%0D%0A*%20BYE]")
        assert_refused(session, b'APPEND INBOX CATENATE (URL "/INBOX/;UID=9" TEXT {5}', b"NO [BADURL")
        assert_refused(session, b'APPEND Missing CATENATE (URL "/INBOX/;UID=1")', b"NO [TRYCREATE]")
        assert_refused(session, b"APPEND INBOX CATENATE (TEXT {0+}\r\n)", b"NO [CANNOT]")
        limit = int(status(session, b"INBOX", b"APPENDLIMIT"))
        assert_refused(session, b'APPEND INBOX CATENATE (URL "/INBOX/;UID=1" TEXT {%d}' % limit, b"NO [TOOBIG]")
        for parts in (b"()", b'(URL "/INBOX/;UID=1"', b'(TEXT "a")', b"(TEXT {1+}\r\na"):
            assert_refused(session, b"APPEND INBOX CATENATE " + parts, b" BAD ")
        assert session.fetch(b"BODY.PEEK[]") == {1: SMALL}

    def test_catenate_needs_the_right_to_read(self, new_user, store):
        owner, reader = new_user(), new_user()
        theirs, session = owner.open(), reader.open()
        theirs.append(b"Other", SMALL)
        name = b"Other%%20Users.%s.Other" % owner.name.replace(".", "_").encode()
        command = b'APPEND INBOX CATENATE (URL "/%s/;UID=1")' % name
        assert_refused(session, command, b"NO [BADURL")
        if not store.nodes[0].config.get("cassandra", {}).get("shared_with_james"):  # there, only James changes ACLs
            theirs.command(b"SETACL Other %s li" % reader.name.encode())
            assert_refused(session, command, b"NO [BADURL")
            theirs.command(b"SETACL Other %s lr" % reader.name.encode())
            session.command(command)
            assert session.fetch(b"BODY.PEEK[]") == {1: SMALL}

    def test_esort_returns_results_in_sort_order(self, new_user):
        session = new_user().open()
        for subject in b"dabce":
            session.append(b"INBOX", b"Subject: %c\r\n\r\n" % subject)
        for command, expected in {
            b"SORT RETURN () (SUBJECT) UTF-8 ALL": b"ALL 2:4,1,5",
            b"UID SORT RETURN (ALL) (REVERSE SUBJECT) UTF-8 ALL": b"UID ALL 5,1,4,3,2",
            b"SORT RETURN (MIN MAX COUNT) (REVERSE SUBJECT) UTF-8 ALL": b"MIN 5 MAX 2 COUNT 5",
            b"SORT RETURN (MIN ALL COUNT) (DATE) UTF-8 FLAGGED": b"COUNT 0",
        }.items():
            session.command(command)
            assert session.lines[0].octets == b'* ESEARCH (TAG "t%d") %s\r\n' % (session.tags, expected)

    def test_threadid_is_the_thread_of_jmap(self, new_user):
        user = new_user()
        user.deliver(b"Subject: Lunch\r\nMessage-ID: <1@example.net>\r\n\r\nSoup?\r\n")
        session = user.open()
        session.append(b"INBOX", SMALL)
        session.append(b"INBOX", b"Subject: Re: Lunch\r\nReferences: <1@example.net>\r\n\r\nYes.\r\n")
        session.append(b"INBOX", b"Subject: wide\r\n" + b"To: someone@example.net\r\n" * 4000 + b"\r\n")
        threads, ids = {uid: value for uid, [value] in session.fetch(b"THREADID").items()}, session.ids()
        emails = user.jmap().call("Email/get", ids=list(ids.values()), properties=["threadId"])["list"]
        assert {email["id"]: email["threadId"].encode() for email in emails} == {ids[uid]: threads[uid] for uid in ids}
        assert session.search(b"SEARCH THREADID " + threads[1]) == [1, 3]
        assert session.search(b"SEARCH NOT OR THREADID %s THREADID %s" % (threads[1], threads[4])) == [2]

    def test_a_mailbox_id_is_never_used_again(self, new_user):
        user = new_user()
        sessions, seen = [user.open(), user.open(node=1)], []
        for turn in range(12):
            session = sessions[turn % 2]
            session.command(b"CREATE Work")
            seen.append(status(session, b"Work", b"MAILBOXID"))
            if turn % 4 != 3:
                session.command(b"RENAME Work Old")
                assert status(session, b"Old", b"MAILBOXID") == seen[-1]
            session.command(b"DELETE Old" if turn % 4 != 3 else b"DELETE Work")
        jmap = user.jmap()
        for _ in range(2):
            made = jmap.call("Mailbox/set", create={"new": {"name": "Work"}})["created"]["new"]["id"]
            seen.append(made.encode())
            assert jmap.call("Mailbox/set", destroy=[made])["destroyed"] == [made]
        assert len(set(seen)) == len(seen)

    def test_a_node_finds_the_mailbox_that_another_created_again(self, new_user, store):
        user, reader = new_user(), new_user()
        first, second = user.open(), user.open(node=1)

        def create_again():
            status(second, b"Other", b"MAILBOXID")  # the second node caches the id
            first.command(b"DELETE Other")
            first.command(b"CREATE Other")

        create_again()
        second.append(b"Other", SMALL)
        assert status(first, b"Other", b"MESSAGES") == b"1"
        if not store.nodes[0].config.get("cassandra", {}).get("shared_with_james"):  # there, only James changes ACLs
            create_again()
            store.nodes[1].cli("mailbox", "grant", user.name, "Other", reader.name, "lr")
            first.command(b"GETACL Other")
            assert reader.name.encode() in first.lines[0].octets
            create_again()
            first.command(b"SETACL Other %s lr" % reader.name.encode())
            assert reader.name.encode() in store.nodes[1].cli("mailbox", "rights", user.name, "Other").stdout


def test_catenate_keeps_to_the_size_limit_and_the_quota():
    settings = {"limits": {"message_bytes": 2000}, "quota": {"warnings": [], "bytes": 4000}}
    with WireServer("standard", settings) as server, contextlib.ExitStack() as stack:
        session = User(Store(server, server), stack).open()
        session.append(b"INBOX", b"A: b\r\n\r\n".ljust(900, b"x"))
        assert_refused(session, b"APPEND INBOX CATENATE (URL ;UID=1 URL ;UID=1 URL ;UID=1)", b"NO [TOOBIG]")
        assert len(catenate(session, b"URL ;UID=1 URL ;UID=1")) == 1800
        assert_refused(session, b"APPEND INBOX CATENATE (URL ;UID=2)", b"NO [OVERQUOTA]")


@pytest.mark.parametrize("separator", [".", "/"])
def test_catenate_urls_use_the_hierarchy_separator(separator):
    name = {".": b"Shops.Acme", "/": b"Shops/acme.com"}[separator]
    with WireServer("standard", SETTINGS | {"mailboxes": {"separator": separator}}) as server, contextlib.ExitStack() as stack:
        store = Store(server, server)
        owner, reader = User(store, stack), User(store, stack)
        theirs, session = owner.open(), reader.open()
        theirs.command(b"CREATE " + name)
        theirs.append(name, SMALL)
        for path in (name, name.replace(b"/", b"%2F")):
            assert catenate(theirs, b'URL "/%s/;UID=1"' % path) == SMALL
        theirs.command(b'APPEND %s CATENATE (URL "/inbox/;UID=1")' % name)
        theirs.command(b'APPEND %s CATENATE (TEXT %s URL "/%s/;UID=2")' % (name, literal(b"A: b\r\n"), name))
        theirs.command(b"SETACL %s %s lr" % (name, reader.name.encode()))
        shared = separator.join(["Other%20Users", owner.name.replace(".", "_") if separator == "." else owner.name, name.decode()])
        assert catenate(session, b'URL "/%s/;UID=3"' % shared.encode()) == b"A: b\r\n" + SMALL
