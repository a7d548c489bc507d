# SPDX-License-Identifier: Apache-2.0
"""`doctor`: what is wrong around a server, why it matters, what to do."""

import json
import sqlite3
import subprocess

import pytest

from conftest import SETTINGS, Store
from support.client_certificates import root_ca
from support.dns import NameServer
from support.posthouse import BINARY, IS_ENCRYPTED

GOOD = {
    ("mx.example.org", "A"): ["192.0.2.25"],
    ("25.2.0.192.in-addr.arpa", "PTR"): ["mx.example.org"],
    ("example.org", "MX"): ["mx.example.org"],
    ("example.org", "TXT"): ["something else", "v=spf1 mx -all"],
}


@pytest.fixture
def names():
    with NameServer(dict(GOOD)) as one:
        yield one


def doctor(server, names=None, *words):
    """(exit code, {check: [what is wrong]}, {check: [notes]})"""
    prefix = names.prefix() if names else []
    result = subprocess.run([*prefix, BINARY, "--config", server.config_path, "--json", "doctor", *words],
                            capture_output=True, timeout=60)
    assert result.stderr == b""
    found = json.loads(result.stdout)
    said = {"wrong": {}, "note": {}}
    for one in found:
        if one["state"] == "wrong":
            assert one["why"] and one["do"], one
        said[one["state"]].setdefault(one["check"], []).append(one["what"])
    assert result.returncode == (65 if said["wrong"] else 0)
    return result.returncode, said["wrong"], said["note"]


def test_a_server_that_runs(online, names):
    """What is left is of the machine and the test's authority, never of the server."""
    online.domain_add("example.org")
    _, wrong, notes = doctor(online, names)
    assert set(wrong) <= {"configuration", "certificates", "disk", "clock", "server"}, wrong
    assert not any("mx.example.org" in what for what in wrong.get("certificates", [])
                   if "does not chain to a CA" not in what), wrong
    assert list(notes) == [*["encryption"] * IS_ENCRYPTED, "dns"]
    # Without sending, these are no problems.
    assert len(notes["dns"]) == 3
    assert all(word in note for word, note in zip(("postmaster@", "MTA-STS", "SRV"), notes["dns"], strict=True))


@pytest.mark.parametrize("named", ["root", "intermediate", "other"])
def test_a_certificate_may_come_from_the_ca_of_the_clients(offline, names, tmp_path, named):
    root = root_ca(tmp_path / "network")
    cas = {"root": root, "intermediate": root.issue("Operators", is_ca=True), "other": root_ca(tmp_path / "other")}
    holder = cas["intermediate"].issue_for_host("mx.example.org", "brainpool")
    holder.path.write_bytes(holder.pem() + cas["intermediate"].pem())
    offline.config["tls"] = {"certificates": [{"certificate": str(holder.path), "key": str(holder.key_path)}]}
    offline.config["listeners"].append({"protocol": "pop3", "address": "127.0.0.1:0", "tls": "implicit",
                                        "client_certificate": "required", "client_ca_file": str(cas[named].path)})
    offline.write_config()
    _, wrong, notes = doctor(offline, names)
    [finding] = wrong.get("certificates", []) + notes.get("certificates", [])
    assert ("certificates" in wrong, "does not chain" in finding, "private CA" not in finding) == (named == "other",) * 3


def test_for_people(offline):
    result = offline.cli("doctor", check=False)
    text = result.stdout.decode()
    assert result.returncode == 65
    assert "server: no server is running with this configuration\n    No mail is received or served.\n    -> run systemctl start posthouse" in text
    assert text.splitlines()[-1].startswith("Problems found: ")
    assert not (offline.data_dir / "posthouse.db").exists(), "it makes nothing"


def test_configuration(offline):
    offline.config["hostnaem"] = "x"
    offline.write_config()
    code, wrong, _ = doctor(offline)
    assert code == 65
    assert list(wrong) == ["configuration"] and "hostnaem: no such key" in wrong["configuration"][0]


def test_dangerous_settings(offline):
    offline.config["smtp"] = {"bare_newline": "accept", "send_as_others": True}
    offline.config["auth"] = {"plaintext_networks": ["10.0.0.0/8", "0.0.0.0/0"]}
    offline.config["listeners"].append({"protocol": "pop3", "address": "0.0.0.0:0", "tls": "none"})
    offline.write_config()
    text = "\n".join(doctor(offline)[1]["configuration"])
    for key in ("smtp.bare_newline", "smtp.send_as_others", "auth.plaintext_networks", "tls: none"):
        assert key in text


def test_the_http_listener_has_no_logins(offline):
    offline.config["listeners"].append({"protocol": "http", "address": "0.0.0.0:0", "tls": "none"})
    offline.write_config()
    assert not any("tls: none" in what for what in doctor(offline)[1].get("configuration", []))


def test_certificates(offline):
    certificate, key = offline.authority.issue("elsewhere.example.net", alternatives=("DNS:elsewhere.example.net",), days=3,
                                               age_days=87)
    key.chmod(0o644)
    offline.config["tls"]["certificates"] = [{"certificate": str(certificate), "key": str(key)}]
    offline.write_config()
    _, wrong, _ = doctor(offline)
    text = "\n".join(wrong["certificates"])
    assert "no certificate matches mx.example.org" in text
    assert "expires in 2 days" in text or "expires in 3 days" in text
    assert any("is world-readable" in what for what in wrong["configuration"])
    _, other = offline.authority.issue("mx.example.org")
    offline.config["tls"]["certificates"][0]["key"] = str(other)
    offline.write_config()
    assert any("not a usable key" in what for what in doctor(offline)[1]["certificates"])


def test_a_certificate_that_was_not_taken_over(online):
    # Ports that it can look at.
    for listener, event in zip(online.config["listeners"], online.events("listening")):
        listener["address"] = event["address"]
    online.write_config()
    assert "ports" not in doctor(online)[1]
    online.authority.issue("mx.example.org")
    assert set(doctor(online)[1]["ports"]) == {"the server presents a certificate that is no longer in tls.certificates"}


def test_a_port_that_another_has(online):
    for listener, event in zip(online.config["listeners"], online.events("listening")):
        listener["address"] = event["address"]
    online.config["listeners"][0]["address"], online.config["listeners"][5]["address"] = (
        online.config["listeners"][5]["address"], online.config["listeners"][0]["address"])
    online.config["listeners"].append({"protocol": "smtp", "address": "127.0.0.1:1", "tls": "none"})
    online.write_config()
    text = "\n".join(doctor(online)[1]["ports"])
    assert 'expected 220 , found "+OK' in text
    assert "127.0.0.1:1: Connection refused" in text


def test_ports_that_speak_http():
    listeners = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": tls}
                 for protocol, tls in (("admin", "none"), ("admin", "implicit"), ("jmap", "implicit"))]
    with Store(settings=SETTINGS, listeners=listeners) as server:
        for listener, event in zip(listeners, server.events("listening")):
            listener["address"] = event["address"]
        server.write_config()
        assert "ports" not in doctor(server)[1]


def test_dns(store, names):
    store.domain_add("example.org")
    names.records[("25.2.0.192.in-addr.arpa", "PTR")] = ["pool-25.example.net"]
    names.records[("example.org", "MX")] = ["mail.example.net"]
    names.records[("example.org", "TXT")] = []
    names.records[("_25._tcp.mx.example.org", "TLSA")] = ["030101" + "00" * 32]
    assert doctor(store, names)[1]["dns"] == [
        "192.0.2.25 has the PTR record pool-25.example.net, not mx.example.org",
        "the TLSA record of _25._tcp.mx.example.org does not match the certificate's key",
        "mail for example.org goes to mail.example.net, not to mx.example.org",
        "example.org has no SPF record",
    ]
    names.records.clear()
    text = store.directory / "out"
    with open(text, "wb") as out:
        subprocess.run([*names.prefix(), BINARY, "--config", store.config_path, "doctor"], stdout=out, timeout=60, check=False)
    said = text.read_text()
    assert "mx.example.org has no A or AAAA record" in said
    assert "-> set example.org. IN MX 10 mx.example.org." in said
    assert '-> set example.org. IN TXT "v=spf1 mx -all"' in said


def test_no_resolver(online, names):
    names.configuration.write_text("nameserver 127.77.0.54\n")
    _, wrong, notes = doctor(online, names)
    assert "dns" not in wrong
    assert notes["dns"] == ["no DNS server answered the query for mx.example.org"]


def test_a_store_that_has_lost_a_table(offline):
    offline.start()
    offline.add_alice()
    offline.stop()
    with sqlite3.connect(offline.data_dir / "posthouse.db") as database:
        database.execute("DROP TABLE taskprogress")
    database.close()
    _, wrong, _ = doctor(offline)
    assert any("taskprogress" in what for what in wrong["schema"]), wrong
