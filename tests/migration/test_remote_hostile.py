# SPDX-License-Identifier: Apache-2.0
"""An IMAP server that means harm, or is only broken, and an import from it: it ends soon, takes little memory, says what was
wrong, and brings all that can be had."""

import itertools
import resource
import time

import pytest

from conftest import USER
from dovecot import PASSWORD, state_of
from fake_imap import FakeImap

MESSAGES = [b"Subject: %d\r\n\r\nThis is %d.\r\n" % (number, number) for number in range(1, 6)]


def imports(store, fake, tmp_path, code, *words):
    secret = tmp_path / "secret"
    secret.write_text(PASSWORD)
    secret.chmod(0o600)
    return store.imports("--no-tls", "--timeout", "1", "--password-file", secret, *words, USER,
                         f"imap://x@127.0.0.1:{fake.port}/", code=code)


def assert_has(store, messages):
    store.start()
    with store.imap() as client:
        [(_, _, mine)] = state_of(client).values()
    assert [octets for _, _, _, octets in mine] == messages


def test_the_honest_one(store, tmp_path):
    """What the others are told apart by."""
    store.add()
    with FakeImap(MESSAGES) as fake:
        assert imports(store, fake, tmp_path, 0, "--verify")["total"]["verified"] == 5
    assert_has(store, MESSAGES)


def endless(start, piece):
    return itertools.chain([start], itertools.repeat(piece * (65536 // len(piece))))


@pytest.mark.parametrize("where", ["greeting", "LIST \"\" \"\\*\"", "UID FETCH 1:\\*"])
@pytest.mark.parametrize("what", ["line", "lines", "literal"])
def test_without_end(store, tmp_path, where, what):
    """A line, responses, a literal that never end."""
    store.add()
    answer = {"line": endless(b"* OK ", b"x"), "lines": endless(b"", b'* LIST () "/" a\r\n'),
              "literal": endless(b'* LIST () "/" {9223372036854775807}\r\n', b"x")}[what]
    began = time.monotonic()
    if what == "lines" and where.startswith("UID"):
        answer = endless(b"", b"* 1 FETCH (UID 1)\r\n* BAD " + b"x" * 4000 + b"\r\n")
    with FakeImap(MESSAGES, (where, answer)) as fake:
        result = store.code("import", "--no-tls", "--timeout", "5", "--password-file", secret_of(tmp_path), USER,
                            f"imap://x@127.0.0.1:{fake.port}/")
    assert result[0] in (65, 69), result
    assert time.monotonic() - began < 60
    assert resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss < 1 << 20, "more than a GiB"


def secret_of(tmp_path):
    secret = tmp_path / "secret"
    secret.write_text(PASSWORD)
    secret.chmod(0o600)
    return secret


def fetched(uid, announced, octets=b"Subject: x\r\n\r\n", end=b")\r\n"):
    return b"* 1 FETCH (UID %d BODY[] {%s}\r\n" % (uid, announced) + octets + end + b"TAG OK done\r\n"


@pytest.mark.parametrize("announced", [b"5", b"99999999999", b"99999999999999999999999", b"-1", b"x", b"100"])
def test_a_literal_of_another_length(store, tmp_path, announced):
    """The message is named; the others are in."""
    store.add()
    with FakeImap(MESSAGES, ("UID FETCH (1:5|3) .*BODY", fetched(3, announced))) as fake:
        result = imports(store, fake, tmp_path, 65)
    assert [problem["where"] for problem in result["problems"]] == ["INBOX: UID 3"]
    assert_has(store, MESSAGES[:2] + MESSAGES[3:])


def test_a_message_at_which_it_hangs(store, tmp_path):
    store.add()
    with FakeImap(MESSAGES, ("UID FETCH (1:5|3) .*BODY", "hang")) as fake:
        result = imports(store, fake, tmp_path, 65)
    assert [problem["where"] for problem in result["problems"]] == ["INBOX: UID 3"]
    assert_has(store, MESSAGES[:2] + MESSAGES[3:])


def test_a_server_that_only_hangs(store, tmp_path):
    """It is given up, and what it has said is not lost: nothing was imported, and nothing is named but the server."""
    store.add()
    began = time.monotonic()
    with FakeImap(MESSAGES, ("UID FETCH .*BODY", "hang")) as fake:
        assert imports(store, fake, tmp_path, 69)["total"]["imported"] == 0
    assert time.monotonic() - began < 30


def test_uids_that_fall(store, tmp_path):
    """In whatever order they come, and said twice: each message once, in the order of its UID."""
    store.add()
    with FakeImap(MESSAGES, uids=[90, 7, 50, 8, 3]) as fake:
        assert imports(store, fake, tmp_path, 0)["total"]["imported"] == 5
        assert imports(store, fake, tmp_path, 0)["total"]["imported"] == 0
    assert_has(store, [MESSAGES[4], MESSAGES[1], MESSAGES[3], MESSAGES[2], MESSAGES[0]])


def test_a_listing_that_leaves_messages_out_deletes_none(store, tmp_path):
    """With --delete. A server that cannot read some of its messages may say OK all the same."""
    store.add()
    with FakeImap(MESSAGES) as fake:
        assert imports(store, fake, tmp_path, 0)["total"]["imported"] == 5
        some = b"".join(itertools.islice(fake._fetched("UID FETCH 1:* (FLAGS)"), 9)) + b"TAG OK done\r\n"
    with FakeImap(MESSAGES, ("UID FETCH 1:\\*", some)) as fake:
        assert imports(store, fake, tmp_path, 65, "--delete")["total"]["removed"] == 0
    assert_has(store, MESSAGES)


def test_a_uidvalidity_that_changed_brings_nothing_twice(store, tmp_path):
    store.add()
    other = b"* 5 EXISTS\r\n* OK [UIDVALIDITY 8] x\r\n* OK [UIDNEXT 100] x\r\nTAG OK done\r\n"
    with FakeImap(MESSAGES) as fake:
        assert imports(store, fake, tmp_path, 0)["total"]["imported"] == 5
    with FakeImap(MESSAGES, ("EXAMINE", other)) as fake:
        total = imports(store, fake, tmp_path, 0)["total"]
        assert (total["imported"], total["present"]) == (0, 5)
        assert imports(store, fake, tmp_path, 0, "--mailbox", "Again")["total"]["imported"] == 5
    with FakeImap(MESSAGES) as fake:
        assert imports(store, fake, tmp_path, 0)["total"]["present"] == 5


def test_it_goes_away_in_the_midst(store, tmp_path):
    """After a message: the rest is asked for again."""
    store.add()
    half = b"* 1 FETCH (UID 1 BODY[] {%d}\r\n%b)\r\n* 2 FETCH (UID 2 BODY[] {900}\r\nhalf" % (len(MESSAGES[0]), MESSAGES[0])

    def once():
        yield half
        raise OSError("gone")

    with FakeImap(MESSAGES, ("UID FETCH 1:5 .*BODY", once())) as fake:
        assert imports(store, fake, tmp_path, 0, "--verify")["total"]["verified"] == 5
    assert_has(store, MESSAGES)


def test_octets_in_clear_before_tls(store, tmp_path):
    """Somebody in between puts his own answers where the server's will be expected: RFC 9051 section 11.1."""
    store.add()
    greeting = b"* OK [CAPABILITY IMAP4rev1 STARTTLS] hello\r\n"
    with FakeImap(MESSAGES, ("greeting", greeting), ("STARTTLS", b"TAG OK begin\r\n* CAPABILITY IMAP4rev1\r\n")) as fake:
        result = store.imports("--password-file", secret_of(tmp_path), USER, f"imap://x@127.0.0.1:{fake.port}/", code=77)
        assert "unencrypted data" in result["error"]["text"]
        assert not any("LOGIN" in command for command in fake.commands)
