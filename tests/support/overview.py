# SPDX-License-Identifier: Apache-2.0
"""The check of `statistics` and of the queue's items in `attention`, for both engines."""

from __future__ import annotations

from typing import Any

from support import mail_path
from support.mail_path import ANN, BOB, HOME, OK, SPAM
from support.site import DOMAIN, STRANGER, letter

OTHER = "rival.example"
EVE = f"eve@{OTHER}"
COUNTS = ("received", "sent", "refused", "spam")


def totals(statistics: dict[str, Any]) -> tuple[int, ...]:
    assert (len(statistics["hours"]), len(statistics["days"])) == (24, 30)
    hours, days = (tuple(sum(period[name] for period in statistics[scale]) for name in COUNTS) for scale in ("hours", "days"))
    assert hours == days
    return hours


def make_traffic(site: Any) -> None:
    """Leaves the totals (4, 3, 1, 1) for DOMAIN, (1, 0, 0, 0) for OTHER, one more refusal, and one held message of ANN."""
    site.server.domain_add(OTHER)
    site.add(ANN, BOB, EVE)
    site.server.alias_add(BOB, HOME, "forward")
    site.run("policy", "set", ANN, "limit-per-day", "1")
    assert site.send(STRANGER, [ANN, BOB, EVE], letter("hello")).startswith(OK)
    assert site.send(STRANGER, [ANN], letter("pills", fields=SPAM)).startswith(OK)
    for recipient in ("nobody@Example.ORG", "relay@example.com"):
        assert site.receive(recipient) == 550
    for recipients in ([ANN, HOME], [HOME]):
        assert site.send(ANN, recipients, letter("mine", ANN), ANN).startswith(OK)
    site.run("route", "test", "--from", STRANGER, "--to", ANN)


def check_counts_and_held_mail(site: Any) -> None:
    make_traffic(site)
    [held] = [item for item in site.json("attention", DOMAIN)["items"] if item["kind"] == "held"]
    assert (held["domain"], held["text"].split(" is ")[0]) == (DOMAIN, f"1 message of {DOMAIN}")
    assert len(site.json(*held["command"].split()[1:])) == 1
    for _ in range(2):
        found = [totals(site.json("statistics", *name)) for name in ((), (DOMAIN,), (OTHER,))]
        assert found == [(5, 3, 2, 1), (4, 3, 1, 1), (1, 0, 0, 0)], found
        site.server.restart()


def settings(name_server: str) -> dict[str, Any]:
    return mail_path.SETTINGS | {"dns": {"resolvers": [name_server], "dnssec": "off"}}
