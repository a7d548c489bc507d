# SPDX-License-Identifier: Apache-2.0
"""Extracts the examples of a Markdown page, so that tests run the text that users read."""

import re
import textwrap


def section(path, heading):
    """Returns the text from HEADING to the next heading of the same or a higher level."""
    page = path.read_text(encoding="utf-8")
    (start,) = re.finditer(rf"(?m)^(##+) {re.escape(heading)}\n", page)
    return re.split(rf"(?m)^#{{2,{len(start[1])}}} ", page[start.end():])[0]


def fenced_blocks(text, language):
    return re.findall(rf"(?ms)^```{language}\n(.*?)^```$", text)


def indented_blocks(text):
    """Returns each paragraph whose lines are all indented by three spaces or more."""
    return [textwrap.dedent(block) for block in re.findall(r"(?m)(?<=\n\n)(?: {3,}\S.*\n)+", text)]
