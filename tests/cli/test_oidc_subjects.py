# SPDX-License-Identifier: Apache-2.0
"""The binding of accounts to OIDC subjects, on SQLite. cassandra/test_oidc_subjects.py has two servers of a cluster."""

import concurrent.futures
import contextlib
import sqlite3

import pytest

from support import logins, subjects
from support.identity_provider import MockProvider
from support.metrics import metrics_of
from support.posthouse import Server

pytestmark = pytest.mark.asan


@pytest.fixture(scope="module")
def people():
    with contextlib.closing(MockProvider()) as provider, Server(subjects.settings(provider), logins.listeners("admin")) as server:
        server.domain_add(subjects.DOMAIN)
        yield subjects.People(provider, server, server)


@subjects.CHECKS
def test_subjects(people, check):
    check(people)


@pytest.mark.unencrypted
def test_bindings_without_an_index(people):
    def rename_subjects(names):
        people.server.stop()
        with contextlib.closing(sqlite3.connect(people.server.data_dir / "posthouse.db")) as db, db:
            db.executemany("UPDATE annotation SET value = ? WHERE key = '/oidc' AND value = ?",
                           [(f"{people.provider.issuer}\n{new}", f"{people.provider.issuer}\n{old}") for old, new in names.items()])
            # These fill the first page of the list of users.
            db.executemany("INSERT INTO user (name, domain, password, alg) SELECT ?, domain, password, alg FROM user LIMIT 1",
                           [(f"a{number}@{subjects.DOMAIN}",) for number in range(300)])
            db.execute("PRAGMA user_version = 9")
        people.server.cli("schema", "upgrade")
        people.server.start()

    subjects.check_bindings_without_an_index(people, rename_subjects)


def test_a_first_token_does_not_read_the_list_of_users(people):
    def statements():
        counts = metrics_of(people.server).by("posthouse_statements_total", "statement", result="ok")
        return {name.lower(): count for name, count in counts.items()}

    first, second = people.add("first", "second")
    assert people.opens("first", first)
    before = statements()
    assert people.opens("second", second)
    assert statements().get("user_page") == before.get("user_page")


@pytest.mark.tsan
def test_simultaneous_first_tokens_bind_one_account(people):
    users = people.add(*(f"racer{number}" for number in range(6)))
    with concurrent.futures.ThreadPoolExecutor(len(users)) as pool:
        opened = list(pool.map(lambda user: people.opens("racer", user), users))
    assert opened.count(True) == 1
    assert [people.subject_of(user) == "racer" for user in users] == opened


def test_a_restore_leaves_a_subject_with_its_new_account(people, tmp_path):
    gone, heir = people.add("gone", "heir")
    assert people.opens("passed on", gone)
    people.server.stop()
    people.server.cli("backup", tmp_path / "backup")
    people.server.start()
    people.server.cli("user", "remove", gone)
    assert people.opens("passed on", heir)
    result = people.server.cli("restore", tmp_path / "backup", "--user", gone)
    assert b"another account is bound" in result.stdout + result.stderr
    assert (people.subject_of(gone), people.subject_of(heir)) == (None, "passed on")


def test_the_restore_of_a_partial_backup_indexes_its_subjects(people, tmp_path):
    bound, other = people.add("saved", "unbound")
    assert people.opens("in the backup", bound)
    people.server.cli("backup", tmp_path / "backup", "--user", bound, "--user", other)
    with contextlib.closing(Server(subjects.settings(people.provider), logins.listeners("admin"))) as server:
        server.cli("restore", tmp_path / "backup")
        assert f"bound to {bound}" in subjects.People(people.provider, server.start(), server).refusal("in the backup", other)
