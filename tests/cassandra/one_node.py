# SPDX-License-Identifier: Apache-2.0
"""Names that the tests of this folder share."""

from support.cassandra import PATIENT_REQUEST_MS

DATACENTER = "dc1"
DOMAIN = "example.org"


def on_cassandra(node, keyspace, **of_cassandra):
    """Settings of a server whose store is that keyspace."""
    return {
        "store": {"engine": "cassandra"},
        "cassandra": {"contact_points": [f"{node.address}:{node.port}"], "local_datacenter": DATACENTER, "keyspace": keyspace,
                      "request_timeout_ms": PATIENT_REQUEST_MS, **of_cassandra},
    }  # fmt: skip


def key_of(seconds):
    """The key that a row of messageIdTable has in profile deferred if it was made then: src/store/cluster/allotment.h."""
    return int((seconds - 1577836800) * 1e6) << 12
