# SPDX-License-Identifier: Apache-2.0
"""Mutual TLS between mail servers, in both directions."""

import contextlib
import smtplib

import pytest
from cryptography.x509.oid import ExtendedKeyUsageOID
from network import new_address
from routed import STRICT_SANDBOX, routed, send_to_each, verdicts
from sending import PASSWORD, USER, inbox, letter

from support.certificates import Authority
from support.client_certificates import publish, root_ca, rule
from support.posthouse import Server
from support.process import until


@pytest.fixture
def ca(tmp_path):
    return root_ca(tmp_path / "clients")


def presenting(holder):
    return {"relay_tls_certificate_file": str(holder.path), "relay_tls_key_file": str(holder.key_path)}


def demanding(make_postfix, authority, ca):
    host = new_address()
    return make_postfix(
        host,
        tls=authority.issue("partner", [f"IP:{host}", "DNS:mx.direct.example.net"]),
        smtpd_tls_security_level="encrypt",
        smtpd_tls_req_ccert="yes",
        smtpd_tls_CAfile=ca.path,
    )


def test_each_route_presents_its_own_certificate(make_sender, make_postfix, authority, ca, tmp_path):
    postfix = demanding(make_postfix, authority, ca)
    first, second = ca.issue("Ward CA", is_ca=True).issue("first"), ca.issue("second")
    relay = {"relay_host": f"{postfix.host}:25", "relay_tls": "starttls", "relay_tls_ca_file": str(authority.certificate)}
    routes = {
        "first": relay | presenting(first),
        "second": relay | presenting(second),
        "anonymous": relay,
        "pinned": relay | presenting(first) | {"relay_tls_ca_file": str(Authority(tmp_path / "other").certificate)},
    }
    server = routed(make_sender, routes, {"ca_file": str(authority.certificate), "idle_seconds": 300})
    # One after another, so that each could reuse the connection of the previous one.
    found = {name: verdicts(send_to_each(server, [name]))[name] for name in routes}
    assert (found["first"], found["second"], found["pinned"]) == ("sent 2.0.0", "sent 2.0.0", "deferred 4.7.5")
    assert found["anonymous"].startswith("deferred")
    postfix.wait(2)
    renewed = ca.issue("renewed")
    renewed.path.replace(first.path)
    renewed.key_path.replace(first.key_path)
    server.cli("reload")
    with smtplib.SMTP(*server.address("submission"), local_hostname="client.example.org", timeout=60) as client:
        client.login(USER, PASSWORD)
        client.sendmail(USER, ["carol@first.example.net"], letter())
    postfix.wait(3)
    for name in (b"first", b"second", b"renewed"):
        assert sum(b'Client CN "%s"' % name in message.data for message in postfix.messages()) == 1


def test_the_relay_and_direct_routes(make_sender, make_postfix, make_sink, authority, ca, dns):
    postfix, plain = demanding(make_postfix, authority, ca), make_sink()
    dns.publish(f"""
        direct.example.net. MX 10 mx.direct.example.net.
        mx.direct.example.net. A {postfix.host}
        plain.example.net. A {plain.host}""")
    files = presenting(ca.issue("ours"))
    trusting = files | {"relay_tls_ca_file": str(authority.certificate)}
    routes = [
        {"recipient_domain": "direct.example.net", "relay_host": "direct"} | trusting,
        {"recipient_domain": "plain.example.net", "relay_host": "direct"} | files,
    ]
    outbound = {"relay_tls": "implicit", "routes": routes} | trusting
    server = make_sender(relay=postfix.host, dns=dns, outbound=outbound, sandbox=STRICT_SANDBOX)
    events = send_to_each(server, ["relayed", "direct", "plain"])
    assert verdicts(events) == {"relayed": "sent 2.0.0", "direct": "sent 2.0.0", "plain": "deferred 4.7.4"}
    assert events["direct"]["tls"].endswith("verify")


def test_settings_that_cannot_work_are_refused(ca):
    holder = ca.issue("ours")
    for keys, problem in [
        ({"relay_tls_certificate_file": str(holder.path)}, "must both be set"),
        (presenting(holder) | {"relay_tls": "none"}, "needs TLS"),
        (presenting(holder) | {"relay_tls_key_file": str(ca.key_path)}, "not a usable key"),
        ({"relay_tls_ca_file": str(holder.key_path)}, "contains no certificate"),
        ({"relay_tls_ca_file": str(ca.path), "relay_tls_verify": False}, "needs relay_tls_verify"),
    ]:
        with contextlib.closing(Server({"outbound": {"mode": "relay", "relay_host": "127.0.0.1", **keys}})) as server:
            result = server.cli("check-config", check=False)
            assert result.returncode == 78 and problem in result.stderr.decode()


def test_a_certificate_without_client_auth_gets_a_warning(ca):
    for usage, is_warned in [(ExtendedKeyUsageOID.CLIENT_AUTH, False), (ExtendedKeyUsageOID.SERVER_AUTH, True)]:
        keys = presenting(ca.issue("ours", usage=usage))
        with contextlib.closing(Server({"outbound": {"mode": "relay", "relay_host": "127.0.0.1", **keys}})) as server:
            assert (b"lacks the extended key usage clientAuth" in server.cli("check-config").stderr) == is_warned


@pytest.mark.parametrize("version", ["TLSv1.2", "TLSv1.3"])
def test_postfix_delivers_until_its_certificate_is_revoked(make_server, make_postfix, ca, version):
    listeners = [
        {"protocol": "smtp", "address": "127.0.0.1:0", "tls": "starttls", **rule(ca)},
        {"protocol": "imap", "address": "127.0.0.1:0", "tls": "starttls"},
    ]
    server = make_server(listeners=listeners)
    server.user_add(USER, PASSWORD)
    holder = ca.issue("partner")
    postfix = make_postfix(
        relayhost=f"[127.0.0.1]:{server.port('smtp')}",
        smtp_tls_security_level="encrypt",
        smtp_tls_mandatory_protocols=f">={version}, <={version}",
        smtp_tls_cert_file=holder.path,
        smtp_tls_key_file=holder.key_path,
        smtp_tls_session_cache_database="btree:${data_directory}/sessions",
    )

    def send(status):
        with smtplib.SMTP(postfix.host, local_hostname="client.example.net", timeout=60) as client:
            client.sendmail("bob@example.net", [USER], letter(sender="bob@example.net", to=USER))
        until(lambda: f"status={status}" in postfix.log())

    send("sent")
    publish(server, ca, ca.crl(holder))
    send("deferred")
    assert len(inbox(server)) == 1
    assert [(one["subject"], one.get("reason")) for one in server.events("client-certificate")] == [
        ("CN=partner", None),
        ("CN=partner", "certificate revoked"),
    ]
