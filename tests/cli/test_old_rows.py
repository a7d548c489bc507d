# SPDX-License-Identifier: Apache-2.0
"""POP3 on a SQLite store whose rows are of before `denormalize-metadata`."""

import pytest
from conftest import PASSWORD, USER

from support import old_rows
from support.account import Account

MESSAGES = [b"Subject: %d\r\n\r\ntea\r\n" % number for number in range(40)]


@pytest.mark.parametrize("kind", old_rows.KINDS)
def test_a_maildrop_is_looked_through_once(online, kind):
    """Who read ahead looked for eight whole rows, and so through all that was left, again for each message."""
    online.add_alice()
    Account(online, USER, PASSWORD).deliver(*MESSAGES)
    old = Account(online, "old@example.org", PASSWORD)
    online.user_add(old.user, old.password)
    old.deliver(MESSAGES[0])
    with old.pop3() as client:
        client.dele(1)
    online.stop()
    old_rows.on_sqlite(online.data_dir / "posthouse.db", USER, old.user, kind)
    online.start()
    old.assert_holds(*MESSAGES)
    assert online.json("status")["statements"]["MESSAGE_AHEAD"]["count"] == len(MESSAGES) // 8
