# SPDX-License-Identifier: Apache-2.0
"""Records the result of each task with its commit, for --resume and for the report of the searches."""

import dataclasses
import json
import pathlib
import threading

from linting.sources import git

from testrun.task import LOGS, Result, Task


@dataclasses.dataclass(frozen=True)
class Version:
    """The state of the sources."""

    commit: str  # empty without git
    tree: str  # git's hash of the files; empty if some are not committed

    @staticmethod
    def of(root: pathlib.Path) -> "Version":
        commit, tree = (git(root, "rev-parse", "HEAD", "HEAD^{tree}") or "\n\n").splitlines()
        return Version(commit, tree if git(root, "status", "--porcelain") == "" else "")

    def __str__(self) -> str:
        return self.commit[:8] + ("" if self.tree else " with uncommitted changes") if self.commit else "an unknown commit"


class Journal:
    """A task counts as the same if its command and environment are.

    An ordinary run resumes with the passes of any version, because a fix is the usual reason to resume. A strict one resumes only with
    results of its own tree, and with failures too: repeating a failed task would be a second try. It records nothing more once the
    sources have changed."""

    def __init__(self, name: str, version: Version, is_strict: bool = False, root: pathlib.Path | None = None) -> None:
        """ROOT: the sources that must stay at VERSION."""
        self.path = LOGS / name
        self.version = version
        self.is_strict = is_strict
        self.root = root
        self.latest = version  # differs once the sources have changed
        self.lock = threading.Lock()
        self.entries = json.loads(self.path.read_text(encoding="utf-8")) if self.path.exists() else {}

    @staticmethod
    def key(task: Task) -> str:
        # The port of the Cassandra node differs between runs.
        return json.dumps([task.name, task.command, {**task.env, "POSTHOUSE_TEST_CASSANDRA": ""}], sort_keys=True)

    def last(self, task: Task) -> tuple[Version, Result] | None:
        entry = self.entries.get(self.key(task))
        return entry and (Version(**entry["version"]), Result(**entry["result"]))

    def restore(self, task: Task) -> Version | None:
        """Gives TASK the result of an earlier run, if that counts. Returns the version that it ran on."""
        if not task.step or (last := self.last(task)) is None:
            return None
        version, result = last
        if version.tree != self.version.tree if self.is_strict else result.failures:
            return None
        task.result = result
        return version

    def record(self, task: Task) -> None:
        """Records the result of TASK, or removes the earlier one if it has not run. Builds and downloads always run again."""
        if self.root and task.seconds > 0 and (found := Version.of(self.root)).tree != self.version.tree:
            self.latest = found
        if not task.step or task.is_second:
            return
        with self.lock:
            self.entries.pop(self.key(task), None)
            if task.seconds > 0 and self.latest == self.version:
                self.entries[self.key(task)] = {"version": dataclasses.asdict(self.version), "result": dataclasses.asdict(task.result)}
            self.path.with_suffix(".new").write_text(json.dumps(self.entries), encoding="utf-8")
            self.path.with_suffix(".new").replace(self.path)

    def describe(self, tasks: list[Task]) -> list[str]:
        """Returns a line for each step of TASKS, with its last result and commit."""
        outcomes: dict[str, dict[str, None]] = {}
        for task in (task for task in tasks if task.step):
            outcome = "not run"
            if last := self.last(task):
                version, result = last
                outcome = f"{'failed' if result.failures else 'passed at the second try' if result.late else 'passed'} on {version}"
            outcomes.setdefault(task.step, {})[outcome] = None
        return [f"  {step:24} {'; '.join(texts)}" for step, texts in outcomes.items()]
