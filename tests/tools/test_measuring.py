# SPDX-License-Identifier: Apache-2.0
"""The parts of tools/coverage and tools/mutate."""

import fnmatch
import subprocess

import pytest
from measuring import counts, mutants, trials
from measuring.areas import AREAS

SOURCE = b"""#include <stdio.h>
int main(int count, char **words)
{
    int result = 0;
    if (result == 0 && count > 1) { puts(words[1]); }
    return 0;
}
"""


def condition(text, true_count=0, false_count=0):
    column = SOURCE.splitlines()[4].index(text) + 1
    return [5, column, 5, column + len(text), true_count, false_count, 0, 0, 4]


def test_every_pattern_of_an_area_names_a_source():
    sources = [str(path.relative_to(counts.ROOT / "src")) for path in (counts.ROOT / "src").rglob("*.c")]
    assert [pattern for patterns in AREAS.values() for pattern in patterns if not fnmatch.filter(sources, pattern)] == []


def test_the_copies_of_a_condition_are_joined():
    [found] = counts.read_conditions("a.h", SOURCE, [condition(b"count > 1", true_count=2), condition(b"count > 1", false_count=1)])
    assert (found.line, found.text, found.was_true, found.was_false, found.is_error_check) == (5, "count > 1", True, True, False)


@pytest.mark.parametrize(("change", "reached", "output"), [("negated", 1, b""), ("true", 0, b"hello\n"), ("false", 1, b"")])
def test_a_change_is_recorded_when_off_and_applied_when_on(tmp_path, change, reached, output):
    first, second = counts.read_conditions("a.c", SOURCE, [condition(b"result == 0"), condition(b"count > 1")])
    (tmp_path / "a.c").write_bytes(mutants.apply(SOURCE, [mutants.Mutant(0, "true", first), mutants.Mutant(1, change, second)]))
    subprocess.run(["gcc", "-I", counts.ROOT / "src", "a.c"], cwd=tmp_path, check=True)
    (tmp_path / "marks").write_bytes(bytes(mutants.MUTANTS_MAX))

    def run(**env):
        return subprocess.run(["./a.out", "hello"], cwd=tmp_path, env=env, check=True, capture_output=True).stdout

    assert run(POSTHOUSE_REACHED="marks") == b"hello\n" and list((tmp_path / "marks").read_bytes()[:2]) == [0, reached]
    assert run(POSTHOUSE_MUTANT="1") == output


def test_each_file_gets_a_turn_before_any_gets_a_second():
    seconds = {"a::one": 1, "a::two": 2, "a::three": 3, "b::one": 5}
    chosen = trials.choose([{"test": name, "seconds": value} for name, value in seconds.items()], 7)
    assert [test["test"] for test in chosen] == ["a::one", "b::one", "a::two"]


def test_an_unknown_area_is_refused():
    ran = subprocess.run([counts.ROOT / "tools/coverage", "--uncovered", "remvoal"], capture_output=True, text=True, check=False)
    assert ran.returncode == 2 and "remvoal is no file or folder" in ran.stderr


@pytest.mark.parametrize(("subject", "error"), [("base/no_such_test", "is no program"), ("tests/test_none.py", "could not run")])
def test_a_test_that_cannot_run_is_an_error(monkeypatch, tmp_path, subject, error):
    monkeypatch.setattr(trials, "TREE", tmp_path)
    monkeypatch.setattr(trials, "programs", lambda: {"base/buf_test": {}})
    monkeypatch.setattr(trials.reach, "RECORDS", tmp_path)
    with pytest.raises(ValueError, match=error):
        trials.record_reach(subject, 1)
