# SPDX-License-Identifier: Apache-2.0
"""What CI and `make check` run for a change: the budgets, the affected steps, the rotation, and the commands that result."""

import shutil
import sys

import pytest
from testrun import commands, results, scheduler, selection, suites
from testrun import task as task_module
from testrun.selection import Change, Share
from testrun.suites import Step
from testrun.task import ROOT, Task

from support.cassandra import Node
from support.process import run

TURNS = range(selection.TURNS)
SOURCES = [name for path in (ROOT / "src").rglob("*.c") if not selection.UNIT_TEST.match(name := str(path.relative_to(ROOT)))]


@pytest.fixture(autouse=True)
def without_overrides(monkeypatch):
    for name in ("POSTHOUSE_CI_TURN", "POSTHOUSE_CI_BASE", "POSTHOUSE_TEST_LONG"):
        monkeypatch.delenv(name, raising=False)


def plan(turn, *changed, is_check=False):
    return {share.step.name: share for share in selection.plan(ROOT, Change(turn, "base", frozenset(changed)), is_check)}


def total_s(shares):
    return sum(share.budget_s for share in shares.values())


def commit(tree, path, hour):
    (tree / path).write_text("")
    git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false"]
    run(*git, "add", "--all", cwd=tree)
    run(*git, "commit", "--message", path, cwd=tree, env={"GIT_COMMITTER_DATE": f"2020-01-01T{hour:02}:00:00Z"})
    return run("git", "rev-parse", "HEAD", cwd=tree).stdout.decode().strip()


def test_the_tiers_are_within_their_limits():
    assert suites.total_s(["test"]) <= 2000
    assert suites.total_s(suites.RELEASE_TIERS) <= 12000


@pytest.mark.parametrize(("tier", "named"), [("test", "`make test`"), ("release", "`make test-release`")])
def test_a_sum_above_a_limit_is_an_error(monkeypatch, tier, named):
    monkeypatch.setattr(suites, "STEPS", [*suites.STEPS, Step("cli:more", tier, 12000)])
    with pytest.raises(ValueError, match=f"the budgets of {named} add up"):
        plan(0)


def test_the_release_tier_has_every_suite_and_both_sanitizers():
    steps = suites.select(suites.RELEASE_TIERS, [])
    assert {path.parent.name for path in (ROOT / "tests").glob("*/test_*.py")} <= {step.suite for step in steps}
    assert {"asan", "tsan"} <= {step.build for step in steps}


def test_every_covered_path_exists():
    for step in suites.STEPS:
        assert step.covers or step.suite == "build", step.name
        assert [one for one in step.covers if not (ROOT / "src" / one).exists() and not (ROOT / one).exists()] == [], step.name


def test_a_suite_that_runs_the_server_covers_every_source():
    steps = [step for step in suites.STEPS if step.is_in_check and step.suite not in ("unit", "contract", "simulated", "lint", "checks")]
    assert [path for path in SOURCES if not any(step.is_covering(path) for step in steps)] == []


def test_a_path_is_covered_by_its_folder_only():
    step = Step("directory:release", "release", 1)
    assert step.is_covering("src/directory/a.c") and step.is_covering("src/account/directory/a.c")
    assert not step.is_covering("src/account/directory.c") and not step.is_covering("src/directory2/a.c")


@pytest.mark.parametrize("turn", TURNS)
@pytest.mark.parametrize(
    ("path", "name"),
    [
        ("src/outbound/route/router.c", "outbound:release"),
        ("src/migrate/imap/client.c", "migration:release"),
        ("src/imap/session.c", "clients:release"),
        ("src/directory/ldap_client.c", "directory:release"),
        ("debian/rules", "packaging:release"),
        ("packaging/posthouse.service.in", "drills:release"),
        ("tests/support/link.py", "cluster:release"),
        ("tools/james-pom.xml", "james:release"),
        ("tests/james/conftest.py", "james:release"),
        ("tests/support/james.py", "james:release"),
    ],
)
def test_ci_runs_the_step_that_covers_a_change_in_every_turn(turn, path, name):
    shares = plan(turn, path)
    assert shares[name].taken and not shares[name].left_out
    assert total_s(shares) <= suites.CHANGE_LIMIT_S


@pytest.mark.parametrize(
    ("path", "name", "part"),
    [
        ("docs/tasks/mirror.md", "drills:release", "test_mirror_drills.py"),
        ("docs/tasks/providers.md", "outbound:release", "test_providers.py"),
        ("tests/drills/machines.py", "recipes:release", "all"),
        ("tests/support/sign_in_browser.py", "cli:peers", "test_sign_in_browser.py"),
        ("tests/conftest.py", "hostile:release", "test_slow.py"),
    ],
)
def test_a_change_affects_the_tests_that_import_or_name_it(path, name, part):
    assert part in plan(0, path)[name].affected


def test_a_changed_test_affects_only_its_own_file():
    assert plan(0, "tests/james/test_pop3.py")["james:release"].affected == {"test_pop3.py"}
    unrelated = ["tests/james/README.md", "tests/james/test_deleted.py", "src/blob/james/tables_test.c", "src/store/test_rows.h"]
    assert not plan(0, *unrelated)["james:release"].affected


def test_without_a_change_the_turns_together_run_the_first_two_tiers():
    plans = [plan(turn) for turn in TURNS]
    for name, share in plans[0].items():
        taken = set().union(*(one[name].taken for one in plans))
        assert taken == (set(share.parts) if share.step.tier in suites.CI_TIERS else set()), name
    assert all(total_s(one) <= suites.ROTATION_LIMIT_S for one in plans)
    assert not [name for one in plans for name, share in one.items() if share.step.tier == "test" and share.left_out]


@pytest.mark.parametrize("turn", TURNS)
def test_a_change_of_everything_runs_a_part_of_each_step_and_says_what_it_leaves_out(turn):
    shares = plan(turn, *SOURCES, "tests/cassandra/test_vault.py")
    assert suites.CHANGE_LIMIT_S - 200 < total_s(shares) <= suites.CHANGE_LIMIT_S
    assert "test_vault.py" in shares["cassandra:release"].taken
    lines = selection.describe(Change(turn, "base"), list(shares.values()))
    for name, share in shares.items():
        assert any(line.startswith(f"  {name}: warning") for line in lines) == bool(share.affected - share.taken)
        assert share.taken or share.step.tier == "release" or not share.affected, name


def test_make_check_runs_only_affected_steps_and_prefers_files_named_like_the_change():
    def taken(*changed):
        return {name for name, share in plan(0, *changed, is_check=True).items() if share.taken}

    assert taken("LICENSE") == set(suites.CHECK_STEPS)
    assert taken("src/milter/client.c") == {*suites.CHECK_STEPS, "unit:release", "outbound:release"}
    shares = plan(0, "src/mailbox/user/vault.c", is_check=True)
    assert "test_vault.py" in shares["cassandra:release"].taken and shares["cassandra:release"].left_out
    assert total_s(shares) <= suites.CHECK_LIMIT_S


def test_only_ci_leaves_out_steps():
    def listed(*options):
        lines = run(ROOT / "tools/run-tests", "--list", *options, env={"POSTHOUSE_CI_TURN": "0", "POSTHOUSE_CI_BASE": ""}).stdout
        return {line.split()[0] for line in lines.decode().splitlines() if line.endswith("s of CPU")}

    first, second = ({step.name for step in suites.select([tier], [])} for tier in suites.CI_TIERS)
    assert listed() == listed("--ci") == first
    assert listed("--tier", "ci") == second <= listed("--tier", "ci", "--ci") | listed("--left-out")


def test_the_change_is_the_last_three_hours_of_commits(tmp_path, monkeypatch):
    run("git", "init", cwd=tmp_path)
    first = commit(tmp_path, "first", 1)
    assert selection.find(tmp_path).base is None
    second, _, head = (commit(tmp_path, path, hour) for path, hour in (("second", 6), ("third", 8), ("fourth", 10)))
    (tmp_path / "untracked").write_text("")
    assert selection.find(tmp_path) == Change(int(head, 16) % selection.TURNS, second, frozenset({"third", "fourth", "untracked"}))
    monkeypatch.setenv("POSTHOUSE_CI_BASE", "HEAD~3")
    monkeypatch.setenv("POSTHOUSE_CI_TURN", "2")
    assert selection.find(tmp_path) == Change(2, first, frozenset({"second", "third", "fourth", "untracked"}))


def test_for_make_check_the_change_is_what_is_uncommitted_or_else_the_last_commit(tmp_path):
    run("git", "init", cwd=tmp_path)
    for hour, path in enumerate(("first", "second", "third")):
        commit(tmp_path, path, hour)
    assert selection.find(tmp_path, is_latest=True).paths == {"third"}
    (tmp_path / "first").write_text("changed")
    assert selection.find(tmp_path, is_latest=True).paths == {"first"}


def test_without_git_there_is_a_turn_and_no_change(tmp_path):
    found = selection.find(tmp_path)
    assert found.turn in TURNS and (found.base, found.paths) == (None, frozenset())


@pytest.mark.parametrize("name", ["POSTHOUSE_CI_TURN", "POSTHOUSE_CI_BASE"])
def test_a_wrong_override_is_named(name, monkeypatch):
    monkeypatch.setenv(name, "nonsense")
    with pytest.raises(ValueError, match=f"{name} is nonsense"):
        selection.find(ROOT)


def test_a_share_of_the_contract_suites_leaves_out_the_other_quarters(tmp_path):
    share = plan(0)["contract:release"]
    share.taken = {"quarter1", "quarter2"}
    tasks = commands.make_tasks([share.step], commands.Depth(), Node(tmp_path))
    commands.narrow(tasks, [share])
    assert tasks[-1].command[-2:] == ["--no-suite=quarter0", "--no-suite=quarter3"]


def test_a_share_runs_only_its_files_which_may_have_no_test_of_the_step(tmp_path, monkeypatch):
    monkeypatch.setattr(scheduler, "ROOT", tmp_path)
    monkeypatch.setattr(task_module, "LOGS", tmp_path)
    (tmp_path / "tests/sample").mkdir(parents=True)
    for name in ("conftest.py", "pytest.ini"):
        shutil.copy(ROOT / "tests" / name, tmp_path / "tests")
    files = {"test_a.py": "def test_one(): pass", "test_b.py": "def test_two(): pass", "test_c.py": ""}
    for name, text in files.items():
        (tmp_path / "tests/sample" / name).write_text(text)

    def execute(*taken):
        command = [sys.executable, "-m", "pytest", "-q", f"--junitxml={tmp_path}/sample-release.xml", "tests/sample"]
        task = Task("sample:release", command, [], results.read_pytest, env={"PYTHONPATH": str(ROOT / "tests")}, step="sample:release")
        commands.narrow([task], [Share(Step(task.step, "ci", 3), list(files), set(), False, set(taken))])
        scheduler.Scheduler([task], 1).run()
        assert task.result.failures == []
        return {name.rpartition("::")[2] for name in task.result.durations}

    assert execute(*files) == {"test_one", "test_two"}
    assert execute("test_b.py") == {"test_two"}
    assert execute("test_c.py") == set()
