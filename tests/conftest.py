# SPDX-License-Identifier: Apache-2.0
"""Fixtures for tests against the real server: `server` runs for a whole session, `account` is a new user on it,
`make_server` gives a test a server of its own, to stop, kill or configure as it likes."""

import itertools
import os
import re
import sys

import pytest

from support import checkers, peers
from support.account import Account
from support.posthouse import ROOT, Server

DOMAIN = "example.org"
numbers = itertools.count(1)
Server.hash_cost = {"argon2_memory_kib": 64, "argon2_passes": 1, "pbkdf2_iterations": 1000}
sys.addaudithook(peers.check_event)
RESTARTS_MAX = 20  # of the shared fixtures in one process; a broken build would otherwise start a node for each test
FAILED = pytest.StashKey[bool]()
restarts = itertools.count()


def pytest_configure():
    """Caches compiled test modules for later steps. Set here and not in the environment, which the programs of a test inherit."""
    sys.pycache_prefix = str(ROOT / "build" / "pycache")
    sys.dont_write_bytecode = False


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    peers.begin_test(item)


@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(item):
    """Ends the shared fixtures after a failed test, so that what it left behind cannot fail the following tests."""
    if item.stash.get(FAILED, False) and next(restarts) < RESTARTS_MAX:
        item.session._setupstate.teardown_exact(None)


def pytest_collection_modifyitems(config, items):
    """Deselects the tests marked `long` unless this is a long run. A module's LONG_CASES is a pattern for the ids of further long tests."""
    for item in items:
        if re.search(getattr(getattr(item, "module", None), "LONG_CASES", "$^"), item.name) and not item.get_closest_marker("founding"):
            item.add_marker(pytest.mark.long)
    kept = [item for item in items if "POSTHOUSE_TEST_LONG" in os.environ or not item.get_closest_marker("long")]
    config.hook.pytest_deselected(items=list(set(items) - set(kept)))
    items[:] = kept


@pytest.fixture(scope="session")
def server():
    with Server() as running:
        running.domain_add(DOMAIN)
        yield running


@pytest.fixture
def make_server():
    """make_server(**arguments of Server), started, with the domain added."""
    made = []

    def make(**arguments):
        one = Server(**arguments)
        made.append(one)
        one.start()
        one.domain_add(DOMAIN)
        return one

    yield make
    for one in made:
        one.close()


@pytest.fixture
def make_account(server):
    """make_account(): a new user of the shared server; removed after the test."""
    made = []

    def make(password="correct-horse-battery", on=server):
        account = Account(on, f"user{next(numbers)}@{DOMAIN}", password)
        on.user_add(account.user, account.password)
        if on is server:
            made.append(account)
        return account

    yield make
    for account in made:
        server.user_remove(account.user)


@pytest.fixture
def account(make_account):
    return make_account()


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    """Adds the end of the server's log to a failed test, and marks a checker's failure for tools/run-tests."""
    outcome = yield
    report = outcome.get_result()
    if report.failed and call.excinfo is not None and checkers.is_checker_failure(call.excinfo.value):
        # The JUnit report takes the properties of the teardown, which is this report or a later copy of the item's.
        item.user_properties.append((checkers.PROPERTY, call.when))
        report.user_properties.append((checkers.PROPERTY, call.when))
    if report.failed:
        item.stash[FAILED] = True
        for value in getattr(item, "funcargs", {}).values():
            if isinstance(value, Server):
                report.sections.append(("log of the server", value.log_tail()))
