# SPDX-License-Identifier: Apache-2.0
"""Several name servers: their order, servers that are down, refuse queries or lack DNSSEC, and what `doctor` reports."""

import contextlib
import json
import threading
import time
import types

import pytest
from dns import message as dns_message
from dns import rcode, rdatatype, rrset
from incoming import connection
from support.name_server import NameServer
from network import new_address
from sending import PASSWORD, USER, letter, submit
from test_routing import SENT, Forwarder, expect, serving

from support.dns import asking
from support.problems import assert_reported, repairing
from support.remedies import repairing_after_restart
from support.process import until

MISMATCH = "ab" * 32  # no peer has this key, so mail arrives only without DANE
EMPTY_BODY_HASH = b"frcCV1k9oG9oKj3dpUqdJg1PxRT2RSN/XKdLCPjaYaY="


class Scripted(Forwarder):
    """A forwarder that records the names that it is asked for. `fault` can be changed at any time."""

    def __init__(self, dns, fault):
        super().__init__(dns, strips=fault == "strips signatures")
        self.fault, self.names, self.address = fault, [], self.settings["resolvers"][0]

    def finish_request(self, request, client_address):
        query = dns_message.from_wire(request[0])
        name, kind = query.question[0].name.to_text(), query.question[0].rdtype
        self.names.append(name)
        reply = dns_message.make_response(query)
        if self.fault == "refuses" or (self.fault == "fails TLSA" and kind == rdatatype.TLSA):
            reply.set_rcode(rcode.REFUSED if self.fault == "refuses" else rcode.SERVFAIL)
            self.socket.sendto(reply.to_wire(), client_address)
        elif self.fault == "denies without proof" and kind == rdatatype.TLSA:
            reply.set_rcode(rcode.NXDOMAIN)
            self.socket.sendto(reply.to_wire(), client_address)
        elif self.fault in ("empty", "refers to the root", "refers") or (self.fault == "refers for keys" and "._domainkey." in name):
            zone = "." if self.fault == "refers to the root" else name.split(".", name.count(".") - 1)[-1]
            reply.authority += [] if self.fault == "empty" else [rrset.from_text(zone, 3600, "IN", "NS", "ns.test.")]
            self.socket.sendto(reply.to_wire(), client_address)
        elif self.fault == "slow" and name.startswith("slow.") and kind == rdatatype.MX:
            threading.Timer(3.5, super().finish_request, (request, client_address)).start()  # longer than a server takes to count as down
        elif self.fault != "silent":
            time.sleep(0.55 if self.fault == "has a backlog" and name.startswith("d") else 0)
            super().finish_request(request, client_address)


@pytest.fixture
def forwarder(dns):
    with contextlib.ExitStack() as stack:
        yield lambda fault=None, upstream=dns: stack.enter_context(serving(Scripted(upstream, fault)))


@pytest.fixture
def public(tmp_path):
    """A name server that knows none of the tests' domains."""
    made = NameServer(tmp_path / "public")
    made.publish("")
    yield made
    made.stop()


def in_order(dns, *servers, **settings):
    addresses = [getattr(server, "address", server) for server in servers]
    return types.SimpleNamespace(settings=dns.settings | {"resolvers": addresses} | settings)


def domains(prefix, count=20):
    return {f"{prefix}{number}.corp.test": SENT for number in range(count)}


@pytest.mark.tsan
@pytest.mark.parametrize("fault", [None, "silent", "strips signatures"])
def test_a_later_server_is_not_asked_while_the_first_answers(dns, public, forwarder, make_sink, make_sender, fault):
    dns.publish(f"*.corp.test. A {make_sink().host}")
    second = forwarder(fault, public)
    server = make_sender(dns=in_order(dns, dns, second))
    expect(server, domains("d") | {"missing.test": "failed 5.1.2"})
    assert second.names == []
    assert not server.events("dnssec-unavailable")


def test_a_slow_answer_is_awaited(dns, public, forwarder, make_sink, make_sender):
    dns.publish(f"*.corp.test. A {make_sink().host}")
    second = forwarder(upstream=public)
    server = make_sender(dns=in_order(dns, forwarder("slow"), second))
    expect(server, {"slow.corp.test": SENT})
    assert second.names == []
    assert not server.events("name-server-down")


@pytest.mark.extended
def test_a_server_that_answers_from_a_backlog_is_not_down(dns, forwarder, make_sink, make_sender):
    """The check for a dead server waits behind all the lookups, for longer than a server takes to count as down."""
    dns.publish(f"*.corp.test. A {make_sink().host}")
    server = make_sender(dns=in_order(dns, forwarder("has a backlog"), forwarder(), dnssec="off"))
    expect(server, domains("d", 3))
    assert not server.events("name-server-down")


@pytest.mark.long
def test_an_unanswered_query_goes_to_the_next_server(dns, forwarder, make_sink, make_sender):
    dns.publish(f"example.dead. A {make_sink().host}")
    server = make_sender(dns=in_order(dns, forwarder(), dns), outbound={"mta_sts": False, "dane": False})
    expect(server, {"example.dead": SENT})
    assert not server.events("name-server-down")


def test_the_order_of_resolv_conf(dns, public, make_sink, make_server, tmp_path):
    """In the second file, the first address has no server. The second has no route, so its queries fail immediately."""
    dns.publish(f"*.corp.test. A {make_sink().host}")
    resolv_conf = tmp_path / "resolv.conf"
    for addresses, down in ([dns.address, public.address], []), (["::1", "fe80::1%lo", dns.address], ["[::1]:53"]):
        resolv_conf.write_text("".join(f"nameserver {address}\n" for address in addresses))
        server = make_server(prefix=asking(resolv_conf),
                             settings={"outbound": {"mode": "direct"}, "dns": {"trust_anchor_file": str(dns.trust_anchor)}})
        server.user_add(USER, PASSWORD)
        expect(server, domains("d"))
        assert [event["reason"].split()[3] for event in server.events("name-server-down")] == down


def test_forged_mail_is_rejected_although_the_second_server_is_dead(dns, forwarder, make_server):
    includes = " ".join(f"include:{number}.spf.test" for number in range(6))
    dns.publish(f'*.bank.test. TXT "v=spf1 {includes} -all"\n*.spf.test. TXT "v=spf1 -all"\n_dmarc.bank.test. TXT "v=DMARC1; p=reject"')
    server = make_server(settings={"dns": in_order(dns, dns, forwarder("silent")).settings,
                                   "sender_auth": {"dmarc": True, "dmarc_reject": "reject"}})
    server.user_add(USER, PASSWORD)
    for number in range(20):
        with connection(server, source=new_address()) as client:
            client.mail(f"ceo@{number}.bank.test")
            client.rcpt(USER)
            assert client.data(letter(sender=f"ceo@{number}.bank.test"))[0] == 550


@pytest.mark.asan
@pytest.mark.tsan
def test_a_dead_first_server_is_skipped_until_it_replies(dns, forwarder, make_sink, make_sender):
    dns.publish(f"*.corp.test. A {make_sink().host}")
    first, second = forwarder("silent"), forwarder()
    server = make_sender(dns=in_order(dns, first, second, dnssec="off"))
    expect(server, domains("before", 5))
    assert [first.address in event["reason"] for event in server.events("name-server-down")] == [True]
    expect(server, domains("during", 5))
    with repairing(server, "name-server", first.address):
        first.fault = None
        until(lambda: server.events("name-server-up"))
    expect(server, domains("after", 5))
    assert not [name for name in first.names if "during" in name] + [name for name in second.names if "after" in name]


@pytest.mark.problem("NAME_SERVER")
def test_the_only_server_is_a_problem_until_it_replies(dns, forwarder, make_sink, make_sender):
    dns.publish(f"example.net. A {make_sink().host}")
    only = forwarder("silent")
    server = make_sender(dns=in_order(dns, only, dnssec="off"))
    submit(server, ["bob@example.net"], letter())
    with repairing(server, "name-server", only.address):
        only.fault = None


@pytest.mark.extended
@pytest.mark.parametrize("kind, fault, mode", [("name-server", "silent", "off"), ("dnssec", "strips signatures", "auto")])
def test_a_restart_does_not_end_the_problem_of_a_server(dns, forwarder, make_sink, make_sender, kind, fault, mode):
    dns.publish(f"example.net. A {make_sink().host}")
    only = forwarder(fault)
    server = make_sender(dns=in_order(dns, only, dnssec=mode))
    submit(server, ["bob@example.net"], letter())
    with repairing_after_restart(server, kind, only.address):
        only.fault, only.strips = None, False
        server.restart()
        submit(server, ["bob@example.net"], letter())


@pytest.mark.parametrize("fault", ["refers", "refers to the root", "empty"])
def test_a_server_without_recursion_bounces_no_mail(dns, forwarder, make_sender, fault):
    server = make_sender(dns=in_order(dns, forwarder(fault), dnssec="off"))
    assert "recursion" in expect(server, {"example.net": "deferred 4.4.3"})["example.net"]["reply"]


def test_a_referral_does_not_deny_a_dkim_key(dns, forwarder, make_sender):
    dns.publish('example.com. TXT "v=spf1 -all"\n_dmarc.example.com. TXT "v=DMARC1; p=reject"')
    only = forwarder("refers for keys")
    server = make_sender(dns=in_order(dns, only, dnssec="off"), sender_auth={"dmarc": True, "dmarc_reject": "reject"})
    signature = b"DKIM-Signature: v=1; a=rsa-sha256; d=example.com; s=s; h=from; bh=" + EMPTY_BODY_HASH + b"; b=AAAA\r\n"
    with connection(server, source=new_address()) as client:
        client.mail("carol@example.com")
        client.rcpt(USER)
        assert client.data(signature + letter(sender="carol@example.com", body=""))[0] == 250
    assert [(event["dkim"], event["dmarc"]) for event in server.events("sender-auth")] == [("temperror", "temperror")]


@pytest.mark.parametrize("fault", ["refuses", "refers"])
def test_a_refusal_goes_to_the_next_server(dns, forwarder, make_sink, make_sender, fault):
    host = make_sink().host
    dns.publish(f"plain.test. A {host}\ndane.test. A {host}\n_25._tcp.dane.test. TLSA 3 1 1 {MISMATCH}")
    server = make_sender(dns=in_order(dns, forwarder(fault), dns))
    expect(server, {"plain.test": SENT, "dane.test": "deferred 4.7", "missing.test": "failed 5.1.2"})
    assert not server.events("name-server-down") + server.events("dnssec-unavailable")


@pytest.mark.asan
@pytest.mark.parametrize("mode, result", [("auto", SENT), ("require", "deferred 4.7.5")])
@pytest.mark.problem("DNSSEC")
def test_a_later_server_without_dnssec(dns, forwarder, make_sink, make_sender, mode, result):
    host = make_sink().host
    dns.publish("".join(f"{name}.test. A {host}\n_25._tcp.{name}.test. TLSA 3 1 1 {MISMATCH}\n" for name in ("one", "two", "three")))
    first, second = forwarder(), forwarder("strips signatures")
    server = make_sender(dns=in_order(dns, first, second, dnssec=mode))
    expect(server, {"one.test": "deferred 4.7"})
    first.fault = "fails TLSA"  # a failed lookup is no reason to give up DANE
    expect(server, {"two.test": "deferred 4."})
    first.fault = "silent"
    expect(server, {"three.test": result})
    assert second.address in server.events("dnssec-unavailable")[-1]["reason"]
    with repairing(server, "dnssec", second.address) as problem:
        assert problem["severity"] == ("warning" if mode == "require" else "notice")
        first.fault = None


def test_require_uses_a_later_server_with_dnssec(dns, forwarder, make_sink, make_sender):
    dns.publish(f"example.net. A {make_sink().host}")
    expect(make_sender(dns=in_order(dns, forwarder("strips signatures"), dns, dnssec="require")), {"example.net": SENT})


def test_a_server_that_denies_without_proof(dns, forwarder, make_sink, make_sender):
    dns.publish(f"example.net. A {make_sink().host}")
    server = make_sender(dns=forwarder("denies without proof"))
    expect(server, {"example.net": SENT})
    assert ["no signed proof" in event["reason"] for event in server.events("dnssec-unavailable")] == [True]
    assert_reported(server, "dnssec", "no signed proof")


@pytest.mark.asan
def test_doctor_tests_each_server(dns, forwarder, make_sender):
    dns.publish("")
    faults = {
        f"{new_address()}:53": "the name server {} does not reply",
        forwarder("silent").address: "the name server {} does not reply",
        forwarder("refuses").address: "the name server {} refuses or fails lookups",
        forwarder("refers to the root").address: "the name server {} refuses or fails lookups",
        forwarder("strips signatures").address: "DNSSEC does not work through the name server {}: cannot validate the keys",
        forwarder("denies without proof").address: "DNSSEC does not work through the name server {}: it returns no signed proof",
    }
    server = make_sender(dns=in_order(dns, dns, *faults))
    found = [one["what"] for one in json.loads(server.cli("--json", "doctor", check=False).stdout) if "name server" in one["what"]]
    for what, (address, expected) in zip(found, faults.items(), strict=True):
        assert what.startswith(expected.format(address))
