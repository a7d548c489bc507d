# SPDX-License-Identifier: Apache-2.0
"""Users, aliases and groups from a real directory server."""

import concurrent.futures
import contextlib
import imaplib
import json
import poplib
import shutil
import smtplib
import socket
import ssl
import time

import pytest
from test_lifecycle import change_store, interrupt_renames

from support.certificates import Authority
from support.client_certificates import root_ca, rule
from support.logins import DENIED, OK, PROTOCOLS, TEMPORARY, listeners, session, with_password, with_token
from support.problems import assert_reported, repairing
from support.process import until
from support.slapd import BASE, MANAGER, MANAGER_PASSWORD, Slapd, free_ports
from support.undeliverable import empty_dns

from conftest import PASSWORD, SETTINGS, USER, Store

pytestmark = pytest.mark.peer

BOB = "bob@example.org"
SECRET = "bob's (pass)word*"


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    made = Authority(tmp_path_factory.mktemp("authority"))
    made.issued = made.issue("directory", ["IP:127.0.0.1"])
    return made


@pytest.fixture
def slapd(tmp_path, authority):
    server = Slapd(tmp_path / "slapd", *authority.issued)
    server.start()
    try:
        server.add(BASE, "organization", o="Example", dc="example")
        yield server
    finally:
        server.stop()


@pytest.fixture
def make(tmp_path, authority, slapd):
    """Makes a store whose directory is `slapd`, without caches unless the arguments enable them."""
    (tmp_path / "password").write_text(MANAGER_PASSWORD + "\n")

    def make_store(auth=None, listeners=None, settings=None, **ldap):
        section = {"urls": [slapd.url], "base_dn": BASE, "bind_dn": MANAGER, "ca_file": str(authority.certificate),
                   "bind_password_file": str(tmp_path / "password"), "cache_seconds": 0, "negative_cache_seconds": 0,
                   "timeout_seconds": 30, **ldap}
        logins = {**SETTINGS.get("auth", {}), "cache_seconds": 0, "failure_delay_ms": 0, **(auth or {})}
        return Store(settings={**SETTINGS, "auth": logins, "ldap": section, **(settings or {})}, listeners=listeners)

    return make_store


@pytest.fixture
def serve(make):
    with contextlib.ExitStack() as stack:
        yield lambda **keys: stack.enter_context(make(**keys)).add_alice()


def person(slapd, uid, **attributes):
    return slapd.add(f"uid={uid},{BASE}", "inetOrgPerson",
                     **{"cn": uid, "sn": uid, "mail": f"{uid}@example.org", "userPassword": SECRET, **attributes})


def login(server, user, password=SECRET):
    """Returns the number of messages in the INBOX, or the response code of the refusal."""
    with imaplib.IMAP4(*server.address("imap")) as client:
        try:
            client.authenticate("PLAIN", lambda _: f"\0{user}\0{password}".encode())
        except imaplib.IMAP4.error as refusal:
            return str(refusal).partition("[")[2].partition("]")[0] or str(refusal)
        return int(client.select("INBOX")[1][0])


def send(server, recipient):
    """Returns the reply code for RCPT, and delivers a message if that is 250."""
    with smtplib.SMTP(*server.address("smtp"), local_hostname="client.example.net") as client:
        client.ehlo()
        client.mail("a@example.net")
        code = client.rcpt(recipient)[0]
        assert code != 250 or client.data(b"From: <a@example.net>\r\nSubject: Hello\r\n\r\nLine\r\n")[0] == 250
        return code


def may_send_as(server, user, sender):
    with smtplib.SMTP(*server.address("submission"), local_hostname="client.example.net") as client:
        client.login(user, SECRET)
        return client.mail(sender)[0] == 250


def lookup(server, name):
    return [(item["field"], item["value"]) for item in server.json("ldap", "lookup", name)]


def show(server, user):
    with server.admin() as admin:
        return admin.ask("user show", {"user": user})["result"]


def test_provisioning_leaves_directory_users_alone(slapd, serve):
    person(slapd, "bob")
    server = serve()
    assert login(server, BOB) == 0
    assert list(server.json("dump")["users"]) == [USER]
    assert server.json("apply", "-", "--prune", stdin=b"domains: [example.org]\nusers: {}\n")["unlisted_users"] == [USER]
    assert login(server, BOB) == 0
    assert b"comes from the LDAP directory" in server.cli("apply", "-", stdin=f"users: [{BOB}]".encode(), check=False).stderr


def test_recipients_logins_and_attributes(slapd, serve):
    dn = person(slapd, "bob", mail=["Bob@Example.ORG", "second@example.org"], mailAlternateAddress="sales@example.org",
                displayName="Bob Müller", mailQuota="1.5 MB")
    person(slapd, "alice")
    server = serve(quota_attribute="mailQuota")
    for address in (BOB, "bob+tag@example.org", "second@example.org", "SALES@example.org"):
        assert send(server, address) == 250
    assert [send(server, name) for name in ("nobody@example.org", "b*@example.org", '"x)(uid=bob"@example.org')] == [550] * 3
    assert [login(server, name) for name in (BOB, "bob")] == [4, 4]
    assert [login(server, BOB, "wrong"), login(server, "b*")] == ["AUTHENTICATIONFAILED"] * 2
    with imaplib.IMAP4(*server.address("imap")) as client:
        assert not [name for name in client.capabilities if "SCRAM" in name]
        with pytest.raises(imaplib.IMAP4.error):
            client.login(BOB, "")
    assert [login(server, USER, PASSWORD), login(server, USER)] == [0, "AUTHENTICATIONFAILED"]
    assert [may_send_as(server, "bob", sender) for sender in (BOB, "sales@example.org", USER)] == [True, True, False]
    assert server.error("user", "passwd", BOB, "--password-stdin", stdin=b"another password\n")[1] == "denied"
    assert show(server, BOB)["display_name"] == "Bob Müller"
    assert str(3 << 19) in json.dumps(server.json("quota", "show", BOB))
    slapd.replace(dn, mailQuota="10")
    assert send(server, BOB) in (452, 552)
    slapd.replace(dn, mailQuota=[])
    assert send(server, BOB) == 250
    assert "ignored" in dict(lookup(server, USER))
    server.cli("ldap", "link", USER)
    assert [login(server, USER, PASSWORD), login(server, USER)] == ["AUTHENTICATIONFAILED", 0]


def test_groups(slapd, serve):
    bob, carol = person(slapd, "bob"), person(slapd, "carol")
    person(slapd, "dave")
    unix = slapd.add(f"cn=unix,{BASE}", "posixGroup", gidNumber="1", memberUid=["dave", "bob"])
    inner = slapd.add(f"cn=inner,{BASE}", "groupOfNames", member=[carol, unix, f"cn=all,{BASE}"])
    group = slapd.add(f"cn=all,{BASE}", "groupOfNames", mail="all@example.org", member=[bob, inner, f"uid=gone,{BASE}"])
    server = serve(group_members=8)
    assert send(server, "all@example.org") == 250
    assert [login(server, name) for name in ("bob", "carol", "dave")] == [1, 1, 1]
    assert ("target", "carol@example.org") in lookup(server, "all@example.org")
    slapd.replace(group, member=[bob, *(f"uid=u{number},{BASE}" for number in range(8))])
    assert send(server, "all@example.org") == 451


def test_accounts_follow_the_entry(slapd, serve):
    first = person(slapd, "bob")
    server = serve(auth={"cache_seconds": 300})
    assert send(server, BOB) == 250
    slapd.replace(first, mail="robert@example.org", mailAlternateAddress=BOB)
    assert send(server, BOB) == 250
    assert login(server, "robert@example.org") == 2
    # Another person takes the address before the first is seen under a new one.
    slapd.replace(first, mail="rob@example.org")
    second = person(slapd, "other", mail="robert@example.org", userPassword="other password")
    assert login(server, "robert@example.org") == "AUTHENTICATIONFAILED"
    assert login(server, "robert@example.org", "other password") == 0
    assert len([user for user in server.lines("user", "list") if user.startswith("robert.former-")]) == 1
    assert login(server, "rob@example.org") == 2
    slapd.delete(second)
    assert [send(server, "robert@example.org"), login(server, "robert@example.org", "other password")] == [550, "AUTHENTICATIONFAILED"]
    server.user_remove("robert@example.org")
    assert sorted(server.lines("user", "list")) == [USER, "rob@example.org"]


@pytest.mark.asan
def test_a_cached_dn_does_not_open_the_account_of_an_earlier_entry(slapd, serve):
    dn = person(slapd, "bob")
    server = serve(cache_seconds=600)
    assert [send(server, BOB), login(server, BOB)] == [250, 1]
    slapd.delete(dn)
    person(slapd, "bob", userPassword="other password")
    assert [login(server, BOB, "other password") for _ in range(2)] == ["UNAVAILABLE", 0]
    # A moved entry must not make the right password look wrong.
    slapd.change(f"dn: {dn}", "changetype: modrdn", "newrdn: uid=robert", "deleteoldrdn: 0")
    assert [login(server, BOB, "other password") for _ in range(2)] == ["UNAVAILABLE", 0]


def test_a_new_entry_gets_no_mail_until_the_earlier_account_is_renamed(slapd, serve):
    dn = person(slapd, "bob")
    server = serve()
    assert send(server, BOB) == 250
    slapd.delete(dn)
    person(slapd, "bob")
    interrupt_renames(server)
    assert send(server, BOB) == 451
    change_store(server, "DROP TRIGGER interrupt")
    assert [login(server, BOB), send(server, BOB), login(server, BOB)] == [0, 250, 1]
    (former,) = [user for user in server.lines("user", "list") if ".former-" in user]
    assert len(server.json("message", "list", former)) == 1


def test_an_outage_is_temporary_on_every_protocol(slapd, make):
    person(slapd, "bob")
    with make(listeners=listeners()) as server:
        server.add_alice()

        def outcomes(user, password):
            return {with_password(server, protocol, user, password) for protocol in PROTOCOLS}

        assert [outcomes(BOB, SECRET), outcomes("nobody@example.org", SECRET)] == [{OK}, {DENIED}]
        token = server.json("token", "create", "phone", "--user", BOB)["token"]
        slapd.stop()
        assert outcomes(BOB, SECRET) == outcomes("nobody@example.org", SECRET) == {TEMPORARY}
        assert with_token(server, "jmap", token) == TEMPORARY
        assert outcomes(USER, PASSWORD) == {OK}
        slapd.start()
        assert outcomes(BOB, SECRET) == {with_token(server, "jmap", token)} == {OK}


def test_a_directory_user_can_be_suspended(slapd, serve):
    person(slapd, "bob")
    server = serve()
    server.cli("user", "suspend", BOB)
    assert [login(server, BOB), send(server, BOB)] == ["AUTHENTICATIONFAILED", 250]
    server.cli("user", "resume", BOB)
    assert login(server, BOB) == 1


def test_doctor_reports_a_global_catalog_without_expiry_dates(slapd, make):
    dn = slapd.add(f"cn=Bob,{BASE}", "user", objectGUID=bytes(range(16)), mail=BOB, userAccountControl="512")
    with empty_dns() as names, make(active_directory=True, settings={"dns": names}) as server:
        assert b"cannot read accountExpires" in server.cli("doctor", check=False).stdout
        slapd.replace(dn, accountExpires="9223372036854775807")
        assert b"accountExpires" not in server.cli("doctor", check=False).stdout


def test_active_directory(slapd, serve):
    guid = bytes(range(16))
    dn = slapd.add(f"cn=Smith\\, Bob,{BASE}", "user", objectGUID=guid, sAMAccountName="bsmith", mail=BOB, userPassword=SECRET,
                   userPrincipalName="bsmith@corp.test", userAccountControl="512",
                   proxyAddresses=[f"SMTP:{BOB}", "smtp:info@example.org", "sip:phone@example.org"])
    slapd.add(f"cn=staff,{BASE}", "group", mail="staff@example.org", member=dn)
    with socket.create_server(("127.0.0.1", 0)) as referred:
        slapd.add(f"dc=zones,{BASE}", "referral", dc="zones", ref=f"ldap://127.0.0.1:{referred.getsockname()[1]}/dc=zones,{BASE}")
        server = serve(urls=[slapd.tls_url], active_directory=True, auth={"default_domain": "example.org", "cache_seconds": 300})
        assert [send(server, f"{name}@example.org") for name in ("info", "staff", "phone")] == [250, 250, 550]
        referred.setblocking(False)
        with pytest.raises(BlockingIOError):
            referred.accept()
    assert [login(server, name) for name in (BOB, "BSmith", "bsmith@corp.test")] == [2, 2, 2]
    assert dict(lookup(server, "bsmith"))["id"] == guid.hex()
    slapd.replace(dn, userAccountControl="514")
    assert [login(server, BOB), send(server, BOB)] == ["AUTHENTICATIONFAILED", 250]


@pytest.mark.asan
@pytest.mark.problem("LDAP")
def test_an_outage_is_temporary(slapd, serve):
    person(slapd, "bob")
    server = serve(auth={"failures": 2})
    assert login(server, BOB) == 0
    slapd.stop()
    assert [login(server, BOB) for _ in range(3)] == ["UNAVAILABLE"] * 3
    assert [send(server, name) for name in (BOB, "nobody@example.org", USER, "alice+tag@example.org")] == [451, 451, 250, 250]
    assert login(server, USER, PASSWORD) == 2
    with contextlib.closing(poplib.POP3(*server.address("pop3"))) as client, pytest.raises(poplib.error_proto, match="SYS/TEMP"):
        client.user(BOB)
        client.pass_(SECRET)
    with pytest.raises(smtplib.SMTPAuthenticationError, match="454"):
        may_send_as(server, BOB, BOB)
    assert f'posthouse_ldap_server_up{{server="{slapd.url}"}} 0' in server.lines("metrics")
    assert [line for line in server.lines("health") if line.startswith("ldap") and "degraded" in line]
    assert_reported(server, "ldap", slapd.url)
    server.restart()
    with repairing(server, "ldap", slapd.url):
        slapd.start()
        assert login(server, BOB) == 0


@pytest.mark.tsan
def test_failover_and_cache(slapd, serve):
    person(slapd, "bob")
    with socket.create_server(("127.0.0.1", 0)) as silent:
        urls = [f"ldap://127.0.0.1:{free_ports(1)[0]}", f"ldaps://127.0.0.1:{silent.getsockname()[1]}", slapd.url]
        server = serve(urls=urls, timeout_seconds=3, cache_seconds=600, negative_cache_seconds=600)
        assert [send(server, BOB), send(server, "nobody@example.org"), login(server, BOB)] == [250, 550, 1]
    assert len(server.events("ldap-server-down")) == 2
    slapd.stop()
    assert [send(server, BOB), send(server, "nobody@example.org")] == [250, 550]


@pytest.mark.problem("LDAP_EMPTY")
def test_a_server_that_shows_no_user_is_down(slapd, serve):
    dn = person(slapd, "bob", mailAlternateAddress="sales@example.org")
    slapd.add(f"cn=all,{BASE}", "groupOfNames", mail="all@example.org", member=dn)
    server = serve(negative_cache_seconds=600)
    assert [send(server, BOB), send(server, "unknown@example.org")] == [250, 550]
    names = (BOB, "sales@example.org", "all@example.org", "nobody@example.org")
    slapd.replace(dn, mail=[], mailAlternateAddress=[])
    assert send(server, BOB) == 451
    slapd.delete(f"cn=all,{BASE}")
    assert [send(server, name) for name in (*names, USER)] == [451, 451, 451, 451, 250]
    assert [login(server, name) for name in (BOB, "bob", "nobody")] == ["UNAVAILABLE"] * 3
    assert server.error("ldap", "lookup", BOB)[1] == "unavailable"
    assert [line for line in server.lines("health") if line.startswith("ldap") and "shows no user" in line]
    assert f"ldap: {slapd.url}: the server shows no user" in server.cli("doctor", check=False).stdout.decode()
    with repairing(server, "ldap-empty", slapd.url):
        slapd.replace(dn, mail=BOB, mailAlternateAddress="sales@example.org")
        slapd.add(f"cn=all,{BASE}", "groupOfNames", mail="all@example.org", member=dn)
        assert [send(server, name) for name in names] == [250, 250, 250, 550]
    assert login(server, BOB) == 4


def test_an_address_that_can_be_searched_but_not_read_is_not_missing(slapd, serve):
    person(slapd, "bob")
    slapd.replace(person(slapd, "carol", userPassword=MANAGER_PASSWORD), mail=[])
    slapd.stop()
    with (slapd.directory / "slapd.conf").open("a") as configuration:
        configuration.write("access to attrs=mail by * search\naccess to * by * read\n")
    slapd.start()
    server = serve(bind_dn=f"uid=carol,{BASE}")
    assert [send(server, BOB), login(server, BOB), login(server, "bob")] == [451, "UNAVAILABLE", "UNAVAILABLE"]
    assert b"has no readable mail" in server.cli("ldap", "lookup", BOB, check=False).stderr
    assert [send(server, "nobody@example.org"), login(server, "carol", MANAGER_PASSWORD)] == [550, "AUTHENTICATIONFAILED"]


def test_a_member_with_an_empty_address_does_not_defer_its_group(slapd, serve):
    members = [person(slapd, "bob"), person(slapd, "carol")]
    slapd.change(f"dn: {members[1]}", "changetype: modify", "replace: mail", "mail:")
    slapd.add(f"cn=all,{BASE}", "groupOfNames", mail="all@example.org", member=members)
    assert send(serve(), "all@example.org") == 250


def test_a_name_without_an_account_is_deferred_as_soon_as_the_directory_is_empty(slapd, serve):
    dn = person(slapd, "bob")
    server = serve(negative_cache_seconds=600)
    assert send(server, BOB) == 250
    for number in range(3):
        other = person(slapd, f"new{number}")
        assert send(server, f"unknown{number}@example.org") == 550
        slapd.change(f"dn: {dn}", "changetype: delete", "", f"dn: {other}", "changetype: delete")
        assert send(server, f"new{number}@example.org") == 451
        person(slapd, "bob")
        person(slapd, f"new{number}")
        assert send(server, f"new{number}@example.org") == 250
        slapd.delete(other)


def test_a_dictionary_attack_causes_a_bounded_number_of_probes(slapd, serve):
    slapd.add_bystander()
    slapd.stop()
    slapd.start(log_level="stats")
    server = serve()
    started = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(16) as threads:
        assert set(threads.map(lambda number: send(server, f"guess{number}@example.org"), range(160))) == {550}
    seconds = time.monotonic() - started
    log = (slapd.directory / "slapd.log").read_text()
    assert 0 < log.count("(mail=*)") <= min(100 * seconds + 3, log.count("(mail=guess") - 1)


@pytest.mark.parametrize("first_request", ["recipient", "bind", "member"])
def test_the_next_server_replaces_one_without_users(slapd, serve, authority, tmp_path, first_request):
    dn = person(slapd, "bob")
    slapd.add(f"cn=all,{BASE}", "groupOfNames", mail="all@example.org", member=dn)
    replica = Slapd(tmp_path / "replica", *authority.issued)
    slapd.stop()
    shutil.copy(slapd.directory / "data" / "data.mdb", replica.directory / "data")
    slapd.start()
    replica.start()
    try:
        server = serve(urls=[slapd.url, replica.url], cache_seconds=600 if first_request == "bind" else 0)
        assert [login(server, BOB), send(server, "nobody@example.org")] == [0, 550]
        slapd.delete(dn)
        if first_request != "bind":
            assert send(server, BOB if first_request == "recipient" else "all@example.org") == 250
        assert login(server, BOB) == (0 if first_request == "bind" else 1)
        assert [send(server, "other@example.org"), login(server, BOB, "wrong")] == [550, "AUTHENTICATIONFAILED"]
        assert_reported(server, "ldap-empty", slapd.url)
    finally:
        replica.stop()


def test_the_last_user_can_be_deleted(slapd, serve):
    server, trusting = serve(), serve(allow_empty=True)
    assert send(server, BOB) == 550
    dn = person(slapd, "bob")
    assert [send(server, BOB), send(trusting, BOB)] == [250, 250]
    slapd.delete(dn)
    assert [send(server, BOB), send(trusting, BOB)] == [451, 550]
    with repairing(server, "ldap-empty"):
        server.user_remove(BOB)
        until(lambda: send(server, BOB) == 550)


def test_a_changed_bind_password_needs_no_restart(slapd, serve, tmp_path):
    dn = person(slapd, "bob")
    (tmp_path / "password").write_text(SECRET)
    server = serve(bind_dn=dn)
    assert send(server, BOB) == 250
    slapd.replace(dn, userPassword="changed")
    slapd.stop()
    slapd.start()
    assert send(server, BOB) == 451
    (tmp_path / "next").write_text("changed\n")
    (tmp_path / "next").replace(tmp_path / "password")
    assert send(server, BOB) == 250


def test_configuration_errors_are_not_unknown_users(slapd, make, tmp_path):
    person(slapd, "bob")
    (tmp_path / "wrong").write_text("wrong\n")
    other_ca = str(Authority(tmp_path / "other").certificate)
    with make() as server:
        server.stop()
        assert b"ldap: ok" in server.cli("doctor", check=False).stdout.splitlines()
        assert server.error("ldap", "lookup", "nobody")[1] == "not found"
        for setting, cause in [(f"ca_file={other_ca}", b"TLS failed"), (f"bind_password_file={tmp_path / 'wrong'}", b"ldap.bind_dn"),
                               ("base_dn=dc=none," + BASE, b"No such object"), ("id_attribute=objectGUID", b"ldap.id_attribute")]:
            result = server.cli("--set", f"ldap.{setting}", "ldap", "lookup", BOB, check=False)
            assert result.returncode == 69 and cause in result.stderr
        for setting in ("user_filter=(uid=%s)", "user_filter=(uid=bob", "base_dn=", "bind_dn="):
            result = server.cli("--set", f"ldap.{setting}", "check-config", check=False)
            assert result.returncode == 78 and setting.partition("=")[0].encode() in result.stderr


def test_the_certificate_must_name_the_server(authority, make, tmp_path):
    other = Slapd(tmp_path / "other", *authority.issue("other", ["DNS:other.example.org"]))
    other.start()
    try:
        for url in (other.url, other.tls_url):
            with make(urls=[url]) as server:
                assert b"TLS failed" in server.cli("ldap", "lookup", BOB, check=False).stderr
    finally:
        other.stop()


def test_a_client_certificate_logs_in_a_directory_user(serve, slapd, tmp_path):
    ca = root_ca(tmp_path / "ca")
    server = serve(listeners=[{"protocol": "imap", "address": "127.0.0.1:0", "tls": "implicit", "sasl_external": True, **rule(ca)}])
    holder = ca.issue("bob", BOB)
    context = ssl.create_default_context(cafile=server.authority.certificate)
    context.load_cert_chain(holder.path, holder.key_path)

    def outcome():
        with session(server, "imap", context) as client:
            client.begin("EXTERNAL", "", is_initial=False)
            return client.outcome()

    entry = person(slapd, "bob")
    assert outcome() == OK
    slapd.add_bystander()
    slapd.delete(entry)
    assert outcome() == DENIED
