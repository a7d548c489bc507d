# SPDX-License-Identifier: Apache-2.0
"""The server connects only to the ports that its configuration needs."""

import contextlib
import socket

import pytest
from conftest import SETTINGS, USER, Store
from test_client_certificates import listener as tls_listener
from test_client_certificates import verdict

from support.client_certificates import root_ca, rule
from support.problems import assert_reported, repairing
from support.process import until

MESSAGE = b"Subject: x\r\n\r\nx\r\n"


@pytest.fixture
def peers():
    """Two listening sockets: the relay of the configuration, and another server."""
    with socket.create_server(("127.0.0.1", 0)) as relay, socket.create_server(("127.0.0.1", 0)) as other:
        relay.settimeout(60)
        other.settimeout(60)
        yield relay, other


def port(listener):
    return listener.getsockname()[1]


@contextlib.contextmanager
def relaying(relay, **sandbox):
    """The server is not started yet."""
    outbound = {"mode": "relay", "relay_host": f"127.0.0.1:{port(relay)}", "relay_tls": "none"}
    settings = {"outbound": outbound, "sandbox": {"connect_ports": []} | sandbox}
    server = Store(settings=SETTINGS | settings)
    try:
        yield server.add_alice()
    finally:
        server.close()


def start(server):
    server.start()
    version = server.events("sandbox")[0]["landlock"]
    if not version.isdigit() or int(version) < 4:
        pytest.skip(f"Landlock is {version}, and cannot limit ports")


def send(server, recipient):
    server.cli("alias", "add", "out@example.org", recipient, "--type", "group")
    server.deliver(MESSAGE, "out@example.org", sender=USER)


def test_the_configured_relay_is_reached(peers):
    with relaying(peers[0]) as server:
        start(server)
        send(server, "bo@example.net")
        peers[0].accept()[0].close()


def test_another_port_is_blocked_and_each_refusal_names_the_remedy(peers):
    hop = f"smtp:127.0.0.1:{port(peers[1])}"
    with relaying(peers[0]) as server:
        server.cli("route", "add", "@example.com", hop)
        start(server)
        assert_reported(server, "route-port", "@example.com")
        send(server, "bo@example.com")
        until(lambda: "sandbox.connect_ports" in server.cli("queue", "list", "--json").stdout.decode())
        peers[1].setblocking(False)
        with pytest.raises(BlockingIOError):
            peers[1].accept()

        assert b"sandbox.connect_ports" in server.cli("route", "add", "@example.net", hop, check=False).stderr
        server.config["outbound"]["relay_host"] = f"127.0.0.1:{port(peers[1])}"
        server.write_config()
        assert b"restart the server" in server.cli("reload", check=False).stderr
        server.config["outbound"]["relay_host"] = "127.0.0.1:587"
        server.write_config()
        server.cli("reload")


@pytest.mark.problem("ROUTE_PORT")
def test_the_blocked_port_of_a_route_is_a_problem_until_it_is_listed(peers):
    with relaying(peers[0]) as server:
        server.cli("route", "add", "@example.com", f"smtp:127.0.0.1:{port(peers[1])}")
        start(server)
        with repairing(server, "route-port", f"port {port(peers[1])}"):
            server.config["sandbox"]["connect_ports"] = [port(peers[1])]
            server.write_config()
            server.restart()
        send(server, "bo@example.com")
        peers[1].accept()[0].close()


@pytest.mark.parametrize("way", ["listed", "any"])
def test_another_port_can_be_allowed(peers, way):
    options = {"listed": {"connect_ports": [port(peers[1])]}, "any": {"connect_ports": ["any"]}}
    with relaying(peers[0], **options[way]) as server:
        start(server)
        server.cli("route", "add", "@example.com", f"smtp:127.0.0.1:{port(peers[1])}")
        send(server, "bo@example.com")
        peers[1].accept()[0].close()


def test_the_blocked_port_of_an_ocsp_responder_is_named(peers, tmp_path):
    ca = root_ca(tmp_path)
    listeners = [tls_listener("imap", **rule(ca), client_ocsp="hard-fail")]
    with contextlib.closing(Store(SETTINGS | {"sandbox": {"connect_ports": []}}, listeners)) as server:
        start(server)
        holder = ca.issue("staff", responder=f"http://127.0.0.1:{port(peers[1])}/")
        assert f"port {port(peers[1])}: add it to sandbox.connect_ports" in verdict(server, "imap", holder)
