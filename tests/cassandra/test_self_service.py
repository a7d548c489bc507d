# SPDX-License-Identifier: Apache-2.0
"""The self-service page on two servers of one keyspace, as behind a load balancer."""

import pytest
from one_node import DOMAIN

from support import self_service
from support.posthouse import Server


@pytest.fixture(scope="module")
def two(make_keyspace):
    settings = make_keyspace() | self_service.SETTINGS
    with Server(settings, self_service.LISTENERS) as first, Server(settings, self_service.LISTENERS) as second:
        first.domain_add(DOMAIN)
        yield first, second


@pytest.mark.parametrize("check", self_service.CHECKS)
def test_on_two_servers(two, check):
    check(*two)


def test_stored_logins_expire(two, session):
    server = two[1]
    self_service.new_user(server, "expiring")
    server.restart()
    rows = session.execute(f"SELECT key, ttl(value) FROM {server.config['cassandra']['keyspace']}.annotation")
    lifetimes = [seconds for key, seconds in rows if key.startswith("/logins/")]
    assert lifetimes
    assert all(29 * 86400 < seconds <= 30 * 86400 for seconds in lifetimes)
