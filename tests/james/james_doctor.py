# SPDX-License-Identifier: Apache-2.0
"""`posthouse doctor` on a James keyspace."""

import contextlib
import ipaddress
import json
import os
import subprocess

from shared_keyspace import DATACENTER

from support.cql_relay import CqlRelay
from support.dns import NameServer


def doctor(server, *options):
    """Every finding, as a dictionary of check, state, what, why and do. DNS queries go to a name server of its own."""
    address = ipaddress.ip_address("127.128.0.0") + os.getpid()  # several test runs may share one James
    with NameServer({}, str(address)) as names:
        command = [*names.prefix(), server.binary, "--config", server.config_path, *options, "--json", "doctor"]
        result = subprocess.run(command, capture_output=True, timeout=600, check=False)
    assert result.returncode in (0, 65), result.stderr.decode(errors="replace")
    return json.loads(result.stdout)


def james_findings(server, *options):
    """The findings of the `james` check. `options` are global options, such as "--set", "KEY=VALUE"."""
    return [finding for finding in doctor(server, *options) if finding["check"] == "james"]


def statements_of_doctor(server, node, session):
    """The CQL of every statement that `doctor` sends to the node."""
    with contextlib.closing(CqlRelay(node, session, DATACENTER)) as relay:
        original = server.config["cassandra"]
        server.config["cassandra"] = original | {"contact_points": [f"{relay.address}:{relay.port}"]}
        server.write_config()
        try:
            doctor(server)
        finally:
            server.config["cassandra"] = original
            server.write_config()
        return set(relay.executed)
