# SPDX-License-Identifier: Apache-2.0
"""What stays ended after `user lockdown` and `user resume`."""

import contextlib
import datetime

import pytest

from support import logins
from support.mirror import pair
from support.site import DOMAIN, PASSWORD, Site

ANN, BOB, CY = (f"{name}@{DOMAIN}" for name in ("ann", "bob", "cy"))


@pytest.fixture
def stack():
    with contextlib.ExitStack() as one:
        yield one


def valid_after(site, user):
    return int(datetime.datetime.fromisoformat(site.json("user", "show", user)["credentials_valid_after"]).timestamp())


def test_earlier_tokens_stay_invalid(stack):
    site = Site(stack)

    def logs_in(user, issued):
        return logins.with_token(site.server, "imap", site.provider.token(user, iat=issued, sub="one")) == logins.OK

    site.add(ANN, CY)
    site.run("backup", site.backups / "before")
    site.run("user", "lockdown", ANN, "--dry-run")
    assert site.json("user", "show", ANN)["credentials_valid_after"] is None
    assert "OIDC tokens issued until now stay invalid" in site.run("user", "lockdown", ANN)
    assert "password from before the lockdown works again" in site.json("user", "resume", ANN)["warning"]
    site.server.user_passwd(ANN, "another long password")
    assert site.server.cli("user", "resume", ANN).stderr == b""
    time = valid_after(site, ANN)
    assert [logs_in(ANN, issued) for issued in (time + 1, time, time - 60, None)] == [True, False, False, False]
    assert logins.with_token(site.server, "imap", site.provider.token(CY, iat=time - 60)) == logins.OK

    site.run("user", "rename", ANN, BOB)
    assert valid_after(site, BOB) == time and not logs_in(BOB, time)
    site.run("backup", site.backups / "after", "--user", BOB)
    site.server.stop()
    site.run("restore", site.backups / "before", "--force", "--keep-revocations")
    site.server.start()
    assert (logs_in(BOB, time + 1), logs_in(BOB, time)) == (True, False)

    site.server.stop()
    site.run("restore", site.backups / "before", "--force", "--no-keep-revocations")
    site.server.user_remove(ANN)
    site.run("restore", site.backups / "after", "--user", BOB)
    assert valid_after(site, BOB) == time


def test_automatic_replies_stay_off(stack):
    site = Site(stack)
    site.add(ANN, BOB, CY)
    site.put_script(ANN, 'require "vacation"; vacation :subject "Offer" "Buy this";')
    site.run("vacation", "set", BOB, "--subject", "Offer", stdin=b"Buy this")
    site.put_script(CY, 'require "fileinto"; fileinto "INBOX";')
    assert site.json("user", "lockdown", BOB, "--dry-run")["auto_replies"] == [{"kind": "vacation"}]
    assert site.json("user", "show", BOB)["vacation"]
    assert site.run("user", "lockdown", ANN).endswith("kept but turned off:\nauto_replies  kind: vacation, script: rules\n")
    site.run("user", "lockdown", BOB)
    assert "auto_replies" not in site.json("user", "lockdown", CY)
    for user in (ANN, BOB):
        site.run("user", "resume", user)
        assert site.receive(user) == 250
    site.flush()
    assert site.relay.received == [] and "Buy this" in site.run("vacation", "show", BOB)
    assert [[one["active"] for one in site.json("sieve", "list", user)] for user in (ANN, CY)] == [[False], [True]]


def test_a_mirror_keeps_a_lockdown(stack):
    primary, mirror = pair(stack)
    primary.domain_add(DOMAIN)
    primary.user_add(ANN, PASSWORD)
    primary.cli("user", "lockdown", ANN)
    mirror.run("mirror")
    mirror.catch_up()
    assert mirror.json("user", "show", ANN)["credentials_valid_after"] == primary.json("user", "show", ANN)["credentials_valid_after"]
