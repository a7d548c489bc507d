# SPDX-License-Identifier: Apache-2.0
"""`apply` on one server, and `dump` on another."""

import pytest

from support.dns import NameServer
from support.posthouse import Server
from support.provisioning import EVERYTHING, apply, commands, dump
from support.process import until


@pytest.mark.parametrize("profile", ["lwt-free", "lwt"])
def test_a_file_is_applied_once_in_a_cluster(make_keyspace, profile):
    with NameServer({}, port=0) as names:
        settings = {"outbound": {"mode": "direct"}, "dns": {"resolvers": [names.endpoint], "dnssec": "off"}}
        with Server(settings) as alone:
            apply(alone, EVERYTHING)
            wanted = dump(alone)
        settings |= make_keyspace(profile=profile)
        with Server(settings) as one, Server(settings) as other:
            assert apply(one, EVERYTHING)["changed"]
            assert commands(one, EVERYTHING, "--prune") == []
            until(lambda: dump(other) == wanted)
            assert commands(other, EVERYTHING, "--prune") == []
