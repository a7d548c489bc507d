# SPDX-License-Identifier: Apache-2.0
"""Commands that are short, are answered in few words, and take very long. The server has one worker: the neighbour is served while
such a command is under way, or not before it has ended. No clock is the judge."""

import base64
import random
import select

import pytest

from hostile import Neighbour
from servers import Servers
from test_imap import logged_in


@pytest.fixture
def server():
    """One for each test, which ends with the command still under way."""
    own = Servers()
    yield own("one-worker")
    own("one-worker").kill9()
    own.close()


def filled(server, name, messages):
    client = logged_in(server, name)
    assert client.command(b"APPEND INBOX " + b" ".join(b"{%d+}\r\n%s" % (len(one), one) for one in messages)).startswith(b"t OK")
    assert client.command(b"SELECT INBOX").startswith(b"t OK")
    return client


def assert_neighbour_is_served_meanwhile(server, number, client, command):
    neighbour = Neighbour(server, f"neighbour-{number}")
    client.send(b"t " + command + b"\r\n")
    neighbour.round()
    one, said = client.wire.socket, b"\n"
    while select.select([one], [], [], 0)[0]:
        piece = one.recv(1 << 20)
        assert piece, "the server closed the connection"
        said += piece
    client.close()
    assert b"\nt " not in said, f"the neighbour was served behind {said[-60:]}"


@pytest.mark.parametrize("key", [b"NOT HEADER X-Long zz", b"NOT SENTON 1-Jan-2000"], ids=["header", "date"])
def test_thousands_of_keys_on_a_long_header(server, number, key):
    message = b"Subject: " + b"\r\n ".join([b"s" * 70] * 4000) + b"\r\n" + b"X-Long: word\r\n" * 40000 + b"\r\n"
    client = filled(server, f"keys-{number}", [message] * 2)
    assert_neighbour_is_served_meanwhile(server, number, client, b"SEARCH NOT HEADER X-None zz " + b" ".join([key] * 2500))


def test_thousands_of_keys_on_many_messages(server, number):
    client = filled(server, f"keywords-{number}", [b"\r\n"] * 500)
    keywords = b" ".join(b"k" * 250 + b"%d" % i for i in range(60))
    assert client.command(b"STORE 1:* +FLAGS.SILENT (%s)" % keywords).startswith(b"t OK")
    assert_neighbour_is_served_meanwhile(server, number, client, b"SEARCH " + b" ".join([b"UNKEYWORD a"] * 1000))


@pytest.mark.parametrize("item", [b"BINARY.SIZE[1]", b"BINARY.PEEK[1]<1499999.1>"], ids=["size", "last-octet"])
def test_one_part_is_decoded_again_and_again(server, number, item):
    message = b"Content-Transfer-Encoding: base64\r\n\r\n" + base64.encodebytes(random.Random(1).randbytes(1500000)).replace(b"\n", b"\r\n")
    client = filled(server, f"parts-{number}", [message] * 6)
    assert_neighbour_is_served_meanwhile(server, number, client, b"FETCH 1:* (" + b" ".join([item] * 250) + b")")


def test_what_takes_many_steps_is_answered_right(server, number):
    """Each message is left in the middle, and gone on with."""
    client = filled(server, f"steps-{number}", [
        b"X-Filling: word\r\n" * 4000 + b"X-Number: <%d>\r\n\r\n" % i + (b"text %d " % i * 10 + b"\r\n") * 5000 for i in range(1, 5)])
    keys = b" ".join(b"NOT HEADER X-Number <%d>" % i for i in range(50, 2, -1) if i != 4)
    client.send(b't SEARCH %s OR TEXT "<1>" TEXT "text 4"\r\n' % keys)
    assert client.wire.read_line() == b"* SEARCH 1 4"
    assert client.tagged().startswith(b"t OK")
    client.send(b"t FETCH 1:2 (" + b" ".join([b"BINARY.SIZE[1]"] * 10) + b")\r\n")
    for i in (1, 2):
        assert client.wire.read_line() == b"* %d FETCH (%s)" % (i, b" ".join([b"BINARY.SIZE[1] 360000"] * 10))
    assert client.tagged().startswith(b"t OK")
    client.close()
