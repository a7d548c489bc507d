# SPDX-License-Identifier: Apache-2.0
"""Lines of more than 998 bytes, which scripts and web applications often submit."""

import base64
import email
import smtplib

import pytest
from incoming import by_subject, receive
from sending import PASSWORD, USER, inbox, letter, submit

LIMIT = 998
ADDRESSES = ", ".join(f"recipient{number}@example.net" for number in range(200))
BODIES = {
    "fits": ("x" * LIMIT, "x" * LIMIT),
    "no space": ("x" * 2000, "x" * LIMIT + "\r\n " + "x" * 997 + "\r\n xxxxx"),
    "space at the limit": ("x" * LIMIT + " y", "x" * LIMIT + "\r\n y"),
    "last space": ("a b\t" + "x" * 995, "a b\r\n\t" + "x" * 995),
    "utf-8": ("€" * 400, "€" * 332 + "\r\n " + "€" * 68),
}


@pytest.mark.asan
def test_submitted_lines_are_folded(make_sender, make_sink):
    sink = make_sink()
    server = make_sender(relay=sink.address)
    for subject, (sent, _) in BODIES.items():
        submit(server, ["bob@example.net"], letter(subject, body=sent + "\r\n"))
    large = letter("large", to=ADDRESSES, body="<td>some text</td> " * 100_000 + "\r\n")
    submit(server, ["bob@example.net", USER], large)
    arrived = by_subject(sink.wait(len(BODIES) + 1))
    for subject, (_, expected) in BODIES.items():
        assert arrived[subject].data.endswith(f"\r\n\r\n{expected}\r\n".encode()), subject
    assert max(map(len, arrived["large"].data.split(b"\r\n"))) <= LIMIT
    assert arrived["large"].data.replace(b"\r\n ", b" ").endswith(large)
    assert inbox(server)[0].endswith(large)


def test_forwarded_lines_are_folded_unless_the_message_is_signed(make_sender, make_sink):
    sink = make_sink()
    server = make_sender(relay=sink.address)
    server.alias_add("info@example.org", "bob@example.net")
    fields = {"plain": "X-Note: none", "dkim": "DKIM-Signature: v=1", "arc": "ARC-Message-Signature: i=1",
              "smime": "Content-Type: multipart/signed; boundary=b"}
    sent, folded = BODIES["no space"]
    for subject, field in fields.items():
        receive(server, ["info@example.org"], f"{field}\r\n".encode() + letter(subject, "carol@example.com", body=sent + "\r\n"))
    for subject, got in by_subject(sink.wait(len(fields))).items():
        assert got.data.endswith(f"\r\n\r\n{folded if subject == 'plain' else sent}\r\n".encode()), subject


def test_folding_cannot_turn_from_into_another_address(make_sender, make_sink):
    server = make_sender(relay=make_sink().address, smtp={"check_from_header": True})
    server.user_add("dave@example.org", PASSWORD)
    with pytest.raises(smtplib.SMTPDataError, match=r"550.*5\.7\.1 The From"):
        submit(server, ["bob@example.net"], letter(sender=f'"{"x" * (LIMIT - 2)}dave@example.org" <{USER}>'))


@pytest.mark.asan
def test_encoded_parts_decode_to_the_same_bytes(make_sender, make_sink):
    sink = make_sink()
    server = make_sender(relay=sink.address)
    encoded = ["x" * shift + "=C3=A4" * 7000 for shift in range(3)] + ["x" * shift + "--b" for shift in range(995, 1001)]
    encoded += ["word, " * 400, "-" * 3000, "x" * LIMIT + "=\r\ny"]
    parts = [f"Content-Transfer-Encoding: Quoted-Printable\r\n\r\n{text}" for text in encoded]
    parts += [f"Content-Type: message/rfc822\r\n\r\n{parts[0]}"]
    parts += ["Content-Transfer-Encoding: base64\r\n\r\n" + base64.b64encode(bytes(range(256)) * 9).decode()]
    plain, folded = BODIES["no space"]
    multipart = "Content-Type: multipart/mixed; boundary=b\r\n\r\n" + "".join(f"--b\r\n{part}\r\n" for part in parts)

    def contents(message):
        return [part.get_payload(decode=True) for part in email.message_from_bytes(message).walk()]

    sent = {"single": parts[0] + "\r\n", "multipart": multipart + "--b--\r\n", "mixed": f"{multipart}--b\r\n\r\n{plain}\r\n--b--\r\n"}
    for subject, text in sent.items():
        submit(server, ["bob@example.net"], f"From: {USER}\r\nSubject: {subject}\r\n{text}".encode())
    arrived = by_subject(sink.wait(len(sent)))
    assert all(len(line) <= LIMIT for got in arrived.values() for line in got.data.split(b"\r\n"))
    for subject in ("single", "multipart"):
        assert contents(arrived[subject].data) == contents(sent[subject].encode()), subject
    assert contents(arrived["mixed"].data)[-1] == folded.encode()
