# SPDX-License-Identifier: Apache-2.0
"""A domain that is removed and added again. cassandra/test_domain_reuse.py has the other engine."""

import contextlib

import pytest

from support import domain_reuse

pytestmark = pytest.mark.asan


@pytest.mark.parametrize("check", domain_reuse.CHECKS)
def test_a_reused_domain(check):
    with contextlib.ExitStack() as stack:
        check(domain_reuse.make_site(stack))
