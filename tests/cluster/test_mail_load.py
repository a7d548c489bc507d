# SPDX-License-Identifier: Apache-2.0
"""Which refusals of RETR count as trouble."""

import mail_load
import pytest
from history import ACKNOWLEDGED, History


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
