# SPDX-License-Identifier: Apache-2.0
"""Extracts the examples of a Markdown page, so that tests run the text that users read."""

import re
import textwrap


def section(path, heading):
    """Returns the text from `## HEADING` to the next heading of that level."""
    (text,) = re.findall(rf"(?ms)^## {re.escape(heading)}\n(.*?)(?=^## |\Z)", path.read_text())
    return text


def fenced_blocks(text, language):
    return re.findall(rf"(?ms)^```{language}\n(.*?)^```$", text)


def indented_blocks(text):
    """Returns each paragraph whose lines are all indented by three spaces or more."""
    return [textwrap.dedent(block) for block in re.findall(r"(?m)(?<=\n\n)(?: {3,}\S.*\n)+", text)]
