# SPDX-License-Identifier: Apache-2.0
"""Certificates by ACME, from a real Pebble. cassandra/test_acme.py has the cluster."""

import datetime
import hashlib
import json
import socket
import ssl

import pytest

from support.pebble import Pebble, certificates, listeners, new_address
from support.posthouse import Server
from support.process import run, until

HOST = "mx.example.org"


@pytest.fixture(scope="module")
def ca():
    with Pebble() as pebble:
        yield pebble.start()


def server_for(ca, *protocols, names=(HOST,), tls=None, **acme):
    """A server without certificate files, to which the names resolve."""
    address = new_address()
    ca.records.clear()
    ca.records.update({(name, "A"): [address] for name in names})
    settings = {"acme": ca.settings(**acme), **({"tls": {}} if tls is None else {})}
    return Server(settings, listeners(address, *protocols))


def wait_for(server, event, count=1):
    until(lambda: len(server.events(event)) >= count, 180)


def health(server):
    return server.cli("health", check=False).stdout.decode()


def key_digest(address):
    public = run("openssl", "x509", "-noout", "-pubkey", stdin=ssl.get_server_certificate(address).encode()).stdout
    return hashlib.sha256(run("openssl", "pkey", "-pubin", "-outform", "der", stdin=public).stdout).hexdigest()


@pytest.mark.asan
@pytest.mark.tsan
@pytest.mark.parametrize("challenge", ["http-01", "tls-alpn-01"])
@pytest.mark.peer
def test_all_listeners_get_the_certificate_and_its_renewal(ca, challenge):
    with server_for(ca, "http", "jmap", challenges=[challenge], contact="admin@example.org") as server:
        addresses = [server.address("pop3", "implicit"), server.address("jmap", "implicit")]
        wait_for(server, "certificate-issued")
        (first,) = {ca.served(address, HOST) for address in addresses}
        digest = key_digest(addresses[0])
        assert first and certificates(server)[HOST]["key_digest"] == digest

        server.cli("certificate", "renew", HOST.upper())
        wait_for(server, "certificate-issued", 2)
        (second,) = {ca.served(address, HOST) for address in addresses}
        assert second not in (None, first)
        assert key_digest(addresses[0]) == digest

        server.reload()
        wait_for(server, "reloaded")
        assert {ca.served(address, HOST) for address in addresses} == {second}
        server.restart()
        assert {ca.served(address, HOST) for address in addresses} == {second}

        server.cli("certificate", "remove", HOST, "--yes")
        wait_for(server, "certificate-issued")
        assert key_digest(addresses[0]) != digest


@pytest.mark.peer
def test_a_name_that_fails_blocks_no_other_and_backs_off(ca):
    server = server_for(ca, "jmap", names=(HOST, "mta-sts.example.org"))
    server.config["listeners"].append({"protocol": "smtp", "address": "127.0.0.1:0", "tls": "starttls"})
    server.write_config()
    server.domain_add("example.org")
    with server:
        wait_for(server, "certificate-issued", 2)
        rows = certificates(server)
        assert {name.split(".")[0]: row["state"] for name, row in rows.items()} == {
            "mx": "valid", "mta-sts": "valid", "autoconfig": "failed", "autodiscover": "failed"}
        assert "tls-alpn-01: validation failed" in rows["autoconfig.example.org"]["error"]
        assert ca.served(server.address("jmap", "implicit"), "mta-sts.example.org")
        assert "ACME" not in health(server)
        assert 'posthouse_acme_names{state="failed"} 2\n' in server.cli("metrics").stdout.decode()
        assert f"TLSA 3 1 1 {rows[HOST]['key_digest']}" in server.cli("dns", "example.org").stdout.decode()

        # A restart keeps the back-off. Names are ordered in sequence, so autoconfig would have come first.
        server.restart()
        server.cli("certificate", "renew", "autodiscover.example.org")
        wait_for(server, "certificate-failed")
        (failure,) = server.events("certificate-failed")
        assert failure["name"] == "autodiscover.example.org"
        before, after = (datetime.datetime.fromisoformat(row["autodiscover.example.org"]["next_order"])
                         for row in (rows, certificates(server)))
        assert (after - before).total_seconds() >= 900  # acme.retry_seconds, doubled


@pytest.mark.peer
def test_the_second_challenge_is_tried_and_files_stay_in_use(ca):
    server = server_for(ca, "http", "jmap", names=("imap.example.org",), tls="files")
    server.config["acme"]["names"] = ["imap.example.org"]
    server.config["listeners"][0]["address"] = "127.0.0.1:0"  # not where the CA looks
    server.write_config()
    with server:
        wait_for(server, "certificate-issued")
        address = server.address("pop3", "implicit")
        assert ca.served(address, "imap.example.org")
        trust = ssl.create_default_context(cafile=server.authority.certificate)
        with socket.create_connection(address, 60) as plain, trust.wrap_socket(plain, server_hostname=HOST) as tls:
            assert tls.recv(3) == b"+OK"
        assert f"the ACME order for {HOST} failed" in health(server)

        # No validation is in progress.
        trust.set_alpn_protocols(["acme-tls/1"])
        with socket.create_connection(server.address("jmap", "implicit"), 60) as plain, pytest.raises(OSError):
            trust.wrap_socket(plain, server_hostname=HOST)


@pytest.mark.peer
def test_it_starts_without_the_ca_and_renews_when_due():
    with Pebble(certificateValidityPeriod=3) as ca, server_for(ca, "http", retry_seconds=1) as server:
        assert "BEGIN CERTIFICATE" in ssl.get_server_certificate(server.address("pop3", "implicit"))
        wait_for(server, "certificate-failed")
        before = certificates(server)[HOST]
        assert ca.url in before["error"]
        assert HOST in health(server)
        ca.start()
        wait_for(server, "certificate-issued", 2)
        assert key_digest(server.address("pop3", "implicit")) == before["key_digest"]


@pytest.mark.parametrize(("acme", "problem"), [
    ({"directory": "http://127.0.0.1:1/dir"}, b"acme.directory: expected an https: URL"),
    ({"challenges": ["dns-01"]}, b"expected http-01 or tls-alpn-01, found dns-01"),
    ({"challenges": []}, b"acme.challenges: expected a value"),
])
def test_wrong_settings_are_named(acme, problem):
    server = Server({"acme": acme})
    try:
        assert problem in server.cli("check-config", check=False).stderr
    finally:
        server.remove()


def test_commands_without_acme():
    with Server() as server:
        assert json.loads(server.cli("--json", "certificate", "list").stdout) == []
        assert b"acme.names" in server.cli("certificate", "renew", HOST, check=False).stderr
