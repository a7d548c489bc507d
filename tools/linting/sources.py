# SPDX-License-Identifier: Apache-2.0
"""Finds the source files of a tree and their languages. Paths are relative to the root of the tree."""

import os
import pathlib
import re
import subprocess

SUFFIXES = {".c": "c", ".h": "c", ".py": "python", ".rs": "rust", ".sh": "shell", ".bash": "shell"}
INTERPRETERS = {"python": re.compile(rb"#!.*\bpython"), "shell": re.compile(rb"#!.*\b(ba|da)?sh\b")}
GENERATED = re.compile(r"build(-.*)?|demo-data|\.git|\.cache")  # top-level folders


def git(root: pathlib.Path, *arguments: str) -> str | None:
    """Returns the output of a git command, or None if ROOT is not a usable repository."""
    if not (root / ".git").exists():
        return None
    try:
        return subprocess.run(["git", *arguments], cwd=root, capture_output=True, text=True, check=True).stdout
    except (OSError, subprocess.CalledProcessError):
        return None


def all_files(root: pathlib.Path) -> list[str]:
    listed = git(root, "ls-files", "-z", "--cached", "--others", "--exclude-standard")
    if listed is not None:
        return listed.split("\0")
    found = []
    for directory, folders, names in os.walk(root):
        if directory == str(root):
            folders[:] = [name for name in folders if not GENERATED.fullmatch(name)]
        found += [os.path.relpath(os.path.join(directory, name), root) for name in names]
    return found


def language(path: pathlib.Path) -> str | None:
    if not path.is_file():
        return None
    if path.suffix in SUFFIXES:
        return SUFFIXES[path.suffix]
    with path.open("rb") as file:
        first_line = file.readline(200)
    return next((name for name, pattern in INTERPRETERS.items() if pattern.match(first_line)), None)


def find(root: pathlib.Path) -> dict[str, str]:
    """Returns the language of each source file."""
    return {path: found for path in sorted(all_files(root)) if (found := language(root / path))}
