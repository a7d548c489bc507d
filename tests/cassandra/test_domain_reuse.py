# SPDX-License-Identifier: Apache-2.0
"""A domain that is removed and added again, on a keyspace."""

import contextlib

import pytest

from support import domain_reuse


@pytest.mark.parametrize("check", [domain_reuse.check_the_next_customer_sees_nothing,
                                   pytest.param(domain_reuse.check_a_restore_refuses_another_customer, marks=pytest.mark.long)])
def test_a_reused_domain(kept_keyspaces, check):
    with kept_keyspaces.maker() as make, contextlib.ExitStack() as stack:
        check(domain_reuse.make_site(stack, make(profile="deferred")))
