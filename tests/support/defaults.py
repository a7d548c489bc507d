# SPDX-License-Identifier: Apache-2.0
"""Checks of `mailboxes.defaults` that both engines must pass."""

import concurrent.futures
import re

from support.imap import Plain
from support.jmap import Jmap

DEFAULTS = ["Drafts", "Sent", "Junk", "Trash", "Archive"]
NEW_ACCOUNT = {"INBOX": {"Subscribed"}, **{name: {"Subscribed", name} for name in DEFAULTS}}
LISTENERS = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": tls}
             for protocol, tls in (("lmtp", "none"), ("imap", "starttls"), ("jmap", "none"))]  # fmt: skip


def imap_of(account, server=None):
    return Plain((server or account.server).address("imap"), account.user, account.password)


def folders(imap):
    """Returns {name: attributes}, without those about children."""
    listed = imap.command(b'LIST "" * RETURN (SUBSCRIBED SPECIAL-USE)').decode()
    return {name: set(re.findall(r"\w+", attributes)) - {"HasChildren", "HasNoChildren"}
            for attributes, name in re.findall(r'(?m)^\* LIST \((.*?)\) "." "?(.*?)"?\r$', listed)}  # fmt: skip


def folders_at_login(account):
    with imap_of(account) as imap:
        return folders(imap)


def jmap_folders(account):
    """Returns {name: (role, isSubscribed)}."""
    with Jmap(account.server.address("jmap", "none"), account.user, account.password) as jmap:
        return {one["name"]: (one["role"], one["isSubscribed"]) for one in jmap.call("Mailbox/get", ids=None)["list"]}


def identities(account, server=None):
    """Logs in, and returns the MAILBOXID and UIDVALIDITY of each default mailbox."""
    with imap_of(account, server) as imap:
        return [imap.command(b"STATUS %s (MAILBOXID UIDVALIDITY)" % name.encode()) for name in DEFAULTS]


def check_first_jmap_request(account):
    assert jmap_folders(account) == {name: (name.lower(), True) for name in NEW_ACCOUNT}


def check_concurrent_first_logins(account, servers):
    with concurrent.futures.ThreadPoolExecutor(len(servers)) as pool:
        seen = list(pool.map(lambda server: identities(account, server), servers))
    assert seen == [identities(account)] * len(servers)
    assert folders_at_login(account) == NEW_ACCOUNT


def check_changes_by_the_user_stay(account):
    with imap_of(account) as imap:
        assert folders(imap) == NEW_ACCOUNT
        for command in (b"DELETE Archive", b"UNSUBSCRIBE Archive", b"RENAME Sent Gesendet", b"UNSUBSCRIBE Junk"):
            imap.command(command)
        changed = folders(imap)
    assert "Sent" in changed["Gesendet"] and changed["Junk"] == {"Junk"} and not {"Sent", "Archive"} & set(changed)
    assert set(jmap_folders(account)) == set(changed)
    assert folders_at_login(account) == changed


def check_a_later_account_of_the_same_name_starts_over(account):
    before = identities(account)
    account.server.user_remove(account.user)
    account.server.user_add(account.user, account.password)
    assert not set(before) & set(identities(account))
    assert folders_at_login(account) == NEW_ACCOUNT
