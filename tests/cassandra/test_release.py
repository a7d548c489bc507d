# SPDX-License-Identifier: Apache-2.0
"""Releasing a keyspace without its source, and `mirror recover` into it."""

import contextlib

import pytest

from support.recovery import check_changes_are_applied_once, settings
from support.release import CAROL, account, check_clients_after_release, check_queue_recovery, check_recovery, recover, release, start_site
from support.site import Relay
from support.smtp_sink import Sink
from support.store_migration import ALICE, BOB, PASSWORD, letter, migrate, store


@pytest.fixture
def stack():
    with contextlib.ExitStack() as one:
        yield one


@pytest.fixture
def make_store(stack, kept_keyspaces):
    """make_store("sqlite") or make_store(PROFILE) returns a server that is not started."""
    make_keyspace = stack.enter_context(kept_keyspaces.maker())
    return lambda kind, sink=None: store(stack, None if kind == "sqlite" else make_keyspace(profile=kind), sink)


def long(*values):
    return pytest.param(*values, marks=pytest.mark.long)


@pytest.mark.parametrize(("old", "new"), [("sqlite", "deferred"), long("sqlite", "lwt"), long("deferred", "sqlite"), long("lwt", "sqlite")])
def test_clients_resynchronize_after_a_release(make_store, old, new):
    source = make_store(old)
    start_site(source)
    check_clients_after_release(source, make_store(new))


@pytest.mark.long
def test_only_missing_mail_is_recovered(make_store):
    source = make_store("sqlite")
    start_site(source)
    check_recovery(source, make_store("deferred"))


def test_changes_are_applied_once(stack, kept_keyspaces):
    common = settings(stack.enter_context(contextlib.closing(Relay())))
    keyspace = stack.enter_context(kept_keyspaces.maker())(profile="deferred")
    source = store(stack, common)
    start_site(source)
    source.user_add(CAROL, PASSWORD)
    check_changes_are_applied_once(source, store(stack, {**common, **keyspace}))


def test_pop3_keeps_its_uidls_in_a_profile_without_uids(make_store):
    source, target = make_store("sqlite"), make_store("lwt-free")
    start_site(source)
    migrate(source, target)
    account(source).deliver(letter("late"))
    uidls = account(source).uidl()
    source.stop()
    release(target)
    assert recover(target, source.data_dir)["messages"] == 1
    target.start()
    assert account(target).uidl() == uidls


@pytest.mark.long
@pytest.mark.peer
def test_queued_mail_is_recovered_on_hold(stack, make_store):
    sink = stack.enter_context(contextlib.closing(Sink()))
    check_queue_recovery(make_store("sqlite", sink), make_store("deferred", sink), sink)


@pytest.mark.long
def test_the_account_for_a_reused_address_is_remembered(make_store):
    source, target = make_store("sqlite"), make_store("deferred")
    start_site(source)
    migrate(source, target)
    source.user_remove(BOB)
    source.user_add(BOB, PASSWORD)
    source.deliver(letter("late"), BOB)
    source.stop()
    release(target)
    target.cli("user", "rename", BOB, f"robert.{BOB}")
    assert recover(target, source.data_dir, "--user", BOB, "--into", ALICE)["messages"] == 1
    assert recover(target, source.data_dir)["problems"] == []
    target.start()
    assert account(target).count() == 4
