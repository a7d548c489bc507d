# SPDX-License-Identifier: Apache-2.0
"""Where mail goes and how it is secured: MX records, relays, DNSSEC, DANE, MTA-STS and TLS policies."""

import contextlib
import hashlib
import http.server
import re
import socket
import socketserver
import ssl
import threading
import time
import types

import pytest
from network import new_address
from sending import PASSWORD, USER, submit

from support.process import run, until

SENT = "sent"


def attempts(server, domains):
    """Sends one message to all domains. Returns the log event of the first attempt for each."""
    before = len(server.events("outbound"))
    submit(server, [f"bob@{domain}" for domain in domains])

    def finished():
        found = {event["recipient"].split("@")[1]: event for event in reversed(server.events("outbound")[before:])}
        return set(domains) <= found.keys() and found

    return until(finished, 120)


def expect(server, expected):
    """EXPECTED maps a domain to SENT, or to the start of "RESULT STATUS"."""
    events = attempts(server, expected)
    found = {domain: f"{events[domain]['result']} {events[domain]['status']}"[:len(wanted)] for domain, wanted in expected.items()}
    assert found == expected, server.log_tail(8000)
    return events


def key_digest(certificate):
    pem = run("openssl", "x509", "-in", certificate, "-pubkey", "-noout").stdout
    return hashlib.sha256(run("openssl", "pkey", "-pubin", "-outform", "DER", stdin=pem).stdout).hexdigest()


@contextlib.contextmanager
def serving(server):
    thread = threading.Thread(target=server.serve_forever, args=(0.02,))
    thread.start()
    try:
        yield server
    finally:
        server.shutdown()
        thread.join()
        server.server_close()


class Forwarder(socketserver.UDPServer):
    """Passes queries to nsd. It never answers for names below `dead`, and can clear the DO bit, so that no signatures return."""

    def __init__(self, dns, strips=False):
        super().__init__((new_address(), 5353), None)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 << 20)
        self.upstream, self.strips, self.unanswered = dns.address, strips, set()
        self.settings = dns.settings | {"resolvers": [f"{self.server_address[0]}:5353"]}

    def finish_request(self, request, client_address):
        query = bytearray(request[0])
        name = bytes(query[12:query.index(0, 12)])
        if name.endswith(b"\x04dead"):
            self.unanswered.add(name)
            return
        if self.strips:
            query[-4] = 0
        with socket.socket(type=socket.SOCK_DGRAM) as upstream:
            upstream.settimeout(30)
            upstream.sendto(query, (self.upstream, 53))
            self.socket.sendto(upstream.recv(65535), client_address)


class PolicyHandler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        domain = self.headers["Host"].removeprefix("mta-sts.")
        self.server.requests.append(domain)
        status, body = self.server.policies[domain] if self.path == "/.well-known/mta-sts.txt" else (404, "")
        self.send_response(status)
        self.send_header("Content-Type", "text/plain; charset=utf-8")
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Location", "https://mta-sts.other.test/.well-known/mta-sts.txt")
        self.end_headers()
        with contextlib.suppress(OSError):
            self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


def policy_host(authority, policies):
    """An HTTPS server on every address of the namespace."""
    server = http.server.ThreadingHTTPServer(("0.0.0.0", 443), PolicyHandler, bind_and_activate=False)
    socketserver.TCPServer.server_bind(server)  # HTTPServer's own looks up the machine's name
    server.server_activate()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*authority.issue("policies", [f"DNS:mta-sts.{domain}" for domain in policies]))
    server.socket = context.wrap_socket(server.socket, server_side=True)
    server.policies, server.requests = policies, []
    return serving(server)


def policy(mx, mode="enforce"):
    return f"version: STSv1\r\nmode: {mode}\r\nmx: {mx}\r\nmax_age: 86400\r\n"


@pytest.mark.asan
def test_mx_records(dns, make_sink, make_sender):
    first, backup, ipv6, private = make_sink(), make_sink(), make_sink(host=new_address(ipv6=True)), make_sink(host="127.0.0.9")
    dns.publish(f"""
        first.test. A {first.host}
        backup.test. A {backup.host}
        ordered.test. MX 20 backup.test.
        ordered.test. MX 10 first.test.
        down.test. A {new_address()}
        fallback.home.arpa. MX 10 down.test.
        fallback.home.arpa. MX 20 backup.test.
        alias.invalid. CNAME ordered.test.
        six.test. AAAA {ipv6.host}
        null.test. MX 0 .
        null.test. A {first.host}
        private.test. A {private.host}
        mapped.test. AAAA ::ffff:{private.host}
        loop.test. MX 10 mx.example.org.
        loop.test. MX 20 first.test.
        forged.test. MX 77 first.test.
        """, after_signing=lambda zone: zone.replace("77 first.test.", "77 backup.test."))
    server = make_sender(dns=dns)
    expect(server, {
        "ordered.test": SENT, "fallback.home.arpa": SENT, "alias.invalid": SENT, "six.test": SENT, f"[{backup.host}]": SENT,
        "null.test": "failed 5.1.10", "missing.test": "failed 5.1.2", "private.test": "failed 5.4.4", "mapped.test": "failed 5.4.4",
        "loop.test": "failed 5.4.6", "forged.test": "deferred 4.7.5",
    })
    received = [{address.split("@")[1] for message in sink.messages() for address in message.recipients}
                for sink in (first, backup, ipv6, private)]
    assert received == [{"ordered.test", "alias.invalid"}, {"fallback.home.arpa", f"[{backup.host}]"}, {"six.test"}, set()]
    assert not server.events("dnssec-unavailable")
    expect(make_sender(dns=dns, outbound={"allowed_networks": ["127.0.0.9"]}), {"private.test": SENT})


@pytest.mark.parametrize("way", ["deferred", "held"])
def test_waiting_mail_reaches_a_domain_that_has_moved_to_this_server(dns, make_sender, way):
    def results():
        return {event["recipient"]: f"{event['result']} {event['status']}" for event in server.events("outbound")}

    recipients = ["bob@moved.test", "unknown@moved.test", "bob@loop.test"]
    dns.publish("moved.test. MX 10 mx.example.org.\nloop.test. MX 10 mx.example.org.")
    server = make_sender(dns=dns, outbound={"retry_seconds": 3600})
    server.cli(*(["policy", "set", USER, "limit-per-hour", "1"] if way == "held" else ["destination", "pause", "all"]))
    submit(server, recipients)
    until(lambda: len(results()) == (0 if way == "held" else 3))
    server.domain_add("moved.test")
    server.user_add("bob@moved.test", PASSWORD)
    server.cli("policy", "set", "moved.test", "journal", USER)
    if way == "held":
        server.cli("queue", "release", "--user", USER)
    else:
        server.cli("destination", "resume", "all")
    until(lambda: sum(event["status"].endswith(".4.6") for event in server.events("outbound")) == 3)
    assert set(results().values()) == {"deferred 4.4.6"}
    server.cli("queue", "retry", "--user", USER)
    until(lambda: "deferred 4.4.6" not in results().values())
    assert [results()[one] for one in recipients] == ["sent 2.0.0", "failed 5.1.1", "failed 5.4.6"]
    assert len(server.cli("message", "list", "bob@moved.test").stdout.splitlines()) == 1
    until(lambda: len(server.cli("message", "list", USER).stdout.splitlines()) == 2)  # the journal copy and the bounce


def test_mx_with_an_address_of_a_wildcard_listener(dns, make_sender):
    dns.publish(f"four.test. A {new_address()}\nsix.test. AAAA 2001:db8::1\nfar.test. A 192.0.2.200")
    listeners = [{"protocol": "submission", "address": "127.0.0.1:0", "tls": "starttls"}]
    listeners += [{"protocol": "smtp", "address": address, "tls": "none"} for address in ("0.0.0.0:25", "[::]:25")]
    expect(make_sender(dns=dns, listeners=listeners), {"four.test": "failed 5.4.6", "six.test": "failed 5.4.6", "far.test": "deferred"})


def test_routes_and_relay_names(dns, make_sink, make_sender):
    local, named, direct = make_sink(host="127.0.0.1", port=0), make_sink(), make_sink()
    dns.publish(f"relay.test. A {named.host}\ndirect.test. A {direct.host}")
    server = make_sender(relay=f"[localhost]:{local.port}", dns=dns, outbound={
        "routes": [
            {"sender_domain": "example.com", "relay_host": "direct"},
            {"recipient_domain": "direct.test", "relay_host": "direct"},
            {"sender_domain": "example.org", "recipient_domain": ".partner.test", "relay_host": "relay.test", "relay_tls": "none"},
            {"recipient_domain": "lost.test", "relay_host": "missing.test"},
        ],
        "tls_policies": [{"domain": "clinic.test", "policy": "encrypt"}],
    })
    expect(server, {"direct.test": SENT, "a.partner.test": SENT, "partner.test": SENT,
                    "lost.test": "deferred 4.4.3", "clinic.test": "deferred 4.7"})
    assert [[message.recipients for message in sink.messages()] for sink in (local, named, direct)] == [
        [["bob@partner.test"]], [["bob@a.partner.test"]], [["bob@direct.test"]]]


def test_configuration_errors(make_sender, tmp_path):
    server = make_sender(relay="192.0.2.200")
    (tmp_path / "login").write_text("only-a-password\n")
    for outbound, message in [
        ({"relay_host": ""}, "outbound.relay_host: expected a value because of outbound.mode: relay"),
        ({"relay_host": "smtp://relay.test"}, "outbound.relay_host: expected a host such as"),
        ({"relay_credentials_file": str(tmp_path / "login")}, "login: expected one line with user:password"),
        ({"routes": [{"relay_host": "a.test", "relay_credentials_file": str(tmp_path / "none")}]},
         "outbound.routes.0.relay_credentials_file"),
        ({"tls_policies": [{"domain": "a.*.test", "policy": "may"}]}, "outbound.tls_policies.0.domain: expected a domain"),
        ({"tls_policies": [{"domain": "a.test", "policy": "may"}, {"domain": "A.test", "policy": "verify"}]}, "already has another policy"),
    ]:
        server.config["outbound"] = {"mode": "relay", "relay_host": "192.0.2.200"} | outbound
        server.write_config()
        result = server.cli("check-config", check=False)
        assert result.returncode == 78 and message in result.stderr.decode()


def test_dane_and_tls_policies(dns, authority, make_postfix, make_sink, make_sender):
    tls = authority.issue("mx.test", ["DNS:mx.test"])
    postfix, plain = make_postfix(tls=tls), make_sink()
    right, wrong = key_digest(tls[0]), key_digest(authority.certificate)
    hosts = ["mx.test", "match.test", "mismatch.test", "unusable.test", "forged.test", "excepted.test",
             "mx.unsigned.test", "misnamed.clinic.test"]
    dns.publish("".join(f"{host}. A {postfix.host}\n" for host in hosts) + f"""
        _25._tcp.match.test. TLSA 3 1 1 {right}
        _25._tcp.mismatch.test. TLSA 3 1 1 {wrong}
        _25._tcp.excepted.test. TLSA 3 1 1 {wrong}
        _25._tcp.mx.unsigned.test. TLSA 3 1 1 {wrong}
        _25._tcp.unusable.test. TLSA 1 1 1 {wrong}
        _25._tcp.forged.test. TLSA 3 1 1 {"ab" * 32}
        alias.test. CNAME match.test.
        aliased.test. MX 1 alias.test.
        half.test. CNAME mx.unsigned.test.
        _25._tcp.half.test. TLSA 3 1 1 {right}
        half-aliased.test. MX 1 half.test.
        stripped.test. A {plain.host}
        _25._tcp.stripped.test. TLSA 1 1 1 {wrong}
        named.clinic.test. MX 1 mx.test.
        plain.clinic.test. A {plain.host}
        clinic.test. MX 1 misnamed.clinic.test.
        """, unsigned=["unsigned.test"], after_signing=lambda zone: zone.replace("ab" * 32, right))
    policies = {"excepted.test": "may", "clinic.test": "encrypt", ".clinic.test": "verify"}
    server = make_sender(dns=dns, outbound={
        "ca_file": str(authority.certificate), "tls_policies": [{"domain": domain, "policy": level} for domain, level in policies.items()]})
    events = expect(server, {
        "match.test": SENT, "aliased.test": SENT, "half-aliased.test": SENT, "unusable.test": SENT, "excepted.test": SENT,
        "mx.unsigned.test": SENT, "mismatch.test": "deferred 4.7", "forged.test": "deferred 4.7.5", "stripped.test": "deferred 4.7",
        "clinic.test": SENT, "named.clinic.test": SENT, "misnamed.clinic.test": "deferred 4.7", "plain.clinic.test": "deferred 4.7",
    })
    assert {domain for domain, event in events.items() if event["result"] == SENT and "dane" in event["tls"]} == {
        "match.test", "aliased.test", "half-aliased.test"}
    assert not plain.messages()


@pytest.mark.asan
@pytest.mark.parametrize("names", [["mx.example.org"], ["www.example.org", "mx.example.org"], ["www.example.org", "*.example.org"],
                                   ["*.example.org", "mx.example.org"], ["www.example.org", "imap.example.org"]], ids=" ".join)
def test_a_sender_accepts_the_tlsa_record_that_we_print(dns, authority, make_server, make_sender, names):
    host = new_address()
    files = [authority.issue(f"file{i}", [f"DNS:{name}"]) for i, name in enumerate(names)]
    receiver = make_server(settings={"tls": {"certificates": [{"certificate": str(pem), "key": str(key)} for pem, key in files]}},
                           listeners=[{"protocol": "smtp", "address": f"{host}:25", "tls": "starttls"}])
    receiver.domain_add("partner.test")
    receiver.user_add("bob@partner.test", "correct-horse-battery")
    [record] = re.findall(r"TLSA 3 1 1 \w+", receiver.cli("dns", "partner.test").stdout.decode())
    dns.publish(f"partner.test. MX 10 mx.example.org.\nmx.example.org. A {host}\n_25._tcp.mx.example.org. {record}")
    sender = make_sender(dns=dns, hostname="out.example.org")
    assert expect(sender, {"partner.test": SENT})["partner.test"]["tls"].endswith("dane")


def test_mta_sts(dns, authority, make_postfix, make_sender):
    postfix, web = make_postfix(tls=authority.issue("good.mx.test", ["DNS:good.mx.test"])), new_address()
    policies = {
        "listed.test": (200, policy("*.mx.test")),
        "misnamed.test": (200, policy("*.mx.test")),
        "other.test": (200, policy("elsewhere.test")),
        "testing.test": (200, policy("elsewhere.test", "testing")),
        "moved.test": (301, ""),
        "large.test": (200, policy("elsewhere.test") + "padding: x\r\n" * 6000),
        "private.test": (200, policy("elsewhere.test")),
    }
    domains = [*policies, "untrusted.test"]

    def publish(ids):
        records = f"good.mx.test. A {postfix.host}\nbad.mx.test. A {postfix.host}\n"
        for domain in domains:
            records += f"{domain}. MX 1 {'good' if domain in ('listed.test', 'other.test') else 'bad'}.mx.test.\n"
            records += f"mta-sts.{domain}. A {'127.0.0.9' if domain == 'private.test' else web}\n"
        dns.publish(records + "".join(f'_mta-sts.{domain}. TXT "v=STSv1; " "id={number};"\n' for domain, number in ids.items()))

    publish(dict.fromkeys(domains, 1))
    server = make_sender(dns=dns, outbound={"ca_file": str(authority.certificate)})
    with policy_host(authority, policies) as host:
        expect(server, dict.fromkeys(domains, SENT) | {"misnamed.test": "deferred 4.7", "other.test": "deferred 4.7.5"})
        assert sorted(host.requests) == sorted(policies.keys() - {"private.test"})
        failed = {re.search(r"policy of (\S+):", event["reason"])[1] for event in server.events("mta-sts-fetch-failed")}
        assert failed == {"moved.test", "large.test", "private.test", "untrusted.test"}
        assert server.events("mta-sts-testing")

        # After a restart, stored policies apply without a download, even if their record is hidden. A new id is fetched.
        host.requests.clear()
        policies["testing.test"] = (200, policy("elsewhere.test"))
        publish({"listed.test": 1, "testing.test": 2})
        server.restart()
        expect(server, {"listed.test": SENT, "other.test": "deferred 4.7.5", "testing.test": "deferred 4.7.5"})
        assert host.requests == ["testing.test"]


@pytest.mark.parametrize("mode, result", [("auto", SENT), ("require", "deferred 4.7.5")])
def test_forwarder_that_strips_signatures(dns, make_sink, make_sender, mode, result):
    dns.publish(f"example.net. A {make_sink().host}")
    with serving(Forwarder(dns, strips=True)) as forwarder:
        forwarder.settings["dnssec"] = mode
        server = make_sender(dns=forwarder)
        expect(server, {"example.net": result})
        assert [event["level"] for event in server.events("dnssec-unavailable")] == ["warning"]


def test_intranet_without_the_public_root(dns, make_sink, make_sender):
    dns.publish(f"example.net. A {make_sink().host}")
    defaults = types.SimpleNamespace(settings={"resolvers": [dns.address]})
    server = make_sender(dns=defaults)
    expect(server, {"example.net": SENT})
    assert server.events("dnssec-unavailable")


def submit_dead(server, start):
    submit(server, [f"bob@d{number}.dead" for number in range(start, start + 50)])


def test_a_thousand_dead_domains_delay_no_other(dns, make_sink, make_sender):
    dns.publish(f"*.alive.test. A {make_sink().host}")
    with serving(Forwarder(dns)) as forwarder:
        server = make_sender(dns=forwarder)
        for start in range(0, 1000, 50):
            submit_dead(server, start)
            until(lambda wanted=start + 50: len(forwarder.unanswered) == wanted)
        expect(server, {"fresh.alive.test": SENT})


@pytest.mark.long
def test_steady_timeouts_do_not_disable_the_resolver(dns, make_sink, make_sender):
    """libunbound's default is to stop asking a forwarder after a series of timeouts."""
    dns.publish(f"*.alive.test. A {make_sink().host}")
    with serving(Forwarder(dns)) as forwarder:
        server = make_sender(dns=forwarder)
        for start in range(0, 2000, 50):
            submit_dead(server, start)
            expect(server, {f"d{start}.alive.test": SENT})
            time.sleep(1)  # spreads the timeouts; nothing is waited for
