# SPDX-License-Identifier: Apache-2.0
"""Past a sending limit, a user's mail is accepted and held."""

import pytest
from incoming import by_subject
from sending import PASSWORD, USER, inbox, letter, submission, submit


@pytest.mark.tsan
@pytest.mark.parametrize("key", ["user_limit_per_hour", "user_limit_per_day"])
def test_mail_past_the_limit_is_held_even_after_a_restart(make_sender, make_sink, key):
    sink = make_sink()
    server = make_sender(relay=sink.address, outbound={key: 3})
    server.user_add("dave@example.org", PASSWORD)
    submit(server, ["a@example.net", "b@example.net", USER], letter("first"))
    submit(server, ["c@example.net"], letter("second"))
    sink.wait(2)
    assert server.events("sending-limit") == []

    server.restart()
    submit(server, ["d@example.net", USER], letter("held"))
    submit(server, [USER], letter("local"))
    with submission(server, "dave@example.org") as client:
        client.sendmail("dave@example.org", ["e@example.net"], letter("other user", sender="dave@example.org"))
    assert set(by_subject(sink.wait(3))) == {"first", "second", "other user"}
    assert len(inbox(server)) == 3
    [event] = server.events("sending-limit")
    assert (event["level"], event["user"], event["limit"]) == ("warning", USER, f"outbound.{key}")

    server.cli("queue", "release", event["id"])
    assert by_subject(sink.wait(4))["held"].recipients == ["d@example.net"]
