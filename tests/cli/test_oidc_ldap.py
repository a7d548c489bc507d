# SPDX-License-Identifier: Apache-2.0
"""Users from a real LDAP server, who log in with tokens from a real OIDC provider and with app passwords."""

import contextlib
import json

import pytest

from conftest import SETTINGS, Store
from support.certificates import Authority
from support.identity_provider import AUDIENCE, Provider
from support.logins import DENIED, OK, PROTOCOLS, TEMPORARY, jmap_response, listeners, with_password, with_token
from support.slapd import BASE, Slapd

pytestmark = pytest.mark.peer

BOB = "bob@example.org"


@pytest.fixture
def slapd(tmp_path):
    one = Slapd(tmp_path / "slapd", *Authority(tmp_path / "authority").issue())
    one.start()
    try:
        one.add(BASE, "organization", o="Example", dc="example")
        yield one
    finally:
        one.stop()


def test_tokens_and_app_passwords_of_a_directory_user(slapd):
    entry = slapd.add(f"uid=bob,{BASE}", "inetOrgPerson", cn="Bob", sn="Bob", mail=BOB, userPassword="secret")
    with contextlib.closing(Provider()) as provider:
        provider.start()
        settings = {
            **SETTINGS, "oidc": {"issuer": provider.issuer, "audiences": [AUDIENCE]},
            "ldap": {"urls": [slapd.url], "base_dn": BASE, "starttls": False, "cache_seconds": 0, "negative_cache_seconds": 0}}
        with Store(settings=settings, listeners=listeners()) as server:
            server.domain_add("example.org")
            token = provider.token(BOB)
            # The first login creates the account.
            assert json.loads(jmap_response(server, f"Bearer {token}")[1])["username"] == BOB
            password = server.lines("app-password", "create", BOB, "phone")[0]

            def outcomes():
                return {outcome for protocol in PROTOCOLS
                        for outcome in (with_token(server, protocol, token, BOB), with_password(server, protocol, BOB, password))}

            assert outcomes() == {OK}
            assert with_token(server, "imap", provider.token("carol@example.org")) == DENIED
            slapd.replace(entry, userAccountControl="514")
            assert outcomes() == {DENIED}
            slapd.replace(entry, userAccountControl="512")
            assert outcomes() == {OK}
            slapd.add_bystander()
            slapd.delete(entry)
            assert outcomes() == {DENIED}
            slapd.stop()
            assert outcomes() == {TEMPORARY}
