# SPDX-License-Identifier: Apache-2.0
"""`posthouse store migrate` into, out of and between keyspaces."""

import contextlib

import pytest

from support.account import Account
from support.damage import rows
from support.process import until
from support.smtp_sink import Sink
from support.store_migration import (
    ALICE,
    BOB,
    DOMAIN,
    PASSWORD,
    add_accounts,
    assert_same_state,
    check_old_jmap_state,
    check_passes,
    check_queue,
    check_under_load,
    client_state,
    fill,
    imap,
    imap_state,
    letter,
    migrate,
    refusal,
    store,
)


@pytest.fixture
def stack():
    with contextlib.ExitStack() as one:
        yield one


@pytest.fixture
def make_store(stack, kept_keyspaces):
    """make_store("sqlite") or make_store(PROFILE) returns a server that is not started."""
    make_keyspace = stack.enter_context(kept_keyspaces.maker())

    def make(kind, sink=None, **settings):
        return store(stack, None if kind == "sqlite" else make_keyspace(profile=kind, **settings), sink)

    return make


def long(*values):
    return pytest.param(*values, marks=pytest.mark.long)


@pytest.mark.parametrize(("old", "new"), [("sqlite", "deferred"), long("sqlite", "lwt"), long("sqlite", "lwt-free"),
                                          long("deferred", "sqlite"), long("lwt", "sqlite")])  # fmt: skip
def test_clients_see_the_same_after_several_passes(make_store, old, new):
    source, target = make_store(old), make_store(new)
    source.start()
    fill(source)
    check_passes(source, target)
    target.cli("check", *([] if new == "sqlite" else ["--wait", "0"]), timeout=600)
    Account(target, ALICE, PASSWORD).deliver(letter("later"))
    assert Account(target, ALICE, PASSWORD).count() == 4


@pytest.mark.parametrize(("old", "new"), [("sqlite", "deferred"), long("deferred", "sqlite")])
def test_the_queue_is_sent_once(stack, make_store, old, new):
    sink = stack.enter_context(contextlib.closing(Sink()))
    check_queue(make_store(old, sink), make_store(new, sink), sink)


@pytest.mark.parametrize(("old", "new"), [long("sqlite", "deferred"), long("deferred", "sqlite")])
def test_under_load_and_interrupted(make_store, old, new):
    source, target = make_store(old), make_store(new)
    source.start()
    check_under_load(source, target)


@pytest.mark.long
def test_a_jmap_state_from_before_an_expunge_is_refused(make_store):
    source = make_store("sqlite")
    source.start()
    source.domain_add(DOMAIN)
    source.user_add(ALICE, PASSWORD)
    check_old_jmap_state(source, make_store("lwt"))


@pytest.mark.long
def test_mail_of_profile_lwt_free_gets_its_first_uids(make_store):
    source, target = make_store("lwt-free"), make_store("sqlite")
    source.start()
    add_accounts(source)
    assert not migrate(source, target)["complete"]
    Account(source, ALICE, PASSWORD).deliver(letter("five"))
    wanted = client_state(source, with_imap=False)
    source.stop()
    final = migrate(source, target)
    assert final["complete"] and final["copied"] == 1
    target.start()
    assert_same_state(client_state(target, with_imap=False), wanted)
    messages = imap_state(target, ALICE)[b'"INBOX"'][3]
    assert [message[b"BODY[]"] for message in messages] == wanted["pop3", ALICE][1]


@pytest.mark.long
def test_out_of_a_keyspace_shared_with_james(make_store):
    source, target = make_store("lwt", shared_with_james=True), make_store("deferred")
    for server in (source, target):
        del server.config["vault"]  # a shared keyspace has none
        server.write_config()
    assert "the target is the source" in refusal(target, target)
    assert "shared with James" in refusal(target, source)
    source.start()
    add_accounts(source)
    assert not migrate(source, target)["complete"]
    Account(source, ALICE, PASSWORD).deliver(letter("five"))
    wanted = client_state(source, with_imap=False)
    source.stop()
    final = migrate(source, target)
    assert final["complete"] and final["copied"] == 1
    target.start()
    assert_same_state(client_state(target, with_imap=False), wanted)
    messages = imap_state(target, ALICE)[b'"INBOX"'][3]
    assert [message[b"BODY[]"] for message in messages] == wanted["pop3", ALICE][1]


@pytest.mark.long
def test_passes_follow_the_change_logs_and_stop_at_a_restore(make_store):
    source, target = make_store("deferred"), make_store("sqlite")
    source.start()
    fill(source)

    def counted_pass():
        before = len(source.events("admin"))
        result = migrate(source, target)
        return result, sum(event["operation"] == "store read" for event in source.events("admin")[before:])

    until(lambda: counted_pass()[1] == 2)  # the changes and the recent audit records
    with imap(source) as client:
        client.select(b"INBOX")
        client.command(b"UID STORE 3 +FLAGS (\\Deleted)")
        client.command(b"EXPUNGE")
    result, _ = counted_pass()
    assert (result["copied"], result["removed"]) == (1, 1)  # the vault has it
    source.cli("mailbox", "grant", ALICE, "Old", BOB, "lr")
    migrate(source, target)
    assert rows(target, "SELECT count(*) FROM aclv2") == [(2,)]
    source.stop()
    source.cli("schema", "restored", timeout=600)
    assert "the source was restored from a backup" in refusal(source, target)


@pytest.mark.long
def test_an_auto_reply_that_james_stores_keeps_its_unset_fields(make_store):
    source, target = make_store("lwt", shared_with_james=True), make_store("deferred")
    for server in (source, target):
        del server.config["vault"]
        server.write_config()
    source.domain_add(DOMAIN)
    source.user_add(ALICE, PASSWORD)
    source.cli("vacation", "set", ALICE, stdin=b"Back on Monday.")
    wanted = source.cli("--json", "vacation", "show", ALICE).stdout
    assert migrate(source, target)["complete"]
    assert b"Back on Monday." in wanted and target.cli("--json", "vacation", "show", ALICE).stdout == wanted
