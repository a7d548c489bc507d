# SPDX-License-Identifier: Apache-2.0
"""Which refusals of RETR and QUIT count as trouble."""

import mail_load
import pytest
from history import ACKNOWLEDGED, TEMPORARY, History


@pytest.mark.parametrize("home, is_answered, is_deleted, troubles", [
    ("dc1", True, False, 1), ("dc2", True, False, 0), ("dc1", False, False, 0), ("dc1", True, True, 0)])  # fmt: skip
def test_what_was_acknowledged_here_is_owed_until_it_is_deleted(home, is_answered, is_deleted, troubles):
    history = History()
    history.write("attempt", token="t", user="u", node=f"{home}-a", datacenter=home)
    events = [("answer", {"token": "t", "user": "u", "outcome": ACKNOWLEDGED}),
              ("session", {"session": "here", "user": "u", "node": "dc1-a", "datacenter": "dc1"})]  # fmt: skip
    for what, fields in events if is_answered else reversed(events):
        history.write(what, **fields)
    history.write("session", session="there", user="u", node="dc2-a", datacenter="dc2")
    history.write("fetched", session="there", uidl="1", token="t")
    history.write("quitting", session="there", uidls=["1"] if is_deleted else [])
    history.write("unfetched", session="here", uidl="1", reply="-ERR [SYS/TEMP]")
    assert len(mail_load.trouble(history, ["dc1-a"], 0)) == troubles


@pytest.mark.parametrize("node, at, reply, troubles", [
    ("dc1-a", 2.5, "-ERR [SYS/TEMP]", 0), ("dc1-b", 2.5, "-ERR [SYS/TEMP]", 1), ("dc1-a", 1.5, "-ERR [SYS/TEMP]", 1),
    ("dc1-a", 3.5, "-ERR [SYS/TEMP]", 1), ("dc1-a", 2.5, "-ERR [SYS/PERM]", 1)])  # fmt: skip
def test_a_lost_lock_explains_only_the_command_during_which_it_was_logged(node, at, reply, troubles):
    history = History()
    history.write("session", at=1, session="here", user="u", node="dc1-a", datacenter="dc1")
    history.write("quitting", at=2, session="here", uidls=["1"])
    history.write("quit", at=3, session="here", outcome=TEMPORARY, reply=reply)
    assert len(mail_load.trouble(history, ["dc1-a"], 0, lost_locks=[(node, at)])) == troubles
