# SPDX-License-Identifier: Apache-2.0
"""Roles and second factors on two servers of one keyspace."""

import pytest

from support import sign_in

LONG = [sign_in.check_both_follow_the_account]


@pytest.fixture(scope="module")
def two(make_keyspace):
    settings = make_keyspace(profile="deferred") | {"auth": sign_in.AUTH}
    with sign_in.server_with(**settings) as first, sign_in.server_with(**settings) as second:
        first.domain_add("example.org")
        yield first, second


@pytest.mark.parametrize("check", [pytest.param(one, marks=pytest.mark.long) if one in LONG else one for one in sign_in.CHECKS])
def test_on_two_servers(two, check):
    check(*two)
