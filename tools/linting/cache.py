# SPDX-License-Identifier: Apache-2.0
"""Remembers clean lint results by the content of their inputs. All trees of a user share the cache."""

import dataclasses
import hashlib
import os
import pathlib
import time
from collections.abc import Callable

DIRECTORY = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "posthouse" / "lint"
RETENTION_SECONDS = 30 * 86400


@dataclasses.dataclass
class Job:
    """One run of a linter."""

    name: str
    settings: list[str]  # the linter's version and arguments
    inputs: list[str]  # the files that the result depends on, the rules included
    run: Callable[[], str]  # returns the findings; empty if there are none


class Cache:
    def __init__(self, root: pathlib.Path, directory: pathlib.Path = DIRECTORY / "clean") -> None:
        self.root = root
        self.directory = directory
        directory.mkdir(parents=True, exist_ok=True)

    def entry(self, job: Job) -> pathlib.Path:
        contents = [(path, hashlib.sha256((self.root / path).read_bytes()).hexdigest()) for path in sorted(job.inputs)]
        return self.directory / hashlib.sha256(repr((job.name, job.settings, contents)).encode()).hexdigest()

    def run(self, job: Job) -> str | None:
        """Returns the findings of JOB, or None if a clean result was cached."""
        entry = self.entry(job)
        if entry.exists():
            entry.touch()
            return None
        findings = job.run()
        # A file may have been edited during the run.
        if not findings and entry == self.entry(job):
            entry.touch()
        return findings

    def expire(self) -> None:
        for entry in self.directory.iterdir():
            if entry.stat().st_mtime < time.time() - RETENTION_SECONDS:
                entry.unlink(missing_ok=True)
