# SPDX-License-Identifier: Apache-2.0
"""What a CI run takes for a commit: the budgets, the turns, changed files, and the cases that pytest then selects."""

import dataclasses
import shutil
import sys

import pytest
from testrun import commands, results, rotation, scheduler, suites
from testrun import task as task_module
from testrun.rotation import Rotation
from testrun.task import ROOT, Task

from support.process import run
from support.selection import Selection

TURNS = range(suites.TURNS)
ROTATING = [step for step in suites.STEPS if step.rotates]
SAMPLE = """
import pytest

KINDS = ["lwt-free own", "lwt-free shared", "deferred own"]

def test_plain(): pass

@pytest.mark.parametrize("kind", KINDS)
def test_all(kind): pass

@pytest.mark.founding
@pytest.mark.parametrize("kind", KINDS[:2])
def test_founding(kind): pass

@pytest.mark.parametrize(("kind", "size"), [("lwt own", 1), ("lwt shared", 2)])
def test_different(kind, size): pass

@pytest.mark.parametrize("kind", [pytest.param("lwt own", marks=pytest.mark.long), "lwt shared"])
def test_long(kind): pass
"""


@pytest.fixture(autouse=True)
def without_overrides(monkeypatch):
    for name in ("POSTHOUSE_CI_TURN", "POSTHOUSE_CI_BASE", "POSTHOUSE_TEST_LONG"):
        monkeypatch.delenv(name, raising=False)


def plan(turn, *changed):
    return {share.step.name: share for share in rotation.plan(ROOT, Rotation(turn, "base", frozenset(changed)))}


def total_s(shares):
    return sum(share.budget_s for share in shares.values())


def commit(tree, path, hour):
    (tree / path).write_text("")
    git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false"]
    run(*git, "add", "--all", cwd=tree)
    run(*git, "commit", "--message", path, cwd=tree, env={"GIT_COMMITTER_DATE": f"2020-01-01T{hour:02}:00:00Z"})
    return run("git", "rev-parse", "HEAD", cwd=tree).stdout.decode().strip()


@pytest.mark.parametrize("turn", TURNS)
def test_the_budgets_of_a_turn_are_within_the_limit(turn):
    assert total_s(plan(turn)) <= suites.LIMIT_S == 5400


def test_a_larger_sum_in_any_turn_is_an_error(monkeypatch):
    excess_s = suites.LIMIT_S - total_s(plan(1)) + 1
    monkeypatch.setattr(suites, "STEPS", [*suites.STEPS, suites.Step("cli:more", "ci", excess_s, slot=1)])
    with pytest.raises(ValueError, match="turn 1 add up to 5401"):
        plan(0)


def test_the_turns_together_run_every_file_on_both_kinds_of_keyspace():
    for step in ROTATING:
        taken = {(name, Rotation(turn, None).keyspaces) for turn in TURNS for name in plan(turn)[step.name].scheduled}
        files = {path.name for path in (ROOT / "tests" / step.suite).glob("test_*.py")}
        assert {name for name, _ in taken} == files, step.name
        assert step.name not in suites.KEYSPACE_STEPS or len(taken) == 2 * len(files)


def test_the_founding_tests_do_not_rotate():
    assert not [step.name for step in ROTATING if step.part == "founding"]


def test_only_ci_leaves_out_steps():
    def listed(*options):
        lines = run(ROOT / "tools/run-tests", "--list", *options, env={"POSTHOUSE_CI_TURN": "0", "POSTHOUSE_CI_BASE": ""}).stdout
        return {line.split()[0] for line in lines.decode().splitlines() if line.endswith("s of CPU")}

    for tier in suites.CI_TIERS:
        everything = listed("--tier", tier)
        assert everything == {step.name for step in suites.select([tier], [])}
        assert listed("--tier", tier, "--ci") | listed("--tier", tier, "--left-out") == everything


def test_a_change_runs_its_test_file_or_its_suite_out_of_turn():
    turn = next(turn for turn in TURNS if not plan(turn)["james:release"].is_run)
    assert not plan(turn, "tests/james/README.md", "tests/james/test_deleted.py")["james:release"].is_run
    assert plan(turn, "tests/james/test_pop3.py")["james:release"].added == {"test_pop3.py"}
    assert plan(turn, "tests/james/conftest.py")["james:release"].left_out == []


@pytest.mark.parametrize("turn", TURNS)
def test_a_change_of_everything_stays_within_its_limit_and_says_what_it_leaves_out(turn):
    shares = plan(turn, *(str(path.relative_to(ROOT)) for path in ROOT.glob("tests/*/*.py")))
    assert total_s(plan(turn)) < total_s(shares) <= suites.LIMIT_WITH_CHANGES_S
    lines = rotation.describe(Rotation(turn, "base"), list(shares.values()))
    for name, share in shares.items():
        assert any(line.startswith(f"  {name}: warning") for line in lines) == bool(share.left_out)


def test_the_change_is_the_last_three_hours_of_commits(tmp_path, monkeypatch):
    run("git", "init", cwd=tmp_path)
    first = commit(tmp_path, "first", 1)
    assert rotation.find(tmp_path).base is None
    second, _, head = (commit(tmp_path, path, hour) for path, hour in (("second", 6), ("third", 8), ("fourth", 10)))
    (tmp_path / "untracked").write_text("")
    assert rotation.find(tmp_path) == Rotation(int(head, 16) % suites.TURNS, second, frozenset({"third", "fourth", "untracked"}))
    monkeypatch.setenv("POSTHOUSE_CI_BASE", "HEAD~3")
    monkeypatch.setenv("POSTHOUSE_CI_TURN", "2")
    assert rotation.find(tmp_path) == Rotation(2, first, frozenset({"second", "third", "fourth", "untracked"}))


def test_without_git_there_is_a_turn_and_no_change(tmp_path):
    found = rotation.find(tmp_path)
    assert found.turn in TURNS and (found.base, found.changed) == (None, frozenset())


@pytest.mark.parametrize("name", ["POSTHOUSE_CI_TURN", "POSTHOUSE_CI_BASE"])
def test_a_wrong_override_is_named(name, monkeypatch):
    monkeypatch.setenv(name, "nonsense")
    with pytest.raises(ValueError, match=f"{name} is nonsense"):
        rotation.find(ROOT)


def test_the_turns_together_run_both_halves_of_the_contract_suites_on_both_kinds_of_keyspace():
    taken = set()
    for turn in TURNS:
        tasks = [Task("unit:release", [], [], None)]
        commands.narrow_for_ci(tasks, Rotation(turn, None), [], False)
        taken.add((tasks[0].command[-1], tasks[0].env["POSTHOUSE_TEST_KEYSPACES"]))
    assert taken == {(half, kind) for half in ("half0", "half1") for kind in ("own", "shared")}


def test_ci_runs_each_wire_test_on_one_build():
    tasks = commands.make_tasks(suites.select(suites.CI_TIERS, ["wire"]), commands.Depth(), None)
    commands.narrow_for_ci(tasks, Rotation(0, None), list(plan(0).values()), False)
    marks = {task.name: task.command[task.command.index("tests/wire") + 2] for task in tasks if task.step}
    assert marks == {"wire:release": "not thorough and not asan", "wire:asan": "asan"}


@pytest.fixture
def run_selection(tmp_path, monkeypatch):
    """Returns a function that runs pytest with the real conftest.py on two sample files."""
    monkeypatch.setattr(scheduler, "ROOT", tmp_path)
    monkeypatch.setattr(task_module, "LOGS", tmp_path)
    (tmp_path / "tests/sample").mkdir(parents=True)
    for name in ("conftest.py", "pytest.ini"):
        shutil.copy(ROOT / "tests" / name, tmp_path / "tests")
    for name in ("test_a.py", "test_b.py"):
        (tmp_path / "tests/sample" / name).write_text(SAMPLE)

    def execute(selection, may_be_empty=False):
        command = [sys.executable, "-m", "pytest", "-q", f"--junitxml={tmp_path}/sample-release.xml", "tests/sample"]
        environment = {"PYTHONPATH": str(ROOT / "tests"), **selection.environment()}
        task = Task("sample:release", command, [], results.read_pytest, env=environment, may_be_empty=may_be_empty)
        scheduler.Scheduler([task], 1).run()
        return task.result

    return execute


def test_a_selection_and_its_inverse_divide_the_cases(run_selection):
    def cases(selection):
        return {name.partition("sample.")[2] for name in run_selection(selection).durations}

    everything = cases(Selection(["test_a.py", "test_b.py"], "own", ["test_a.py", "test_b.py"]))
    selection = Selection(["test_a.py"], "own", [])
    taken = cases(selection)
    assert len(everything) == 18
    assert taken == {name for name in everything if name.startswith("test_a::")} - {"test_a::test_all[lwt-free shared]"}
    assert cases(dataclasses.replace(selection, is_inverted=True)) == everything - taken


def test_only_a_run_out_of_turn_may_select_no_test(run_selection):
    assert run_selection(Selection([], "own", []), may_be_empty=True).failures == []
    assert run_selection(Selection([], "own", [])).failures
