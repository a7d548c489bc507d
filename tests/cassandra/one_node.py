# SPDX-License-Identifier: Apache-2.0
"""Names that the tests of this folder share."""

from support.cassandra import PATIENT_REQUEST_MS

DATACENTER = "dc1"
DOMAIN = "example.org"
FORMAT = "format-12"  # follows the name of a keyspace's profile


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


def settings_of(session, keyspace):
    return {row.name: row.value for row in session.execute(f"SELECT name, value FROM {keyspace}.settings")}


def make_old(session, keyspace, suffix="", **rows):
    """Gives a keyspace the settings of one that needs `schema upgrade`: this suffix of its profile, and these further rows."""
    profile = settings_of(session, keyspace)["profile"].split("/")[0]
    session.execute(f"DELETE FROM {keyspace}.settings WHERE name IN ('derived_since', 'derived_complete')")
    for name, value in {"profile": profile + suffix, **rows}.items():
        session.execute(f"INSERT INTO {keyspace}.settings (name, value) VALUES (%s, %s)", [name, value])
