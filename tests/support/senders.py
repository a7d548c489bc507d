# SPDX-License-Identifier: Apache-2.0
"""A server with one user and a relay, and SMTP sessions with it as each kind of sender."""

import contextlib
import json
import smtplib
from collections.abc import Iterator
from typing import Any

from support.posthouse import Server
from support.process import until
from support.site import Relay

USER, PASSWORD = "bo@example.org", "correct-horse-battery"
NETWORK, STRANGER = "127.0.0.1", "127.0.0.2"
PORTS = (("smtp", "starttls"), ("submission", "starttls"), ("submission", "implicit"), ("lmtp", "none"), ("jmap", "none"))


def outside(count: int) -> list[str]:
    return [f"r{number}@example.net" for number in range(count)]


class Senders:
    def __init__(self, server: Server, relay: Relay) -> None:
        self.server = server
        self.relay = relay

    def connect(self, kind: str) -> contextlib.closing[smtplib.SMTP]:
        """Greets as a "user", a "network" that may relay, an "lmtp" client, a "stranger", or a "guest" on the submission port."""
        protocol = {"user": "submission", "guest": "submission", "lmtp": "lmtp"}.get(kind, "smtp")
        client = (smtplib.LMTP if kind == "lmtp" else smtplib.SMTP)(
            *self.server.address(protocol, "none" if kind == "lmtp" else "starttls"),
            local_hostname="client.example.net",
            source_address=(NETWORK if kind in ("network", "guest") else STRANGER, 0),
            timeout=60,
        )
        client.ehlo()
        if kind == "user":
            client.login(USER, PASSWORD)
        return contextlib.closing(client)

    def relayed(self, count: int) -> dict[str, bytes]:
        """Waits for COUNT copies at the relay, and returns them by recipient, with their dots as on the wire."""
        until(lambda: len(self.relay.messages) >= count)
        assert len(self.relay.messages) == count
        return {recipient: text for _, recipient, text in self.relay.messages}

    def traced(self, *words: str) -> list[dict[str, Any]]:
        found = json.loads(self.server.cli("--json", "trace", *words).stdout)
        return [event for message in found["messages"] for event in message["events"]]


@contextlib.contextmanager
def started(**settings: dict[str, Any]) -> Iterator[Senders]:
    with contextlib.closing(Relay()) as relay:
        route = {"mode": "relay", "relay_host": f"127.0.0.1:{relay.server_address[1]}", "relay_tls": "none"}
        outbound = route | settings.pop("outbound", {"relay_networks": [f"{NETWORK}/32"]})
        listeners = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": tls} for protocol, tls in PORTS]
        with Server(settings={"outbound": outbound, **settings}, listeners=listeners) as server:
            server.domain_add("example.org")
            server.user_add(USER, PASSWORD)
            yield Senders(server, relay)
