# SPDX-License-Identifier: Apache-2.0
"""Mappings that an earlier release stored in a keyspace shared with James."""

import contextlib
import ipaddress
import os
import subprocess

import pytest
from one_node import DATACENTER, DOMAIN

from support import cql_relay
from support.account import Account
from support.dns import NameServer
from support.posthouse import Server

PASSWORD = "correct-horse-battery"


@pytest.fixture(scope="module")
def server(make_keyspace):
    with Server(make_keyspace(shared_with_james=True)) as started:
        started.domain_add(DOMAIN)
        yield started


def store_mapping(server, session, source, mapping):
    keyspace = server.config["cassandra"]["keyspace"]
    session.execute(f"INSERT INTO {keyspace}.rrt (user, domain, mapping) VALUES (%s, %s, %s)", [*source.split("@"), mapping])


def test_users_who_forward_to_each_other_get_one_copy_each(server, session):
    ann, bob = f"ann@{DOMAIN}", f"bob@{DOMAIN}"
    for user in (ann, bob):
        server.user_add(user, PASSWORD)
        for target in (ann, bob):
            store_mapping(server, session, user, f"forward:{target}")
    server.restart()  # empties the cache of mappings
    server.deliver(b"Subject: loop\r\n\r\ntext\r\n", ann)
    assert [Account(server, user, PASSWORD).count() for user in (ann, bob)] == [1, 1]


def test_a_new_loop_is_refused(server):
    cat, dan = f"cat@{DOMAIN}", f"dan@{DOMAIN}"
    for user in (cat, dan):
        server.user_add(user, PASSWORD)
    server.alias_add(cat, dan, "forward")
    refused = server.cli("alias", "add", dan, cat, "--type", "forward", check=False)
    assert refused.returncode != 0 and b"loop" in refused.stderr


def test_doctor_names_the_users_of_an_aliased_domain(server, session):
    server.domain_add("old.example")
    server.user_add("eve@old.example", PASSWORD)
    store_mapping(server, session, "*@old.example", f"domainAlias:{DOMAIN}")
    with NameServer({}, str(ipaddress.ip_address("127.128.0.0") + os.getpid())) as names:
        command = [*names.prefix(), server.binary, "--config", server.config_path, "--json", "doctor"]
        result = subprocess.run(command, capture_output=True, timeout=600, check=False)
    assert b"a domain alias sends to another domain: 1 (eve@old.example)" in result.stdout, result.stderr


def test_a_target_is_removed_in_the_spelling_that_james_stored(server, session):
    address = f"team@{DOMAIN}"
    store_mapping(server, session, address, "forward:Far@Example.NET")
    server.cli("alias", "remove", address, "far@example.net", "--type", "forward")
    keyspace = server.config["cassandra"]["keyspace"]
    assert list(session.execute(f"SELECT mapping FROM {keyspace}.rrt WHERE user = 'team' AND domain = %s", [DOMAIN])) == []


def test_an_interrupted_lockdown_fails_and_can_be_repeated(make_keyspace, node, session):
    """No epoch holds these rows, so only their deletion ends them."""
    ann, bob = f"ann@{DOMAIN}", f"bob@{DOMAIN}"
    with contextlib.closing(cql_relay.CqlRelay(node, session, DATACENTER)) as relay:
        settings = make_keyspace(shared_with_james=True)
        settings["cassandra"]["contact_points"] = [f"{relay.address}:{relay.port}"]
        keyspace = settings["cassandra"]["keyspace"]

        def left():
            return [table for table in ("rrt", "aclv2") if list(session.execute(f"SELECT * FROM {keyspace}.{table}"))]

        with Server(settings) as own:
            own.domain_add(DOMAIN)
            for user in (ann, bob):
                own.user_add(user, PASSWORD)
            own.cli("mailbox", "create", ann, "Plans")
            [plans] = [row.mailboxid for row in session.execute(f"SELECT * FROM {keyspace}.mailboxpathv3") if row.mailboxname == "Plans"]
            session.execute(f"INSERT INTO {keyspace}.aclv2 (id, key, rights) VALUES (%s, %s, {{'l', 'r'}})", [plans, bob])
            store_mapping(own, session, ann, "forward:thief@example.net")
            for table in ("rrt", "aclv2"):
                with relay.failing(rf"DELETE FROM \w+\.{table} ", cql_relay.unknown_error()):
                    assert own.cli("user", "lockdown", ann, check=False).returncode != 0
                assert table in left()
            own.cli("user", "lockdown", ann)
            assert left() == []


@pytest.mark.long
def test_regex_mappings_that_multiply_addresses_end_as_a_loop(server, session):
    """They make 2^15 addresses, in a chain that is shorter than the limit on depth."""
    server.domain_add("many.example")
    for letter in "ab":
        store_mapping(server, session, "*@many.example", f"regex:(.{{1,14}})@many.example:${{1}}{letter}@many.example")
    refused = server.cli("deliver", "x@many.example", stdin=b"Subject: many\r\n\r\ntext\r\n", check=False, timeout=280)
    assert refused.returncode != 0 and b"loop" in refused.stderr
