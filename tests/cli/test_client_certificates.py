# SPDX-License-Identifier: Apache-2.0
"""Client certificates on listeners, SASL EXTERNAL, and the certificate of a mirror."""

import contextlib
import json
import socket
import ssl
import subprocess

import pytest
from cryptography.x509.oid import ExtendedKeyUsageOID

from support import logins
from support.cassandra import free_ports
from support.client_certificates import DER, publish, root_ca, rule
from support.dns import NameServer
from support.mirror import pair
from support.posthouse import HOSTNAME
from support.process import until

from conftest import PASSWORD, SETTINGS, USER, Store

BOB = "bob@example.org"
VERSIONS = [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3]
HTTP = ["jmap", "admin"]
PROTOCOLS = [*logins.SASL_PROTOCOLS, "smtp", "lmtp", *HTTP]
LIBRARIES = ["imap", "jmap"]  # OpenSSL and GnuTLS


def listener(protocol, tls="implicit", **keys):
    return {"protocol": protocol, "address": "127.0.0.1:0", "tls": tls, **keys}


@pytest.fixture
def ca(tmp_path):
    return root_ca(tmp_path / "ca")


@pytest.fixture
def serve():
    with contextlib.ExitStack() as stack:
        yield lambda listeners, **settings: stack.enter_context(
            Store({**SETTINGS, "sandbox": {"seccomp": "kill"}, **settings}, listeners)
        )


def context_of(server, holder=None, version=ssl.TLSVersion.TLSv1_3):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(server.authority.certificate)
    context.maximum_version = version
    if holder is not None:
        context.load_cert_chain(holder.path, holder.key_path)
    return context


def visit(server, protocol, context, session=None, name=HOSTNAME):
    """Returns the TLS session and whether it was resumed, or None if the server refuses the client."""
    with socket.create_connection(server.address(protocol, "implicit"), timeout=60) as plain:
        try:
            with context.wrap_socket(plain, server_hostname=name, session=session) as secure:
                if protocol in HTTP:
                    secure.sendall(b"GET / HTTP/1.0\r\n\r\n")
                return (secure.session, secure.session_reused) if secure.recv(1) else None
        except (ssl.SSLError, ConnectionError):
            return None


def verdict(server, protocol, holder, version=ssl.TLSVersion.TLSv1_3):
    """Returns "ok", or the reason in the log."""
    before = len(server.events("client-certificate"))
    is_served = visit(server, protocol, context_of(server, holder, version)) is not None
    [event] = until(lambda: server.events("client-certificate")[before:])
    refusal = "unavailable" if event.get("reason", "").startswith("no answer from the OCSP responder") else "denied"
    assert event["result"] == ("ok" if is_served else refusal) and event["protocol"] == protocol
    return event.get("reason", "ok")


def verdicts(server, holder):
    """Both libraries must agree."""
    [found] = {verdict(server, protocol, holder) for protocol in LIBRARIES}
    return found


@pytest.mark.parametrize("version", VERSIONS, ids=lambda version: version.name)
@pytest.mark.parametrize("mode", ["required", "optional"])
def test_every_protocol_admits_only_valid_certificates(serve, ca, tmp_path, monkeypatch, mode, version):
    foreign = root_ca(tmp_path / "foreign", "Public CA")
    monkeypatch.setenv("SSL_CERT_FILE", str(foreign.path))  # makes it one of the system's CAs
    server = serve([listener(protocol, **rule(ca, mode)) for protocol in PROTOCOLS])
    good, revoked = ca.issue("good"), ca.issue("revoked")
    publish(server, ca, ca.crl(revoked))
    cases = [
        (good, "ok"),
        (revoked, "certificate revoked"),
        (ca.issue("old", days=-1), "certificate has expired"),
        (ca.issue("server", usage=ExtendedKeyUsageOID.SERVER_AUTH), "does not allow client authentication"),
        (foreign.issue("stranger"), "does not chain to a CA in client_ca_file"),
    ]
    for protocol in PROTOCOLS:
        for holder, expected in cases:
            assert verdict(server, protocol, holder, version).endswith(expected), protocol
        assert (visit(server, protocol, context_of(server, None, version)) is not None) == (mode == "optional")


@pytest.mark.parametrize("version", VERSIONS, ids=lambda version: version.name)
def test_neither_resumption_nor_sni_avoids_the_rule(serve, ca, tmp_path, version):
    other_rule = rule(root_ca(tmp_path / "other", "Other CA"))
    server = serve([listener("pop3"), listener("smtp", **other_rule), *(listener(one, **rule(ca)) for one in LIBRARIES)])
    certificate, key = server.authority.issue("second.example.org", ["DNS:second.example.org"])
    server.config["tls"]["certificates"].append({"certificate": str(certificate), "key": str(key)})
    server.write_config()
    holder = ca.issue("desk")
    context, anonymous = context_of(server, holder, version), context_of(server, None, version)
    for name in (HOSTNAME, "second.example.org"):
        publish(server, ca, ca.crl())
        ticket, _ = visit(server, "pop3", anonymous, name=name)
        assert visit(server, "pop3", anonymous, ticket, name)[1], "a listener without a rule resumes"
        sessions = {}
        for protocol in LIBRARIES:
            assert visit(server, protocol, anonymous, visit(server, "pop3", anonymous, name=name)[0], name) is None
            sessions[protocol], _ = visit(server, protocol, context, name=name)
            assert not visit(server, protocol, context, sessions[protocol], name)[1]
            assert visit(server, "smtp", context, sessions[protocol], name) is None
        publish(server, ca, ca.crl(holder))
        for protocol in LIBRARIES:
            for session in (sessions[protocol], visit(server, "pop3", context, name=name)[0]):
                assert visit(server, protocol, context, session, name) is None
                until(lambda: server.events("client-certificate")[-1].get("reason") == "certificate revoked")


def test_intermediate_cas(serve, ca):
    server = serve([listener(protocol, **rule(ca)) for protocol in LIBRARIES])
    ward, lab = ca.issue("Ward CA", is_ca=True), ca.issue("Lab CA", is_ca=True)
    nurse, chemist = ward.issue("nurse"), lab.issue("chemist")
    trusted = ca.path.with_name("trusted")
    assert "lacks the CRL" in verdicts(server, nurse)
    for content in (ca.pem(), ca.pem() + ward.pem() + lab.pem()):
        trusted.write_bytes(content)
        publish(server, ca, ca.crl(lab) + ward.crl() + lab.crl())
        assert (verdicts(server, nurse), verdicts(server, chemist)) == ("ok", "certificate revoked")
    trusted.write_bytes(ward.pem())
    for more in (b"", ca.crl() + lab.crl() + ca.pem()):
        publish(server, ca, ward.crl() + more)
        assert verdicts(server, nurse) == "ok"
        assert "does not chain" in verdicts(server, chemist)
    publish(server, ca, ward.crl(nurse))
    assert verdicts(server, nurse) == "certificate revoked"
    closed = ca.issue("Closed CA", days=-1, is_ca=True)
    trusted.write_bytes(closed.pem())
    publish(server, ca, closed.crl())
    assert verdicts(server, closed.issue("late")) == "certificate has expired"


def test_a_ca_in_the_file_can_revoke_another_without_the_root(serve, ca):
    server = serve([listener(protocol, **rule(ca)) for protocol in LIBRARIES])
    hospital = ca.issue("Hospital CA", is_ca=True)
    ward = hospital.issue("Ward CA", is_ca=True)
    nurse, without_chain = ward.issue("nurse"), ward.issue("porter")
    without_chain.path.write_bytes(without_chain.pem())
    ca.path.with_name("trusted").write_bytes(ward.pem() + hospital.pem())
    for revoked, expected in [([], "ok"), ([ward], "certificate revoked")]:
        publish(server, ca, hospital.crl(*revoked) + ward.crl())
        assert verdicts(server, nurse) == verdicts(server, without_chain) == expected


def doctor(server):
    with NameServer({}, "127.77.1.53") as names:
        command = [*names.prefix(), server.binary, "--config", server.config_path, "--json", "doctor"]
        result = subprocess.run([*command, "--set", f"dns.resolvers=[{names.address}]"], capture_output=True, check=False)
    return [(one["check"], one["what"]) for one in json.loads(result.stdout) if one["state"] == "wrong"]


def crl_health(server):
    findings = json.loads(server.cli("--json", "health", "crl", check=False).stdout)
    return next(one["cause"] for one in findings if one["componentName"] == "crl")


def test_a_crl_that_cannot_be_used_fails_closed(serve, ca, tmp_path):
    [port] = free_ports(1)  # doctor skips ports that the system chooses
    server = serve([listener("imap", **rule(ca), address=f"127.0.0.1:{port}"), listener("jmap", **rule(ca))])
    good, revoked = ca.issue("good"), ca.issue("revoked")
    assert not [what for check, what in doctor(server) if check == "ports" or "CRL" in what]
    publish(server, ca, ca.crl(days=(-6, 0.99)))
    assert verdicts(server, good) == "ok"
    assert any(check == "certificates" and "expires within 24 hours" in what for check, what in doctor(server))
    for crl, cause in [
        (root_ca(tmp_path / "same name").crl(), "CRL signature failure"),
        (ca.crl(days=(1, 2)), "CRL is not yet valid"),
        (ca.crl(days=(-2, -1)), "CRL has expired"),
    ]:
        publish(server, ca, crl)
        assert f"{ca.path.with_name('crl')}: {cause}" in verdicts(server, good)
    until(lambda: "has expired" in (crl_health(server) or ""))
    for crl in (ca.crl(revoked, encoding=DER), b"\xef\xbb\xbf" + ca.crl(revoked).replace(b"\n", b"\r\n")):
        publish(server, ca, crl)
        assert (verdicts(server, good), verdicts(server, revoked)) == ("ok", "certificate revoked")

    path = ca.path.with_name("crl")
    for content, cause in [
        (b"", "contains no CRL"),
        (b"<html>Not found</html>\n", "contains no CRL"),
        (ca.pem(), "contains no CRL"),
        (ca.crl() + ca.crl()[:-60], "damaged or cut off"),
        (ca.crl(encoding=DER) * 2, "only one CRL"),
    ]:
        path.write_bytes(content)
        assert cause in server.cli("reload", check=False).stderr.decode()
    assert verdicts(server, revoked) == "certificate revoked"
    server.stop()
    path.unlink()
    for command in ("check-config", "serve"):
        result = server.cli(command, check=False)
        assert result.returncode == 78 and f"client_crl_file: {path}" in result.stderr.decode()


def test_configuration_errors(offline, ca):
    keys = rule(ca)
    for one, problem in [
        (listener("imap", "none", **keys), "client_certificate: expected none because the listener has tls: none"),
        (listener("http", "none", **keys), "client_certificate: expected none"),
        (listener("imap", client_certificate="required"), "client_ca_file: expected a file"),
        (listener("imap", client_ca_file=keys["client_ca_file"]), "client_certificate: expected optional or required"),
        (listener("imap", sasl_external=True), "client_certificate: expected optional or required"),
        (listener("smtp", sasl_external=True, **keys), "sasl_external: expected false"),
    ]:
        offline.config["listeners"] = [one]
        offline.write_config()
        result = offline.cli("check-config", check=False)
        assert result.returncode == 78 and f"listeners.0.{problem}" in result.stderr.decode()


def test_a_subject_stays_text_in_the_log(serve, ca):
    server = serve([listener(protocol, **rule(ca)) for protocol in LIBRARIES], log={"format": "kv"})
    holder = ca.issue('Zoë\nevent=forged result="x')
    assert verdicts(server, holder) == "ok"
    assert not server.events("forged")
    for event in server.events("client-certificate"):
        assert event["subject"].startswith("CN=Zo\\u00eb") and event["issuer"] == "CN=Clinic CA"
        assert int(event["serial"], 16) == holder.certificate.serial_number


# ---- SASL EXTERNAL ----


def external(server, protocol, holder, authzid="", is_initial=False):
    with logins.session(server, protocol, context_of(server, holder)) as session:
        session.begin("EXTERNAL", authzid, is_initial)
        return session.outcome()


def test_external_logs_in_the_user_of_the_certificate(serve, ca):
    server = serve([listener(one, sasl_external=True, **rule(ca)) for one in logins.SASL_PROTOCOLS]).add_alice()
    server.user_add(BOB, PASSWORD)
    server.alias_add("desk@example.org", USER)
    ward = ca.issue("Ward CA", is_ca=True)
    publish(server, ca, ca.crl() + ward.crl())
    alice, both = ca.issue("a", "Alice@Example.ORG"), ward.issue("b", "gone@example.org", BOB, USER)
    for protocol in logins.SASL_PROTOCOLS:
        for holder, authzid, user in [(alice, "", USER), (alice, USER, USER), (both, "", BOB), (both, USER, USER)]:
            assert external(server, protocol, holder, authzid, is_initial=bool(authzid)) == logins.OK
            event = server.events("login")[-1]
            assert (event["user"], event["credential"]) == (user, "certificate")
        assert external(server, protocol, alice, BOB) == logins.DENIED
        for address in ("gone@example.org", "desk@example.org", "alice@example.org.example.net"):
            assert external(server, protocol, ca.issue(USER, address)) == logins.DENIED
    assert external(server, "submission", alice, f"{USER}\0").startswith("501")
    server.cli("user", "set", USER, "--protocols", "pop3")
    assert [external(server, one, alice) for one in ("imap", "pop3")] == [logins.DENIED, logins.OK]
    server.cli("user", "set", USER, "--protocols", "all")
    with logins.session(server, "imap", context_of(server, alice)) as session:
        session.begin("EXTERNAL", USER)
        assert session.outcome() == logins.OK
        server.cli("user", "suspend", USER)
        assert session.read().startswith("* BYE")
    assert external(server, "imap", alice) == logins.DENIED


def test_external_needs_the_setting_and_an_address_in_a_valid_certificate(serve, ca):
    listeners = [listener("imap", sasl_external=True, **rule(ca, "optional")), listener("pop3", **rule(ca))]
    server = serve(listeners, auth=SETTINGS["auth"] | {"default_domain": "example.org"}).add_alice()
    alice = ca.issue("a", USER)
    for protocol, holder, is_offered in [
        ("imap", alice, True),
        ("pop3", alice, False),
        ("imap", None, False),
        ("imap", ca.issue(USER), False),
        ("imap", ca.issue("a", "alice"), False),
    ]:
        with logins.session(server, protocol, context_of(server, holder)) as session:
            assert ("EXTERNAL" in session.greeting) == is_offered
            session.begin("EXTERNAL", USER)
            assert (session.outcome() == logins.OK) == is_offered
    with logins.session(server, "imap", context_of(server, alice)) as session:
        publish(server, ca, ca.crl(alice))
        session.begin("EXTERNAL", USER)
        assert session.outcome().startswith("a NO")


@pytest.mark.parametrize("words", [["remove", USER], ["rename", USER, BOB, "--no-alias"]])
def test_a_certificate_does_not_open_the_next_holder_of_its_address(serve, ca, words):
    server = serve([listener("imap", sasl_external=True, **rule(ca))]).add_alice()
    old = ca.issue("old", USER)
    assert external(server, "imap", old) == logins.OK
    server.cli("user", *words)
    server.user_add(USER, PASSWORD)
    assert external(server, "imap", old) == logins.DENIED and "another account had the address" in str(server.events("login")[-1])
    assert external(server, "imap", ca.issue("new", USER, since=0)) == logins.OK


@pytest.mark.parametrize("has_user", [False, True])
def test_a_certificate_does_not_open_an_account_of_the_next_customer(serve, ca, has_user):
    server = serve([listener("imap", sasl_external=True, **rule(ca))]).add_alice()
    name = USER if has_user else BOB
    old = ca.issue("old", name)
    for domain, customer in [("first.example", "first"), ("second.example", "second")]:
        server.domain_add(domain)
        server.cli("domain", "set", domain, "--customer", customer)
    server.cli("domain", "set", "example.org", "--customer", "first")
    server.cli("domain", "set", "example.org", "--customer", "second")
    if has_user:
        assert external(server, "imap", ca.issue("early", name, since=0)) == logins.DENIED
        assert "locked down until" in str(server.events("login")[-1])
        server.user_passwd(name, "a new password")
    else:
        server.user_add(name, PASSWORD)
    assert external(server, "imap", old) == logins.DENIED
    until(lambda: external(server, "imap", ca.issue("new", name, since=0)) == logins.OK)  # the second of the change counts as before it


def test_a_certificate_does_not_open_a_shared_mailbox(serve, ca):
    server = serve([listener("imap", sasl_external=True, **rule(ca))]).add_alice()
    shared = "info@example.org"
    server.cli("shared-mailbox", "create", shared, USER)
    both = ca.issue("a", shared, USER)
    assert external(server, "imap", ca.issue("info", shared)) == external(server, "imap", both, shared) == logins.DENIED
    assert external(server, "imap", both) == logins.OK and server.events("login")[-1]["user"] == USER
    assert "certificate_login" not in server.json("user", "show", shared)


@pytest.mark.parametrize("is_offered", [False, True])
def test_the_review_of_an_account_mentions_certificates(serve, ca, is_offered):
    server = serve([listener("imap", sasl_external=is_offered, **rule(ca))]).add_alice()
    assert server.json("user", "show", USER).get("certificate_login", False) == is_offered
    assert b"Client certificates and OIDC tokens issued until now stay invalid" in server.cli("user", "lockdown", USER).stdout


def test_a_certificate_from_before_a_lockdown_stays_invalid(serve, ca):
    server = serve([listener("imap", sasl_external=True, **rule(ca))]).add_alice()
    old = ca.issue("old", USER)
    assert external(server, "imap", old) == logins.OK
    server.cli("user", "lockdown", USER)
    server.end_lockdown(USER, "a new password")
    assert external(server, "imap", old) == logins.DENIED and "before the account was locked down" in str(server.events("login")[-1])
    until(lambda: external(server, "imap", ca.issue("new", USER, since=0)) == logins.OK)  # from the next second on


def test_external_is_throttled(serve, ca):
    auth = SETTINGS["auth"] | {"failures": 3, "failures_before_delay": 3, "failure_delay_ms": 0}
    server = serve([listener("imap", sasl_external=True, **rule(ca))], auth=auth).add_alice()
    alice = ca.issue("a", USER)
    for authzid in (BOB, BOB, BOB, USER):
        assert external(server, "imap", alice, authzid) != logins.OK
    assert [event["result"] for event in server.events("login")] == ["denied", "denied", "denied", "limit"]


# ---- Other programs ----


@pytest.mark.peer
def test_curl(serve, ca, tmp_path):
    listeners = [listener(one, "starttls", sasl_external=True, **rule(ca)) for one in ("submission", "imap", "pop3")]
    server = serve([*listeners, listener("jmap", **rule(ca))]).add_alice()
    alice = ca.issue("a", USER)
    (tmp_path / "letter").write_bytes(f"From: {USER}\r\nSubject: by certificate\r\n\r\nHello.\r\n".encode())
    by_certificate = ["--login-options", "AUTH=EXTERNAL", "--user", f"{USER}:"]
    sending = ["--mail-from", USER, "--mail-rcpt", USER, "--upload-file", tmp_path / "letter"]
    requests = [
        ([f"smtp://127.0.0.1:{server.port('submission')}", *by_certificate, *sending], b""),
        ([f"imap://127.0.0.1:{server.port('imap')}/INBOX;MAILINDEX=1", *by_certificate], b"by certificate"),
        ([f"pop3://127.0.0.1:{server.port('pop3')}/1", *by_certificate], b"by certificate"),
        ([f"https://127.0.0.1:{server.port('jmap', 'implicit')}/jmap/session", "--user", f"{USER}:{PASSWORD}"], b"apiUrl"),
    ]
    curl = ["curl", "-sS", "--fail", "--noproxy", "*", "--ssl-reqd", "--cacert", server.authority.certificate]
    for words, expected in requests:
        result = subprocess.run([*curl, *words, "--cert", alice.path, "--key", alice.key_path], capture_output=True, check=False)
        assert result.returncode == 0 and expected in result.stdout, result.stderr
        assert subprocess.run([*curl, *words], capture_output=True, check=False).returncode != 0


@pytest.mark.parametrize("version", ["-tls1_2", "-tls1_3"])
def test_openssl_cannot_resume_with_a_revoked_certificate(serve, ca, tmp_path, version):
    server = serve([listener("imap", "starttls", **rule(ca)), listener("imap")])
    holder = ca.issue("desk")
    publish(server, ca, ca.crl(holder))

    def connect(tls, *words, holder=holder):
        command = ["openssl", "s_client", "-connect", f"127.0.0.1:{server.port('imap', tls)}", "-ign_eof", version, *words]
        command += ["-cert", holder.path, "-key", holder.key_path, *(["-starttls", "imap"] if tls == "starttls" else [])]
        return subprocess.run(command, input=b"a LOGOUT\r\n", stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False).stdout

    connect("implicit", "-sess_out", tmp_path / "session")
    assert b"Reused," in connect("implicit", "-sess_in", tmp_path / "session")
    output = connect("starttls", "-sess_in", tmp_path / "session")
    assert b"alert certificate revoked" in output and b"a OK" not in output
    output = connect("starttls", holder=ca.issue("other desk"))
    assert b"a OK" in output and b"Acceptable client certificate CA names" in output


def test_a_mirror_reloads_its_crl(ca):
    holder = ca.issue("operator")
    with contextlib.ExitStack() as stack:
        _, mirror = pair(stack)
        mirror.config["listeners"] = [mirror.config["listeners"][-1] | rule(ca)]  # a mirror opens only this one
        mirror.write_config()
        mirror.run("mirror")
        assert verdict(mirror, "admin", holder) == "ok"
        publish(mirror, ca, ca.crl(holder))
        assert verdict(mirror, "admin", holder) == "certificate revoked"


def test_a_mirror_presents_its_certificate(ca):
    holder = ca.issue("standby")
    with contextlib.ExitStack() as stack:
        primary, mirror = pair(stack)
        primary.config["listeners"][-1] |= rule(ca)
        primary.write_config()
        primary.restart()
        mirror.point_at(primary.admin_port, tls_certificate_file=str(holder.path), tls_key_file=str(holder.key_path))
        mirror.run("mirror")
        mirror.catch_up()
        assert {event["subject"] for event in primary.events("client-certificate")} == {"CN=standby"}
