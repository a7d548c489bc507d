# SPDX-License-Identifier: Apache-2.0
"""Checks of large groups that hold on every engine. `store_rows(users, members)` writes users and members of GROUP
directly to the store, because adding thousands by command would take minutes."""

import http.client
import json
import smtplib

from support.account import Account

DOMAIN = "example.org"
GROUP = f"all@{DOMAIN}"
MEMBERS_MAX = 10000
PASSWORD = "correct-horse-battery"
MESSAGE = b"Subject: to all\r\n\r\nTea is ready.\r\n"
LISTENERS = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": tls}
             for protocol, tls in (("admin", "none"), ("pop3", "starttls"), ("smtp", "none"))]


def names(count):
    return [f"member{number:05}@{DOMAIN}" for number in range(count)]


def check_member_limit(server, store_rows):
    *stored, last, extra = names(MEMBERS_MAX + 1)
    store_rows([last, extra], stored)
    server.alias_add(GROUP, last, "group")
    for kind in ("group", "alias"):
        refusal = server.cli("alias", "add", GROUP, extra, "--type", kind, check=False)
        assert (refusal.returncode, b"limit of 10000 members" in refusal.stderr) == (65, True), refusal.stderr
    token = json.loads(server.cli("--json", "token", "create", "groups", "--scope", "accounts").stdout)["token"]

    def request(method, member):
        connection = http.client.HTTPConnection(*server.address("admin", "none"), timeout=60)
        connection.request(method, f"/address/groups/{GROUP}/{member}", headers={"Authorization": f"Bearer {token}"})
        response = connection.getresponse()
        content = response.read()
        connection.close()
        return response.status, b"limit of 10000 members" in content

    assert request("PUT", extra) == (413, True)
    assert request("PUT", last) == (204, False)
    assert len(json.loads(server.cli("--json", "alias", "list", GROUP).stdout)) == MEMBERS_MAX
    assert request("DELETE", last) == (204, False)
    assert request("PUT", extra) == (204, False)


def send(server):
    with smtplib.SMTP(*server.address("smtp", "none"), timeout=1800) as client:
        assert client.sendmail("sender@example.net", [f"outer@{DOMAIN}", f"single@{DOMAIN}"], MESSAGE) == {}


def check_delivery(server, store_rows, count, mailbox_sizes):
    """Sends one message to a group that contains a group of `count` users, and to one more user.
    `mailbox_sizes()` returns the number of messages in each mailbox that has any."""
    members = names(count)
    readers = [members[0], members[count // 2], members[-1], f"nested@{DOMAIN}", f"single@{DOMAIN}"]
    for user in readers:
        server.user_add(user, PASSWORD)
    store_rows([user for user in members if user not in readers], members)
    server.alias_add(f"outer@{DOMAIN}", GROUP, "group")
    server.alias_add(f"outer@{DOMAIN}", f"nested@{DOMAIN}", "group")
    send(server)
    assert mailbox_sizes() == [1] * (count + 2)
    for user in readers:
        [message] = Account(server, user, PASSWORD).fetch()
        assert message.endswith(MESSAGE)
        assert f"Delivered-To: {user}".encode() in message
