# SPDX-License-Identifier: Apache-2.0
"""The list of exempt files, the cache, and the real linters on files with a known fault."""

import shutil

import pytest
from linting import cache, exempt, released, sources
from linting.linters import Linters
from support.process import run
from testrun.task import ROOT

ENTRIES = {"a.c": "a.c", "b.c": "b.c"}
CHECKSUM = exempt.checksum(ENTRIES)


def write(tree, files):
    for path, text in files.items():
        (tree / path).parent.mkdir(parents=True, exist_ok=True)
        (tree / path).write_text(text)


def git(tree, *arguments):
    run("git", "-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false", *arguments, cwd=tree)


def commit(tree):
    git(tree, "add", "--all")
    git(tree, "commit", "--message", "Change")


@pytest.fixture
def tree(tmp_path):
    root = tmp_path / "tree"
    write(root, {"a.c": "int a;\n", "b.c": "int b;\n", "src/base/banned.h": "", exempt.LIST: "# Comment\na.c\nb.c\n"})
    for rules in (".clang-tidy", "ruff.toml", "mypy.ini"):
        shutil.copy(ROOT / rules, root)
    return root


def lint(tree, *files):
    """Returns each job's findings by linter; None for a cached result."""
    results = cache.Cache(tree, tree.parent / "cache")
    return {job.name.split()[0]: results.run(job) for job in Linters(tree, sources.find(tree)).jobs(list(files))}


def test_scripts_are_found_without_git(tree):
    write(tree, {"tools/one": "#!/usr/bin/env bash\n", "tools/two": "#!/usr/bin/python3\n", "build/made.c": "", "notes": "sh\n"})
    assert sources.find(tree) == {"a.c": "c", "b.c": "c", "src/base/banned.h": "c", "tools/one": "shell", "tools/two": "python"}


def test_no_entry_can_be_added_even_without_git(tree):
    assert exempt.problems(tree, CHECKSUM) == []
    write(tree, {"c.c": ""})
    exempt.write(tree, {"a.c": "a.c", "c.c": "c.c"})
    (problem,) = exempt.problems(tree, CHECKSUM)
    assert "the first column has changed" in problem


def test_the_list_follows_moves_and_a_removed_entry_cannot_return(tree):
    git(tree, "init")
    commit(tree)
    git(tree, "mv", "a.c", "first.c")
    commit(tree)
    git(tree, "mv", "first.c", "second.c")
    git(tree, "rm", "b.c")
    assert len(exempt.problems(tree, CHECKSUM)) == 2
    exempt.update(tree)
    assert (tree / exempt.LIST).read_text() == "# Comment\na.c -> second.c\nb.c -> removed\n"
    assert exempt.problems(tree, CHECKSUM) == []
    commit(tree)
    write(tree, {"new.c": ""})
    exempt.write(tree, {"a.c": "second.c", "b.c": "new.c"})
    (problem,) = exempt.problems(tree, CHECKSUM)
    assert "b.c was removed" in problem


def test_a_result_is_cached_until_an_indirect_include_changes(tree):
    write(tree, {"src/x.c": '#include "base/y.h"\nint share(int n) { return n / parts(); }\n', "src/base/y.h": '#include "z.h"\n'})
    write(tree, {"src/base/z.h": "static inline int parts(void) { return 2; }\n"})
    assert lint(tree, "src/x.c") == {"clang-tidy": ""}
    assert lint(tree, "src/x.c") == {"clang-tidy": None}
    write(tree, {"src/base/z.h": "static inline int parts(void) { return 0; }\n"})
    for _ in range(2):  # findings are not cached
        assert "core.DivideZero" in lint(tree, "src/x.c")["clang-tidy"]


def test_only_files_that_the_release_linted_under_the_same_rules_are_left_out(tree):
    def linted():
        return released.linted(tree, sources.find(tree), "release")

    write(tree, {"same.c": "", "edited.c": "", "moved.c": "int moved;\n", "same.rs": "", "other.rs": "", "same.py": ""})
    assert linted() == set()
    git(tree, "init")
    commit(tree)
    assert linted() == set()
    git(tree, "tag", "release")
    write(tree, {"edited.c": "int edited;\n", "new.c": ""})
    git(tree, "mv", "moved.c", "elsewhere.c")
    exempt.write(tree, {"a.c": "removed", "b.c": "b.c"})
    assert linted() == {"same.c", "src/base/banned.h", "same.rs", "other.rs"}
    write(tree, {"other.rs": "pub fn other() {}\n"})
    assert linted() == {"same.c", "src/base/banned.h"}
    write(tree, {".clang-tidy": "Checks: '*'\n"})
    assert linted() == set()


def test_shellcheck_reports_a_fault(tree):
    write(tree, {"tools/script": "#!/bin/sh\nls $1\n"})
    assert "SC2086" in lint(tree, "tools/script")["shellcheck"]


def test_ruff_checks_all_python_and_mypy_all_except_tests(tree):
    write(tree, dict.fromkeys(["tests/test_x.py", "tools/x.py"], "import os\n\n\ndef untyped(x):\n    return x\n"))
    found = lint(tree, "tests/test_x.py", "tools/x.py")
    assert found["ruff"].count("F401") == 2
    assert "tools/x.py:4" in found["mypy"] and "test_x.py" not in found["mypy"]


def test_clippy_reports_only_the_chosen_files(tree, monkeypatch):
    monkeypatch.setattr(cache, "DIRECTORY", tree.parent)
    write(tree, {
        "crate/Cargo.toml": '[package]\nname = "sample"\nversion = "0.1.0"\nedition = "2021"\n',
        "crate/Cargo.lock": 'version = 4\n\n[[package]]\nname = "sample"\nversion = "0.1.0"\n',
        "crate/src/lib.rs": "pub mod new;\npub fn old(n: i32) -> bool { n == n }\n",
        "crate/src/new.rs": "pub fn new() -> i32 { return 1; }\n",
    })  # fmt: skip
    found = lint(tree, "crate/src/new.rs")["clippy"]
    assert "needless_return" in found and "eq_op" not in found
