# SPDX-License-Identifier: Apache-2.0
"""Checks of how policy rules are stored and follow accounts, on both engines. Each takes a Site."""

from support import logins
from support.lists import Lists
from support.process import until
from support.site import DOMAIN

ANN, BOB, CY, STAFF, NEWS, INFO = (f"{name}@{DOMAIN}" for name in ("ann", "bob", "cy", "staff", "news", "info"))
SETTINGS = {"listeners": logins.listeners("smtp", "admin")}
LISTS = ["send-as list", "sender list --all", "poster list", "policy list", "forwarding list --all", "route list", "relay-recipient list"]
# A rule of every kind, and each way in which a rule can name Ann.
RULES = f"""send-as grant {INFO} {ANN}
    send-as grant {ANN} {STAFF}
    sender block example.net --user {ANN}
    sender allow 192.0.2.0/24
    poster add {NEWS} {ANN}
    policy set {ANN} spam tag
    policy set {DOMAIN} journal {ANN}
    forwarding allow home@example.net --user {ANN}
    route add {ANN} smtp:old.example.net
    relay-recipient add zed@example.com"""
OF_ANN = {
    "send_as": [INFO], "delegates": [STAFF], "poster_of": [NEWS],
    "sender_rules": [{"pattern": "example.net", "action": "block", "author": "site"}],
    "policy": [{"key": "spam", "value": "tag", "author": "site"}], "may_forward_to": ["home@example.net"], "journal_of": [DOMAIN],
    "route": ["smtp:old.example.net:25"],
}


def run(server, commands):
    """Runs one command for each line, and returns the warnings."""
    return "".join(server.cli(*line.split()).stderr.decode() for line in commands.splitlines())


def rows(server, command):
    return [line.replace("\t", " ") for line in server.cli(*command.split()).stdout.decode().splitlines()]


def all_rules(server):
    return [f"{command.split()[0]} {row}" for command in LISTS for row in rows(server, command)]


def add_people(server):
    for user in (ANN, BOB):
        server.user_add(user, "correct-horse-battery")
    server.alias_add(STAFF, BOB, "group")
    server.alias_add(NEWS, STAFF, "group")
    server.alias_add(INFO, "/dev/null")


def fill(server):
    add_people(server)
    assert run(server, RULES) == ""


def rules_in(result):
    return {name: result[name] for name in OF_ANN if result.get(name)}


def check_rules_follow_a_rename_and_end_with_the_user(site):
    server = site.server
    fill(server)
    assert rules_in(site.json("user", "show", ANN)) == OF_ANN
    site.run("user", "rename", ANN, CY, "--no-alias")
    assert rules_in(site.json("user", "show", CY)) == OF_ANN
    assert rows(server, "policy list") == [f"{CY} spam tag", f"{DOMAIN} journal {CY}"]
    assert rows(server, "route list") == [f"{CY} smtp:old.example.net:25"]

    assert f"the journal of {DOMAIN}" in site.refusal("user", "remove", CY)
    assert rules_in(site.json("user", "remove", CY, "--force", "--dry-run")) == OF_ANN
    assert rules_in(site.json("user", "remove", CY, "--force")) == OF_ANN
    left = ["sender 192.0.2.0/24 allow all", f"poster {NEWS} {CY} removed", "relay-recipient zed@example.com"]
    site.add(CY)
    assert all_rules(server) == left and rules_in(site.json("user", "show", CY)) == {}
    until(lambda: all_rules(site.twin) == left)
    run(site.twin, f"poster remove {NEWS} {CY} --open")
    until(lambda: rows(server, "poster list") == [])


def check_grants_are_allowed_senders_on_every_server(site):
    add_people(site.server)
    api = Lists(site.twin)

    def senders(user):
        return api.get("users", user, "allowedFromHeaders")

    run(site.server, f"send-as grant {INFO} {NEWS}\n send-as grant {INFO} {BOB}\n send-as grant {ANN} {STAFF}")
    until(lambda: senders(BOB) == [BOB, ANN, INFO])
    assert senders(ANN) == [ANN]
    run(site.twin, f"send-as grant {CY} {ANN}")
    run(site.server, f"send-as revoke {CY} {ANN}\n send-as revoke {ANN} {STAFF}")  # does not wait for a poll
    until(lambda: senders(BOB) == [BOB, INFO] and senders(ANN) == [ANN])


CHECKS = [
    check_rules_follow_a_rename_and_end_with_the_user,
    check_grants_are_allowed_senders_on_every_server,
]
