# SPDX-License-Identifier: Apache-2.0
"""Importing and exporting users and aliases on Cassandra."""

import pytest

from support import user_lists
from support.posthouse import Server
from support.user_lists import accepts, dovecot_hash, exported, run_import


@pytest.fixture
def store(request, kept_keyspaces):
    with kept_keyspaces.maker() as make:
        settings = make(**getattr(request, "param", {}))
        with Server({**settings, "auth": {"argon2_memory_kib": 64, "argon2_passes": 1}}) as one:
            one.domain_add("example.org")
            yield one


@pytest.mark.parametrize("store", [{"profile": "lwt-free"}, {"profile": "lwt"}], indirect=True, ids=["free", "lwt"])
@pytest.mark.peer
def test_upgrade_and_repeat(store):
    user_lists.check_upgrade_and_repeat(store)


@pytest.mark.peer
def test_round_trip(store):
    user_lists.check_round_trip(store)


def test_aliases(store):
    user_lists.check_aliases(store)


def test_missing_targets_and_catch_alls(store):
    user_lists.check_missing_targets(store)


@pytest.mark.peer
def test_several_batches(store):
    hashed = dovecot_hash("SSHA")
    text = "".join(f"u{number}@example.org:{hashed}\n" for number in range(520))
    assert run_import(store, "user", text) == ({"added": 520}, {})
    assert len(store.cli("user", "list").stdout.splitlines()) == 520


@pytest.mark.parametrize("store", [{"shared_with_james": True}], indirect=True, ids=["shared"])
@pytest.mark.peer
def test_a_shared_keyspace_takes_only_what_james_verifies(store):
    text = f"ida@example.org:{{PLAIN}}long enough\njon@example.org:{dovecot_hash('SSHA')}\n"
    totals, messages = run_import(store, "user", text)
    assert totals == {"added": 1, "failed": 1} and "James" in messages[2]
    before = exported(store)
    data = store.cli("user", "export").stdout
    assert run_import(store, "user", "ida@example.org:{PLAIN}long enough\n") == ({"unchanged": 1}, {})
    assert run_import(store, "user", data, "--update") == ({"unchanged": 1}, {})
    assert exported(store) == before and accepts(store, "ida@example.org", "long enough")
    store.user_remove("ida@example.org")
    assert run_import(store, "user", data)[0] == {"skipped": 1}
    store.user_add("ida@example.org", "another password")
    assert run_import(store, "user", data, "--update")[0] == {"skipped": 1}
    assert accepts(store, "ida@example.org", "another password")
