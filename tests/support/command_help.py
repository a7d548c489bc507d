# SPDX-License-Identifier: Apache-2.0
"""Reads the list of commands in `posthouse --help`."""

import re

ENTRY = re.compile(r"(?m)^  ([a-z][a-z0-9-]*(?: [a-z][a-z0-9-]*)?)((?: \[?[A-Z_]{2,}[.\]]*(?=\s))*)")


def listed_commands(text: str) -> dict[str, str]:
    """Returns the arguments of each command, by its name."""
    return dict(ENTRY.findall(text))
