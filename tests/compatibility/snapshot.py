# SPDX-License-Identifier: Apache-2.0
"""Reads everything that clients and administrators can see of the scenario, as JSON values. Changes no message."""

import hashlib
import json
import re

from scenario import ALICE, BOB, PASSWORD, SEARCH_WORD, connect_jmap
from stores import has_imap
from support.account import Account, retrieve
from support.imap import Client

USERS = (ALICE, BOB)
# Command: the JSON members that are compared. A later release may add others.
LISTINGS = {
    "domain list": "domain",
    "user list": "user",
    "alias list": "address target type",
    "quota list": "name messages octets",
    f"quota show {ALICE}": "user messages octets",
    "token list": "name scopes created expires",
    f"vacation show {BOB}": "user away subject text",
    f"mailbox list {ALICE}": "name messages octets id",
    f"mailbox rights {ALICE} Shared": "identifier rights",
    f"mailbox rights {ALICE} Archive": "identifier rights",
    f"mailbox rights {ALICE} Projects": "identifier rights",
}


def digest(content):
    return hashlib.sha256(content).hexdigest()


def as_text(words):
    return [as_text(word) for word in words] if isinstance(words, list) else words.decode()


def untagged(imap, command):
    imap.command(command)
    return [as_text(line.words[2:]) for line in imap.lines]


def read_imap_mailbox(imap, name, has_metadata):
    quoted = b'"%s"' % name.encode()
    [[_, rights]] = untagged(imap, b"MYRIGHTS " + quoted)
    mailbox = {"rights": "".join(sorted(rights))}
    if "a" in rights:
        [[_, *acl]] = untagged(imap, b"GETACL " + quoted)
        mailbox["acl"] = {who: "".join(sorted(letters)) for who, letters in zip(acl[::2], acl[1::2], strict=True)}
    if has_metadata:
        answers = untagged(imap, b"GETMETADATA %s (/private/comment /shared/comment)" % quoted)
        mailbox["metadata"] = {
            key: value for _, pairs in answers for key, value in zip(pairs[::2], pairs[1::2], strict=True) if value != "NIL"
        }
    imap.select(quoted, b"EXAMINE", b" (CONDSTORE)")
    codes = dict(re.findall(r"\* OK \[(\w+) ([^]]+)\]", b"".join(line.octets for line in imap.lines).decode()))
    mailbox |= {code: int(codes[code]) for code in ("UIDVALIDITY", "UIDNEXT", "HIGHESTMODSEQ")}
    mailbox["MAILBOXID"] = codes["MAILBOXID"]
    imap.command(b"UID FETCH 1:* (FLAGS MODSEQ INTERNALDATE RFC822.SIZE EMAILID ENVELOPE BODYSTRUCTURE BODY.PEEK[])")
    mailbox["messages"] = {}
    for _, items in imap.fetched:
        items[b"BODY[]"] = digest(items[b"BODY[]"]).encode()
        items[b"FLAGS"] = sorted(set(items[b"FLAGS"]) - {b"\\Recent"})
        mailbox["messages"][items[b"UID"].decode()] = {key.decode(): as_text(value) for key, value in items.items()}
    mailbox["search"] = imap.search(b"UID SEARCH BODY " + SEARCH_WORD.encode())
    imap.command(b"UNSELECT")
    return mailbox


def read_imap(server, user):
    with Client(server.address("imap"), user, PASSWORD) as imap:
        listed = untagged(imap, b'LIST "" * RETURN (SUBSCRIBED SPECIAL-USE)')
        return {name: {"attributes": sorted(set(attributes) & {"\\Subscribed", "\\Sent"}), **read_imap_mailbox(imap, name, user == ALICE)}
                for attributes, _, name, *_ in listed if not {"\\Noselect", "\\NonExistent"} & set(attributes)}  # fmt: skip


def read_pop3(server, user):
    """Returns [UIDL, size, digest] for each message, in maildrop order."""
    with Account(server, user, PASSWORD).pop3() as pop3:
        uidls, sizes = ([line.split()[1].decode() for line in listing[1]] for listing in (pop3.uidl(), pop3.list()))
        return [[uidl, int(size), digest(retrieve(pop3, number))] for number, (uidl, size) in enumerate(zip(uidls, sizes, strict=True), 1)]


def read_jmap_account(jmap, account):
    properties = ["name", "parentId", "role", "totalEmails", "unreadEmails"]
    mailboxes = jmap.call("Mailbox/get", accountId=account, ids=None, properties=properties)["list"]
    properties = ["blobId", "threadId", "mailboxIds", "keywords", "size", "receivedAt", "subject"]
    ids = jmap.call("Email/query", accountId=account)["ids"]
    emails = jmap.call("Email/get", accountId=account, ids=ids, properties=properties)["list"]
    assert len(emails) == len(ids)
    for email in emails:
        response, content = jmap.http("GET", f"/jmap/download/{account}/{email['blobId']}/message.eml?accept=message/rfc822")
        assert response.status == 200, content
        email["digest"] = digest(content)
    return {"mailboxes": {one["id"]: one for one in mailboxes}, "emails": {one["id"]: one for one in emails}}


def read_jmap(server, user):
    with connect_jmap(server, user) as jmap:
        return {account: read_jmap_account(jmap, account) for account in jmap.session()["accounts"]}


def read_listing(server, command):
    rows = json.loads(server.cli("--json", *command.split()).stdout)
    rows = [{"octets": row.get("bytes"), **row} for row in rows]  # the recorded releases have the first name
    return sorted(([row[member] for member in LISTINGS[command].split()] for row in rows), key=str)


def take(server):
    return {
        "pop3": {user: read_pop3(server, user) for user in USERS},
        "imap": {user: read_imap(server, user) for user in USERS if has_imap(server)},
        "jmap": {user: read_jmap(server, user) for user in USERS},
        "admin": {command: read_listing(server, command) for command in LISTINGS},
    }


def flatten(value, path=""):
    """Returns {path: leaf}, so that a failed comparison names exactly what differs."""
    if not isinstance(value, dict) or not value:
        return {path: value}
    return {inner: leaf for key, item in value.items() for inner, leaf in flatten(item, f"{path}/{key}").items()}
