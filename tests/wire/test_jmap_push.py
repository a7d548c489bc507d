# SPDX-License-Identifier: Apache-2.0
"""PushSubscription (RFC 8620 section 7.2): a push service of our own, which decrypts what comes as a browser would (RFC 8291)."""

import base64
import json
import os
import smtplib

import pytest
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from servers import WireServer

from conftest import PASSWORD
from support.jmap import Jmap, Refused
from support.process import until
from support.push_service import PushService, call, subscribe, vapid_claims, vapid_key, verify

pytestmark = [pytest.mark.asan, pytest.mark.tsan]

USER = "alice@example.org"
MESSAGE = b"Subject: tea\r\n\r\nEarl Grey\r\n"


@pytest.fixture(scope="module")
def world():
    """(server, certificate and key of push services)."""
    server = WireServer("jmap")
    identity = server.authority.issue("push.example.org")
    server.config["jmap"] = {"push": "any", "push_ca_file": str(server.authority.certificate)}
    server.write_config()
    with server:
        server.domain_add("example.org")
        yield server, identity


@pytest.fixture
def server(world):
    return world[0]


@pytest.fixture
def service(world):
    one = PushService(*world[1])
    yield one
    one.close()


@pytest.fixture
def jmap(server):
    server.user_add(USER, PASSWORD)
    with Jmap(server.listener_address("jmap"), USER, PASSWORD) as client:
        yield client
    server.user_remove(USER)


def deliver(server):
    with smtplib.LMTP(*server.listener_address("lmtp"), local_hostname="client", timeout=60) as client:
        client.sendmail("sender@example.net", [USER], MESSAGE)


def test_a_phone_is_told_of_new_mail(server, service, jmap):
    identifier = subscribe(jmap, service.url("one?a=b"), types=["Email"])
    deliver(server)  # nobody is told before he has shown the code
    assert verify(jmap, service, identifier) == "/one?a=b"
    _, _, change = service.next()
    assert change == {"@type": "StateChange", "changed": {jmap.account: {"Email": jmap.call("Email/get", ids=[])["state"]}}}
    deliver(server)
    _, _, change = service.next()
    assert change["changed"][jmap.account]["Email"] == jmap.call("Email/get", ids=[])["state"]
    (listed,) = call(jmap, "PushSubscription/get", ids=None)["list"]
    assert listed["id"] == identifier and listed["deviceClientId"] == "a phone" and listed["types"] == ["Email"]
    assert len(listed["verificationCode"]) == 32 and "url" not in listed and "keys" not in listed
    with pytest.raises(Refused, match="forbidden"):
        call(jmap, "PushSubscription/get", ids=None, properties=["url"])
    # It goes on after a restart, for those who do not know what they missed.
    server.restart()
    jmap.close()
    jmap.address = server.listener_address("jmap")
    assert jmap.account in service.next()[2]["changed"]
    assert call(jmap, "PushSubscription/set", destroy=[identifier])["destroyed"] == [identifier]
    deliver(server)
    other = subscribe(jmap, service.url("other"))
    assert service.next()[2]["pushSubscriptionId"] == other


def test_requests_are_signed_with_the_key_of_the_session(server, service, jmap):
    key = vapid_key(jmap)
    jmap.request([], using=["urn:ietf:params:jmap:webpush-vapid"])
    identifier = subscribe(jmap, service.url("signed?a=b"))
    _, header, message = service.next()
    assert vapid_claims(service, header, key)["sub"] == f"mailto:postmaster@{server.config['hostname']}"
    (listed,) = call(jmap, "PushSubscription/get", ids=None)["list"]
    patch = {**listed, "url": service.url("signed?a=b"), "keys": None}
    assert identifier in call(jmap, "PushSubscription/set", update={identifier: patch})["updated"]
    assert identifier in call(jmap, "PushSubscription/set", update={identifier: {"deviceClientId": "other"}})["notUpdated"]
    call(jmap, "PushSubscription/set", update={identifier: {**listed, "verificationCode": message["verificationCode"]}})
    vapid_claims(service, service.next()[1], key)
    server.restart()
    deliver(server)
    vapid_claims(service, service.next()[1], key)
    jmap.close()
    jmap.address = server.listener_address("jmap")
    assert vapid_key(jmap) == key
    call(jmap, "PushSubscription/set", destroy=[identifier])


def decrypt(private, secret, content):
    """RFC 8291 section 3.4, from the other side."""
    salt, size, own = content[:16], int.from_bytes(content[16:20], "big"), content[21:21 + content[20]]
    public = private.public_key().public_bytes(serialization.Encoding.X962, serialization.PublicFormat.UncompressedPoint)
    shared = private.exchange(ec.ECDH(), ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), own))

    def derive(length, salt, info, key):
        return HKDF(hashes.SHA256(), length, salt, info).derive(key)

    key = derive(32, secret, b"WebPush: info\0" + public + own, shared)
    text = AESGCM(derive(16, salt, b"Content-Encoding: aes128gcm\0", key)).decrypt(
        derive(12, salt, b"Content-Encoding: nonce\0", key), content[21 + content[20]:], None)
    assert len(content) <= size and text.endswith(b"\2")
    return json.loads(text[:-1])


def test_with_keys_nobody_between_reads_it(service, jmap):
    private, secret = ec.generate_private_key(ec.SECP256R1()), os.urandom(16)
    public = private.public_key().public_bytes(serialization.Encoding.X962, serialization.PublicFormat.UncompressedPoint)
    keys = {"p256dh": base64.urlsafe_b64encode(public).decode().rstrip("="), "auth": base64.urlsafe_b64encode(secret).decode()}
    identifier = subscribe(jmap, service.url("sealed"), keys=keys)
    _, header, content = service.received.get(timeout=30)
    assert header["Content-Encoding"] == "aes128gcm" and b"PushVerification" not in content
    message = decrypt(private, secret, content)
    assert message["pushSubscriptionId"] == identifier and message["@type"] == "PushVerification"


def test_it_ends_with_the_credentials(server, service, jmap):
    identifier = subscribe(jmap, service.url("a"))
    verify(jmap, service, identifier)
    service.next()
    server.user_passwd(USER, "another one")
    deliver(server)
    with Jmap(jmap.address, USER, "another one") as again:
        assert call(again, "PushSubscription/get", ids=None)["list"] == []
        other = subscribe(again, service.url("b"))
        assert service.next()[2]["pushSubscriptionId"] == other  # and nothing before


def test_it_follows_a_rename(server, service, jmap):
    verify(jmap, service, subscribe(jmap, service.url("a")))
    service.next()
    server.cli("user", "rename", USER, "renamed@example.org")
    try:
        with Jmap(jmap.address, "renamed@example.org", PASSWORD) as renamed:
            deliver(server)
            assert list(service.next()[2]["changed"]) == [renamed.account]
    finally:
        server.cli("user", "rename", "renamed@example.org", USER, "--no-alias")


def test_it_does_not_tell_of_the_next_holder(server, service, jmap):
    verify(jmap, service, subscribe(jmap, service.url("leaver")))
    service.next()
    server.user_remove(USER)
    server.user_add(USER, PASSWORD)
    deliver(server)
    with Jmap(jmap.address, USER, PASSWORD) as newcomer:
        verify(newcomer, service, subscribe(newcomer, service.url("newcomer")))
        assert service.next()[0] == "/newcomer" and service.received.empty()


def test_it_stays_ended_when_a_leaver_returns_at_once(server, service, jmap):
    verify(jmap, service, subscribe(jmap, service.url("leaver")))
    service.next()
    server.cli("user", "leave", USER, "--force")
    server.cli("user", "resume", USER)
    with Jmap(jmap.address, USER, PASSWORD) as returned:
        verify(returned, service, subscribe(returned, service.url("returned")))
        for _ in range(3):
            assert service.next()[0] == "/returned"
            deliver(server)


def test_a_url_that_is_gone(server, service, jmap):
    identifier = subscribe(jmap, service.url("gone"))
    verify(jmap, service, identifier)
    service.next()
    service.status = 410
    deliver(server)
    service.next()
    service.status = 201
    until(lambda: call(jmap, "PushSubscription/get", ids=None)["list"] == [])


def test_what_is_no_subscription(service, jmap):
    url = service.url("a")
    for wrong in ({"url": "http://localhost/"}, {"deviceClientId": ""}, {"keys": {"p256dh": "AAAA", "auth": "AAAA"}}, {"verificationCode": "a"},
                  {"types": "Email"}, {"expires": "soon"}, {"more": 1}):  # fmt: skip
        assert subscribe(jmap, **{"url": url, **wrong})["type"] == "invalidProperties", wrong
    for _ in range(16):
        subscribe(jmap, url, expires="2096-01-01T00:00:00Z")
    assert subscribe(jmap, url)["type"] == "overQuota"


def test_nothing_is_asked_of_private_networks(service):
    """Unless an operator says so."""
    with WireServer("jmap", {"jmap": {"push": "public"}}) as server:
        server.domain_add("example.org")
        server.user_add(USER, PASSWORD)
        with Jmap(server.listener_address("jmap"), USER, PASSWORD) as client:
            subscribe(client, service.url("private"))
            server.wait_for_event("push-failed", {"user": USER})
    assert service.received.empty()


def test_off_unless_an_operator_says_otherwise(servers, number):
    name = f"push{number}@example.org"
    servers("jmap").user_add(name, PASSWORD)
    with Jmap(servers("jmap").listener_address("jmap"), name, PASSWORD) as client, pytest.raises(Refused, match="forbidden"):
        subscribe(client, "https://push.example.net/")


def test_all_invalid_properties_are_listed(jmap):
    record = {"deviceClientId": 1, "url": "ftp:", "expires": 1, "types": 1, "color": 1}
    error = call(jmap, "PushSubscription/set", create={"new": record})["notCreated"]["new"]
    assert (error["type"], sorted(error["properties"])) == ("invalidProperties", sorted(record))
