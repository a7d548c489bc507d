# SPDX-License-Identifier: Apache-2.0
"""Logins with OIDC tokens, against a mock provider: bad tokens, key rotation, introspection and outages.
clients/test_oidc_provider.py uses a real one."""

import base64
import contextlib
import hmac
import json
import time

import pytest
from cryptography.hazmat.primitives import serialization

from conftest import PASSWORD, SETTINGS, USER, Store
from support.certificates import Authority
from support.identity_provider import AUDIENCE, CLIENT, SECRET, MockProvider, new_key
from support.logins import (
    DENIED,
    OK,
    PROTOCOLS,
    SASL_PROTOCOLS,
    TEMPORARY,
    bearer_message,
    jmap_response,
    listeners,
    session,
    with_password,
    with_token,
)
from support.problems import repairing
from support.process import until

BOB = "bob@example.org"


@pytest.fixture
def provider():
    with contextlib.closing(MockProvider()) as one:
        yield one


@pytest.fixture
def serve(provider, tmp_path):
    """serve(**keys of the section oidc) starts a server with one user."""
    with contextlib.ExitStack() as stack:

        def start(auth=None, **keys):
            if "client_id" in keys:
                keys["client_secret_file"] = str(tmp_path / "secret")
                (tmp_path / "secret").write_text(SECRET + "\n")
            settings = {"auth": SETTINGS["auth"] | (auth or {}), "oidc": {"issuer": provider.issuer, "audiences": [AUDIENCE], **keys}}
            return stack.enter_context(Store(settings=settings, listeners=listeners())).add_alice()

        yield start


def encode(value):
    return base64.urlsafe_b64encode(value if isinstance(value, bytes) else json.dumps(value).encode()).rstrip(b"=").decode()


def test_nothing_is_announced_without_an_issuer():
    with Store(settings=SETTINGS, listeners=listeners()) as server:
        for protocol in SASL_PROTOCOLS:
            with session(server, protocol) as one:
                assert "PLAIN" in one.greeting and "OAUTH" not in one.greeting
            assert "mechanism" in with_token(server, protocol, "token").lower()
        assert with_token(server, "jmap", "token") == DENIED


def test_tokens_need_tls(serve, provider):
    server = serve(auth={"plaintext_networks": ["192.0.2.0/24"]})
    for protocol in SASL_PROTOCOLS:
        with session(server, protocol) as one:
            assert "OAUTH" not in one.greeting
        assert with_token(server, protocol, provider.token(USER)) != OK
    assert provider.requests == []


@pytest.mark.asan
@pytest.mark.tsan
def test_a_large_token_on_every_protocol(serve, provider):
    server = serve()
    token = provider.token(USER, groups=["g" * 36] * 154)
    assert 8192 < len(token) < 9000
    for protocol in SASL_PROTOCOLS:
        with session(server, protocol) as one:
            assert "OAUTHBEARER" in one.greeting and "XOAUTH2" in one.greeting
        for mechanism in ("OAUTHBEARER", "XOAUTH2"):
            for is_initial in (True, False):
                assert with_token(server, protocol, token, USER, mechanism, is_initial) == OK, (protocol, mechanism, is_initial)
    assert json.loads(jmap_response(server, f"Bearer {token}")[1])["username"] == USER
    assert with_token(server, "jmap", server.lines("token", "create", "own", "--user", USER)[0]) == OK
    assert provider.requests == ["/realm/.well-known/openid-configuration", "/realm/keys"]
    assert token[-40:] not in server.log_text()


def test_a_refusal_has_an_error_challenge(serve, provider):
    server = serve(scope="mail")
    for protocol in SASL_PROTOCOLS:
        for mechanism, token in (("OAUTHBEARER", ""), ("XOAUTH2", provider.token(USER, scope="email"))):
            with session(server, protocol) as one:
                one.begin(mechanism, bearer_message(mechanism, USER, token))
                assert one.outcome() == DENIED
                assert [json.loads(text) for text in one.challenges] == [{
                    "status": "invalid_token", "schemes": "bearer", "scope": "mail",
                    "openid-configuration": f"{provider.issuer}/.well-known/openid-configuration"}]
                one.begin(mechanism, bearer_message(mechanism, USER, provider.token(USER, scope="openid mail")))
                assert one.outcome() == OK
    assert 'Bearer realm="mail", error="invalid_token"' in jmap_response(server, "Bearer x")[0].headers.get_all("WWW-Authenticate")
    for message in ("", "p=tls-unique,,\1auth=Bearer x\1\1", "n,,\1host=x\1\1", "n,,\1auth=Bearer x\1auth=Bearer y\1\1"):
        with session(server, "imap") as one:
            one.begin("OAUTHBEARER", message, is_initial=False)
            assert one.outcome().startswith("a BAD")


@pytest.mark.asan
def test_bad_tokens(serve, provider):
    server = serve()
    server.user_add(BOB, PASSWORD)
    header, _, signature = provider.token(BOB).split(".")
    payload = encode(provider.claims(USER))
    public = provider.keys["rsa"].public_key().public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)
    symmetric = f"{encode({'alg': 'HS256', 'kid': 'rsa'})}.{payload}"
    now = int(time.time())
    for token, reason in [
        ("opaque", "not a signed JWT"),
        (f"{encode({'alg': 'none'})}.{payload}.", "not a signed JWT"),
        (f"{encode({'alg': 'none'})}.{payload}.AAAA", "algorithm"),
        (f"{symmetric}.{encode(hmac.digest(public, symmetric.encode(), 'sha256'))}", "algorithm"),
        (f"{header}.{payload}.{signature}", "signature"),
        (provider.token(USER, key=new_key()), "signature"),
        (provider.token(USER, algorithm="ES256", key=provider.keys["ec"]), "signature"),
        (provider.token(USER, headers={"crit": ["exp"]}), "critical"),
        (provider.token(USER, iss=provider.issuer + "/"), "issuer"),
        (provider.token(USER, iss=None), "issuer"),
        (provider.token(USER, aud=["other"], client_id=AUDIENCE), "audience"),
        (provider.token(USER, aud=None), "audience"),
        (provider.token(USER, exp=now - 1), "expired"),
        (provider.token(USER, exp=None), "no expiry"),
        (provider.token(USER, nbf=now + 3000), "not valid yet"),
        (provider.token(USER, typ="ID"), "not a bearer access token"),
        (provider.token(USER, cnf={"jkt": "x"}), "not a bearer access token"),
        (provider.token(USER, email_verified=False), "not verified"),
        (provider.token(USER, email_verified=None), "email_verified"),
        (provider.token(None), "user_claim"),
        (provider.token("nobody@example.org"), "nobody@example.org"),
        (provider.token(BOB), "another user"),
    ]:
        assert with_token(server, "imap", token, USER) == DENIED, reason
        assert reason in server.events("token-refused")[-1]["reason"]
    for token in (provider.token(USER, "ec", "ES256"), provider.token(USER, algorithm="PS384"), provider.token(USER.upper()),
                  provider.token(USER, aud=["other", AUDIENCE], nbf=now + 30, email_verified="true")):
        assert with_token(server, "imap", token, USER) == OK


def test_another_user_claim_and_a_suspended_user(serve, provider):
    server = serve(auth={"default_domain": "example.org"}, user_claim="preferred_username")
    token = provider.token(BOB, preferred_username="Alice", email_verified=False)
    assert [with_token(server, protocol, token, USER) for protocol in PROTOCOLS] == [OK] * 5
    server.cli("user", "suspend", USER)
    assert [with_token(server, protocol, token, USER) for protocol in PROTOCOLS] == [DENIED] * 5


def test_a_cached_token_expires(serve, provider):
    server = serve(cache_seconds=3600)

    def accepted_token():
        token = provider.token(USER, exp=int(time.time()) + 2)
        return with_token(server, "imap", token) == OK and token

    tokens = []
    until(lambda: tokens.append(accepted_token()) or tokens[-1])
    until(lambda: with_token(server, "imap", tokens[-1]) == DENIED)


def test_key_rotation_with_few_fetches(serve, provider):
    server = serve(retry_seconds=3600, cache_seconds=0)
    old = provider.token(USER)
    assert with_token(server, "imap", old) == OK
    provider.keys = {"new": new_key("EC")}
    assert with_token(server, "imap", provider.token(USER, "new", "ES256")) == OK
    assert with_token(server, "imap", old) == DENIED
    for number in range(20):
        assert with_token(server, "imap", provider.token(USER, str(number), "ES256", key=provider.keys["new"])) == DENIED
    assert provider.requests.count("/realm/keys") == 1 + 3


def test_an_empty_key_set_defers_logins(serve, provider):
    server = serve(auth={"failures": 3}, retry_seconds=0, cache_seconds=0)
    token, keys = provider.token(USER), provider.keys
    provider.keys = {}
    assert [with_token(server, protocol, token) for protocol in PROTOCOLS] == [TEMPORARY] * 5
    with repairing(server, "oidc", "no keys"):
        provider.keys = keys
        assert with_token(server, "imap", token) == OK


def test_a_changed_client_secret_needs_no_restart(serve, provider, tmp_path):
    server = serve(client_id=CLIENT, cache_seconds=0)
    provider.active = {"opaque": provider.claims(USER, active=True)}
    (tmp_path / "next").write_text("changed\n")
    (tmp_path / "next").replace(tmp_path / "secret")
    assert with_token(server, "pop3", "opaque") == OK
    assert base64.b64decode(provider.logins[-1].removeprefix("Basic ")).endswith(b":changed")


def test_introspection(serve, provider):
    server = serve(client_id=CLIENT, cache_seconds=0)
    signed, opaque = provider.token(USER), "a+b/c&d=="
    provider.active = {
        signed: {"active": True}, opaque: provider.claims(USER, active=True, iss=None, exp=None),
        "other": provider.claims(USER, active=True, aud="other"), "text": provider.claims(USER, active="true"),
        "client": provider.claims(USER, active=True, aud=None, client_id=AUDIENCE)}
    assert [with_token(server, "pop3", token) for token in provider.active] == [OK, OK, DENIED, DENIED, OK]
    provider.active = {}
    assert [with_token(server, "pop3", token) for token in (signed, opaque)] == [DENIED, DENIED]
    provider.requests.clear()
    assert with_token(server, "jmap", "posthouse_revoked") == DENIED
    assert provider.requests == []


@pytest.mark.problem("OIDC")
def test_an_outage_is_temporary_and_locks_nobody_out(serve, provider):
    server = serve(auth={"failures": 3}, client_id=CLIENT, retry_seconds=0)
    token = provider.token(USER)
    provider.active[token] = {"active": True}
    for provider.failure in ((503, b""), (200, b"<html>"), (200, b'{"issuer": "other"}'), (200, b" " * 300000 + b"{}")):
        assert [with_token(server, protocol, token) for protocol in PROTOCOLS] == [TEMPORARY] * 5
        assert with_token(server, "imap", "opaque") == TEMPORARY
    assert server.events("oidc-unavailable")
    with repairing(server, "oidc", "too large"):
        provider.failure = None
        assert with_token(server, "imap", token) == OK
    provider.failure = (503, b"")
    provider.requests.clear()
    assert with_token(server, "jmap", token) == OK
    assert provider.requests == []


@pytest.mark.tsan
def test_a_silent_provider_delays_neither_passwords_nor_the_stop(serve, provider):
    server = serve(timeout_seconds=120)
    provider.is_answering.clear()
    with contextlib.ExitStack() as stack:
        for _ in range(40):
            stack.enter_context(session(server, "imap")).begin("XOAUTH2", bearer_message("XOAUTH2", USER, provider.token(USER)))
        until(lambda: provider.requests)
        assert [with_password(server, protocol, USER, PASSWORD) for protocol in PROTOCOLS] == [OK] * 5
        server.stop()


def test_the_certificate_of_the_provider_is_checked(serve, tmp_path):
    authority = Authority(tmp_path / "authority")
    with contextlib.closing(MockProvider(authority.issue())) as secure:
        assert with_token(serve(issuer=secure.issuer), "imap", secure.token(USER)) == TEMPORARY
        assert with_token(serve(issuer=secure.issuer, tls_ca_file=str(authority.certificate)), "imap", secure.token(USER)) == OK


@pytest.mark.parametrize(("keys", "problem"), [
    ({"issuer": "https://id.example.org"}, "oidc.audiences: expected a value"),
    ({"issuer": "http://127.0.0.1.example.org", "audiences": ["mail"]}, "oidc.issuer: expected an https URL"),
    ({"issuer": "https://id.example.org", "audiences": ["mail"], "client_id": "mail"}, "oidc.client_secret_file: expected a value"),
])
def test_configuration_errors(offline, keys, problem):
    offline.config["oidc"] = keys
    offline.write_config()
    assert problem in offline.cli("check-config", check=False).stderr.decode()
