# SPDX-License-Identifier: Apache-2.0
"""Scheduling and second tries, with a real pytest on a small suite."""

import dataclasses
import json
import runpy
import shutil
import sys
import threading

import pytest
from testrun import commands, journal, report, results, retry, scheduler, suites
from testrun import task as task_module
from testrun.journal import Journal, Version
from testrun.task import ROOT, Result, Task

from support import progress
from support.cassandra import Node
from support.process import run as run_program
from support.process import until

# Every test of this suite fails at its first run and passes at its second.
SUITE = """
import pathlib
import pytest
import sample_model
from support.checkers import verdict

def is_repeated(name):
    marker = pathlib.Path(name)
    existed = marker.exists()
    marker.touch()
    return existed

def test_plain():
    assert is_repeated("plain")

class TestClass:
    def test_method(self):
        assert is_repeated("method")

def test_timeout_in_a_model():
    sample_model.wait(is_repeated("timeout"))

def test_model():
    sample_model.check(is_repeated("model"))

def test_verdict():
    with verdict():
        assert is_repeated("verdict")

def test_hidden_by_cleanup():
    if not is_repeated("cleanup"):
        try:
            sample_model.check(False)
        finally:
            raise OSError

@pytest.fixture
def checked_afterwards():
    yield
    sample_model.check(is_repeated("teardown"))

def test_teardown(checked_afterwards):
    assert is_repeated("call")
"""
MODEL = """
def check(is_right):
    assert is_right

def wait(is_ready):
    if not is_ready:
        raise TimeoutError
"""


@pytest.fixture(autouse=True)
def tree(tmp_path, monkeypatch):
    """Makes the runner work in an empty tree."""
    monkeypatch.setattr(scheduler, "ROOT", tmp_path)
    monkeypatch.setattr(task_module, "LOGS", tmp_path)
    monkeypatch.setattr(journal, "LOGS", tmp_path)
    monkeypatch.setattr(results, "BUILD", tmp_path / "build")
    return tmp_path


def run(*tasks):
    lanes = scheduler.Scheduler(list(tasks), 2)
    lanes.run()
    retry.run_again(list(tasks), lanes.execute)


def short(names):
    return {name.rpartition("::")[2] for name in names}


def test_an_interrupt_stops_the_command_of_a_download(tree):
    command = ["sh", "-c", "touch started; sleep 120"]
    lanes = scheduler.Scheduler([Task("sample:fetch", lambda: progress.run(command, 900, cwd=tree), [], results.read_build)], 1)
    thread = threading.Thread(target=lanes.run, daemon=True)
    thread.start()
    until((tree / "started").exists)
    lanes.stop()
    thread.join(60)
    assert not thread.is_alive()


def test_only_failures_outside_checkers_get_a_second_try(tree):
    (tree / "tests/sample").mkdir(parents=True)
    for name in ("conftest.py", "pytest.ini"):
        shutil.copy(ROOT / "tests" / name, tree / "tests")
    (tree / "tests/sample/test_sample.py").write_text(SUITE)
    (tree / "tests/sample/sample_model.py").write_text(MODEL)
    command = [sys.executable, "-m", "pytest", "-q", "--numprocesses=1", f"--junitxml={tree}/sample-release.xml", "tests/sample"]
    task = Task("sample:release", command, [], results.read_pytest, env={"PYTHONPATH": str(ROOT / "tests")})
    run(task)
    assert short(task.result.late) == {"test_plain", "test_method", "test_timeout_in_a_model"}, task.result.tail
    assert short(task.result.failures) == {"test_model", "test_verdict", "test_hidden_by_cleanup", "test_teardown"}
    assert task.result.passed == 3


@pytest.mark.parametrize(
    ("program", "function", "again"),
    [("queue_test", "keeps_order", ["queue_test"]), ("queue_test", "agrees_with_a_model", []), ("queue_property_test", "keeps_order", [])],
)
def test_a_model_test_in_c_gets_no_second_try(program, function, again):
    task = Task("unit:release", [], [], results.read_meson)
    results.meson_log(task).parent.mkdir(parents=True)
    record = {"name": f"posthouse:unit / {program}", "result": "FAIL", "stdout": f"[ RUN      ] {function}\n"}
    results.meson_log(task).write_text(json.dumps(record))
    result = results.read_meson(task, 1, "")
    assert (len(result.failures), result.again) == (1, again)


def test_a_test_that_qemu_cannot_run_is_listed_with_the_reason():
    task = Task("unit:arm64", [], [], results.read_meson)
    results.meson_log(task).parent.mkdir(parents=True)
    output = "[ RUN      ] filters\n[  REASON  ] qemu-user has no seccomp\n[  SKIPPED ] filters\n"
    results.meson_log(task).write_text(json.dumps({"name": "sandbox_test", "result": "OK", "stdout": output}))
    result = results.read_meson(task, 0, "")
    assert (result.passed, result.skips) == (0, ["arm64 sandbox_test: filters: qemu-user has no seccomp"])


def test_every_task_of_a_step_finds_what_it_needs(tree):
    for step in suites.select(suites.TIERS, []):
        tasks = commands.make_tasks([step], commands.Depth(), Node(tree))
        assert {need for task in tasks for need in task.needs} <= {task.name for task in tasks}, step.name


def test_a_checker_failure_in_the_second_try_is_kept():
    first = Result(failures=["a"], again=["a"])
    assert not retry.settle(first, Result(failures=["b"]))
    assert retry.settle(first, Result(failures=["b"], final=["b"]))
    assert first.failures == ["a", "b"]


def test_a_stalled_build_fails_only_the_tasks_that_need_it():
    build = Task("build", ["sleep", "600"], [], results.read_build, stall_s=1, is_build=True)
    dependent = Task("dependent", ["true"], ["build"], results.read_single)
    other = Task("other", ["true"], [], results.read_single)
    run(build, dependent, other)
    assert "killed: no output" in build.result.tail
    assert dependent.result.failures == ["dependent: not run, build failed"]
    assert other.result == Result(passed=1)


def test_a_command_that_cannot_start_fails():
    task = Task("missing", ["./missing"], [], results.read_single)
    run(task)
    assert task.result.failures == ["missing"]


def test_a_unit_test_that_hangs_is_killed_and_named(tree):
    (tree / "meson.build").write_text("""
project('sample')
sh = find_program('sh')
test('passes', sh, args: ['-c', 'echo "[ RUN      ] quick"; echo "[       OK ] quick"'], suite: 'unit')
test('hangs', sh, args: ['-c', 'echo "[ RUN      ] endless"; sleep 600'], suite: 'unit')
""")
    setup = Task("build:release", ["meson", "setup", "build/release"], [], results.read_build)
    unit = dataclasses.replace(commands.meson_task("unit:release", [setup.name], [], 1, {}), stall_s=300)
    scheduler.Scheduler([setup, unit], 1).run()
    assert unit.result.passed == 1 and unit.result.failures == ["release hangs: endless"], unit.result.tail
    assert "killed: no output" in unit.result.tail and unit.result.again == ["hangs"]


def run_sample(tree, source, *options):
    """Runs pytest with the real conftest.py on one file. Returns the result."""
    (tree / "tests/sample").mkdir(parents=True)
    for name in ("conftest.py", "pytest.ini"):
        shutil.copy(ROOT / "tests" / name, tree / "tests")
    (tree / "tests/sample/test_sample.py").write_text(source)
    command = [sys.executable, "-m", "pytest", "-q", *options, f"--junitxml={tree}/sample-release.xml", "tests/sample"]
    task = Task("sample:release", command, [], results.read_pytest, env={"PYTHONPATH": str(ROOT / "tests")})
    scheduler.Scheduler([task], 1).run()
    return task.result


def test_the_test_after_a_failure_gets_new_shared_fixtures(tree):
    result = run_sample(tree, """
import pytest

@pytest.fixture(scope="session")
def connections():
    return []

def test_that_leaks(connections):
    connections.append("open")
    assert False

def test_next(connections):
    assert connections == []
    connections.append("kept")

def test_after_a_success(connections):
    assert connections == ["kept"]
""")
    assert (short(result.failures), result.passed) == ({"test_that_leaks"}, 2), result.tail


def test_only_a_marked_test_may_start_a_peer(tree):
    result = run_sample(tree, """
import subprocess
import pytest
from support import peers

peers.SECTION = "test"  # stands for a section that is installed
peers.STRICT_SUITES = ["sample"]

def test_unmarked():
    subprocess.run(["setpriv", "git", "--version"])

@pytest.mark.peer
def test_marked():
    subprocess.run(["git", "--version"], check=True)
""")
    assert (short(result.failures), result.passed) == ({"test_unmarked"}, 1), result.tail


def test_the_tiers_hold_every_suite_once():
    steps = [step.name for tier in suites.TIERS for step in suites.select([tier], [])]
    assert sorted(steps) == sorted({step.name for step in suites.select(suites.TIERS, [])})
    folders = {path.parent.name for path in (ROOT / "tests").glob("*/test_*.py")}
    assert folders <= set(suites.SUITES)
    assert not [step.name for step in suites.select(["test"], []) if step.packages]
    assert [step.name for step in suites.select(["test"], ["fuzz", "wire:tsan"])] == ["wire:tsan", "fuzz:fuzz"]


OLD, NEW = Version("1" * 40, "a" * 40), Version("2" * 40, "b" * 40)


def samples(**env):
    return [Task(name, [name], [], results.read_single, env=env, step=f"{name}:release") for name in ("true", "false")]


def test_a_resumed_run_repeats_only_what_did_not_pass():
    scheduler.Scheduler(samples(), 1, Journal("results.json", OLD).record).run()
    again = samples()
    assert [Journal("results.json", NEW).restore(task) for task in again] == [OLD, None]
    assert again[0].result.passed == 1
    assert not Journal("results.json", NEW).restore(samples(POSTHOUSE_TEST_LONG="1")[0])


def test_a_resumed_run_repeats_a_download():
    download = Task("cassandra:fetch", lambda: None, [], samples()[0].read)
    assert Journal("results.json", NEW).restore(download) is None


def test_the_release_tier_resumes_only_on_its_tree_and_keeps_its_failures():
    scheduler.Scheduler(samples(), 1, Journal("release.json", OLD, is_strict=True).record).run()
    assert [Journal("release.json", NEW, is_strict=True).restore(task) for task in samples()] == [None, None]
    again = samples()
    assert [Journal("release.json", OLD, is_strict=True).restore(task) for task in again] == [OLD, OLD]
    assert report.summarize_release(again[:1], OLD, OLD) == 0
    assert report.summarize_release(again, OLD, OLD) == 1


def test_the_release_tier_records_nothing_after_the_sources_have_changed(tree):
    changed = Journal("release.json", OLD, True, tree)
    scheduler.Scheduler(samples(), 1, changed.record).run()
    assert changed.latest != OLD
    assert Journal("release.json", OLD, True).restore(samples()[0]) is None


def test_a_task_that_starts_again_loses_its_earlier_result():
    scheduler.Scheduler(samples(), 1, Journal("release.json", OLD).record).run()
    Journal("release.json", OLD).record(samples()[0])
    assert Journal("release.json", OLD, is_strict=True).restore(samples()[0]) is None


def test_a_second_try_a_skip_or_a_changed_tree_fails_only_the_release_tier(capsys):
    task = samples()[0]
    task.result = Result(passed=1)
    assert report.summarize_release([task], OLD, NEW) == 1
    task.result.skips = ["test_absent"]
    assert report.summarize_release([task], OLD, OLD) == 1
    task.result = Result(passed=1, late=["test_flaky"])
    assert report.summarize([task]) == 0
    assert report.summarize_release([task], OLD, OLD) == 1
    printed = capsys.readouterr().out
    assert "the sources changed" in printed and "test_flaky: passed only at the second try" in printed
    assert "The release tier passed" not in printed


def test_a_search_is_reported_with_its_last_commit():
    scheduler.Scheduler(samples(), 1, Journal("results.json", OLD).record).run()
    never = Task("fuzz:one", ["true"], [], results.read_single, step="fuzz:fuzz")
    lines = [line.split(None, 1) for line in Journal("results.json", NEW).describe([*samples(), never])]
    assert lines == [["true:release", "passed on 11111111"], ["false:release", "failed on 11111111"], ["fuzz:fuzz", "not run"]]


def test_the_real_searches_are_reported_without_the_release_tier(tree, capsys):
    runpy.run_path(ROOT / "tools/run-tests")["report_searches"](Journal("results.json", NEW), Node(tree))
    outcomes = dict(line.split(None, 1) for line in capsys.readouterr().out.splitlines() if line.startswith("  "))
    assert outcomes["fuzz:fuzz"] == "not run" and "lint:sources" not in outcomes


def test_only_committed_sources_have_a_tree(tree):
    assert str(Version.of(tree)) == "an unknown commit" and not Version.of(tree).tree
    git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false"]
    run_program(*git, "init", cwd=tree)
    run_program(*git, "commit", "--allow-empty", "--message", "first", cwd=tree)
    clean = Version.of(tree)
    (tree / "new").touch()
    assert clean.tree and Version.of(tree) == Version(clean.commit, "")
    assert str(Version.of(tree)) == f"{clean.commit[:8]} with uncommitted changes"


def test_an_overrun_of_the_budget_warns_and_does_not_fail(capsys):
    task = Task("cli:release", [], [], results.read_single, step="cli:release", cpu_seconds=1e6)
    task.result = Result(passed=1, durations={"test_slow": 9.0})
    report.report_costs([task], {"cli:release": 400}, True)
    assert report.summarize([task]) == 0
    printed = capsys.readouterr().out
    assert "over budget" in printed and "9.0 s  test_slow" in printed


def test_a_silent_build_shows_its_progress(capsys, monkeypatch):
    monkeypatch.setattr(scheduler, "PROGRESS_SECONDS", 0.05)
    shown = f"{task_module.LOGS}/shown"
    report_progress = report.report_progress

    def report_and_release(seconds, active, waiting):
        is_begun = any("7/9" in report.progress_of(task) for task in active)
        report_progress(seconds, active, waiting)
        if is_begun:
            open(shown, "w").close()

    monkeypatch.setattr(scheduler, "report_progress", report_and_release)
    run(Task("build", ["sh", "-c", f"echo '[7/9] Compiling'; until [ -e {shown} ]; do sleep 0.05; done"], [], results.read_build))
    assert "build 7/9" in capsys.readouterr().out
