# SPDX-License-Identifier: Apache-2.0
"""`posthouse drain` while a remote server delays its reply to the final dot."""

import json

from sending import submit

from support.process import until


def start_sending(make_sender, make_sink, reply_seconds):
    sink = make_sink("-W", f".:{reply_seconds}")
    server = make_sender(relay=f"[{sink.host}]:{sink.port}")
    submit(server, ["bob@example.net"])
    until(sink.messages)
    return server, sink


def drain(server, seconds):
    answer = json.loads(server.cli("--json", "drain", "--timeout", str(seconds), timeout=120).stdout)
    assert server.process.wait(60) == 0
    server.process = None
    return answer["left"], answer["deliveries_left"]


def queued(server):
    server.start()
    return json.loads(server.cli("--json", "queue", "list").stdout)


def test_a_drain_waits_for_the_reply(make_sender, make_sink):
    server, sink = start_sending(make_sender, make_sink, 13)  # longer than the grace period of a stop
    assert drain(server, 60) == (0, 0)
    assert queued(server) == []
    assert len(sink.messages()) == 1


def test_a_drain_reports_the_delivery_that_it_cuts_off(make_sender, make_sink):
    server, _ = start_sending(make_sender, make_sink, 120)
    assert drain(server, 1) == (1, 1)
    assert server.events("drain-cut-off")
    assert len(queued(server)) == 1
