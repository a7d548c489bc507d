# SPDX-License-Identifier: Apache-2.0
"""Which account an OIDC subject may open, at every entry point and on either engine."""

import pytest

from support import logins, sso
from support.identity_provider import AUDIENCE
from support.process import until
from support.self_service import PASSWORD, Page, cli
from support.sign_in import enrol

DOMAIN = "example.org"


def settings(provider):
    auth = {"plaintext_networks": ["127.0.0.0/8"], "failures_before_delay": 10000, "failures": 10000, "failure_delay_ms": 0}
    return {"auth": auth, **sso.settings(provider, audiences=[AUDIENCE], trust_email=True)}


class People:
    """Commands go to `server`, and logins to `twin`, which may be the same."""

    def __init__(self, provider, server, twin):
        self.provider, self.server, self.twin = provider, server, twin

    def add(self, *names):
        for name in names:
            self.server.user_add(f"{name}@{DOMAIN}", PASSWORD)
        return [f"{name}@{DOMAIN}" for name in names]

    def bind(self, user, subject):
        return self.server.cli("user", "set", user, "--oidc-subject", subject, check=False)

    def subject_of(self, user):
        return (cli(self.server, "user", "show", user)["oidc_subject"] or {}).get("subject")

    def opens(self, subject, user, server=None):
        outcome = logins.with_token(server or self.twin, "imap", self.provider.token(user, sub=subject))
        assert outcome in (logins.OK, logins.DENIED)
        return outcome == logins.OK

    def refusal(self, subject, user):
        """Returns the reason in the log."""
        before = len(self.twin.events("token-refused"))
        assert not self.opens(subject, user)
        return until(lambda: self.twin.events("token-refused")[before:])[-1]["reason"]

    def opened(self, subject, user):
        """Returns the entry points at which a token with the address of `user` gets in."""
        token = self.provider.token(user, sub=subject, email_verified=False)
        outcomes = {(protocol, mechanism): logins.with_token(self.twin, protocol, token, user, mechanism)
                    for protocol in logins.PROTOCOLS for mechanism in ("OAUTHBEARER", "XOAUTH2")}
        assert set(outcomes.values()) <= {logins.OK, logins.DENIED}
        found = {protocol for (protocol, _), outcome in outcomes.items() if outcome == logins.OK}
        for tab in (sso.Tab(self.twin, page) for page in sso.PAGES):
            if tab.finish(tab.begin(self.provider, user, sub=subject)) == user:
                found.add(tab.page)
        assert sso.Tab(self.twin, "console").send("GET", "users", headers={"Authorization": f"Bearer {token}"})[0] == 401
        return found


OF_A_USER = {*logins.PROTOCOLS, "account"}


def check_a_subject_opens_one_account(people):
    mallory, victim = people.add("mallory", "victim")
    assert people.opens("m", mallory, people.server)
    assert people.opened("m", victim) == set()
    assert f"bound to {mallory}" in people.refusal("m", victim)
    assert people.subject_of(victim) is None
    refused = people.bind(victim, "m")
    assert refused.returncode != 0 and b"another account is bound" in refused.stderr
    assert people.opened("m", mallory) == people.opened("v", victim) == OF_A_USER


def check_an_operator_binds_a_protected_account(people):
    boss, careful, passwordless = people.add("boss", "careful", "passwordless")
    enrol(Page(people.server).sign_in(careful))
    people.server.cli("second-factor", "oidc", passwordless)
    people.server.cli("admin", "add", boss, "--role", "administrator")
    until(lambda: boss in str(cli(people.twin, "admin", "list")))
    for user, more in ((boss, {"console"}), (careful, set()), (passwordless, set())):
        assert people.opened("stranger", user) == set()
        assert not people.opens(None, user)
        reason = people.refusal(f"of {user}", user)
        assert "user set --oidc-subject" in reason and f"of {user}" in reason
        assert people.subject_of(user) is None
        assert people.bind(user, f"of {user}").returncode == 0
        assert people.opened(f"of {user}", user) == OF_A_USER | more
        assert not people.opens("stranger", user)


def check_a_binding_follows_the_account(people):
    ann, spare, other = people.add("ann", "spare", "other")
    renamed = f"renamed@{DOMAIN}"
    assert people.opens("a", ann)
    people.server.cli("user", "rename", ann, renamed, "--no-alias", timeout=120)
    people.add("ann")
    until(lambda: logins.with_token(people.twin, "imap", people.provider.token(renamed, sub="a")) == logins.OK)
    assert f"bound to {renamed}" in people.refusal("a", spare)
    assert not people.opens("a", ann)

    people.server.cli("user", "remove", renamed)
    people.add("renamed")
    assert not people.opens("a", renamed, people.server)
    assert people.opens("a", spare, people.server)

    assert people.bind(spare, "").returncode == 0
    assert people.opens("a", other)
    assert not people.opens("a", spare, people.server)


def check_bindings_without_an_index(people, rename_subjects):
    """`rename_subjects({old: new})` changes only the accounts' notes, which gives what release 0.2.0 stores, and upgrades the store."""
    old, fresh, thief, robbed = people.add("old", "fresh", "thief", "robbed")
    assert people.opens("1", old) and people.opens("2", thief) and people.opens("3", robbed)
    rename_subjects({"1": "early", "2": "twice", "3": "twice"})
    assert f"bound to {old}" in people.refusal("early", fresh)
    assert people.opened("early", old) == OF_A_USER
    assert f"bound to {thief}" in people.refusal("twice", robbed)
    assert f"bound to {robbed}" in people.refusal("twice", thief)
    assert people.bind(robbed, "").returncode == 0
    assert people.opens("twice", thief)


CHECKS = pytest.mark.parametrize("check", [check_a_subject_opens_one_account, check_an_operator_binds_a_protected_account,
                                           check_a_binding_follows_the_account])
