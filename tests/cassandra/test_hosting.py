# SPDX-License-Identifier: Apache-2.0
"""Isolation, limits, suspension and removal of domains, on two servers of a cluster."""

import contextlib

import pytest

from support import domain_rename, hosting
from support.site import Site

QUICK = [hosting.check_the_long_user_list, hosting.check_the_total_quota, hosting.check_suspension]


@pytest.mark.parametrize("checks", [QUICK, pytest.param([one for one in hosting.CHECKS if one not in QUICK], marks=pytest.mark.long)],
                         ids=["quick", "rest"])
def test_domains_in_a_cluster(kept_keyspaces, checks):
    with kept_keyspaces.maker() as make, contextlib.ExitStack() as stack:
        site = Site(stack, make(profile="deferred") | hosting.SETTINGS, has_twin=True)
        for check in checks:
            check(site)


@pytest.mark.long
def test_a_domain_is_renamed_in_a_cluster(kept_keyspaces):
    with kept_keyspaces.maker() as make, contextlib.ExitStack() as stack:
        domain_rename.check_a_domain_moves_whole(Site(stack, make(profile="deferred")))
