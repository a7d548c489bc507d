# SPDX-License-Identifier: Apache-2.0
"""smtp.strict_senders: the login, the envelope sender, From and Sender are one address."""

import contextlib

import pytest

from support.mail_path import ANN, BOB, HOME, OK, SALES, receive
from support.posthouse import Server
from support.site import DOMAIN, Site

pytestmark = pytest.mark.asan
TAGGED = f"ann+tag@{DOMAIN}"


@pytest.fixture(scope="module")
def site():
    with contextlib.ExitStack() as stack:
        made = Site(stack, {"smtp": {"strict_senders": True}})
        made.add(ANN, BOB)
        made.server.alias_add(SALES, ANN)
        yield made


def text(fields):
    return f"{fields}\r\nTo: <{HOME}>\r\nSubject: hello\r\n\r\nText\r\n".encode()


@pytest.mark.parametrize(
    ("sender", "fields"),
    [
        *((other, f"From: {ANN}") for other in (SALES, TAGGED, BOB, "")),
        *((ANN, f"From: {other}") for other in (SALES, TAGGED, BOB, f"{ANN}, {BOB}", f'"{BOB}" <{ANN}>', "Staff:;")),
        *((ANN, f"From: {ANN}\r\n{name}: {SALES}") for name in ("From", "Sender")),
        (ANN, f"From: {HOME}\r\nResent-From: {ANN}"),
        (ANN, f"From: {SALES}\r\nSender: {ANN}"),
        (ANN, f"Reply-To: {ANN}"),
    ],
)
def test_any_other_address_is_refused(site, sender, fields):
    assert site.send(sender, [HOME], text(fields), ANN).startswith("55")
    assert "id" not in site.send_by_jmap(ANN, sender, [HOME], text(fields), identity=ANN)


def test_one_address_passes_in_any_spelling_and_strangers_are_not_concerned(site):
    fields = f"From: Dr. Ann <{ANN.upper()}>\r\nSender: {ANN} (herself)\r\nReply-To: {SALES}"
    assert site.send(ANN.title(), [HOME], text(fields), ANN).startswith(OK)
    assert "id" in site.send_by_jmap(ANN, ANN, [HOME], text(fields), identity=ANN)
    assert receive(site, SALES, "bounce", sender="") == OK


def test_it_contradicts_send_as_others():
    with contextlib.closing(Server({"smtp": {"strict_senders": True, "send_as_others": True}})) as server:
        assert b"because smtp.strict_senders" in server.cli("check-config", check=False).stderr
