# SPDX-License-Identifier: Apache-2.0
"""Creates records that expire, on either engine."""

import contextlib
import socket

from support import support_login
from support.jmap import Jmap


@contextlib.contextmanager
def unreachable_relay():
    """Yields the settings for a relay that refuses connections, so that submissions stay in the queue."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield {"outbound": {"mode": "relay", "relay_host": f"127.0.0.1:{reserved.getsockname()[1]}", "relay_tls": "none"}}


def add_records(server, user, password):
    """Adds a support grant, a submission with its draft, and an upload. The last two are one message each."""
    support_login.grant(server, *support_login.add_pair(server, "purge"))
    with Jmap(server.address("jmap", "none"), user, password) as client:
        mailbox = client.call("Mailbox/get")["list"][0]["id"]
        draft = {"mailboxIds": {mailbox: True}, "from": [{"email": user}], "to": [{"email": "bob@example.net"}]}
        _, (_, submitted, _) = client.many(("Email/set", {"create": {"k": draft}}),
                                           ("EmailSubmission/set", {"create": {"s": {"emailId": "#k", "identityId": "self"}}}))
        assert submitted["created"], submitted
        client.upload(b"an attachment")
