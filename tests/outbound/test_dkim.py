# SPDX-License-Identifier: Apache-2.0
"""DKIM signatures, verified by dkimpy and OpenDKIM against the printed records, which nsd serves. Also `doctor`."""

import json
import re

import dns.resolver as dnspython
import pytest
from sending import PASSWORD, USER, letter, submission, submit

from support.generator import Generator, edge_messages
from support.process import program, run
from support.zones import signatures

DOMAIN = "example.org"
HOST = "mx.example.org. A 192.0.2.25\nmx.example.net. A 192.0.2.26\n25.2.0.192.in-addr.arpa. PTR mx.example.org.\n"
HEAD = f"From: {USER}\r\n".encode()
AWKWARD = [
    HEAD + b"sUBJECT:\t folded \r\n\t twice  \r\n  here \r\nTo:\r\n a@example.net,\r\n\tb@example.net\r\nCc:\r\n\r\nx\r\n",
    HEAD + b"".join(b"Resent-To: r%d@example.net\r\n" % i for i in range(12)) + b"\r\nx\r\n",
    HEAD + "Subject: Grüße\r\n\r\nGrüße \t\r\n".encode(),
    HEAD + b"Subject: " + b"long " * 500 + b"\r\n\r\n" + b"x" * 5000 + b"\r\n",
    HEAD + b"\r\n" + b"  indented\tline with  spaces \r\n\r\n" * 40_000,  # spooled to a file
]


def cli_json(server, *words, check=True):
    return json.loads(server.cli("--json", *words, check=check).stdout)


def publish(server, dns, change=lambda text: text):
    """Serves what `posthouse dns` prints, except the addresses of the machine."""
    lines = server.cli("dns", DOMAIN).stdout.decode().splitlines()
    dns.publish(change(HOST + "".join(f"{line}\n" for line in lines if not re.match(r";|\S+ IN A", line))))


def lookup_in(dns):
    resolver = dnspython.Resolver(configure=False)
    resolver.nameservers = [dns.address]
    return lambda name: b"".join(resolver.resolve(name + ".", "TXT", lifetime=60)[0].strings).decode()


def opendkim_configuration(dns):
    path = dns.directory / "opendkim.conf"
    path.write_text(f"Mode v\nNameservers {dns.address}\nTrustAnchorFile {dns.trust_anchor}\nDNSTimeout 60\n")
    return path


def opendkim_verdicts(dns, messages):
    paths = [dns.directory / f"{index}.eml" for index in range(len(messages))]
    for path, message in zip(paths, messages, strict=True):
        path.write_bytes(message)
    result = run(program("opendkim"), "-x", opendkim_configuration(dns), "-t", ",".join(map(str, paths)))
    return [line.split(".eml: ", 1)[1] for line in result.stdout.decode().splitlines()]


def from_alice(message):
    return re.sub(rb"(?m)^From:.*\r\n(?:[ \t].*\r\n)*", HEAD, message, count=1)


@pytest.fixture
def sink(make_sink):
    return make_sink()


@pytest.fixture
def server(make_sender, sink, dns):
    dns.publish(HOST)
    return make_sender(relay=sink.address, dns=dns, smtp={"check_from_header": False})  # awkward From fields are signed too


@pytest.mark.asan
@pytest.mark.tsan
def test_independent_verifiers_accept_every_signature(server, sink, dns):
    server.cli("dkim", "generate", DOMAIN, "--selector", "r")
    server.cli("dkim", "generate", DOMAIN, "--selector", "e", "--algorithm", "ed25519")
    publish(server, dns)
    generator = Generator(28)
    messages = AWKWARD + [from_alice(one) for one in [*edge_messages().values(), *generator.messages(10), generator.of_size(100_000)]]
    with submission(server) as client:
        for message in messages:
            client.sendmail(USER, ["bob@example.net"], message)
    received = [one.data for one in sink.wait(len(messages))]
    lookup = lookup_in(dns)
    for message in received:
        found = signatures(message, lookup)
        assert [(tags["a"], tags["c"], tags["d"]) for tags in found] == [
            ("rsa-sha256", "relaxed/relaxed", DOMAIN), ("ed25519-sha256", "relaxed/relaxed", DOMAIN)], message[:3000]
    assert opendkim_verdicts(dns, received) == ["verification (s=r, d=example.org, 2048-bit key) succeeded"] * len(messages)


def test_a_key_of_opendkim_signs_and_changes_break_the_signature(server, sink, dns):
    run(program("opendkim-genkey"), "-D", server.directory, "-d", DOMAIN, "-s", "mail")
    key = server.directory / "mail.private"
    server.cli("dkim", "import", DOMAIN, "mail", key)
    publish(server, dns)
    run(program("opendkim-testkey"), "-x", opendkim_configuration(dns), "-d", DOMAIN, "-s", "mail", "-k", key)
    submit(server, ["bob@example.net"])
    signed = sink.wait()[0].data
    changed = [
        signed.replace(b"Hello.", b"Hello!"),
        signed.replace(b"Subject: hello", b"Subject: other"),
        signed.replace(b"\r\nFrom: ", b"\r\nFrom: carol@example.org\r\nFrom: "),
    ]
    [tags] = signatures(signed, lookup_in(dns))
    assert re.findall(r"[a-z-]+", tags["h"]) == ["from", "from", "to", "subject", "date", "message-id"]
    assert [signatures(message, lookup_in(dns)) for message in changed] == [[]] * 3


@pytest.mark.asan
def test_rotation_waits_for_the_dns(server, sink, dns):
    def selectors():
        count = len(sink.messages())
        submit(server, ["bob@example.net"])
        return [tags["s"] for tags in signatures(sink.wait(count + 1)[-1].data, lookup_in(dns))]

    def refusal():
        result = server.cli("dkim", "activate", DOMAIN, check=False)
        assert result.returncode == 73, result.stderr
        return result.stderr.decode()

    assert selectors() == []
    server.cli("dkim", "generate", DOMAIN, "--selector", "old", "--algorithm", "ed25519")
    publish(server, dns)
    server.cli("dkim", "generate", DOMAIN, "--selector", "new", "--algorithm", "ed25519")
    assert "new._domainkey.example.org has no TXT record" in refusal()
    publish(server, dns, lambda text: re.sub(r"(?m)^(new\..* p=)", r"\1AAAA", text))
    assert "does not match" in refusal()
    assert selectors() == ["old"]
    publish(server, dns)
    server.cli("dkim", "activate", DOMAIN)
    assert selectors() == ["new"]
    server.stop()
    server.cli("dkim", "activate", DOMAIN, "old")
    server.start()
    assert selectors() == ["old"]


def test_a_server_that_does_not_send_explains_why_it_cannot_check_the_dns(make_sender):
    server = make_sender(outbound={"mode": "off"})
    server.cli("dkim", "generate", DOMAIN, "--algorithm", "ed25519")
    server.cli("dkim", "generate", DOMAIN, "--algorithm", "ed25519")
    result = server.cli("dkim", "activate", DOMAIN, check=False)
    assert (result.returncode, b"outbound.mode off" in result.stderr) == (73, True)


def test_a_subdomain_uses_the_key_of_its_parent(server, sink, dns):
    user = "carol@sales.example.org"
    server.domain_add("sales.example.org")
    server.user_add(user, PASSWORD)
    server.cli("dkim", "generate", DOMAIN, "--algorithm", "ed25519")
    publish(server, dns)
    with submission(server, user) as client:
        client.sendmail(user, ["bob@example.net"], letter(sender=user))
    assert [tags["d"] for tags in signatures(sink.wait()[0].data, lookup_in(dns))] == [DOMAIN]


def findings(server, *words):
    """Returns the problems and the notes of the DNS check."""
    found = [one for one in cli_json(server, *words, "doctor", check=False) if one["check"] == "dns"]
    assert all(one["why"] and one["do"] for one in found if one["state"] == "wrong")
    return [[one["what"] for one in found if one["state"] == state] for state in ("wrong", "note")]


@pytest.mark.asan
def test_doctor(make_sender, dns):
    dns.publish(HOST + 'example.org. MX 10 mx.example.org.\nexample.org. TXT "v=spf1 ip4:192.0.2.26 -all"')
    server = make_sender(dns=dns)
    problems, notes = findings(server)
    assert problems[0].startswith("mail to postmaster@example.org is refused")
    assert problems[1:] == [
        "the SPF record of example.org does not allow mx.example.org",
        "example.org has no active RSA key for DKIM",
        "example.org has no DMARC record",
    ]
    assert notes[0] == "example.org has no MTA-STS record"
    assert "_submissions" in notes[1]
    assert findings(server, "--set", "outbound.mode=off")[0] == []

    server.alias_add("postmaster@example.org", USER)
    server.cli("dkim", "generate", DOMAIN, "--selector", "one")
    publish(server, dns)
    assert findings(server) == [[], []]
    publish(server, dns, lambda text: text.replace("p=MIIB", "p=MIIC").replace("PTR mx.example.org", "PTR mx.example.net"))
    assert findings(server)[0] == [
        "192.0.2.25 has the PTR record mx.example.net, not mx.example.org",
        "the DKIM record one._domainkey.example.org does not match the stored key",
    ]


def test_doctor_reports_a_resolver_without_dnssec(make_sender, dns):
    dns.publish(HOST, after_signing=lambda zone: re.sub(r"(?m)^.*\s(RRSIG|DNSKEY|NSEC)\s.*\n", "", zone))
    server = make_sender(dns=dns)
    assert any("DNSSEC" in note for note in findings(server)[1])
    assert any("DNSSEC" in problem for problem in findings(server, "--set", "dns.dnssec=require")[0])
