# SPDX-License-Identifier: Apache-2.0
"""`posthouse dkim` and `posthouse dns`, and the API for keys. tests/outbound/test_dkim.py has the signatures and lookups."""

import base64
import re

import pytest
from conftest import SETTINGS, Store
from test_api import Api, token

from support.process import run
from support.zones import check_zone

DOMAIN = "example.org"


def private_key(*options):
    return run("openssl", "genpkey", *options).stdout


def public_part(pem):
    return run("openssl", "pkey", "-pubout", "-outform", "der", stdin=pem).stdout


def states(store):
    return {key["selector"]: key["state"] for key in store.json("dkim", "list")}


def generate(store, selector, domain=DOMAIN):
    return store.json("dkim", "generate", domain, "--algorithm", "ed25519", "--selector", selector)


@pytest.mark.asan
@pytest.mark.peer
def test_keys_are_generated_rotated_and_removed(store):
    store.domain_add(DOMAIN)
    printed = store.cli("dkim", "generate", "Example.ORG").stdout.decode()
    check_zone(printed, store.directory)
    [key] = store.json("dkim", "list", DOMAIN)
    assert set(key) == {"domain", "selector", "algorithm", "state", "created", "name", "value", "record"}
    assert printed.splitlines()[0] == key["record"]
    assert "".join(re.findall(r'"([^"]{1,255})"', key["record"])) == key["value"]
    public = base64.b64decode(key["value"].removeprefix("v=DKIM1; k=rsa; p="))
    assert b"(2048 bit)" in run("openssl", "pkey", "-pubin", "-inform", "der", "-text", stdin=public).stdout

    assert [generate(store, selector)["state"] for selector in ("old", "new")] == ["active", "pending"]
    assert store.json("dkim", "activate", DOMAIN, "--force")["selector"] == "new"
    assert states(store) == {key["selector"]: "active", "old": "retired", "new": "active"}
    store.cli("dkim", "remove", DOMAIN, "NEW")
    assert states(store) == {key["selector"]: "active", "old": "retired"}
    store.cli("domain", "remove", DOMAIN)
    store.domain_add(DOMAIN)
    assert states(store) == {}


@pytest.mark.asan
def test_bad_requests_change_nothing(online):
    online.domain_add(DOMAIN)
    generate(online, "one")
    ed25519 = ["--algorithm", "ed25519"]
    for words, code in [
        (["dkim", "generate", "example.net"], 67),
        (["dkim", "generate", DOMAIN, "--algorithm", "dsa"], 65),
        (["dkim", "generate", DOMAIN, *ed25519, "--selector", "ONE"], 73),
        *((["dkim", "generate", DOMAIN, *ed25519, "--selector", bad], 65) for bad in ("a;b", "a..b", "a.", "x" * 64, "a\r\nb")),
        (["dkim", "activate", DOMAIN, "--force"], 67),
        (["dkim", "remove", DOMAIN, "two"], 67),
        (["dkim", "list", "example.net"], 67),
        (["dns", "example.net"], 67),
    ]:
        assert online.code(*words) == code, words
    assert states(online) == {"one": "active"}


@pytest.mark.asan
def test_import(store):
    store.domain_add(DOMAIN)
    rsa = private_key("-algorithm", "rsa", "-pkeyopt", "rsa_keygen_bits:1024")
    path = store.directory / "mail.private"
    path.write_bytes(run("openssl", "pkey", "-traditional", stdin=rsa).stdout)
    assert store.json("dkim", "import", DOMAIN, "mail", path)["value"].endswith("p=" + base64.b64encode(public_part(rsa)).decode())
    ed25519 = private_key("-algorithm", "ed25519")
    imported = store.json("dkim", "import", DOMAIN, "ed", "-", stdin=ed25519)
    assert imported["value"] == "v=DKIM1; k=ed25519; p=" + base64.b64encode(public_part(ed25519)[-32:]).decode()
    for pem, reason in [
        (private_key("-algorithm", "rsa", "-pkeyopt", "rsa_keygen_bits:512"), b"this key has 512"),
        (private_key("-algorithm", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"), b"another type"),
        (private_key("-algorithm", "ed25519", "-aes128", "-pass", "pass:secret"), b"encrypted"),
        (run("openssl", "pkey", "-pubout", stdin=rsa).stdout, b"private key in PEM"),
        (b"", b"private key in PEM"),
    ]:
        result = store.cli("dkim", "import", DOMAIN, "bad", "-", stdin=pem, check=False)
        assert (result.returncode, reason in result.stderr) == (65, True), result.stderr
    assert b"missing.pem" in store.cli("dkim", "import", DOMAIN, "bad", store.directory / "missing.pem", check=False).stderr
    assert states(store) == {"ed": "active", "mail": "active"}


def test_backups_have_the_keys(offline):
    offline.domain_add(DOMAIN)
    key = generate(offline, "one")
    offline.cli("backup", offline.directory / "backup")
    offline.cli("restore", offline.directory / "backup", "--to", offline.directory / "restored")
    assert offline.json("--set", f"data_dir={offline.directory / 'restored'}", "dkim", "list") == [key]


@pytest.mark.asan
def test_api():
    listeners = [{"protocol": "admin", "address": "127.0.0.1:0", "tls": "none"}]
    with Store(settings=SETTINGS | {"log": {"level": "debug"}}, listeners=listeners) as server:
        server.domain_add(DOMAIN)
        api, reader = Api(server, token(server)), Api(server, token(server, "reader", "read"))
        path = f"/domains/{DOMAIN}/dkim"
        pem = private_key("-algorithm", "ed25519").decode()
        status, first = api.ask("POST", path, {"algorithm": "ed25519"})
        assert (status, first["state"]) == (201, "active")
        assert api.status("POST", f"{path}/two", {"privateKey": pem}) == 204
        assert api.status("POST", f"{path}/two", {"privateKey": pem}) == 409
        assert api.status("POST", path, {"bits": 512}) == api.status("POST", path, {"selector": 1}) == 400
        assert api.ask("POST", f"{path}/two/activate?force")[1]["state"] == "active"
        assert reader.ask("GET", path) == (200, server.json("dkim", "list"))
        assert reader.status("POST", path) == reader.status("DELETE", f"{path}/two") == 403
        assert api.status("DELETE", f"{path}/{first['selector']}") == api.status("DELETE", f"{path}/none") == 204
        assert api.status("GET", "/domains/example.net/dkim") == 404
        assert states(server) == {"two": "active"}
        assert pem.splitlines()[1] not in server.log_text()


def values(zone, purpose):
    return {record["name"]: record["value"] for record in zone["records"] if record["purpose"] == purpose}


@pytest.mark.asan
@pytest.mark.peer
def test_records_fit_the_listeners_and_the_mode(offline):
    offline.config["listeners"] = [
        {"protocol": protocol, "address": address, "tls": tls}
        for protocol, address, tls in [("smtp", "0.0.0.0:25", "starttls"), ("submission", "0.0.0.0:465", "implicit"),
                                       ("imap", "127.0.0.1:1143", "starttls"), ("imap", "[::]:143", "starttls"),
                                       ("jmap", "0.0.0.0:8443", "implicit")]
    ]
    offline.write_config()
    offline.domain_add(DOMAIN)
    key = generate(offline, "one")
    zone = offline.json("dns", DOMAIN)
    text = offline.cli("dns", DOMAIN).stdout.decode()
    check_zone(text, offline.directory)
    assert [line for line in text.splitlines() if line and line[0] != ";"] == [record["record"] for record in zone["records"]]
    assert values(zone, "mx") == {DOMAIN: "10 mx.example.org."}
    assert values(zone, "dkim") == {key["name"]: key["value"]}
    assert values(zone, "dmarc") == {"_dmarc.example.org": "v=DMARC1; p=none; rua=mailto:postmaster@example.org"}
    assert {name.split(".")[0]: value for name, value in values(zone, "srv").items() if value != "0 0 0 ."} == {
        "_submissions": "0 1 465 mx.example.org.", "_imap": "10 1 143 mx.example.org.", "_jmap": "0 1 8443 mx.example.org."}
    assert zone["mta_sts"] == {"served": True, "url": "https://mta-sts.example.org/.well-known/mta-sts.txt",
                               "policy": "version: STSv1\r\nmode: testing\r\nmx: mx.example.org\r\nmax_age: 604800\r\n"}
    assert zone["mta_sts"]["url"] in text

    offline.config |= {"outbound": {"mode": "relay", "relay_host": "smtp.example.net:587"}, "jmap": {"url": "https://web.example.org/"}}
    offline.write_config()
    zone = offline.json("dns", DOMAIN)
    assert values(zone, "spf") == {DOMAIN: "v=spf1 mx a:smtp.example.net ~all"}
    assert values(zone, "srv")["_jmap._tcp.example.org"] == "0 1 443 web.example.org."


@pytest.mark.peer
def test_records_of_an_international_domain_in_another_zone_than_the_host(offline):
    offline.domain_add("bücher.example")
    generate(offline, "one", "bücher.example")
    text = offline.cli("--set", "outbound.mode=direct", "dns", "bücher.example").stdout.decode("ascii")
    check_zone(text, offline.directory, "xn--bcher-kva.example")
    assert "\none._domainkey.xn--bcher-kva.example. IN TXT " in text
    assert '; In another zone: mx.example.org. IN TXT "v=spf1 a -all"' in text
