# SPDX-License-Identifier: Apache-2.0
"""What the tests do as another mail server, or as a client that has not logged in."""

import contextlib
import smtplib

from sending import letter

STRANGER = "Carol@example.com"


@contextlib.contextmanager
def connection(server, protocol="smtp", source="127.0.0.1"):
    kind, tls = (smtplib.LMTP, "none") if protocol == "lmtp" else (smtplib.SMTP, "starttls")
    with kind(*server.address(protocol, tls), local_hostname="mx.example.com", source_address=(source, 0), timeout=60) as client:
        client.ehlo()
        yield client


def rcpt_code(client, recipient, sender=STRANGER):
    """The reply to RCPT, with both addresses sent exactly as given."""
    client.rset()
    client.send(f"MAIL FROM:<{sender}> SMTPUTF8\r\n".encode())
    assert client.getreply()[0] == 250
    client.send(f"RCPT TO:<{recipient}>\r\n".encode())
    return client.getreply()[0]


def receive(server, recipients, message=None, sender=STRANGER, source="127.0.0.1", **options):
    with connection(server, source=source) as client:
        assert client.sendmail(sender, recipients, message or letter(sender=STRANGER), **options) == {}


def by_subject(messages):
    found = {message.parsed["Subject"]: message for message in messages}
    assert len(found) == len(messages)
    return found
