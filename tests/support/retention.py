# SPDX-License-Identifier: Apache-2.0
"""Checks of retention rules that hold on both engines. Each takes a Site. task/expire_contract_test.c covers the passing of time."""

import email.utils
import mailbox
import poplib
import time
import uuid

from support import logins
from support.customers import ANN, BOB, imap
from support.jmap import Jmap
from support.lists import Lists
from support.posthouse import IS_ENCRYPTED
from support.process import until
from support.damage import database
from support.site import DOMAIN, PASSWORD, STRANGER, letter

DAY_MS = 86400 * 1000
SETTINGS = {"listeners": logins.listeners("smtp", "admin")}
CY = f"cy@{DOMAIN}"


def backdate(site, days):
    """Makes it look as if all messages had been stored that many days earlier. Only for SQLite."""
    def earlier(blob):
        old = uuid.UUID(bytes=blob)
        time = old.time - days * DAY_MS * 10000
        return uuid.UUID(fields=(time & 0xFFFFFFFF, time >> 32 & 0xFFFF, time >> 48 | 0x1000, *old.fields[3:])).bytes

    site.server.stop()
    with database(site.server) as connection:
        connection.create_function("earlier", 1, earlier)
        connection.execute("DELETE FROM mailboxindex")
        connection.execute("UPDATE pop3metadata SET messageId = earlier(messageId)")
        for table in ("imapUidTable", "messageIdTable"):
            connection.execute(f"UPDATE {table} SET messageId = earlier(messageId), save_date = save_date - {days * DAY_MS}")
            if IS_ENCRYPTED:  # these columns are bound to the old id
                connection.execute(f"UPDATE {table} SET envelope = NULL, bodystructure = NULL, preview = NULL")
                connection.execute("DELETE FROM messageSummary")
    if IS_ENCRYPTED:
        site.server.cli("denormalize-metadata")
    site.server.start()


def import_old(site, user, *folders):
    """Imports a Maildir with a message of 400 days ago in each folder, and returns the warnings."""
    root = mailbox.Maildir(site.backups / f"maildir-{user}")
    for name in folders:
        message = mailbox.MaildirMessage(f"Message-ID: <{name}@old.example>\nSubject: {name}\n\nText\n")
        message.set_date(time.time() - 400 * 86400)
        (root if name == "INBOX" else root.add_folder(name)).add(message)
    return site.server.cli("import", user, site.backups / f"maildir-{user}").stderr.decode()


def rules_by_mailbox(site, user):
    return {item["mailbox"]: item["rule"] for item in site.json("retention", "preview", user)}


def rules(server):
    return server.cli("retention", "list").stdout.decode().replace("\t", " ").splitlines()


def check_precedence(site):
    site.add(ANN)
    assert "retention" not in import_old(site, ANN, "INBOX", "INBOX.Work", "Trash", "Trash.Old", "Lists", "Lists.Keep")
    assert site.json("retention", "preview") == []
    for name, days, target in [("all", "365", "*"), ("all", "30", "\\trash"), ("all", "20", "inbox"), ("all", "90", "Lists"),
                               ("all", "never", "Lists.Keep")]:
        site.run("retention", "set", name, days, "--mailbox", target)
    expected = {"INBOX": "all, INBOX, 20 days", "INBOX.Work": "all, *, 365 days", "Trash": "all, \\Trash, 30 days",
                "Trash.Old": "all, \\Trash, 30 days", "Lists": "all, Lists, 90 days"}
    assert rules_by_mailbox(site, ANN) == expected
    site.run("retention", "set", "all", "40", "--mailbox", "Trash")
    assert rules_by_mailbox(site, ANN)["Trash.Old"] == "all, Trash, 40 days"
    assert site.json("retention", "set", DOMAIN, "200")["waiting"] == 6
    assert set(rules_by_mailbox(site, ANN).values()) == {f"{DOMAIN}, *, 200 days"}
    site.run("retention", "set", ANN, "1", "--mailbox", "Lists")
    site.run("retention", "set", ANN, "never")
    assert rules_by_mailbox(site, ANN) == dict.fromkeys(["Lists", "Lists.Keep"], f"{ANN}, Lists, 1 day")
    assert site.json("retention", "remove", ANN, "--dry-run")["waiting"] == 4
    site.run("retention", "apply")
    assert sum(map(len, site.folders(ANN).values())) == 6  # all were imported just now


def expiring(site, *words):
    return sorted((item["user"], item["mailbox"]) for item in site.json("expire", *words, "--age", "365d", "--dry-run"))


def check_expire_leaves_what_is_exempt_unless_it_is_named(site):
    site.add(ANN, BOB)
    import_old(site, ANN, "INBOX")
    import_old(site, BOB, "INBOX", "Legal")
    site.run("retention", "set", ANN, "never", "--yes")
    site.run("retention", "set", DOMAIN, "never", "--mailbox", "Legal", "--yes")
    assert expiring(site, "all") == expiring(site, DOMAIN) == expiring(site, BOB) == [(BOB, "INBOX")]
    assert expiring(site, ANN) == [(ANN, "INBOX")]
    assert expiring(site, "all", "--mailbox", "Legal") == [] and expiring(site, DOMAIN, "--mailbox", "Legal") == [(BOB, "Legal")]
    site.run("task", "await", Lists(site.server).request("DELETE", "messages", olderThan="365d")["taskId"])
    site.run("expire", "all", "--age", "365d", "--yes")
    assert (list(site.folders(ANN)), list(site.folders(BOB))) == (["INBOX"], ["Legal"])


def check_a_renamed_mailbox_keeps_a_longer_rule(site):
    site.add(ANN)
    import_old(site, ANN, "Legal", "Legal.Case", "Legal.Waste", "Archive", "Lists", "Other")
    for days, target in [("30", "*"), ("never", "Legal"), ("100", "\\Archive"), ("7", "Lists")]:
        site.run("retention", "set", DOMAIN, days, "--mailbox", target, "--yes")
    until(lambda: len(rules(site.twin)) == 4)
    imap(site, ANN, "RENAME Legal Law", "RENAME Law.Case Case", "RENAME Law.Waste Trash.Waste", "RENAME Archive Old",
         "RENAME Lists News", "RENAME Other Lists.Other")  # fmt: skip
    with Jmap(site.server.address("jmap", "none"), ANN, PASSWORD) as jmap:
        [box] = [box["id"] for box in jmap.call("Mailbox/get")["list"] if box["name"] == "Case"]
        assert list(jmap.call("Mailbox/set", update={box: {"name": "Closed"}})["updated"]) == [box]
    assert rules_by_mailbox(site, ANN) == {"Old": f"{DOMAIN}, \\Archive, 100 days", "News": f"{DOMAIN}, *, 30 days",
                                           "Trash.Waste": f"{DOMAIN}, *, 30 days", "Lists.Other": f"{DOMAIN}, Lists, 7 days"}  # fmt: skip
    assert not {(ANN, "Law"), (ANN, "Closed")} & set(expiring(site, "all"))
    site.run("retention", "remove", DOMAIN, "--mailbox", "Legal", "--yes")
    assert {"Law", "Closed"} <= set(rules_by_mailbox(site, ANN))


def check_a_journal_is_exempt_unless_its_user_is_named(site):
    site.add(ANN, BOB, CY)
    for user in (ANN, BOB, CY):
        import_old(site, user, "INBOX")
    site.server.alias_add(f"journal@{DOMAIN}", BOB)
    site.run("policy", "set", "all", "journal", ANN)
    site.run("policy", "set", CY, "journal", f"journal@{DOMAIN}")
    assert expiring(site, "all") == [(CY, "INBOX")] and expiring(site, ANN) == [(ANN, "INBOX")]
    site.run("retention", "set", DOMAIN, "30", "--yes")
    assert [item["user"] for item in site.json("retention", "preview")] == [CY]
    site.run("retention", "set", ANN, "90", "--yes")
    assert rules_by_mailbox(site, ANN) == {"INBOX": f"{ANN}, *, 90 days"}


def check_rules_follow_their_owner(site):
    site.add(ANN)
    site.server.domain_add("other.example")
    site.run("retention", "set", ANN, "7", "--mailbox", "\\Junk")
    site.run("retention", "set", "other.example", "9")
    site.run("retention", "set", "all", "5", "--mailbox", "u:ann@other.example")
    site.run("user", "rename", ANN, CY, "--no-alias")
    assert site.json("user", "show", CY)["retention"] == [{"mailbox": "\\Junk", "days": "7", "author": "site"}]
    until(lambda: rules(site.twin) == ["all u:ann@other.example 5", f"{CY} \\Junk 7", "other.example * 9"])
    site.run("user", "remove", CY)
    site.run("domain", "remove", "other.example")
    assert rules(site.server) == ["all u:ann@other.example 5"]


def check_pop3_announces_the_period(site):
    def announced(user):
        client = poplib.POP3(*site.twin.address("pop3", "none"), timeout=120)
        before = client.capa()["EXPIRE"]
        client.user(user)
        client.pass_(PASSWORD)
        after = client.capa()["EXPIRE"]
        client.quit()
        return " ".join(before), " ".join(after)

    site.add(ANN, BOB)
    for words, of_ann, of_bob in [
        (["all", "3", "--mailbox", "\\Trash"], ("NEVER", "NEVER"), "NEVER"),
        (["all", "90"], ("90", "90"), "90"),
        ([ANN, "never"], ("90 USER", "NEVER"), "90"),
        ([ANN, "10", "--mailbox", "INBOX"], ("10 USER", "10"), "90"),
    ]:
        site.run("retention", "set", *words)
        until(lambda of_ann=of_ann: announced(ANN) == of_ann)
        assert announced(BOB) == (of_ann[0], of_bob)


def check_the_api(site):
    site.add(ANN)
    imap(site, ANN, "CREATE Trash")
    api = Lists(site.server)
    path = ("policy", "retention", ANN)
    assert api.request("PUT", *path, body={"days": "30"}, dryRun="true")["expired"] == 0
    assert api.status("PUT", *path, body={"days": "30"}, mailbox="") == api.status("PUT", *path, body={"days": "0"}) == 400
    assert api.get("policy", "retention") == []
    api.request("PUT", *path, body={"days": "30"}, mailbox="\\Trash")
    assert api.get(*path) == [{"name": ANN, "mailbox": "\\Trash", "days": "30", "author": "site"}]
    task = api.request("POST", *path, "apply")["taskId"]
    assert site.json("task", "await", task)["additionalInformation"]["result"]["users"] == 1
    assert [api.status("DELETE", *path, mailbox="\\Trash") for _ in range(2)] == [None, 404]
    api.token = site.json("token", "create", "staff", "--scope", "accounts")["token"]
    assert api.status("PUT", *path, body={"days": "30"}) == 403


def receive_expiring(site, *users):
    """Stores messages with all kinds of Expires fields. Returns once the one called `lapsed` has expired after its arrival."""
    def send(subject, fields):
        assert site.send(STRANGER, users, letter(subject, fields=fields) + b"Expires: 1 Jan 2001 00:00 +0000\r\n").startswith("250")

    send("none", "")
    send("unreadable", "Expires: tomorrow\r\n")
    send("future", "Expires: Fri, 1 Jan 2100 00:00:00 +0100\r\n")
    send("stale", "X-Padding: a\r\n" * 2000 + "EXPIRES: Mon, 1 Jan 2001\r\n 00:00:00 GMT\r\n")
    while True:
        end = int(time.time()) + 3
        send("lapsed", f"Expires: {email.utils.formatdate(end)}\r\n")
        if time.time() < end:
            break
        site.run("search", "--subject", "lapsed", "--delete", "--yes")  # the machine was too slow
    until(lambda: time.time() > end + 1)


def check_a_rule_follows_the_expires_field(site):
    site.add(ANN, BOB)
    receive_expiring(site, ANN, BOB)
    assert "90,expires" in site.refusal("retention", "set", ANN, "never,expires")
    preview = site.json("retention", "set", DOMAIN, "1y, Expires")
    assert (preview["expired"], preview["waiting"], rules(site.server)) == (2, 2, [f"{DOMAIN} * 365 expires"])
    site.run("retention", "set", BOB, "365")
    site.run("retention", "apply", "--yes")
    assert site.inbox(ANN) == ["future", "none", "stale", "unreadable"] and len(site.inbox(BOB)) == 5


def check_the_james_route_follows_the_expires_field(site):
    site.add(ANN, BOB)
    receive_expiring(site, ANN, BOB)
    api = Lists(site.server)
    assert api.status("DELETE", "messages") == api.status("DELETE", "messages", byExpiresHeader="", olderThan="1d") == 400
    site.run("task", "await", api.request("DELETE", "messages", byExpiresHeader="", user=ANN)["taskId"])
    assert site.inbox(ANN) == ["future", "none", "unreadable"] and len(site.inbox(BOB)) == 5


CHECKS = [check for name, check in list(globals().items()) if name.startswith("check_")]
