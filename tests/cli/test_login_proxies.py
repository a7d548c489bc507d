# SPDX-License-Identifier: Apache-2.0
"""auth.login_proxies: who may name a client's address, when, and what the address then decides. Dovecot's own proxy is tested in
migration/test_move_page.py."""

import base64
import re

import pytest
from test_lockouts import LOGINS, connect, office

from conftest import PASSWORD, USER
from support.process import until

PROXY, CLIENT, OTHER = "127.0.0.1", "192.0.2.7", "192.0.2.8"
LISTED = {"login_proxies": [PROXY]}
XCLIENT = "XCLIENT ADDR={} PORT={} SESSION=c2Vzc2lvbg+/ TTL=4 CLIENT-TRANSPORT=TLS"
NAMING = {"imap": 'a ID ("x-session-id" "s" "x-originating-ip" "{}" "x-originating-port" "{}" "x-proxy-ttl" "4")',
          "pop3": XCLIENT, "managesieve": XCLIENT}
each_protocol = pytest.mark.parametrize("protocol", NAMING)


class Proxy:
    def __init__(self, server, protocol):
        self.server, self.protocol = server, protocol
        self.stream, self.greeting = connect(server, protocol)

    def ask(self, line):
        """Returns whether the command succeeded."""
        self.stream.write(line.encode() + b"\r\n")
        self.stream.flush()
        while not re.match(r"a |[+-]|OK|NO|(\* )?BYE", reply := self.stream.readline().decode()):
            assert reply
        return bool(re.match(r"(a |\+)?OK", reply))

    def name(self, ip, port=4711):
        return self.ask(NAMING[self.protocol].format(ip, port))

    def log_in(self, password=PASSWORD, user=USER, stays=False):
        is_in = self.ask(LOGINS[self.protocol][0].format(base64.b64encode(f"\0{user}\0{password}".encode()).decode()))
        if is_in and not stays and self.protocol == "pop3":
            assert self.ask("QUIT") and self.stream.read() == b""  # releases the maildrop
        return is_in

    def logged_peer(self):
        count = len(self.server.events("login"))
        assert self.log_in()
        until(lambda: len(self.server.events("login")) > count)
        return self.server.events("login")[-1]["remote"]


def client_at(server, protocol, ip):
    proxy = Proxy(server, protocol)
    assert proxy.name(ip)
    return proxy


@pytest.mark.unsanitized
def test_only_a_listed_proxy_names_its_client_and_only_once():
    with office({"login_proxies": [OTHER], "trusted_networks": [PROXY]}) as server:
        for protocol in NAMING:
            proxy = Proxy(server, protocol)
            assert "XCLIENT" not in proxy.greeting and proxy.name(CLIENT) == (protocol == "imap")
            assert proxy.logged_peer().startswith(f"{PROXY}:")
        server.config["auth"] |= {"login_proxies": [PROXY, CLIENT]}
        server.write_config()
        assert server.json("reload")["needs_restart"] == []
        for protocol in NAMING:
            proxy = client_at(server, protocol, CLIENT)
            assert proxy.name(OTHER) == (protocol == "imap")
            assert proxy.logged_peer() == f"{CLIENT}:4711"
            assert client_at(server, protocol, "2001:db8::7").logged_peer() == "[2001:db8::7]:4711"
            assert client_at(server, protocol, "127.0.0.9").logged_peer().startswith(f"{PROXY}:")


@each_protocol
def test_no_address_is_accepted_after_a_login(protocol):
    with office(LISTED) as server:
        proxy = Proxy(server, protocol)
        assert proxy.log_in(stays=True) and proxy.name(CLIENT) == (protocol == "imap")
        if protocol == "managesieve":
            assert proxy.ask("UNAUTHENTICATE") and not proxy.name(CLIENT)
        assert CLIENT not in str(server.json("connection", "list"))


@each_protocol
def test_an_invalid_address_ends_the_connection(protocol):
    with office(LISTED) as server:
        cases = [("", 1), ("mail.example.org", 1), ("192.0.2", 1), ("1" * 100, 1), (CLIENT, 65536), (CLIENT, "x")]
        for ip, port in cases:
            proxy = Proxy(server, protocol)
            assert not proxy.name(ip, port) and proxy.stream.read() == b""
        until(lambda: len(server.events("refused")) == len(cases))
        assert {event["reason"] for event in server.events("refused")} == {"the login proxy sent no valid client address"}


@each_protocol
def test_lockouts_and_network_rules_apply_to_the_client(protocol):
    with office(LISTED | {"failures": 3}) as server:
        for number in range(3):
            assert not client_at(server, protocol, OTHER).log_in("wrong", f"user{number}@example.org")
        assert not client_at(server, protocol, OTHER).log_in()
        assert client_at(server, protocol, CLIENT).log_in() and Proxy(server, protocol).log_in()
        server.cli("user", "set", USER, "--networks", f"{CLIENT}/32")
        assert client_at(server, protocol, CLIENT).log_in()
        assert not client_at(server, protocol, "192.0.2.9").log_in() and not Proxy(server, protocol).log_in()


@each_protocol
def test_connections_count_against_the_client(protocol):
    with office(LISTED, limits={"unauthenticated_per_address": 2}) as server:
        assert [Proxy(server, protocol).name(ip) for ip in (CLIENT, CLIENT, OTHER, OTHER, CLIENT)] == [True] * 4 + [False]


@pytest.mark.parametrize("protocol", ["pop3", "managesieve"])
def test_xclient_needs_only_the_address(protocol):
    with office(LISTED) as server:
        for line in ("XCLIENT", "XCLIENT ADDR", "XCLIENT PORT=1"):
            assert not Proxy(server, protocol).ask(line)
        proxy = Proxy(server, protocol)
        assert proxy.ask(f"xclient addr={CLIENT}") and proxy.logged_peer().startswith(CLIENT)
