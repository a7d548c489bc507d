# SPDX-License-Identifier: Apache-2.0
"""Finds the Python files under tests/ that use a changed file, directly or through other modules."""

import collections
import functools
import pathlib
import re

IMPORT = re.compile(r"^\s*(?:from ([\w.]+) import (\([^)]*\)|.*)|import ([\w., ]+))", re.M)
READS_MANUAL = "tests/cli/test_manual.py"  # it names no page


@functools.cache
def read(root: pathlib.Path) -> tuple[dict[str, str], dict[str, set[str]]]:
    """Returns the text of each file, and the files that import it. A bare name is a module of the same folder, or else of any other."""
    texts = {str(path.relative_to(root)): path.read_text(encoding="utf-8") for path in root.glob("tests/**/*.py")}
    by_name = collections.defaultdict(list)
    for path in texts:
        by_name[pathlib.PurePath(path).stem].append(path)
    importers = collections.defaultdict(set)
    for path, text in texts.items():
        for package, members, plain in IMPORT.findall(text):
            names = [f"support.{name}" for name in re.findall(r"\w+", members)] if package == "support" else [package]
            for name in names + re.findall(r"[\w.]+", plain):
                own = f"{path.rpartition('/')[0]}/{name}.py"
                others = [one for one in by_name.get(name, []) if not one.startswith("tests/support/")]
                for module in [f"tests/{name.replace('.', '/')}.py"] if "." in name else [own] if own in texts else others:
                    importers[module].add(path)
    return texts, importers


def name_of(path: str) -> str | None:
    """Returns how a test that runs or reads PATH names it."""
    parts = path.split("/")
    if parts[0] == "docs" or path.endswith(".md"):
        return "/".join(parts[-2:])
    if parts[:2] == ["tests", "support"]:
        return parts[2] if len(parts) == 3 else f'"{parts[2]}"'
    return parts[-1] if parts[0] == "packaging" or path.endswith("-pom.xml") else None


def find(root: pathlib.Path, changed: frozenset[str]) -> set[str]:
    """Returns CHANGED, the files that name one of those, and the files that import any of them."""
    texts, importers = read(root)
    names = set(filter(None, map(name_of, changed)))
    waiting = [*changed, *(path for path, text in texts.items() if any(name in text for name in names))]
    waiting += [READS_MANUAL] if any(path.startswith("docs/") for path in changed) else []
    found = set()
    while waiting:
        if (path := waiting.pop()) not in found:
            found.add(path)
            waiting += importers.get(path, ())
    return found
