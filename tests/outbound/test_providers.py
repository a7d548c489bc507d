# SPDX-License-Identifier: Apache-2.0
"""The recipes of docs/tasks/providers.md against stand-ins, and logins with OAuth."""

import contextlib
import re
import time
import urllib.parse

import pytest
import yaml
from incoming import receive
from routed import STRICT_SANDBOX, address, send_to_each, verdict
from sending import USER, letter, submit
from stand_ins import Google, Microsoft, Ses, TokenEndpoint, bearer_logins

from support.certificates import Authority
from support.posthouse import ROOT
from support.process import until

MAILER = "mailer@example.org"
SECRET = "s3cr+t&=~/value"
CLIENT = {"client_id": "CLIENT_ID", "client_secret": SECRET}


@pytest.fixture
def closing():
    with contextlib.ExitStack() as stack:
        yield lambda one: stack.enter_context(contextlib.closing(one))


@pytest.fixture
def microsoft(authority, closing):
    form = CLIENT | {"grant_type": "client_credentials", "scope": "https://outlook.office365.com/.default"}
    endpoint = closing(TokenEndpoint(authority, "/TENANT_ID/oauth2/v2.0/token", form, token_bytes=2000))
    return closing(Microsoft(authority, bearer_logins(MAILER, endpoint))), endpoint


@pytest.fixture
def google(authority, closing):
    endpoint = closing(TokenEndpoint(authority, "/token", CLIENT | {"grant_type": "refresh_token", "refresh_token": "REFRESH_TOKEN"}))
    return closing(Google(authority, bearer_logins(MAILER, endpoint))), endpoint


@pytest.fixture
def login(tmp_path):
    (tmp_path / "secrets").mkdir()
    return tmp_path / "secrets" / "relay.login"


@pytest.fixture
def follow_recipe(make_sender, authority, login):
    """Starts a server with the recipe under a heading. Only its host names, its path and the secret are replaced."""
    def follow(heading, relay, endpoint=None, **changes):
        section = (ROOT / "docs/tasks/providers.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
        blocks = dict(re.findall(r"```(\w+)\n(.*?)```", section, re.DOTALL))
        login.write_text(blocks["ini"].replace("CLIENT_SECRET", SECRET))
        outbound = yaml.safe_load(blocks["yaml"])["outbound"]
        outbound |= {"relay_host": re.sub("^[^:]+", relay.host, outbound["relay_host"]), "relay_credentials_file": str(login),
                     "ca_file": str(authority.certificate)}
        if endpoint:
            outbound["relay_oauth_url"] = urllib.parse.urlsplit(outbound["relay_oauth_url"])._replace(netloc=endpoint.host).geturl()
        return make_sender(outbound=outbound | changes, sandbox=STRICT_SANDBOX, log={"level": "debug"})

    return follow


def send(server, name):
    return send_to_each(server, [name])[name]


def reload(server):
    before = len(server.events("reloaded"))
    server.reload()
    until(lambda: len(server.events("reloaded")) > before)


def test_the_recipe_for_microsoft_365(follow_recipe, microsoft):
    relay, endpoint = microsoft
    server = follow_recipe("Microsoft 365", relay, endpoint, transaction_recipients=1)
    assert [verdict(event) for event in send_to_each(server, ["a", "b"]).values()] == ["sent 2.0.0"] * 2
    assert relay.mail_times[1] - relay.mail_times[0] > 1.5
    assert (len(relay.clients), endpoint.requests) == (1, 1)


@pytest.mark.asan
@pytest.mark.tsan
def test_the_recipe_for_google(follow_recipe, google):
    relay, endpoint = google
    server = follow_recipe("Google", relay, endpoint, transaction_recipients=1)
    assert {verdict(event) for event in send_to_each(server, "abcdefgh").values()} == {"sent 2.0.0"}
    assert len(relay.clients) >= 5 and endpoint.requests == 1


def test_the_recipe_for_amazon_ses(follow_recipe, authority, closing):
    relay = closing(Ses(authority, lambda: ["\0SMTP_USER\0SMTP_PASSWORD"]))
    server = follow_recipe("Amazon SES", relay)
    server.cli("dkim", "generate", "example.org", "--selector", "r")
    server.cli("dkim", "generate", "example.org", "--selector", "e", "--algorithm", "ed25519")
    assert verdict(send(server, "a")) == "sent 2.0.0"
    server.cli("vacation", "set", USER, "--subject", "Away", stdin=b"Back on Monday.\n")
    receive(server, [USER], letter(to=USER))
    assert verdict(until(lambda: server.events("outbound")[1:])[0]) == "sent 2.0.0"
    assert [command.split()[1] for command in relay.sent("MAIL")] == [f"FROM:<{USER}>", "FROM:<bounces@example.org>"]
    assert not any(b"DKIM-Signature" in message for message in relay.accepted)

    del server.config["outbound"]["relay_dkim"]
    server.write_config()
    reload(server)
    assert "Duplicate header" in send(server, "b")["reply"]


@pytest.mark.asan
@pytest.mark.parametrize(("provider", "heading"), [("microsoft", "Microsoft 365"), ("google", "Google")])
def test_a_refused_token_is_replaced_once(follow_recipe, request, provider, heading):
    relay, endpoint = request.getfixturevalue(provider)
    server = follow_recipe(heading, relay, endpoint, reuse_seconds=0, relay_messages_per_minute=0)
    send(server, "first")
    reload(server)
    assert (verdict(send(server, "cached")), endpoint.requests) == ("sent 2.0.0", 1)
    endpoint.valid.clear()
    assert (verdict(send(server, "revoked")), endpoint.requests) == ("sent 2.0.0", 2)
    endpoint.valid.clear()
    refused = send(server, "refused")
    assert (refused["result"], refused["reply"][:3], endpoint.requests) == ("deferred", "535", 2)


def test_a_token_is_replaced_before_it_expires(follow_recipe, google):
    relay, endpoint = google
    endpoint.expires_in = 2
    server = follow_recipe("Google", relay, endpoint, reuse_seconds=0)
    send(server, "first")
    time.sleep(1.1)
    assert (verdict(send(server, "second")), endpoint.requests, len(relay.sent("AUTH"))) == ("sent 2.0.0", 2, 2)


def test_a_wrong_secret_defers_mail_until_a_reload(follow_recipe, microsoft, login):
    relay, endpoint = microsoft
    server = follow_recipe("Microsoft 365", relay, endpoint, relay_messages_per_minute=0)
    right = login.read_text()
    login.write_text(right.replace(SECRET, "outdated-secret"))
    reload(server)
    event = send(server, "a")
    assert verdict(event) == "deferred 4.7.0"
    assert event["reply"] == f"cannot get an OAuth token from {endpoint.url}: HTTP status 401, invalid_client (AADSTS7000215)"
    login.write_text(right)
    reload(server)
    server.cli("queue", "retry", "--all")
    until(lambda: relay.accepted)
    assert not any(secret in server.log_text() for secret in ("outdated-secret", SECRET, endpoint.valid[0][:20]))


def test_the_token_endpoint_must_prove_its_identity(follow_recipe, google, closing, tmp_path):
    relay, _ = google
    endpoint = closing(TokenEndpoint(Authority(tmp_path / "stranger"), "/token", {}))
    event = send(follow_recipe("Google", relay, endpoint), "a")
    assert (verdict(event), endpoint.requests) == ("deferred 4.7.0", 0)
    assert "certificate" in event["reply"]


@pytest.mark.asan
def test_a_stalled_token_endpoint_delays_neither_other_mail_nor_a_stop(follow_recipe, google, make_peer):
    relay, endpoint = google
    endpoint.is_open.clear()
    routes = [{"recipient_domain": "other.example.net", "relay_host": make_peer().address, "relay_tls": "none"}]
    server = follow_recipe("Google", relay, endpoint, routes=routes)
    submit(server, [address("stalled")])
    until(lambda: endpoint.requests)
    assert verdict(send(server, "other")) == "sent 2.0.0"
    start = time.monotonic()
    server.stop()
    assert time.monotonic() - start < 10
    endpoint.is_open.set()
    server.start()
    until(lambda: relay.accepted)


def test_mistakes_in_the_settings_are_named(follow_recipe, microsoft, login):
    relay, endpoint = microsoft
    server = follow_recipe("Microsoft 365", relay, endpoint)

    def problem(setting):
        result = server.cli("--set", f"outbound.{setting}", "check-config", check=False)
        assert result.returncode != 0
        return result.stderr.decode()

    assert "relay_oauth_url: expected an https URL" in problem(f"relay_oauth_url=http://{endpoint.host}/token")
    assert "needs outbound.relay_credentials_file" in problem("relay_credentials_file=")
    assert "without a name or brackets" in problem("relay_null_sender=<bounces@example.org>")
    login.write_text("mailer:password\n")
    assert "NAME=VALUE" in problem("relay_dkim=true")
    del server.config["outbound"]["relay_oauth_url"]
    server.write_config()
    reload(server)
    assert "set relay_oauth_url" in send(server, "a")["reply"]
