# SPDX-License-Identifier: Apache-2.0
"""Reads the mail about problems, and causes a problem."""

import email
import email.policy
import re
import signal
from typing import Any

from support.process import until

PAGER = "pager@example.net"
RELOAD = "the last reload failed"


def settings(name_server: str, **problems: Any) -> dict[str, Any]:
    return {"problems": {"check_seconds": 1, **problems}, "dns": {"resolvers": [name_server], "dnssec": "off"}}


def parse(text: bytes) -> Any:
    return email.message_from_bytes(text, policy=email.policy.default)


def sections(texts: list[bytes], words: str) -> list[str]:
    """Returns the heading above each problem in the digests that has WORDS in its first line."""
    found = []
    for text in texts:
        for line in parse(text).get_content().splitlines():
            if re.fullmatch(r"\w+:", line):
                heading = line[:-1]
            elif line.startswith("* ") and words in line:
                found.append(heading)
    return found


def relayed(relay: Any, address: str = PAGER) -> list[bytes]:
    return [text for _, recipient, text in relay.messages if recipient == address]


def fail_reload(server: Any) -> None:
    """The problem lasts until the next reload or restart."""
    good, count = server.config_path.read_text(), len(server.events("reload-failed"))
    server.config_path.write_text(good + "\nno_such_key: 1\n")
    server.process.send_signal(signal.SIGHUP)
    until(lambda: len(server.events("reload-failed")) > count)
    server.config_path.write_text(good)
