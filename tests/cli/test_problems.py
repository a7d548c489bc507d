# SPDX-License-Identifier: Apache-2.0
"""The record of problems and its readers. src/base/problems_test.c tests the record itself."""

import contextlib
import re
import shutil
import signal
from collections.abc import Iterator
from typing import Any

import pytest
from conftest import PASSWORD, SETTINGS, USER, Store

from support import preload
from support.damage import change
from support.dns import NameServer
from support.logins import DENIED, OK, listeners, with_password
from support.problems import repairing
from support.process import until


@pytest.fixture
def server() -> Iterator[Any]:
    with contextlib.ExitStack() as stack:
        names = stack.enter_context(NameServer({}, port=0))
        settings = {"problems": {"check_seconds": 1}}
        store = stack.enter_context(contextlib.closing(Store(settings=SETTINGS | settings, listeners=listeners())))
        store.domain_add("example.org")
        store.resolver = names.endpoint  # only for `doctor`: the server would report the missing records
        yield store.start()


def problems(server: Any) -> dict[str, Any]:
    return {item["kind"]: item for item in server.json("attention")["items"] if item["kind"] != "dns" and item["id"] != "backup//none"}


def gauges(server: Any) -> set[tuple[str, str]]:
    return set(re.findall(r'(?m)^posthouse_problems\{kind="(.*)",severity="(.*)"\} 1$', server.cli("metrics").stdout.decode()))


def plugin(server: Any, *words: str) -> tuple[int, str]:
    result = server.cli("attention", "--check", *words, check=False)
    return result.returncode, result.stdout.decode().splitlines()[0]


@pytest.mark.problem("RELOAD")
def test_every_reader_shows_a_failed_reload_until_one_succeeds(server: Any) -> None:
    good = server.config_path.read_text()
    assert plugin(server) == (0, "POSTHOUSE OK - no problems | critical=0 warning=0")
    assert server.cli("attention", "--bogus", "--check", check=False).returncode == 3
    server.config_path.write_text(good + "\nno|such_key: 1\n")
    server.process.send_signal(signal.SIGHUP)
    until(lambda: server.events("reload-failed"))
    server.config_path.write_text(good)
    item = problems(server)["reload"]
    assert "no|such_key" in item["text"] and item["remedy"] == "Correct the configuration, then reload."
    assert f"{item['remedy']} Since {item['since']}." in server.cli("attention").stdout.decode()
    assert ("reload", "warning") in gauges(server)
    doctor = server.cli("--set", f"dns.resolvers=[{server.resolver}]", "--set", "dns.dnssec=off", "doctor", check=False)
    assert "problems: the last reload failed" in doctor.stdout.decode()
    code, line = plugin(server)
    assert (code, line.count("|")) == (1, 1) and line.startswith("POSTHOUSE WARNING - the last reload failed")
    server.cli("reload")
    assert problems(server) == {} and ("reload", "warning") not in gauges(server)


def test_the_plugin_reports_a_server_that_cannot_be_asked(server: Any) -> None:
    assert plugin(server, "nowhere.example")[0] == 3
    server.stop()
    assert plugin(server) == (3, "POSTHOUSE UNKNOWN - the server is not running")
    server.config_path.write_text("hostname: [")
    assert plugin(server)[0] == 3


def test_a_failed_backup_is_found_unasked_and_keeps_its_beginning(server: Any) -> None:
    copies = server.data_dir / "copies"
    server.cli("backup", copies)
    assert server.code("backup", copies) != 0
    until(lambda: ("backup", "warning") in gauges(server))
    since = problems(server)["backup"]["since"]
    preload.move_to(server, 1)
    assert problems(server)["backup"]["since"] == since
    server.cli("backup", copies, "--keep", "2")
    until(lambda: gauges(server) == set())


@pytest.mark.problem("PASSWORD_HASH")
def test_an_unusable_password_hash_is_a_problem_of_the_domain_until_a_new_one_is_set(server: Any) -> None:
    server.user_add(USER, PASSWORD)
    server.stop()
    change(server, "UPDATE user SET alg = 'unheard-of'")
    assert with_password(server.start(), "pop3", USER, PASSWORD) == DENIED
    with repairing(server, "password-hash", USER) as problem:
        assert (problem["domain"], problem["command"]) == ("example.org", f"posthouse user passwd {USER}")
        server.user_passwd(USER, PASSWORD)
    assert with_password(server, "pop3", USER, PASSWORD) == OK


@pytest.mark.problem("JOB")
def test_a_history_that_cannot_be_written_is_a_problem(server: Any) -> None:
    server.user_add(USER, PASSWORD)
    history = server.data_dir / "history"
    server.restart()
    shutil.rmtree(history)
    server.deliver(b"Subject: one\n\nText\n", USER)
    with repairing(server, "job", "the job history fails"):
        history.mkdir()
        server.deliver(b"Subject: two\n\nText\n", USER)


@pytest.mark.problem("TEXT_INDEX")
def test_a_text_index_that_cannot_start_is_a_problem(server: Any) -> None:
    index = server.data_dir / "text-index.db"
    server.stop()
    index.unlink(missing_ok=True)
    index.mkdir()
    with repairing(server.start(), "text-index"):
        index.rmdir()
        server.restart()


@pytest.mark.problem("RESTART")
def test_a_key_that_needs_a_restart_is_a_notice_until_then(server: Any) -> None:
    server.config["audit"] = {"days": 3}
    server.write_config()
    server.cli("reload")
    assert problems(server)["needs-restart"]["text"].endswith("audit.days") and plugin(server)[0] == 0
    server.restart()
    assert problems(server) == {}
