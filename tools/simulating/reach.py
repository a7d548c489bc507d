# SPDX-License-Identifier: Apache-2.0
"""Counts the rare paths and the prepared statements that a search has reached."""

import collections
import fnmatch
import textwrap

from simulating.runs import Run

# The statements that a running server prepares and that no plan can make it send, by reason.
OUT_OF_REACH = {
}  # fmt: skip


def is_out_of_reach(statement: str) -> bool:
    return any(fnmatch.fnmatchcase(statement, pattern) for patterns in OUT_OF_REACH.values() for pattern in patterns.split())


def paragraph(title: str, items: list[str]) -> str:
    return textwrap.fill(f"{title}: {', '.join(items) or 'none'}", 130, subsequent_indent="    ", break_on_hyphens=False)


class Reach:
    def __init__(self, paths: list[str]) -> None:
        self.paths = collections.Counter(dict.fromkeys(paths, 0))  # the number of runs that reached each
        self.statements: collections.Counter[str] = collections.Counter()

    def add(self, run: Run) -> None:
        self.paths.update(run.reached.keys())
        self.statements.update(run.statements)

    def missed_paths(self) -> list[str]:
        return sorted(path for path, runs in self.paths.items() if runs == 0)

    def missed_statements(self) -> list[str]:
        return sorted(name for name, count in self.statements.items() if count == 0 and not is_out_of_reach(name))

    def describe(self, names_statements: bool) -> str:
        ran, missed = len(+self.statements), self.missed_statements()
        return "\n".join([
            paragraph("runs that reached a path", [f"{path}={runs}" for path, runs in sorted((+self.paths).items())]),
            paragraph("paths not reached", self.missed_paths()),
            f"prepared statements: {ran} ran, {len(missed)} did not, {len(self.statements) - ran - len(missed)} are out of reach",
            *([paragraph("statements that did not run", missed)] if names_statements else []),
        ])  # fmt: skip
