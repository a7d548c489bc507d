# SPDX-License-Identifier: Apache-2.0
"""Posthouse on the keyspace of a running James."""

import dataclasses
import uuid

from support.account import SENDER, Account
from support.posthouse import Server

DATACENTER = "dc1"
DOMAIN = "example.org"  # James's default domain
PASSWORD = "correct-horse-battery"


def settings_for(james, cassandra=None, **settings):
    """`cassandra`: more keys of that section."""
    keyspace = {
        "contact_points": [f"{james.node.address}:{james.node.port}"], "local_datacenter": DATACENTER, "keyspace": james.keyspace,
        "shared_with_james": True, "profile": "lwt",
    }  # fmt: skip
    return {"store": {"engine": "cassandra"}, "cassandra": keyspace | (cassandra or {}), **settings}


def beside(james, cassandra=None, listeners=None, **settings):
    """A server that is not started yet, after `schema upgrade`."""
    server = Server(settings_for(james, cassandra, **settings), listeners)
    try:
        server.cli("schema", "upgrade", timeout=600)
    except BaseException:
        server.remove()
        raise
    return server


class JamesAccount(Account):
    def deliver(self, *messages, sender=SENDER):
        """One connection for each message, because James's LMTP does not reset the transaction after DATA."""
        for message in messages:
            super().deliver(message, sender=sender)


@dataclasses.dataclass
class User:
    """One user, as an `Account` on each server."""

    name: str
    password: str
    on_james: Account
    on_posthouse: Account


def new_name():
    return f"user-{uuid.uuid4().hex[:12]}@{DOMAIN}"


def new_user(james, posthouse, password=PASSWORD):
    """James creates the user."""
    name = new_name()
    james.user_add(name, password)
    return User(name, password, JamesAccount(james, name, password), Account(posthouse, name, password))
