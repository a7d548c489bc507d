# SPDX-License-Identifier: Apache-2.0
"""world/kinds.c makes and observes every kind of src/account/records.def, or NOT_IN_THE_TABLE says why not."""

import re

import pytest
from simulating.runs import ROOT, Plan

TABLE = (ROOT / "tests/simulation/world/kinds.c").read_text().partition("kinds[] = {")[2].partition("\n};")[0]
ROWS = dict(re.findall(r'^    \{"([\w/-]+)",(.*(?:\n     .*)*)', TABLE, re.MULTILINE))

NOT_IN_THE_TABLE = {
    "the model of mail and logins follows it (world/history.h)": "suspended closed mailboxes address name",
    "a row of the table makes it too": "epoch approvals scripts auto_replies oidc_index recent_logins vacation_index metadata authors",
    "it needs a service that is not simulated: LDAP, James, a push service or an authenticator app":
        "barred script_ids push push_index second_factor_secrets",
    "it is an account without a person, which the model does not have": "shared_mailbox",
    "it gives no access, moves no mail, and is not in `user show`":
        "hold_ended special_uses catalog retired_ids deleted_logs subscriptions vacation_replies duplicates submissions attached seed "
        "removing unclaimed contested access_left changed_hands withdrawn granted_group",
    "a domain or the site owns it":
        "scripts_in_use relay-recipient destination domain_suspended customer domain_moving_to domain_renamed tenure lost_writes states "
        "feed probes changes unlisted domains account_index logs site problems",
    "it is announced, and never stored":
        "user_changed domain_changed mappings_changed scripts_changed vacation_changed quota_changed rights_changed subject_changed "
        "end_sessions validity_changed write",
}  # fmt: skip


def test_every_kind_is_in_the_table_or_has_a_reason():
    text = (ROOT / "src/account/records.def").read_text()
    declared = re.findall(r"^(?:RECORD|STATE|RULE)\(\w+, (?:'.', )?\"([\w-]+)\"", text, re.MULTILINE)
    assert len(declared) == len(re.findall(r"^[A-Z]+\(", text, re.MULTILINE))
    assert sorted(declared) == sorted([*(name for name in ROWS if "/" not in name), *" ".join(NOT_IN_THE_TABLE.values()).split()])


@pytest.mark.parametrize("no_sweep", [pytest.param(0, marks=pytest.mark.extended), 1])
def test_every_item_is_observed_until_it_ends(simulator, no_sweep):
    """A probe that never succeeds would find no fault."""
    steps = ["equip-with ann holds", "equip-with ann second_factor", "equip-with ann route", "inspect-there ann", "inspect-there bob",
             "equip-with cat forwards", "inspect-there cat", "lockdown-there bob", "recover-there bob", "review-there bob",
             "inspect-there bob", "hand-over", "recover-there cat"]  # fmt: skip
    run = simulator.run(Plan.parse(f"site kinds=1 no_sweep={no_sweep}\n" + "".join(f"+15 a {step}\n" for step in steps)), "steps")
    found = re.findall(r"` on \w: (\S+) (acts|shows)( and shows)?$", "\n".join(run.trace), re.MULTILINE)
    probed = {name for name, row in ROWS.items() if re.search(r"\.target|\.acts|, [a-z][a-z0-9_]+[,}]", row)}
    assert {name for name, verb, _ in found if verb == "acts"} == probed
    assert {name for name, verb, both in found if verb == "shows" or both} == {name for name in ROWS if ROWS[name].startswith(' "')}
    assert run.violations == []
