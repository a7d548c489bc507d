# SPDX-License-Identifier: Apache-2.0
"""Which keyspaces record `mailboxes.separator`, and that the record wins over the configuration."""

import contextlib

from one_node import DATACENTER, DOMAIN

from support.posthouse import Server

USER = f"alice@{DOMAIN}"


def separator_after_create(settings, configured):
    """Runs `schema create` with the separator CONFIGURED, and returns the one that a node without the key then uses."""
    with contextlib.closing(Server({**settings, "mailboxes": {"separator": configured}})) as creator:
        creator.cli("schema", "create", "--replication", f"{DATACENTER}=1", timeout=300)
    with contextlib.closing(Server(settings)) as node:
        if USER.encode() not in node.cli("user", "list").stdout:
            node.domain_add(DOMAIN)
            node.user_add(USER, "correct-horse-battery")
        # A name cannot start with the separator in use.
        errors = {one: node.cli("mailbox", "create", USER, f"{one}a", check=False).stderr for one in "./"}
    (separator,) = [one for one, error in errors.items() if b"empty hierarchy level" in error]
    return separator


def test_only_a_new_keyspace_takes_the_separator(make_keyspace, session):
    settings = make_keyspace()
    forget = f"TRUNCATE {settings['cassandra']['keyspace']}.settings"
    session.execute(forget, timeout=60)
    assert separator_after_create(settings, "/") == "/"
    assert separator_after_create(settings, ".") == "/"
    for statement in (forget, forget.replace(".settings", ".secret")):  # mailboxes without a record, as James leaves them
        session.execute(statement, timeout=60)
    assert separator_after_create(settings, "/") == "."


def test_an_existing_keyspace_without_mail_keeps_the_dot(make_keyspace):
    assert separator_after_create(make_keyspace(), "/") == "."


def test_a_keyspace_shared_with_james_keeps_the_dot(make_keyspace, session):
    settings = make_keyspace(shared_with_james=True)
    session.execute(f"TRUNCATE {settings['cassandra']['keyspace']}.settings", timeout=60)
    assert separator_after_create(settings, "/") == "."
