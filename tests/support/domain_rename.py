# SPDX-License-Identifier: Apache-2.0
"""A domain with something of every kind, and what must hold after `domain rename`, for both engines."""

from support.hosting import OUTSIDE, customer, others
from support.site import DOMAIN, STRANGER, letter

OLD, NEW = "old.example", "new.example"
FRIEND = f"friend@{DOMAIN}"
RULES = ("policy", "sender", "poster", "send-as")


def run_all(site, commands):
    for line in commands.strip().splitlines():
        site.run(*line.split())


def furnish(site):
    """Returns the id of the domain's legal hold."""
    [ann] = customer(site, OLD, "ann")
    site.add(FRIEND)
    site.server.domain_add("third.example")
    run_all(site, f"""
        alias add --type group team@{OLD} {ann}
        alias add --type group team@{OLD} {FRIEND}
        alias add archive@{OLD} {FRIEND}
        alias add info@{OLD} team@{OLD}
        alias add @{OLD} {ann}
        alias add @third.example @{OLD}
        alias add desk@{DOMAIN} info@{OLD}
        poster add team@{OLD} {OLD}
        send-as grant archive@{OLD} team@{OLD}
        policy set {OLD} outside-forwarding deny
        policy set {FRIEND} journal archive@{OLD}
        alias add --type forward {ann} {OUTSIDE}
        retention set {OLD} 3650 --yes
        sender block spam.example --domain {OLD}
        quota set {OLD} --messages 50
        domain set {OLD} --user-limit 1
        mailbox grant {FRIEND} INBOX group=team@{OLD} lr
        admin add {ann} --role administrator --domain {OLD}
        token create own --scope all --domain {OLD}
    """)
    assert site.receive(ann, "before") == 250
    return site.json("hold", "add", OLD, "--reason", "a lawsuit")["id"]


def listed(site, kind):
    return site.json(kind, "list", *(["--all"] if kind == "sender" else []))


def state_of(site):
    return [listed(site, kind) for kind in ("domain", "user", "alias", "quota", "hold", "admin", "token", *RULES)]


def fields(site, kind, *names):
    return sorted(tuple(one[name] for name in names) for one in listed(site, kind))


def check_moved(site, hold):
    ann = f"ann@{NEW}"
    assert fields(site, "alias", "address", "target") == sorted([
        (f"team@{NEW}", ann), (f"team@{NEW}", FRIEND), (f"archive@{NEW}", FRIEND), (f"info@{NEW}", f"team@{NEW}"), (f"@{NEW}", ann),
        ("@third.example", f"@{NEW}"), (f"desk@{DOMAIN}", f"info@{NEW}"), (ann, OUTSIDE),
        *((f"{name}@{OLD}", f"{name}@{NEW}") for name in ("ann", "team", "archive", "info", ""))])  # fmt: skip
    assert fields(site, "poster", "group", "who") == [(f"team@{NEW}", NEW)]
    assert fields(site, "send-as", "address", "user") == [(f"archive@{NEW}", f"team@{NEW}")]
    assert fields(site, "policy", "name", "value") == [(FRIEND, f"archive@{NEW}"), (NEW, "deny"), (OLD, "deny")]
    assert fields(site, "sender", "pattern", "scope") == [("spam.example", NEW), ("spam.example", OLD)]
    assert fields(site, "retention", "name", "days") == [(NEW, "3650"), (OLD, "3650")]
    assert fields(site, "quota", "name", "messages") == [(NEW, 50), (OLD, 50)]
    assert fields(site, "hold", "name", "id") == [(NEW, hold), (OLD, hold)]
    assert fields(site, "admin", "user", "domains") == [(ann, f"{NEW},{OLD}")]
    assert fields(site, "token", "domains") == [(f"{NEW} {OLD}",)]
    assert site.json("domain", "show", NEW).items() >= {"users": 1, "user_limit": 1, "customer_domains": [NEW, OLD]}.items()
    assert f"group=team@{NEW}" in site.run("mailbox", "rights", FRIEND, "INBOX") and others(site.server, ann) == [FRIEND]
    assert [site.receive(f"{name}@{OLD}", name) for name in ("ann", "unknown", "team")] == [250, 250, 550]
    assert site.send("x@spam.example", [ann], letter("spam", "x@spam.example"))[0] == "5"
    assert site.submit(ann, f"team@{OLD}", "posted", sender=f"ann@{OLD}") == 250
    assert site.inbox(ann) == ["ann", "before", "posted", "unknown"] and site.relay.messages == []


def check_a_domain_moves_whole(site):
    hold = furnish(site)
    before = state_of(site)
    preview = site.json("domain", "rename", OLD, NEW, "--dry-run")
    assert (preview["users"], preview["ending"], preview["beginning"]) == (1, [], []) and state_of(site) == before
    assert f"posthouse dns {NEW}" in site.run("domain", "rename", OLD, NEW)
    after = state_of(site)
    assert "Nothing to move" in site.run("domain", "rename", OLD, NEW) and state_of(site) == after
    check_moved(site, hold)
    assert site.send(STRANGER, [f"desk@{DOMAIN}"], letter("closed"))[0] == "5"
