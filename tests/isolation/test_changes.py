# SPDX-License-Identifier: Apache-2.0
"""Access ends with its reason, and customers stay apart when things change hands. changes_checker.py explains the check."""

import re

import pytest
from changes_checker import STEPS, Run
from changes_records import CLIENT_MARKS, LEFT_OUT, MARKS, PROBED
from changes_steps import Steps

from support.checkers import verdict
from support.keyspaces import cassandra
from support.posthouse import ROOT
from support.releases import FOURTH, release_binary

FAULTS_OF_FOURTH = {
    "link-role": "a link outlives a promotion of its user",
    "link-maker": "a link outlives the rights of its maker",
    "journal-of-site": "`apply` makes a customer's rule the site's",
    "rights-moved": "a token moves to another customer",
    "queue-tenure": "a domain's next customer gets the former one's quarantined mail",
    "mail-restored": "a restore links a domain to its former customer",
    "mail-banned": "a forward to another customer escapes a ban or a suspension",
    "apply-user": "`apply` brings back a removed user in silence",
}


def check(seed, node=None, steps=STEPS):
    run = Run(seed, node=node, steps=steps)
    options = f"--steps {steps}" + " --cassandra" * bool(node)
    with verdict():
        assert run.violations == [], f"replay it with tests/isolation/changes_checker.py {options} --verbose {seed}"


def test_every_kind_of_record_is_checked_or_left_out_for_a_reason():
    table = (ROOT / "src/account/records.def").read_text()
    kinds = re.findall(r'^(?:RECORD|STATE|RULE)\([^"]*"([\w-]+)", (\w+),', table, re.MULTILINE)
    assert len(kinds) == len(re.findall(r"^[A-Z]+\(", table, re.MULTILINE))
    assert all(hasattr(Steps, step) for step in PROBED)
    checked = {*dict(MARKS), *CLIENT_MARKS, *" ".join(PROBED.values()).split()}
    left_out = {*" ".join(LEFT_OUT.values()).split(), *(name for name, owner in kinds if owner == "SITE")}
    assert not checked & left_out
    assert checked | left_out == {name for name, _ in kinds}, "teach changes_records.py the kind, or add it to LEFT_OUT there"


@pytest.mark.parametrize("seed", [2, 3])
def test_short_seed(seed):
    check(seed, steps=12)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(1, 41))
def test_seed(seed):
    check(seed)


@pytest.mark.long
def test_a_seed_on_cassandra():
    with cassandra() as node:
        check(2, node=node)


@pytest.mark.long
def test_the_faults_of_an_earlier_release_are_found():
    binary, missing = release_binary(FOURTH), dict(FAULTS_OF_FOURTH)
    for seed in range(1, 61):
        for kind, _ in Run(seed, binary).violations:
            missing.pop(kind, None)
        if not missing:
            break
    assert missing == {}
