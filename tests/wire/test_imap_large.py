# SPDX-License-Identifier: Apache-2.0
"""Answers that grow with a mailbox, and are longer than what a connection holds at once."""

import re

import pytest

from support.imap import Plain, uids_of

pytestmark = [pytest.mark.asan, pytest.mark.extended]

COUNT = 30000  # the flags of all are more than a megabyte, the numbers of every other more than a step writes
EVERY_OTHER = list(range(1, COUNT + 1, 2))


@pytest.fixture
def command(servers, number):
    server = servers("standard")
    user = f"large{number}@example.org"
    server.user_add(user, "secret")
    with Plain(server.listener_address("imap-plain"), user, "secret") as client:
        yield client.command


def uids(pattern, answer):
    return [uid for one in re.findall(pattern, answer) for uid in uids_of(one)]


def test_answers_about_all_messages(command):
    for _ in range(COUNT // 1000):
        command(b"APPEND INBOX" + b" (\\Seen) {2+}\r\n\r\n" * 1000)
    command(b"CREATE Other")
    command(b"ENABLE QRESYNC")
    [before] = re.findall(rb"HIGHESTMODSEQ (\d+)", command(b"SELECT INBOX"))

    assert uids(rb"\* (\d+) FETCH .*\\Seen", command(b"STORE 1:* +FLAGS (\\Seen)")) == list(range(1, COUNT + 1))

    for at in range(0, len(EVERY_OTHER), 3000):
        command(b"STORE %s +FLAGS.SILENT (\\Flagged)" % b",".join(b"%d" % uid for uid in EVERY_OTHER[at:at + 3000]))
    answer = command(b"STORE 1:* (UNCHANGEDSINCE %s) +FLAGS.SILENT (\\Seen)" % before)
    assert uids(rb"t OK \[MODIFIED (\S+)\] Some", answer) == EVERY_OTHER

    command(b"SEARCH RETURN (SAVE) FLAGGED")
    assert uids(rb"\* OK \[COPYUID \d+ (\S+) 1:%d\] Moved" % len(EVERY_OTHER), command(b"MOVE $ Other")) == EVERY_OTHER

    answer = command(b"UID FETCH 1:* FLAGS (CHANGEDSINCE %s VANISHED)" % before)
    assert answer.count(b"VANISHED") > 1 and uids(rb"\* VANISHED \(EARLIER\) (\S+)", answer) == EVERY_OTHER


def test_keywords_that_a_view_has_no_room_for_are_not_written_over(command):
    sets = 65534
    words = [b"k%d" % bit for bit in range(16)]
    texts = [b" ".join(word for bit, word in enumerate(words) if each >> bit & 1) for each in range(1, sets + 2)]
    for at in range(0, len(texts), 1000):
        command(b"APPEND INBOX" + b"".join(b" (%s) {2+}\r\n\r\n" % text for text in texts[at:at + 1000]))
    command(b"SELECT INBOX")
    [last] = re.findall(rb"\* (\d+) FETCH \(FLAGS \([^k]*\)\)", command(b"FETCH 1:* FLAGS"))  # read last: a list is read in parts
    command(b"STORE %s +FLAGS (\\Seen)" % last, status=b"NO [LIMIT]")
    command(b"STORE %d +FLAGS.SILENT (\\Deleted)" % (int(last) % len(texts) + 1))
    command(b"CLOSE")
    command(b"SELECT INBOX")
    [flags] = re.findall(rb"FETCH (.*)", command(b"UID STORE %s +FLAGS (\\Seen)" % last))
    assert set(re.findall(rb"k\d+", flags)) == set(texts[int(last) - 1].split())


def test_levels_that_many_names_share_count_once(command):
    above = b".".join([b"a"] * 30)
    for number in range(3500):
        command(b"CREATE %s.%d" % (above, number))
    assert command(b'LIST "" *').count(b"* LIST") == 1 + 30 + 3500
