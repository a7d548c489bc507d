# SPDX-License-Identifier: Apache-2.0
"""Routes that prescribe a port, a TLS profile and revocation, against Postfix."""

import contextlib

import pytest
from cryptography import x509
from network import new_address
from routed import STRICT_SANDBOX, send_to_each, verdicts

from support.client_certificates import distribution_points, root_ca
from support.ocsp import Responder
from support.problems import assert_reported
from support.process import until

MX = "mx.partner.example.net"
GCM = "ECDHE-ECDSA-AES128-GCM-SHA256"


@pytest.fixture
def ca(tmp_path):
    return root_ca(tmp_path / "network")


@pytest.fixture
def partner(make_postfix, ca):
    """Returns a Postfix that requires a client certificate. Its own is its member `holder`."""

    def make(kind="P-256", **settings):
        holder = ca.issue_for_host(MX, kind)
        demands = {"smtpd_tls_security_level": "encrypt", "smtpd_tls_req_ccert": "yes", "smtpd_tls_CAfile": ca.path}
        postfix = make_postfix(new_address(), tls=(holder.path, holder.key_path), **demands, **settings)
        postfix.holder = holder
        return postfix

    return make


@pytest.fixture
def attempt(make_sender, dns, ca):
    """Sends one message by each route to the MX `host`, and returns the server and its events by route."""

    def run(host, routes, kind="P-256"):
        ours = ca.issue_for_host("mx.example.org", kind)
        usual = {"relay_host": "direct:465", "relay_tls": "implicit", "relay_tls_ca_file": str(ca.path)}
        usual |= {"relay_tls_certificate_file": str(ours.path), "relay_tls_key_file": str(ours.key_path)}
        dns.publish("".join(f"{name}.example.net. MX 10 {MX}.\n" for name in routes) + f"{MX}. A {host}")
        listed = [{"recipient_domain": f"{name}.example.net", **usual, **keys} for name, keys in routes.items()]
        server = make_sender(dns=dns, outbound={"routes": listed}, sandbox=STRICT_SANDBOX)
        return server, send_to_each(server, list(routes))

    return run


def test_a_route_reaches_the_mx_on_its_own_port(partner, attempt, tmp_path):
    postfix = partner()
    routes = {
        "implicit": {},
        "starttls": {"relay_host": "direct:25", "relay_tls": "starttls"},
        "closed": {"relay_host": "direct:466"},
        "foreign": {"relay_tls_ca_file": str(root_ca(tmp_path / "other").path)},
    }
    _, events = attempt(postfix.host, routes)
    assert verdicts(events) == {"implicit": "sent 2.0.0", "starttls": "sent 2.0.0", "closed": "deferred 4.4.1", "foreign": "deferred 4.7.5"}
    assert [b'Client CN "mx.example.org"' in message.data for message in postfix.wait(2)] == [True, True]


def test_a_route_keeps_to_its_profile(partner, attempt):
    postfix = partner("brainpool", tls_eecdh_auto_curves="brainpoolP256r1")
    old = {"relay_tls_max_version": "1.2", "relay_tls_curves": ["brainpoolP256r1"]}
    routes = {
        "brainpool": old | {"relay_tls_cipher_suites": [GCM]},
        "default": {},
        "rsa": old | {"relay_tls_cipher_suites": ["ECDHE-RSA-AES128-GCM-SHA256"]},
        "opportunistic": {"relay_host": "direct", "relay_tls_ca_file": "", "relay_tls_min_version": "1.3"},
    }
    _, events = attempt(postfix.host, routes, "brainpool")
    assert {name: event["result"] for name, event in events.items()} == dict.fromkeys(routes, "deferred") | {"brainpool": "sent"}
    [message] = postfix.wait(1)
    assert f"TLSv1.2 with cipher {GCM}".encode() in message.data
    assert "Must issue a STARTTLS" not in events["opportunistic"]["reply"]


def test_mail_waits_for_a_server_whose_certificate_is_revoked(partner, attempt, ca):
    postfix = partner()
    with contextlib.ExitStack() as stack:
        good, revoked, down = (stack.enter_context(contextlib.closing(Responder(ca))) for _ in range(3))
        good.set(postfix.holder)
        revoked.set(postfix.holder, is_revoked=True)
        down.is_down = True
        routes = {
            name: {"relay_tls_ocsp": mode, "relay_tls_ocsp_url": responder.url}
            for name, mode, responder in [
                ("good", "hard-fail", good), ("revoked", "soft-fail", revoked), ("soft", "soft-fail", down), ("hard", "hard-fail", down)]
        }  # fmt: skip
        for name, crl in [("unlisted", ca.crl()), ("listed", ca.crl(postfix.holder))]:
            ca.path.with_name(name).write_bytes(crl)
            routes[name] = {"relay_tls_crl_file": str(ca.path.with_name(name))}
        server, events = attempt(postfix.host, routes)
        sent = dict.fromkeys(["good", "soft", "unlisted"], "sent 2.0.0")
        assert verdicts(events) == dict.fromkeys(routes, "deferred 4.7.5") | sent
        assert all("revoked" in events[name]["reply"] for name in ("revoked", "listed"))
        assert_reported(server, "ocsp", down.url)
        assert len(postfix.wait(3)) == 3


def test_a_route_applies_a_delta_crl_and_keeps_ocsp_answers_at_a_reload(partner, attempt, ca):
    postfix = partner()
    freshest = x509.FreshestCRL(distribution_points("http://crl.example.net/delta"))
    crl = ca.path.with_name("crl")
    crl.write_bytes(
        ca.crl(postfix.holder, days=(-2, 30), extensions=[x509.CRLNumber(1), freshest])
        + ca.crl(extensions=[x509.CRLNumber(2), x509.DeltaCRLIndicator(1)])
    )
    with contextlib.closing(Responder(ca)) as responder:
        responder.set(postfix.holder, is_revoked=True)
        asking = {"relay_tls_ocsp": "soft-fail", "relay_tls_ocsp_url": responder.url}
        server, events = attempt(postfix.host, {"delta": {"relay_tls_crl_file": str(crl)}, "asking": asking})
        assert all("revoked" in event["reply"] for event in events.values())
        responder.is_down = True
        crl.write_bytes(ca.crl(days=(-2, -1)))
        server.config["outbound"]["routes"][1]["recipient_domain"] = "again.example.net"
        server.config["outbound"]["routes"][1]["relay_host"] = f"{MX}:465"
        server.write_config()
        server.cli("reload")
        assert "revoked" in send_to_each(server, ["again"])["again"]["reply"]
        assert_reported(server, "ocsp", "without a cached answer")
        until(lambda: b"has expired" in server.cli("health", "crl", check=False).stdout)
