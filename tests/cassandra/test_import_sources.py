# SPDX-License-Identifier: Apache-2.0
"""The scenarios of support/imports.py on Cassandra, in the profiles that serve IMAP."""

import pytest
from one_node import DOMAIN
from support.imports import LISTENERS, SCENARIOS
from support.posthouse import Server


@pytest.fixture(scope="module", params=["deferred", "lwt"])
def running(request, make_keyspace):
    with Server(make_keyspace(profile=request.param), listeners=LISTENERS) as server:
        server.domain_add(DOMAIN)
        yield server


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_scenario(running, tmp_path, scenario):
    scenario(running, tmp_path)
