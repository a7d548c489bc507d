# SPDX-License-Identifier: Apache-2.0
"""The quota of a user who forwards mail and keeps a copy."""

import contextlib

import pytest

from support.customers import ANN, BOB
from support.site import DOMAIN, STRANGER, Site, letter

CY = f"cy@{DOMAIN}"


@pytest.fixture
def site():
    with contextlib.ExitStack() as stack:
        made = Site(stack, protocols=("smtp", "lmtp"))
        made.add(ANN, BOB, CY)
        made.run("quota", "set", ANN, "--bytes", "10000")
        for target in (BOB, ANN):
            made.server.alias_add(ANN, target, "forward")
        yield made


def send(site, recipients, protocol="smtp"):
    return site.send(STRANGER, recipients, letter("large") + (b"x" * 78 + b"\r\n") * 50, protocol=protocol)[:3]


@pytest.mark.parametrize("protocol", ["smtp", "lmtp"])
def test_the_quota_holds_with_a_local_forward(site, protocol):
    assert [send(site, [ANN], protocol) for _ in range(4)] == ["250", "250", "452", "452"]
    assert site.inbox(ANN).count("large") == len(site.inbox(BOB)) == 2


def test_another_recipient_lets_only_one_message_pass_the_quota(site):
    assert [send(site, [ANN, CY]) for _ in range(4)] == ["250", "250", "250", "452"]
    assert site.inbox(ANN).count("large") == len(site.inbox(BOB)) == 3
