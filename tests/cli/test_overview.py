# SPDX-License-Identifier: Apache-2.0
"""`domain check`, `doctor DOMAIN`, `attention` and `statistics`. Every lookup goes to the test's own name server."""

import contextlib
import json
import os
import pty
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest
from conftest import SETTINGS, Store
from test_api import Api, token

from support import overview, preload
from support.dns import NameServer
from support.mail_path import ANN
from support.posthouse import BINARY
from support.process import until
from support.site import DOMAIN, SLOW, Site

HOST = "mx.example.org"
ADMIN = {"protocol": "admin", "address": "127.0.0.1:0", "tls": "none"}
LISTENERS = [ADMIN, {"protocol": "smtp", "address": "127.0.0.1:0", "tls": "starttls"},
             {"protocol": "jmap", "address": "127.0.0.1:0", "tls": "implicit"}]


@pytest.fixture
def names() -> Iterator[Any]:
    with NameServer({(HOST, "A"): ["192.0.2.25"], ("25.2.0.192.in-addr.arpa", "PTR"): [HOST]}, port=0) as one:
        yield one


@pytest.fixture
def server(names: Any) -> Iterator[Any]:
    settings = {"dns": {"resolvers": [names.endpoint], "dnssec": "off"}, "sandbox": {"seccomp": "kill"}}
    with Store(settings=SETTINGS | settings, listeners=LISTENERS) as running:
        with running.admin() as admin:
            assert "error" not in admin.ask("domain add", {"domain": DOMAIN, "no-key": True})
        yield running


def publish(names: Any, domain: str) -> None:
    names.records |= {(domain, "MX"): [HOST], (domain, "TXT"): ["other", "v=spf1 mx -all"]}


def settled(api: Any) -> Any:
    return until(lambda: answer if not (answer := api.ask("GET", "/attention")[1])["dns"]["running"] else None)


def limited(server: Any, domain: str) -> Any:
    return Api(server, server.cli("token", "create", "own", "--scope", "read", "--domain", domain).stdout.decode().strip())


def add_domains(server: Any, count: int) -> None:
    with server.admin() as admin:
        for number in range(count):
            assert "error" not in admin.ask("domain add", {"domain": f"d{number:03}.example", "no-key": True})


@pytest.mark.asan
@pytest.mark.tsan
def test_records_as_expected_and_as_found(server: Any, names: Any) -> None:
    key = server.json("dkim", "generate", DOMAIN, "--algorithm", "ed25519")
    names.records |= {(DOMAIN, "MX"): ["mail.example.net"], (key["name"], "TXT"): [key["value"]],
                      (f"_dmarc.{DOMAIN}", "TXT"): ["v=DMARC1; p=reject"], (f"autoconfig.{DOMAIN}", "A"): ["192.0.2.25"],
                      (f"autodiscover.{DOMAIN}", "CNAME"): ["elsewhere.example.net"], ("25.2.0.192.in-addr.arpa", "PTR"): []}
    status, records = Api(server, token(server, "reader", "read")).ask("GET", f"/domains/{DOMAIN}/dns")
    assert (status, records) == (200, server.json("domain", "check", DOMAIN))
    found = {(one["purpose"], one["type"]): one for one in records}
    assert {purpose: one["status"] for (purpose, kind), one in found.items() if kind != "SRV"} == {
        "mx": "wrong", "spf": "missing", "dkim": "ok", "dmarc": "ok", "mta_sts": "missing", "mta_sts_host": "missing",
        "tls_reports": "missing", "autoconfig": "ok", "autodiscover": "wrong", "address": "ok", "ptr": "missing", "tlsa": "missing"}
    assert [found["mx", "MX"][member] for member in ("expected", "found", "remedy")] == [
        f"10 {HOST}.", ["mail.example.net"], f"set {DOMAIN}. IN MX 10 {HOST}."]
    assert found["ptr", "PTR"]["problem"] == f"192.0.2.25 has no PTR record; it should be {HOST}"

    doctor = server.cli("--json", "doctor", DOMAIN, check=False)
    assert doctor.returncode == 65
    assert {one["what"] for one in json.loads(doctor.stdout) if one["state"] == "wrong"} == {
        one["problem"] for one in records if one["required"] and one["status"] != "ok"}
    assert server.error("doctor", "unknown.example") == server.error("domain", "check", "unknown.example")
    server.stop()
    assert server.json("domain", "check", DOMAIN) == records


def test_a_sandbox_without_a_network_reports_unknown_records() -> None:
    with Store(settings=SETTINGS | {"sandbox": {"seccomp": "kill"}}, listeners=LISTENERS) as server:
        server.domain_add(DOMAIN)
        records = server.json("domain", "check", DOMAIN)
        assert {(one["status"], "dns.resolvers" in one["problem"]) for one in records} == {("unknown", True)}
        answer = settled(Api(server, token(server)))
        assert answer["dns"]["checked"] == 0
        assert [item["severity"] for item in answer["items"] if item["kind"] == "dns"] == ["notice"]


@pytest.mark.asan
def test_attention_checks_the_dns_in_the_background(server: Any, names: Any) -> None:
    add_domains(server, 3)
    publish(names, "d000.example")
    api, own = Api(server, token(server)), limited(server, "d001.example")
    assert names.asked == []
    assert api.ask("GET", "/attention")[1]["dns"]["running"]
    answer = settled(api)
    assert (answer["dns"]["domains"], answer["dns"]["checked"]) == (4, 4)
    assert {item["domain"] for item in answer["items"] if item["kind"] == "dns"} == {"d001.example", "d002.example", DOMAIN}
    assert (answer["items"][-1]["kind"], answer["items"][-1]["severity"]) == ("backup", "notice")

    asked = len(names.asked)
    assert [(item["text"], item["page"]) for item in settled(own)["items"]] == [
        (f"d001.example has no {kind} record", "#/domains/d001.example/dns") for kind in ("MX", "SPF")]
    assert "          -> posthouse doctor d001.example" in server.lines("attention")
    assert len(names.asked) == asked
    for path in ("/attention?domain=d002.example", "/statistics?domain=d002.example", "/domains/d002.example/dns"):
        assert own.status("GET", path) == 403
    publish(names, "d001.example")
    assert own.status("GET", "/domains/d001.example/dns") == 200
    assert own.ask("GET", "/attention")[1]["items"] == []
    server.cli("dkim", "generate", "d001.example", "--algorithm", "ed25519")
    assert settled(own)["items"] == [] and any("._domainkey.d001.example" in str(question) for question in names.asked)


def test_attention_has_failed_backups_and_health_checks(server: Any) -> None:
    server.authority.issue(HOST, days=3, age_days=87)
    server.cli("reload")
    server.cli("backup", server.data_dir / "copies")
    assert server.code("backup", server.data_dir / "copies") != 0
    items = {item["kind"]: item for item in server.json("attention")["items"]}
    assert "expires in" in items["certificates"]["text"]
    assert "already contains backups" in items["backup"]["text"]
    assert items["certificates"]["severity"] == items["backup"]["severity"] == "warning"


def test_doctor_is_short_on_a_terminal(server: Any) -> None:
    add_domains(server, 49)
    master, terminal = pty.openpty()
    with subprocess.Popen([BINARY, "--config", server.config_path, "doctor"], stdout=terminal), open(master, "rb", 0) as screen:
        os.close(terminal)
        text = b""
        with contextlib.suppress(OSError):  # EIO at the end
            while part := screen.read(4096):
                text += part
    lines = text.decode().splitlines()
    marks = [line.split()[0] for line in lines[:-2] if not line.startswith(" ")]
    assert marks == sorted(marks) and set(marks) == {"PROBLEM", "note", "ok"}
    assert "         Likewise d001.example, d002.example, d003.example and 46 more: see posthouse doctor DOMAIN" in lines
    piped = server.cli("doctor", check=False).stdout.decode().splitlines()
    assert len(lines) < 70 and lines[-1] == piped[-1]
    assert sum(line.endswith("has no MX record") for line in piped) == 50


def test_dns_prints_only_the_addresses_of_listeners(offline: Any) -> None:
    offline.config["listeners"] = [
        {"protocol": protocol, "address": address, "tls": "implicit"}
        for protocol, address in [("imap", "192.0.2.25:993"), ("pop3", "192.0.2.25:995"), ("imap", "[2001:db8::25]:993"),
                                  ("imap", "10.0.0.1:993"), ("admin", "192.0.2.99:8443")]]
    offline.write_config()
    offline.domain_add(DOMAIN)
    assert [(one["type"], one["value"]) for one in offline.json("dns", DOMAIN)["records"] if one["purpose"] == "address"] == [
        ("A", "192.0.2.25"), ("AAAA", "2001:db8::25")]
    offline.config["listeners"].append({"protocol": "smtp", "address": "192.0.2.26:25", "tls": "starttls"})
    offline.write_config()
    assert [one["value"] for one in offline.json("dns", DOMAIN)["records"] if one["purpose"] == "address"] == ["192.0.2.26"]
    offline.config["listeners"][-1]["address"] = "10.0.0.26:25"
    offline.write_config()
    assert [one["value"] for one in offline.json("dns", DOMAIN)["records"] if one["purpose"] == "address"] == []


@pytest.mark.asan
def test_statistics_and_held_mail(names: Any) -> None:
    settings = overview.settings(names.endpoint)
    with contextlib.ExitStack() as stack:
        site: Any = Site(stack, settings | {"listeners": [*settings["listeners"], ADMIN]})
        overview.check_counts_and_held_mail(site)
        own = limited(site.server, overview.OTHER)
        assert overview.totals(own.ask("GET", "/statistics")[1]) == (1, 0, 0, 0)
        assert {(item["kind"], item["domain"]) for item in settled(own)["items"]} == {("dns", overview.OTHER)}
        assert site.run("statistics").splitlines()[1].split() == ["TIME", "RECEIVED", "SENT", "REFUSED", "SPAM", "BOUNCED"]


def test_deferred_mail_needs_attention_after_some_hours(names: Any) -> None:
    with contextlib.ExitStack() as stack:
        site: Any = Site(stack, overview.settings(names.endpoint))
        site.add(ANN)
        assert site.submit(ANN, SLOW, "late") == 250
        site.settle("deferred")
        assert "deferred" not in {item["kind"] for item in site.json("attention")["items"]}
        site.server.prefix = preload.prefix(preload.CLOCK_OFFSET, site.server.directory, CLOCK_OFFSET_SECONDS=5 * 3600)
        site.server.restart()
        assert f"warning   1 message of {DOMAIN} is not delivered after 4 hours" in site.run("attention").splitlines()
