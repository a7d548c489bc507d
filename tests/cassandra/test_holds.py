# SPDX-License-Identifier: Apache-2.0
"""Legal holds in a cluster: clients use another server than the one that gets the commands."""

import contextlib

import pytest
from one_node import DATACENTER

from support import cql_relay, holds
from support.posthouse import Server
from support.site import DOMAIN, Site


@pytest.fixture
def make_site(kept_keyspaces):
    with kept_keyspaces.maker() as make, contextlib.ExitStack() as stack:
        yield lambda profile, **settings: Site(stack, make(profile=profile) | settings, has_twin=True)


@pytest.mark.parametrize("profile", ["deferred", pytest.param("lwt", marks=pytest.mark.long)])
def test_no_path_destroys_held_mail(make_site, profile):
    holds.check_every_path(make_site(profile))


@pytest.mark.long
def test_a_rename_keeps_the_hold(make_site):
    holds.check_a_rename_keeps_the_hold(make_site("deferred"))


def test_mail_that_is_passed_on_stays_in_the_vault(make_site):
    holds.check_mail_that_is_passed_on_stays_in_the_vault(make_site("deferred"))


@pytest.mark.long
def test_replace_uses_the_vault(make_site):
    holds.check_replace_uses_the_vault(make_site("deferred", vault={"days": 7}))


def test_permanent_removals_share_the_check_of_other_datacenters(make_keyspace, node, session):
    """The check starts by reading a setting, which the relay refuses. With one datacenter, the driver sends no read as EACH_QUORUM."""
    settings = make_keyspace(profile="deferred") | {"vault": {"days": 7}}
    used = f"SELECT value FROM {settings['cassandra']['keyspace']}.settings WHERE name = 'holds_used'"
    with contextlib.ExitStack() as stack:
        relay = stack.enter_context(contextlib.closing(cql_relay.CqlRelay(node, session, DATACENTER)))
        settings["cassandra"]["contact_points"] = [f"{relay.address}:{relay.port}"]
        site = Site(stack, settings)
        site.server.domain_add(holds.OTHER)
        site.add(holds.ANN)
        holds.delete_by(site, holds.ANN, ["by_close"])
        with relay.failing("holds_used", cql_relay.unknown_error()):
            for words in (["search", "--subject", "by_close", "--delete", "--yes"], ["deleted", "purge", holds.ANN, "--days", "0", "--yes"],
                          ["domain", "remove", holds.OTHER]):
                assert "legal holds from every datacenter" in site.refusal(*words), words
        assert holds.vault(site, holds.ANN) == ["by_close"] and session.execute(used).one() is None
        holds.place(site, holds.OTHER)
        assert session.execute(used).one() is not None


def refusal(server):
    result = server.cli("hold", "add", DOMAIN, "--reason", "case 1", check=False)
    assert result.returncode != 0
    return result.stderr.decode()


@pytest.mark.long
def test_a_keyspace_shared_with_james_has_no_holds(make_keyspace):
    with contextlib.closing(Server(make_keyspace(shared_with_james=True))) as server:
        server.domain_add(DOMAIN)
        assert "shared with James" in refusal(server)
