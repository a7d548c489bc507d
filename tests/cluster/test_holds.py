# SPDX-License-Identifier: Apache-2.0
"""What legal holds demand of the datacenters. One node cannot show it: there the driver sends EACH_QUORUM reads as LOCAL_QUORUM."""

import json

import pytest
from cluster_server import ClusterServer
from scenario import DOMAIN


def prepare_removals(server, name):
    """Returns commands that each destroy something for good. `user remove` always needs every datacenter."""
    user, domain = f"{name}@{DOMAIN}", f"{name}.example"
    server.domain_add(domain)
    server.user_add(user, "correct-horse-battery")
    for subject in (b"phishing", b"other"):
        server.deliver(b"Subject: %s\r\n\r\nText\r\n" % subject, user)
    server.cli("mailbox", "clear", user, "INBOX", "--yes")
    return [["search", "--user", user, "--subject", "phishing", "--delete", "--yes"],
            ["deleted", "purge", user, "--days", "0", "--yes"], ["domain", "remove", domain]]


@pytest.mark.long
def test_removals_need_every_datacenter_only_after_the_first_hold(cluster, keyspace):
    server = ClusterServer(cluster, "dc1", 0, keyspace)
    server.config["vault"] = {"days": 7}
    server.write_config()
    with server:
        early, late = prepare_removals(server, "early"), prepare_removals(server, "late")
        server.domain_add("held.example")
        cluster.cut()
        before = [server.cli(*words, check=False) for words in early]
        cluster.heal()
        cluster.settle()
        server.cli("hold", "add", "held.example", "--reason", "case 1")
        cluster.cut()
        after = [server.cli(*words, check=False) for words in late]
        assert [result.returncode for result in before] == [0] * 3, before
        assert all(result.returncode != 0 and b"legal holds from every datacenter" in result.stderr for result in after), after
        assert len(json.loads(server.cli("--json", "deleted", "list", f"late@{DOMAIN}").stdout)) == 2
