# SPDX-License-Identifier: Apache-2.0
"""The script store on Cassandra, through ManageSieve on two servers."""

from one_node import DOMAIN

from support.account import Account
from support.managesieve import check_life_cycle, logged_in, serve_managesieve
from support.posthouse import Server

USER, PASSWORD = f"filters@{DOMAIN}", "correct-horse-battery"
MESSAGE = b"Subject: filtered\r\n\r\nbody\r\n"


def test_a_change_applies_at_once_on_another_server_and_goes_with_the_user(make_keyspace):
    settings = make_keyspace()
    with serve_managesieve(Server(settings)) as first:
        first.domain_add(DOMAIN)
        first.user_add(USER, PASSWORD)
        with logged_in(Account(first, USER, PASSWORD)) as client:
            check_life_cycle(client)
            with Server(settings) as second:
                remote = Account(second, USER, PASSWORD)
                for script, count in (b"discard;", 0), (b"keep;", 1), (b"discard;", 1):
                    client.put(b"work", script)
                    remote.deliver(MESSAGE)
                    assert remote.count() == count
                client.ok(b'SETACTIVE ""')
                remote.deliver(MESSAGE)
                assert remote.count() == 2
        first.user_remove(USER)
        first.user_add(USER, PASSWORD)
        with logged_in(Account(first, USER, PASSWORD)) as client:
            assert client.list() == []
