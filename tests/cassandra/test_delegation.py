# SPDX-License-Identifier: Apache-2.0
"""The administrator of a domain, on a keyspace."""

import contextlib

import pytest

from support import delegation


@pytest.mark.parametrize("check", [delegation.check_another_domain_is_closed,
                                   pytest.param(delegation.check_the_own_domain_is_open, marks=pytest.mark.long)])
def test_every_route(kept_keyspaces, check):
    with kept_keyspaces.maker() as make, contextlib.ExitStack() as stack:
        check(delegation.Hosting(stack, make(profile="deferred")))
