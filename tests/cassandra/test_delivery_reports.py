# SPDX-License-Identifier: Apache-2.0
"""Delivery reports in a keyspace that allows no conditional statement. cluster/test_closed_network.py counts them in Cassandra."""

import contextlib

import pytest

from support import reports
from support.site import Site


@pytest.mark.parametrize("check", reports.CHECKS)
def test_in_a_cluster(kept_keyspaces, check):
    listeners = [one for one in reports.SETTINGS["listeners"] if one["protocol"] in ("smtp", "submission")]
    with kept_keyspaces.maker() as make, contextlib.ExitStack() as stack:
        check(Site(stack, make(profile="lwt-free") | reports.SETTINGS | {"listeners": listeners}))
