# SPDX-License-Identifier: Apache-2.0
"""A user who is suspended or renamed on one node is so on every node."""

import pytest

from support import lifecycle
from support.posthouse import Server

pytestmark = pytest.mark.founding


@pytest.fixture(scope="module", params=["deferred", pytest.param("lwt", marks=pytest.mark.long)])
def nodes(make_keyspace, request):
    settings = {**lifecycle.SETTINGS, **make_keyspace(profile=request.param)}
    with Server(settings, lifecycle.LISTENERS) as one, Server(settings, lifecycle.LISTENERS) as other:
        one.domain_add("example.org")
        yield one, other


def test_suspension_reaches_the_other_node(nodes):
    lifecycle.check_suspension(*nodes)


def test_a_rename_reaches_the_other_node(nodes):
    lifecycle.check_rename(*nodes)
