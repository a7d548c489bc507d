# SPDX-License-Identifier: Apache-2.0
"""Finds the C and Rust files that had already passed the linters in a baseline commit. The other linters take only seconds."""

import pathlib

from linting import exempt
from linting.sources import git

RELEASE = "ad687b58"  # the baseline. Move it only to a commit on which `make lint` has passed.
RULES = {".clang-tidy", "tools/linting/linters.py"}


def linted(root: pathlib.Path, languages: dict[str, str], release: str = RELEASE) -> set[str]:
    """Returns the files that are the same as in RELEASE and were not exempt there. Returns none if git lacks it or the rules differ.

    A change of an included file does not count, because most sources include the headers of base."""
    listed = git(root, "ls-tree", "-r", "-z", "--name-only", release)
    differences = git(root, "diff", "-z", "--name-only", "--no-renames", release, "--")
    exempt_list = git(root, "show", f"{release}:{exempt.LIST}")
    if listed is None or differences is None or exempt_list is None:
        return set()
    changed = set(differences.split("\0"))
    if changed & RULES:
        return set()
    same = set(listed.split("\0")) - changed - set(exempt.parse(exempt_list).values())
    # Clippy checks a whole crate in one run.
    is_crate_changed = any(path.endswith((".rs", "Cargo.toml", "Cargo.lock")) for path in changed)
    return {path for path in same if languages.get(path) == "c" or (languages.get(path) == "rust" and not is_crate_changed)}
