# SPDX-License-Identifier: Apache-2.0
"""Checks of group rights and shared mailboxes that both engines must pass. Commands go to the server `one`, and clients connect to
`other`, which is the same server on SQLite."""

import contextlib
import itertools
import re
import smtplib

from support import lifecycle
from support.imap import Plain
from support.lifecycle import PASSWORD, ask, deliver, jmap_of, jmap_status
from support.process import until

SETTINGS = {**lifecycle.SETTINGS, "quota": {"warnings": []}}
FOLDERS = {"INBOX", "Drafts", "Junk", "Sent", "Trash"}
numbers = itertools.count(1)


def addresses(*names):
    number = next(numbers)
    return [f"{name}{number}@example.org" for name in names]


def users(server, *names):
    added = addresses(*names)
    for user in added:
        server.user_add(user, PASSWORD)
    return added


def separator_of(server):
    return server.config.get("mailboxes", {}).get("separator", ".")


def shown(separator, owner, name):
    """Returns the name under which others see the mailbox NAME, whose levels are separated by slashes."""
    return separator.join(["Other Users", owner.replace(".", "_") if separator == "." else owner, *name.split("/")])


class Session(Plain):
    def __init__(self, server, user):
        super().__init__(server.address("imap", "none"), user, PASSWORD)
        self.separator = separator_of(server)

    def on(self, command, owner, name="INBOX", status=b"OK"):
        return self.command(f'{command} "{shown(self.separator, owner, name)}"'.encode(), status)


def listed(imap, owner, command=b"LIST"):
    names = re.findall(f'"{re.escape(shown(imap.separator, owner, ""))}([^"]*)"', imap.command(command + b' "" *').decode())
    return {name.replace(imap.separator, "/") for name in names}


def rights(imap, owner, name="INBOX"):
    return imap.on("MYRIGHTS", owner, name).splitlines()[0].split()[-1].decode()


def settle(one, other, condition):
    """One server applies a change immediately. Another one may refuse requests until it knows that a rename has ended."""

    def holds():
        with contextlib.suppress(AssertionError):
            return condition()
        return False

    assert condition() if one is other else until(holds)


def check_rights_follow_the_members(one, other):
    owner, ann, bob = users(one, "owner", "ann", "bob")
    team, inner = addresses("team", "inner")
    one.alias_add(team, ann, "group")
    one.alias_add(inner, owner, "group")
    one.alias_add(team, inner, "group")
    with Session(other, owner) as imap:
        imap.command(b"SETACL INBOX group=missing lr", b"NO")
        imap.command(b"SETACL INBOX group= lr", b"BAD")
        imap.command(b"SETACL INBOX GROUP=%s lrs" % team.split("@")[0].upper().encode())
        assert f"group={team} lrs".encode() in imap.command(b"GETACL INBOX").replace(b'"', b"")
    assert {"identifier": f"group={team}", "rights": "lrs"} in ask(one, "mailbox", "rights", owner, "INBOX")
    with Session(other, ann) as first, Session(other, bob) as second:
        assert (rights(first, owner), listed(first, owner, b"LSUB"), listed(second, owner)) == ("lrs", set(), set())
        second.on("SELECT", owner, status=b"NO")
        one.alias_add(inner, bob, "group")
        settle(one, other, lambda: listed(second, owner) == {"INBOX"})
        with jmap_of(other, bob) as jmap:
            assert {account["name"] for account in jmap.session()["accounts"].values()} == {bob, owner}
        one.cli("mailbox", "grant", "--", owner, "INBOX", f"-group={inner}", "s")
        settle(one, other, lambda: rights(second, owner) == "lr")
        assert rights(first, owner) == "lrs"

        first.on("SELECT", owner)
        with Session(other, ann) as probe:
            one.cli("alias", "remove", "--type", "group", team, ann)
            settle(one, other, lambda: not listed(probe, owner))
        first.wire.sendall(b"t FETCH 1:* FLAGS\r\n")
        assert first.stream.readline().startswith(b"* BYE")
        one.cli("mailbox", "revoke", owner, "INBOX", f"group={team}")
        settle(one, other, lambda: not listed(second, owner))


def check_a_reused_group_address_inherits_nothing(one, other):
    owner, ann, bob = users(one, "owner", "ann", "bob")
    [team] = addresses("team")
    one.alias_add(team, ann, "group")
    one.cli("mailbox", "grant", owner, "INBOX", f"group={team}", "lr")
    one.cli("user", "remove", ann, "--yes")
    assert one.cli("alias", "add", "--type", "group", team, bob).stderr == b""
    assert [entry["identifier"] for entry in ask(one, "mailbox", "rights", owner, "INBOX")] == [owner]
    one.cli("mailbox", "create", owner, "New")
    one.cli("mailbox", "grant", owner, "New", f"group={team}", "lr")
    with Session(other, bob) as imap:
        settle(one, other, lambda: listed(imap, owner) == {"New"})
        imap.on("SELECT", owner, status=b"NO")


def check_a_shared_mailbox(one, other):
    ann, bob, cy = users(one, "ann", "bob", "cy")
    team, info, renamed = addresses("team", "info", "office")
    one.alias_add(team, ann, "group")
    for words, cause in [((ann, team), b"ordinary user"), ((team, ann), b"alias or a group"), ((info, renamed), b"neither"),
                         ((info, info), b"different"), (("info@example.net", team), b"domain")]:
        assert cause in one.cli("shared-mailbox", "create", *words, check=False).stderr
    for grantee in (team, team, cy):
        one.cli("shared-mailbox", "create", info, grantee)
    assert ask(one, "user", "show", info)["shared_mailbox"] and not ask(one, "user", "show", ann)["shared_mailbox"]
    assert deliver(one, info) == 250 and jmap_status(other, info) == 401
    one.alias_add(team, bob, "group")
    with Session(other, ann) as first, Session(other, bob) as second, Session(other, cy) as third:
        for imap in (first, second, third):
            settle(one, other, lambda imap=imap: listed(imap, info, b"LSUB") == FOLDERS)
            assert listed(imap, info, b"LIST (SUBSCRIBED)") == FOLDERS and rights(imap, info, "Sent") == "lrswipkxtecd"
        assert b"* 1 EXISTS" in second.on("EXAMINE", info)
        second.command(b"UNSELECT")
        for name in ("INBOX/Done", "Orders"):
            first.on("CREATE", info, name)
        first.on("CREATE", bob, "Orders", status=b"NO")
        everything = FOLDERS | {"INBOX/Done", "Orders"}
        first.on("UNSUBSCRIBE", info, "Junk")
        assert (listed(first, info, b"LSUB"), listed(second, info, b"LSUB")) == (everything - {"Junk"}, everything)
        with jmap_of(other, ann) as jmap:
            [account] = [key for key, account in jmap.session()["accounts"].items() if account["name"] == info]
            boxes = jmap.call("Mailbox/get", accountId=account, ids=None)["list"]
            assert [box["name"] for box in boxes if not box["isSubscribed"]] == ["Junk"]
        first.on("SUBSCRIBE", info, "Junk")
        assert listed(first, info, b"LSUB") == everything

        assert b"directly" in one.cli("shared-mailbox", "revoke", info, bob, check=False).stderr
        assert one.cli("shared-mailbox", "revoke", info, cy).stderr == b""
        settle(one, other, lambda: not listed(third, info))
        assert [rule["user"] for rule in ask(one, "send-as", "list", info)] == [team]

        one.cli("user", "rename", info, renamed)
        settle(one, other, lambda: listed(first, renamed, b"LSUB") == everything and not listed(first, info, b"LSUB"))
        one.user_remove(renamed)
        one.user_add(renamed, PASSWORD)
        settle(one, other, lambda: not listed(first, renamed) and not listed(first, renamed, b"LSUB"))
    assert not ask(one, "user", "show", renamed)["shared_mailbox"]
    with jmap_of(other, ann) as jmap:
        assert [identity["email"] for identity in jmap.call("Identity/get", ids=None)["list"]] == [ann]


def check_identities(one, other):
    ann, bob = users(one, "ann", "bob")
    team, info, renamed = addresses("team", "info", "office")
    for user in (ann, bob):
        one.alias_add(team, user, "group")
    with jmap_of(other, ann) as jmap:

        def granted():
            return jmap.call("Identity/get", ids=None)["list"][1:]

        def changes(since):
            answer = jmap.call("Identity/changes", sinceState=since)
            return answer["newState"], {kind: answer[kind] for kind in ("created", "updated", "destroyed") if answer[kind]}

        state = jmap.call("Identity/get", ids=None)["state"]
        one.cli("shared-mailbox", "create", info, team)
        one.cli("user", "set", info, "--display-name", "Front Desk")
        settle(one, other, granted)
        [identity] = granted()
        key = identity["id"]
        assert (identity["email"], identity["name"], identity["mayDelete"]) == (info, "Front Desk", False)
        state, changed = changes(state)
        assert changed == {"created": [key]}
        inbox = jmap.call("Mailbox/get", ids=None)["list"][0]["id"]
        draft = {"mailboxIds": {inbox: True}, "from": [{"email": info}], "to": [{"email": bob}]}
        email = jmap.call("Email/set", create={"d": draft})["created"]["d"]["id"]
        assert "s" in jmap.call("EmailSubmission/set", create={"s": {"emailId": email, "identityId": key}})["created"]
        assert key in jmap.call("Identity/set", update={key: {"name": "Ann at the desk", "textSignature": "Ann"}})["updated"]
        refused = jmap.call("Identity/set", update={key: {"email": bob}}, destroy=[key])
        assert (refused["notUpdated"][key]["type"], refused["notDestroyed"][key]["type"]) == ("invalidProperties", "forbidden")
        one.cli("user", "rename", info, renamed)
        settle(one, other, lambda: granted() == [{**identity, "email": renamed, "name": "Ann at the desk", "textSignature": "Ann"}])
        state, changed = changes(state)
        assert changed == {"updated": [key]}
        one.cli("alias", "remove", "--type", "group", team, ann)
        settle(one, other, lambda: not granted())
        assert changes(state)[1] == {"destroyed": [key]}


def check_filing_into_another_users_mailbox(one, _):
    owner, ann = users(one, "owner", "ann")
    [team] = addresses("team")
    name = shown(separator_of(one), owner, "Team")
    one.alias_add(team, ann, "group")
    one.cli("mailbox", "create", owner, "Team")
    one.cli("sieve", "put", ann, "main", "--activate", stdin=rf"""require ["fileinto", "mailbox", "imap4flags", "editheader"];
        if mailboxexists "{name}" {{ addheader "X-Exists" "yes"; }}
        fileinto :create :flags ["\\Seen", "\\Flagged", "work"] "{name}";""".encode())

    def mail(user, mailbox):
        with jmap_of(one, user) as jmap:
            [key] = [box["id"] for box in jmap.call("Mailbox/get", ids=None)["list"] if box["name"].lower() == mailbox.lower()]
            ids = jmap.call("Email/query", filter={"inMailbox": key})["ids"]
            found = jmap.call("Email/get", ids=ids, properties=["keywords", "headers"])["list"]
        return sorted(((sorted(email["keywords"]), str(email["headers"]).replace("\\r\\n", ""))
                       for email in found), key=lambda item: item[0])

    def is_refused(cause):
        before = len(mail(ann, "INBOX")), mail(owner, "Team")
        assert deliver(one, ann) == 250
        kept = mail(ann, "INBOX")
        return (len(kept) - 1, mail(owner, "Team")) == before and any("X-Sieve-Error" in text and cause in text for _, text in kept)

    assert is_refused("does not exist") and "X-Exists" not in mail(ann, "INBOX")[0][1]
    one.cli("mailbox", "grant", owner, "Team", ann, "lr")
    assert is_refused("lacks the right i")
    assert "lacks the right i" in ask(one, "sieve", "test", ann, stdin=lifecycle.MESSAGE)["actions"][0]["warning"]
    one.cli("mailbox", "revoke", owner, "Team", ann)
    one.cli("quota", "set", ann, "--messages", 3)
    one.cli("quota", "set", owner, "--messages", 2)
    for letters in ("p", "is"):
        one.cli("mailbox", "revoke", owner, "Team", f"group={team}")
        one.cli("mailbox", "grant", owner, "Team", f"group={team}", letters)
        assert deliver(one, ann) == 250
    filed = mail(owner, "Team")
    assert [flags for flags, _ in filed] == [[], ["$seen"]] and all("X-Exists" in text and ann in text for _, text in filed)
    assert is_refused("over quota")

    one.cli("quota", "set", owner, "--messages", 10)
    for words in (["--dry-run"], []):
        output = one.cli("--json", "sieve", "apply", ann, *words).stdout.decode()
        assert output.count(f'"{name}"') == 3 and len(mail(ann, "INBOX")) == (3 if words else 0)
    assert [flags for flags, _ in mail(owner, "Team")] == [[]] + [["$seen"]] * 4
    assert [box["name"] for box in ask(one, "mailbox", "list", ann)] == ["INBOX"]


def check_a_group_follows_its_domain(one, other):
    [owner] = users(one, "owner")
    old, new = (f"{name}{next(numbers)}.example" for name in ("old", "new"))
    ann, bob, cat, desk, everyone = (f"{name}@{old}" for name in ("ann", "bob", "cat", "desk", "all"))

    def counts(*names):
        return [len(ask(one, "message", "list", name)) for name in names]

    one.domain_add(old)
    one.user_add(ann, PASSWORD)
    refusal = one.cli("alias", "add", "--type", "group", everyone, "@example.org", check=False)
    assert b"only its own domain" in refusal.stderr
    one.alias_add(everyone, f"@{old}", "group")
    one.cli("mailbox", "create", owner, "Notices")
    one.cli("mailbox", "grant", owner, "Notices", f"group={everyone}", "lr")
    for newcomer in (bob, cat):
        one.user_add(newcomer, PASSWORD)
    one.cli("shared-mailbox", "create", desk, everyone)
    one.cli("user", "leave", cat, "--forward", owner)
    assert deliver(one, everyone) == 250
    assert counts(ann, bob) == [1, 1]
    assert [name for name in (cat, desk, owner) if one.cli("message", "list", name, check=False).stdout] == []
    with Session(other, bob) as member, Session(other, *users(one, "stranger")) as stranger:
        settle(one, other, lambda: listed(member, owner) == {"Notices"})
        assert listed(stranger, owner) == set()

    one.cli("domain", "rename", old, new)
    assert ask(one, "alias", "list", f"all@{new}") == [{"address": f"all@{new}", "target": f"@{new}", "type": "group"}]
    assert deliver(one, everyone) == 250
    assert counts(f"ann@{new}", f"bob@{new}") == [2, 2]
    one.cli("alias", "remove", "--type", "group", f"all@{new}", f"@{new}")
    assert deliver(one, f"all@{new}") == 550


def may_send_as(server, user, address):
    with smtplib.SMTP(*server.address("submission", "none"), local_hostname="client.example", timeout=60) as smtp:
        smtp.login(user, PASSWORD)
        return smtp.mail(address)[0] == 250


def check_a_deputy(one, other):
    owner, ann, bob = users(one, "owner", "ann", "bob")
    [renamed] = addresses("renamed")
    for name in ("INBOX", "Orders", "Private"):
        one.cli("mailbox", "create", owner, name, check=False)
    one.cli("mailbox", "grant", "--", owner, "Private", f"-{ann}", "lrswite")
    for words, cause in [((owner,), b"another user"), ((ann, "--until", "2020-01-01"), b"has passed"),
                         ((ann, "--until", "3d"), b"expected a day"), ((ann, "--until", "2099-02-30"), b"expected a day"),
                         ((ann, "--until", ""), b"until"), ((renamed,), b"does not exist")]:
        refusal = one.cli("deputy", "add", owner, *words, check=False).stderr
        assert cause in refusal, refusal
    one.cli("deputy", "add", owner, ann, "--send-as", "--until", "2099-01-15")
    one.cli("deputy", "add", owner, bob, "--read-only")
    assert [(item["deputy"], item["access"]) for item in ask(one, "deputy", "list", owner)] == [
        (ann, "write send-as until 2099-01-15"), (bob, "read")]
    with Session(other, ann) as first, Session(other, bob) as second:
        settle(one, other, lambda: listed(second, owner) == {"INBOX", "Orders", "Private"})
        assert listed(first, owner) == listed(first, owner, b"LSUB") == {"INBOX", "Orders"}
        assert (rights(first, owner), rights(second, owner)) == ("lrswited", "lr")
        assert (may_send_as(other, ann, owner), may_send_as(other, bob, owner)) == (True, False)
        with jmap_of(other, ann) as jmap:
            assert {account["name"] for account in jmap.session()["accounts"].values()} == {ann, owner}

        # The deputy follows the person, not the address.
        one.cli("user", "rename", owner, renamed, "--no-alias")
        one.user_add(owner, PASSWORD)
        assert deliver(one, owner) == 250
        settle(one, other, lambda: (listed(first, owner), listed(first, renamed)) == (set(), {"INBOX", "Orders"}))
        assert (may_send_as(other, ann, owner), may_send_as(other, ann, renamed)) == (False, True)
        one.cli("deputy", "remove", renamed, bob)
        settle(one, other, lambda: not listed(second, renamed))
    assert [item["user"] for item in ask(one, "user", "lockdown", ann)["deputy_of"]] == [renamed]
    assert ask(one, "deputy", "list", renamed) == []


CHECKS = [
    check_a_deputy,
    check_a_group_follows_its_domain,
    check_filing_into_another_users_mailbox,
    check_rights_follow_the_members,
    check_a_reused_group_address_inherits_nothing,
    check_a_shared_mailbox,
    check_identities,
]
