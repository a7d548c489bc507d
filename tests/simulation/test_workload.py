# SPDX-License-Identifier: Apache-2.0
"""The workload draws every administrative operation that changes data, or NOT_DRAWN says why not."""

from simulating.runs import Plan

from support.declarations import operations

NOT_DRAWN = {
    "it needs a service that is not simulated: ACME, LDAP or OpenID Connect":
        "certificate renew, certificate remove, ldap link",
    "OpenSSL generates or uses the key with random bytes of its own": "dkim generate, dkim import, dkim activate, dkim remove",
    "the simulated keyspace is not shared with James": "recompute-counters",
    "it is for SQLite and its mirrors": "mirror stop, mirror recover, check replace",
    "a command calls it while it reads or writes files; the simulator runs only commands that are one operation":
        "import begin, import digests, import put, import sweep, import subscribe, import script, import setting, import user, "
        "alias import, backup record, search delete",
    "only the admin API calls it": "mailbox subscribe-all",
    "world/kinds.c only makes items": "support revoke, poster remove",
    "the model has no mailboxes without an owner": "shared-mailbox create, shared-mailbox revoke",
    "it is for a datacenter that never returns, and every fault here ends": "queue takeover",
    "no fault moves a clock by days": "clock confirm",
    "the judge of problems must see every warning": "problem accept",
    "it ends the process, as the fault `restart` does": "drain",
}  # fmt: skip

SETTINGS = ("display-name quota vacation send-as allowed-sender forwarding policy retention role share user-limit route "
            "relay-recipient pause soft-bounce token deputy domain-group")
CHORES = ("recompute-quotas index retention deleted expire erase remove-orphaned-content denormalize-metadata check "
          "fix-pop3-inconsistencies solve-mailbox-inconsistencies solve-message-inconsistencies connection lockout reload "
          "second-factor user task")
# In this order, each of them has something to work on.
STEPS = [
    "deliver ann", "deliver ann", "admin-delete ann", "admin-restore ann", "admin-create-folder ann Lists", "filing-script ann",
    "apply-script ann", "admin-clear ann Lists", "admin-delete-folder ann Lists", "deactivate-script ann", "activate-script ann",
    "redirecting-script ann", "deactivate-script ann", "delete-script ann", "point-alias sales ann", "remove-alias sales",
    "block ann", "unblock ann",
    "create-app-password ann", "revoke-app-password ann", "passwd ann", "revoke-tokens ann", "suspend ann", "customer-resumes ann",
    "customer-unsets-policy ann", "customer-unsets-retention ann", "lockdown ann", "passwd ann", "review ann", "resume ann",
    "hold ann", "release-holds ann", "submit ann busy", "queue-hold", "queue-release", "queue-retry", "queue-delete",
    *(f"set-and-unset ann {setting}" for setting in SETTINGS.split()),
    "set ann domain", "set-and-unset ann suspended-domain", "unset ann domain",
    *(f"maintain ann {chore}" for chore in CHORES.split()),
    "import ann Lists", "add-user-by-import fay", "add-user dan", "leave bob", "rename-user cat eve", "remove-user dan",
    "create-token ann", "revoke-token ann", "rotate-key", "restart 1", "deliver ann", "retire-key", "rename-domain pat@old.example",
    "forget-tasks", "equip ann", "equip-with ann second_factor",
]  # fmt: skip


def kind_of(text):
    """The action, with its setting or chore."""
    action, *words = text.split()
    return (action, words[1]) if action in ("set", "unset", "set-and-unset", "maintain") else action


def test_every_operation_that_changes_data_is_drawn(simulator):
    drawn = {kind_of(step.text[2:]) for seed in range(1, 601) for step in simulator.draw(seed).steps}
    assert {kind_of(step) for step in STEPS} - drawn == set()
    site = "site vault_days=30 encrypted=1 renamed_domain=1 kinds=1\n"
    run = simulator.run(Plan.parse(site + "".join(f"+6 a {step}\n" for step in STEPS)))
    changing = {name for name, one in operations().items() if one.function != "NULL" and not one.flags & {"EXEMPT", "READS"}}
    listed = {name for names in NOT_DRAWN.values() for name in names.split(", ")}
    assert changing - run.operations == listed
    assert run.digest
