# SPDX-License-Identifier: Apache-2.0
"""The binding of accounts to OIDC subjects, on two servers of one keyspace."""

import contextlib

import pytest

from support import logins, subjects
from support.identity_provider import MockProvider
from support.posthouse import Server
from support.process import until


@pytest.fixture(scope="module")
def people(make_keyspace):
    with contextlib.closing(MockProvider()) as provider:
        settings = make_keyspace(profile="deferred") | subjects.settings(provider)
        with Server(settings, logins.listeners("admin")) as first, Server(settings, logins.listeners("admin")) as second:
            first.domain_add(subjects.DOMAIN)
            yield subjects.People(provider, first, second)


@subjects.CHECKS
def test_subjects(people, check):
    check(people)


def test_bindings_without_an_index(people, session):
    table = f"{people.server.config['cassandra']['keyspace']}.annotation"

    def rename_subjects(names):
        for account, key, value in list(session.execute(f"SELECT mailboxId, key, value FROM {table}")):
            issuer, _, subject = (value or "").partition("\n")
            if key == "/oidc" and subject in names:
                session.execute(f"UPDATE {table} SET value = %s WHERE mailboxId = %s AND key = %s",
                                [f"{issuer}\n{names[subject]}", account, key])
        people.server.stop()
        people.twin.stop()
        session.execute(f"INSERT INTO {people.server.config['cassandra']['keyspace']}.settings (name, value) VALUES ('upgrade', '4 bound')")
        people.server.cli("schema", "upgrade", timeout=300)
        people.server.start()
        people.twin.start()

    subjects.check_bindings_without_an_index(people, rename_subjects)


def test_a_new_binding_reaches_the_other_server_before_its_cache_expires(people):
    [user] = people.add("rebound")
    assert people.bind(user, "former").returncode == 0
    assert people.opens("former", user)
    assert people.bind(user, "present").returncode == 0
    until(lambda: not people.opens("former", user), 20)
