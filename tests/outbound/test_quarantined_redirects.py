# SPDX-License-Identifier: Apache-2.0
"""A Sieve script cannot send a quarantined message out."""

import contextlib

from incoming import receive
from scripted_milter import Milter, packet
from sending import USER

from support.queue_admin import queued


def test_the_redirect_of_a_quarantined_message_is_held(make_sender, make_sink):
    with contextlib.closing(Milter({"E": packet("q", "a virus") + packet("a")})) as milter:
        server = make_sender(relay=make_sink().address, milters=[{"address": milter.address}])
        server.cli("sieve", "put", USER, "main", "--activate", stdin=b'redirect "dave@example.net";')
        receive(server, [USER])
        assert [item["state"] for item in queued(server)] == ["held"]
