# SPDX-License-Identifier: Apache-2.0
"""Records the tasks that passed, so that --resume can continue a run that failed or was interrupted."""

import dataclasses
import json
import threading

from testrun.task import LOGS, Result, Task


class Journal:
    """A task counts as the same if its command and environment are. The sources may have changed: fixing them is the reason to resume."""

    def __init__(self, name: str = "passed.json") -> None:
        self.path = LOGS / name
        self.lock = threading.Lock()
        self.passed = json.loads(self.path.read_text(encoding="utf-8")) if self.path.exists() else {}

    @staticmethod
    def key(task: Task) -> str:
        # The port of the Cassandra node differs between runs.
        return json.dumps([task.name, task.command, {**task.env, "POSTHOUSE_TEST_CASSANDRA": ""}], sort_keys=True)

    def restore(self, task: Task) -> bool:
        """Gives TASK the result of an earlier run, if it passed there."""
        if not task.step or (result := self.passed.get(self.key(task))) is None:
            return False
        task.result = Result(**result)
        return True

    def record(self, task: Task) -> None:
        """Records whether TASK, which is about to run or has ended, has passed. Builds and downloads always run again."""
        if not task.step or task.is_second:
            return
        with self.lock:
            self.passed.pop(self.key(task), None)
            if task.result.passed and not task.result.failures:
                self.passed[self.key(task)] = dataclasses.asdict(task.result)
            self.path.with_suffix(".new").write_text(json.dumps(self.passed), encoding="utf-8")
            self.path.with_suffix(".new").replace(self.path)
