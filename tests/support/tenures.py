# SPDX-License-Identifier: Apache-2.0
"""A site with two isolated customers, for tests in which a role, an owner or a customer changes."""

import contextlib
from typing import Any

from support import domain_reuse
from support.delegation import client
from support.domain_rename import run_all
from support.self_service import Page, invitation_of

AL, AMY, SAM, BEA, BEN = "al@acme.test", "amy@acme.test", "sam@shop.test", "bea@bank.test", "ben@bank.test"
OUTSIDE = "friend@example.net"


def make_site(stack: contextlib.ExitStack, **settings: Any) -> Any:
    """The customer acme has acme.test and shop.test, and the bank has bank.test. Mail that arrives by LMTP is quarantined."""
    site = domain_reuse.make_site(stack, {"jmap": {"url": "https://mail.example.org"}, **settings})
    site.run("domain", "set", "all", "--isolation", "on")
    for domain, name in [("acme.test", "acme"), ("shop.test", "acme"), ("bank.test", "bank")]:
        run_all(site, f"domain add {domain}\ndomain set {domain} --customer {name}")
    site.add(AL, AMY, SAM, BEA, BEN)
    site.acme, site.bank = (client(site.server, name, domains=[f"{name}.test"]) for name in ("acme", "bank"))
    return site


def invite(caller: Any, user: str) -> dict[str, str]:
    """CALLER is a session of the console."""
    return invitation_of(caller.call("POST", f"/users/{user}/invitation")["link"])


def works(site: Any, link: dict[str, str]) -> bool:
    status = Page(site.server).send("POST", "invitation", link)[0]
    assert status in (200, 403)
    return bool(status == 200)


def warning(site: Any, *words: str) -> str:
    return str(site.server.cli(*words).stderr.decode())


def access(site: Any, user: str) -> set[tuple[str, str]]:
    return {(one["kind"], one["who"]) for one in site.json("user", "show", user)["access"]}
