# SPDX-License-Identifier: Apache-2.0
"""Legal holds on both engines. Commands go to the site's server, and clients to its twin.

To cover a new way to delete mail, add a `by_` method to Deleter."""

import contextlib
import mailbox
import os
import poplib

from support import preload
from support.imap import Plain
from support.jmap import Jmap
from support.retention import backdate
from support.site import DOMAIN, PASSWORD, letter, subject_of

OTHER = "other.example"
ANN, BOB, CY, FREE = f"ann@{DOMAIN}", f"bob@{DOMAIN}", f"cy@{OTHER}", f"free@{OTHER}"
HELPER = f"helper@{OTHER}"  # works in the mailboxes of others


def place(site, name, reason="case 1"):
    return site.json("hold", "add", name, "--reason", reason)["id"]


def release(site, name, hold):
    site.run("hold", "remove", name, hold, "--yes")


def vault(site, user):
    return sorted(item["subject"] for item in site.json("deleted", "list", user))


def imap(site, user):
    return Plain(site.twin.address("imap", "none"), user, PASSWORD)


def literal(subject, fields=""):
    text = letter(subject, fields=fields)
    return b"{%d+}\r\n%s" % (len(text), text)


def expunge(client):
    client.command(b"STORE 1:* +FLAGS (\\Deleted)")
    client.command(b"EXPUNGE")


def shared(client, name):
    """Returns the quoted name under which the client sees another user's mailbox."""
    [line] = [line for line in client.command(b'LIST "" *').splitlines() if line.rstrip(b'"').endswith(name.encode())]
    return line.split(b") ", 1)[1].split(b" ", 1)[1]


class Deleter:
    """Each `by_` method stores a message whose subject is its argument, and deletes it."""

    def __init__(self, site, user, client):
        self.site, self.user, self.client = site, user, client

    def store(self, name, flags=b""):
        """Puts the message into a new mailbox of the same name, and selects that."""
        self.client.command(b"CREATE " + name.encode())
        self.client.command(b'APPEND %s (%s) "01-Jan-2001 00:00:00 +0000" %s' % (name.encode(), flags, literal(name)))
        self.client.command(b"SELECT " + name.encode())

    def import_three_days_ago(self, name):
        """Only for Cassandra: on SQLite, message ids never go back in time."""
        server, source = self.site.server, self.site.backups / name
        mailbox.Maildir(source)
        (source / "new" / "1000000000.1.host").write_bytes(letter(name))
        os.utime(source / "new" / "1000000000.1.host", (1e9, 1e9))
        server.stop()
        server.prefix = preload.prefix(preload.CLOCK_OFFSET, server.directory, CLOCK_OFFSET_SECONDS=-3 * 86400)
        self.site.run("import", "--mailbox", name, self.user, source)
        server.prefix = []
        server.start()

    def jmap(self):
        return Jmap(self.site.twin.address("jmap", "none"), self.user, PASSWORD)

    @staticmethod
    def box_id(jmap, name):
        return next(box["id"] for box in jmap.call("Mailbox/get")["list"] if box["name"] == name)

    @contextlib.contextmanager
    def as_helper(self, name):
        self.store(name)
        self.site.run("mailbox", "grant", self.user, name, HELPER, "lrswiteax")
        with imap(self.site, HELPER) as client:
            client.command(b"SELECT " + shared(client, name))
            yield client
        self.site.run("mailbox", "revoke", self.user, name, HELPER)

    def by_pop3(self, name):
        self.client.command(b"APPEND INBOX " + literal(name))
        client = poplib.POP3(*self.site.twin.address("pop3", "none"), timeout=120)
        client.user(self.user)
        client.pass_(PASSWORD)
        client.dele(1)
        client.quit()

    def by_expunge(self, name):
        self.store(name)
        expunge(self.client)

    def by_uid_expunge(self, name):
        self.store(name, b"\\Deleted")
        self.client.command(b"UID EXPUNGE 1:*")

    def by_close(self, name):
        self.store(name, b"\\Deleted")
        self.client.command(b"CLOSE")

    def by_replace(self, name, flags=b""):
        self.store(name, flags)
        self.client.command(b"REPLACE 1 %s %s" % (name.encode(), literal("new")))

    def by_replace_of_draft(self, name):
        self.by_replace(name, b"\\Draft")

    def by_imap_delete(self, name):
        self.store(name)
        self.client.command(b"UNSELECT")
        self.client.command(b"DELETE " + name.encode())

    def by_expunge_after_move_and_rename(self, name):
        self.store(name)
        self.client.command(b"CREATE Moved")
        self.client.command(b"MOVE 1 Moved")
        self.client.command(b"RENAME Moved Renamed")
        self.client.command(b"SELECT Renamed")
        expunge(self.client)

    def by_expunge_of_helper(self, name):
        with self.as_helper(name) as client:
            expunge(client)

    def by_move_to_helper(self, name):
        with self.as_helper(name) as client:
            client.command(b"MOVE 1 INBOX")

    def by_jmap_destroy(self, name):
        self.store(name)
        with self.jmap() as jmap:
            ids = jmap.call("Email/query", filter={"inMailbox": self.box_id(jmap, name)})["ids"]
            assert jmap.call("Email/set", destroy=ids)["destroyed"] == ids != []

    def by_jmap_mailbox_destroy(self, name):
        self.store(name)
        self.client.command(b"UNSELECT")
        with self.jmap() as jmap:
            assert jmap.call("Mailbox/set", destroy=[self.box_id(jmap, name)], onDestroyRemoveEmails=True)["destroyed"]

    def by_message_delete(self, name):
        self.store(name)
        [message] = self.site.json("message", "list", self.user, "--mailbox", name)
        self.site.run("message", "delete", self.user, message["id"], "--mailbox", name)

    def by_mailbox_clear(self, name):
        self.store(name)
        self.site.run("mailbox", "clear", self.user, name, "--yes")

    def by_mailbox_delete(self, name):
        self.store(name)
        self.client.command(b"UNSELECT")
        self.site.run("mailbox", "delete", self.user, name)

    def by_expire(self, name):
        self.store(name)
        self.site.run("expire", self.user, "--age", "30", "--mailbox", name, "--yes")

    def by_expires_field(self, name):
        self.client.command(b"APPEND INBOX " + literal(name, "Expires: 1 Jan 2001 00:00 +0000\r\n"))
        self.site.run("expire", self.user, "--by-expires", "--yes")

    def by_retention_apply(self, name):
        """A rule waits for a day after a message was stored."""
        if self.site.twin is self.site.server:
            self.store(name)
            backdate(self.site, 3)
        else:
            self.import_three_days_ago(name)
        self.site.run("retention", "set", self.user, "1", "--mailbox", name)
        self.site.run("retention", "apply", self.user, "--yes")

    def by_search_delete(self, name):
        self.store(name)
        self.site.run("search", "--user", self.user, "--subject", name, "--delete", "--yes")

    def by_sieve_apply(self, name):
        self.store(name)
        script = self.site.backups / "discard.sieve"
        script.write_text("discard;")
        self.site.run("sieve", "apply", self.user, "--script", script, "--mailbox", name, "--discard")

    def by_import_delete(self, name):
        source = mailbox.Maildir(self.site.backups / self.user)
        key = source.add(letter(name))
        source.add(letter("new"))
        self.site.run("import", "--mailbox", name, self.user, self.site.backups / self.user)
        source.remove(key)
        self.site.run("import", "--mailbox", name, "--delete", self.user, self.site.backups / self.user)


PATHS = sorted(name for name in vars(Deleter) if name.startswith("by_"))


def delete_by(site, user, paths):
    for path in paths:
        with imap(site, user) as client:  # a path may restart the server
            getattr(Deleter(site, user, client), path)(path)
    assert {subject_of(text) for texts in site.folders(user).values() for text in texts} <= {"new"}


def furnish(site):
    site.server.domain_add(OTHER)
    site.add(ANN, BOB, FREE, HELPER)


def check_every_path(site):
    """The vault is off."""
    furnish(site)
    first = place(site, ANN)
    delete_by(site, ANN, PATHS)
    delete_by(site, FREE, ["by_pop3", "by_expunge", "by_replace", "by_move_to_helper", "by_mailbox_delete"])
    assert vault(site, ANN) == PATHS and vault(site, FREE) == []

    items = site.json("deleted", "list", ANN)
    for words in (["deleted", "purge", ANN, "--yes"], ["deleted", "purge", ANN, items[0]["id"], "--yes"],
                  ["user", "remove", ANN, "--force"]):
        result = site.twin.cli(*words, check=False)
        assert result.returncode == 77 and b"legal hold" in result.stderr, words
    site.run("search", "--user", ANN, "--subject", "by_", "--delete", "--yes")
    assert vault(site, ANN) == PATHS
    assert site.json("deleted", "purge", "--days", "0", "--yes") == {"deleted": 0, "held_users": 1}
    site.run("deleted", "restore", ANN, *(item["id"] for item in items), "--mailbox", "Back")
    assert site.inbox(ANN, "Back") == vault(site, ANN) == PATHS
    site.run("mailbox", "delete", ANN, "Back")
    site.run("check", "--repair", *([] if site.twin is site.server else ["--rate", "0", "--wait", "0"]))
    site.run("deleted", "restore", ANN, *(item["id"] for item in items), "--mailbox", "Back")
    assert site.inbox(ANN, "Back") == PATHS

    release(site, ANN, first)
    assert site.json("deleted", "purge", "--yes") == {"deleted": len(PATHS) * 2} and vault(site, ANN) == []
    site.run("user", "remove", ANN)


def delete_across_a_rename(site):
    """A session that still has the owner's old name deletes a message. It must not reach the vault of that name's next holder."""
    with imap(site, ANN) as client:
        Deleter(site, ANN, client).store("Team")
    site.run("mailbox", "grant", ANN, "Team", HELPER, "lrswite")
    with imap(site, HELPER) as helper:
        helper.command(b"SELECT " + shared(helper, "Team"))
        site.run("user", "rename", ANN, CY, "--no-alias")
        site.add(ANN)
        site.twin.cli("hold", "list")  # makes the twin poll now
        expunge(helper)
    assert (vault(site, CY), vault(site, ANN)) == (["Team"], [])


def check_a_rename_keeps_the_hold(site):
    furnish(site)
    hold = place(site, DOMAIN)
    delete_across_a_rename(site)
    assert [(item["id"], item["name"], item["origin"]) for item in site.json("user", "show", CY)["holds"]] == [(hold, CY, DOMAIN)]
    site.run("user", "leave", CY)
    assert all("legal hold" in site.refusal(kind, "remove", name) for kind, name in [("user", CY), ("user", BOB), ("domain", DOMAIN)])
    assert vault(site, CY) == ["Team"]
    release(site, DOMAIN, hold)
    assert site.json("hold", "list") == []


def check_replace_uses_the_vault(site):
    """The vault is on, and nobody is held."""
    furnish(site)
    delete_by(site, ANN, ["by_replace", "by_replace_of_draft"])
    with imap(site, ANN) as client:
        Deleter(site, ANN, client).by_replace("Drafts")
    assert vault(site, ANN) == ["by_replace"]


def check_mail_that_is_passed_on_stays_in_the_vault(site):
    site.add(ANN, BOB)
    site.put_script(ANN, 'redirect "far@example.net";')
    assert site.receive(ANN, "before") == 250
    place(site, ANN)
    scripts = {"outside": 'redirect "far@example.net";', "local": f'redirect "{BOB}";', "discarded": "discard;",
               "kept": f'redirect "{BOB}"; keep;'}  # fmt: skip
    for subject, script in scripts.items():
        site.put_script(ANN, script)
        assert site.receive(ANN, subject) == 250
    site.server.alias_add(ANN, "far@example.net", "forward")
    assert site.receive(ANN, "forwarded") == 250
    site.put_script(BOB, f'redirect "{ANN}";')
    assert site.receive(BOB, "through") == 250
    assert vault(site, ANN) == ["discarded", "forwarded", "local", "outside", "through"] and vault(site, BOB) == []
    assert site.inbox(ANN) == ["kept"] and site.inbox(BOB) == ["kept", "local"]
    [found] = site.json("search", "--subject", "forwarded")["matches"]
    assert (found["user"], found["vault"]) == (ANN, True)
    site.run("deleted", "restore", ANN, found["id"])
    assert site.inbox(ANN) == ["forwarded", "kept"]
