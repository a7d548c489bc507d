# SPDX-License-Identifier: Apache-2.0
"""Reads the procedures of the manual, so that a drill runs the text that an operator reads."""

import re
import textwrap

import yaml

from support.documents import fenced_blocks, indented_blocks, section
from support.posthouse import ROOT


def commands(page, heading):
    """Returns the lines of the indented blocks under a heading."""
    blocks = indented_blocks("\n" + section(ROOT / "docs" / page, heading))
    assert blocks, f"{page}, {heading}: no commands"
    return "".join(blocks).splitlines()


class Procedure:
    """The numbered steps under a heading. As a context manager, it fails unless every step with commands was used, in order."""

    def __init__(self, page, heading):
        self.title = f"{page}, {heading}"
        found = re.findall(r"(?m)^(\d)\. (.*\n(?:(?:   .*)?\n)*)", section(ROOT / "docs" / page, heading))
        self.steps = {int(number): textwrap.dedent("   " + text) for number, text in found}
        self.used = []

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        wanted = [number for number in self.steps if self.lines(number)]
        assert kind or list(dict.fromkeys(self.used)) == wanted, f"{self.title}: the drill ran {self.used} of {wanted}"

    def lines(self, number):
        text = re.sub(r"(?ms)^```.*?^```$", "", self.steps[number])
        return [line for block in indented_blocks(text) for line in block.splitlines()]

    def script(self, number):
        self.used.append(number)
        return "\n".join(self.lines(number))

    def run(self, number, machine):
        return machine.shell(self.script(number))

    def settings(self, number):
        (block,) = fenced_blocks(self.steps[number], "yaml")
        return yaml.safe_load(block)

    def output(self, number):
        """Returns the lines that a step shows as its output."""
        return "".join(fenced_blocks(self.steps[number], "text")).splitlines()


def pattern_of(line):
    """Returns a regular expression for a line of sample output, in which `...` stands for any text."""
    return ".*".join(r"\s+".join(map(re.escape, re.split(" +", part))) for part in line.split("..."))


def missing_lines(sample, output):
    """Returns the lines of SAMPLE that OUTPUT does not have."""
    lines = [line.strip() for line in output.splitlines()]
    return [wanted for wanted in sample if not any(re.fullmatch(pattern_of(wanted), line) for line in lines)]
