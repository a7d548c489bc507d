# SPDX-License-Identifier: Apache-2.0
"""`mirror recover` on a copy that an earlier release has promoted."""

import contextlib

import pytest

from support.posthouse import BINARY, Server
from support.recovery import DAVE, SECOND, app_password, ask, lines, logs_in
from support.release import CAROL, recover
from support.releases import release_binary
from support.store_migration import ALICE, BOB, DOMAIN, PASSWORD, SETTINGS, letter, migrate


@pytest.mark.long
def test_the_baseline_of_an_earlier_release_serves_a_recovery():
    with contextlib.ExitStack() as stack:
        old, new, empty = (stack.enter_context(contextlib.closing(Server(SETTINGS, binary=release_binary("0.4.0")))) for _ in range(3))
        old.start()
        old.domain_add(DOMAIN)
        for user in ALICE, BOB, CAROL:
            old.user_add(user, PASSWORD)
        old.cli("user", "rename", CAROL, DAVE)  # the upgrade rewrites the rows of this user, and the token
        secrets = [app_password(old, DAVE, name) for name in ("phone", "tablet")]
        old.cli("token", "create", "customer", "--domain", DOMAIN)
        old.cli("mailbox", "grant", BOB, "INBOX", ALICE, "lr")
        old.cli("deputy", "add", ALICE, BOB)
        migrate(old, new)
        old.cli("app-password", "revoke", DAVE, "phone")
        old.cli("token", "revoke", "customer")
        old.cli("mailbox", "revoke", BOB, "INBOX", ALICE)
        old.cli("deputy", "remove", ALICE, BOB)
        old.user_passwd(BOB, SECOND)
        old.deliver(letter("late"), DAVE)
        old.stop()
        migrate(empty, new, "--accept-incomplete")
        new.cli("app-password", "revoke", DAVE, "tablet")
        newer = app_password(new, DAVE, "laptop")
        new.binary = BINARY
        new.cli("schema", "upgrade")
        result = recover(new, old.data_dir)
        assert result["messages"] == 1
        assert lines(result["changes"]) == {
            f"app password phone of {DAVE}: revoked",
            "token customer: revoked",
            f"share INBOX of {BOB} with {ALICE}: revoked",
            f"deputy {ALICE} for {BOB}: revoked",
            f"password {BOB}: changed",
        }
        new.start()
        assert [logs_in(new, DAVE, one) for one in (*secrets, newer)] == [False, False, True]
        assert ask(new, "token", "list") == []
