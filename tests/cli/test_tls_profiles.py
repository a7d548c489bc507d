# SPDX-License-Identifier: Apache-2.0
"""Versions, cipher suites, curves and a second certificate on the listeners, as `openssl s_client` sees them."""

import contextlib
import re
import subprocess

import pytest
from test_client_certificates import LIBRARIES, ca, listener, serve  # noqa: F401

from support.posthouse import HOSTNAME, Server

# ruff: noqa: F811
pytestmark = pytest.mark.asan
CBC, GCM = "ECDHE-ECDSA-AES128-SHA", "ECDHE-ECDSA-AES128-GCM-SHA256"


def handshake(server, protocol, options="", name=HOSTNAME):
    """Returns the summary of `openssl s_client`, which is empty if the handshake fails."""
    address = "{}:{}".format(*server.address(protocol, "implicit"))
    command = ["openssl", "s_client", "-brief", "-connect", address, "-servername", name, *options.split()]
    text = subprocess.run(command, input=b"", capture_output=True, timeout=60, check=False).stderr.decode()
    # OpenSSL 3.5 has other words than 3.0.
    text = re.sub(r"(?m)(?<=^Signature type: ).*", lambda found: found[0].upper(), text).replace("Peer Temp Key", "Server Temp Key")
    return dict(re.findall(r"(?m)^([A-Z][\w ]+): (.*)$", text)) if "CONNECTION ESTABLISHED" in text else {}


def suite(server, protocol, options=""):
    return handshake(server, protocol, options).get("Ciphersuite")


def files(first, second=None):
    alternative = {"alt_certificate": str(second.path), "alt_key": str(second.key_path)} if second else {}
    return {"certificate": str(first.path), "key": str(first.key_path), **alternative}


def reconfigure(server, **keys):
    server.config["tls"] = {"certificates": server.config["tls"]["certificates"], **keys}
    server.write_config()
    server.cli("reload")


def test_versions_suites_and_curves_hold_on_every_listener_after_a_reload(serve):
    server = serve([listener(protocol) for protocol in [*LIBRARIES, "smtp"]])
    strong = "ECDHE-ECDSA-AES256-GCM-SHA384"
    for keys, outcomes in [
        ({"min_version": "1.3"}, {"-tls1_2": None, "-ciphersuites TLS_AES_128_GCM_SHA256": "TLS_AES_128_GCM_SHA256"}),
        ({"max_version": "1.2"}, {"-tls1_3": None, f"-cipher {GCM}": GCM}),
        (
            {"cipher_suites": ["TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", strong]},
            {"": GCM, f"-cipher {strong}": strong, "-cipher ECDHE-ECDSA-CHACHA20-POLY1305": None, "-tls1_3": None},
        ),
        ({"cipher_suites": ["TLS_AES_128_GCM_SHA256"]}, {"": "TLS_AES_128_GCM_SHA256", "-tls1_2": None}),
        ({"curves": ["p-384", "prime256v1"]}, {"-groups X25519": None, f"-tls1_2 -groups P-256 -cipher {GCM}": GCM}),
        ({}, {"-groups X25519 -ciphersuites TLS_AES_128_GCM_SHA256": "TLS_AES_128_GCM_SHA256"}),
    ]:
        reconfigure(server, **keys)
        for protocol in [*LIBRARIES, "smtp"]:
            assert {options: suite(server, protocol, options) for options in outcomes} == outcomes, (protocol, keys)


def test_only_mail_servers_get_cbc(serve):
    protocols = ["imap", "pop3", "submission", "managesieve", "jmap", "smtp", "lmtp"]
    server = serve([listener(protocol) for protocol in protocols])

    def with_cbc():
        return [protocol for protocol in protocols if suite(server, protocol, f"-tls1_2 -cipher {CBC}") == CBC]

    assert with_cbc() == ["smtp", "lmtp"]
    assert {suite(server, protocol, f"-tls1_2 -cipher {GCM}") for protocol in protocols} == {GCM}
    reconfigure(server, cipher_suites=[CBC, GCM])
    assert with_cbc() == protocols


def test_each_client_gets_the_certificate_that_it_supports(serve, ca):
    other = "second.example.org"
    pairs = [(ca.issue_for_host(HOSTNAME), ca.issue_for_host(HOSTNAME, "RSA")), (ca.issue_for_host(other, "RSA"), ca.issue_for_host(other))]
    server = serve([listener(protocol) for protocol in LIBRARIES], tls={"certificates": [files(*pair) for pair in pairs]})
    for protocol in LIBRARIES:
        for name in (HOSTNAME, other):
            for options, kind in [
                ("-sigalgs ECDSA+SHA256", "ECDSA"),
                ("-sigalgs RSA-PSS+SHA256", "RSA"),
                (f"-tls1_2 -cipher {GCM}", "ECDSA"),
                ("-tls1_2 -cipher ECDHE-RSA-AES128-GCM-SHA256", "RSA"),
            ]:
                found = handshake(server, protocol, f"{options} -CAfile {ca.path} -verify_return_error -verify_hostname {name}", name)
                assert found.get("Signature type", "").startswith(kind), (protocol, name, options)


def test_brainpool_beside_rsa(serve, ca):
    pair = ca.issue_for_host(HOSTNAME, "brainpool"), ca.issue_for_host(HOSTNAME, "RSA")
    tls = {"certificates": [files(*pair)], "curves": ["brainpoolP256r1", "secp256r1"]}
    server = serve([listener(protocol) for protocol in LIBRARIES], tls=tls)
    found = handshake(server, "imap", "-tls1_2 -groups brainpoolP256r1")
    assert found["Signature type"].startswith("ECDSA") and "brainpoolP256r1" in found["Server Temp Key"]
    for protocol in LIBRARIES:
        for options in ("-tls1_2", "-tls1_3 -sigalgs ECDSA+SHA256:RSA-PSS+SHA256"):  # OpenSSL 3.5 would offer brainpool too
            assert handshake(server, protocol, options)["Signature type"].startswith("RSA"), (protocol, options)


def test_settings_that_cannot_work_are_refused(ca):
    first, second = ca.issue_for_host(HOSTNAME), ca.issue_for_host(HOSTNAME)
    for keys, problem in [
        ({"min_version": "1.3", "max_version": "1.2"}, "leave no version of TLS"),
        ({"min_version": "1.3", "cipher_suites": [GCM]}, "leave no version of TLS"),
        ({"cipher_suites": [GCM, "HIGH"]}, '"HIGH" is no cipher suite'),
        ({"cipher_suites": ["ADH-AES128-GCM-SHA256"]}, "is no cipher suite"),
        ({"cipher_suites": ["ECDHE-RSA-AES128-GCM-SHA256"]}, "suits the certificate"),
        ({"curves": ["brainpool"]}, 'found "brainpool"'),
        ({"curves": ["brainpoolP256r1"]}, "TLS 1.3 can use none of them"),
        ({"certificates": [files(first, second)]}, "another type of key"),
        ({"certificates": [files(first) | {"alt_key": str(second.key_path)}]}, "must both be set"),
    ]:
        with contextlib.closing(Server()) as server:
            server.config["tls"] |= keys
            server.write_config()
            result = server.cli("check-config", check=False)
            assert result.returncode == 78 and problem in result.stderr.decode(), (keys, result.stderr)


def test_implicit_tls_on_a_direct_route_needs_a_port():
    for host, is_warned in [("direct", True), ("Direct:465", False)]:
        route = {"recipient_domain": "example.net", "relay_host": host, "relay_tls": "implicit"}
        with contextlib.closing(Server({"outbound": {"mode": "direct", "routes": [route]}})) as server:
            assert (b"direct:465" in server.cli("check-config").stderr) == is_warned
