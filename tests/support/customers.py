# SPDX-License-Identifier: Apache-2.0
"""Two customers on one site (support/site.py), each with every kind of data, for partial backups and restores on both engines."""

import contextlib
import imaplib

from support.site import DOMAIN, PASSWORD

OTHER = "rival.example"
ANN, BOB, BOARD, INFO = (f"{name}@{DOMAIN}" for name in ("ann", "bob", "board", "info"))
LISTS = [("alias", "list"), ("send-as", "list"), ("sender", "list", "--all"), ("poster", "list"), ("policy", "list"),
         ("retention", "list"),
         ("forwarding", "list", "--all"), ("route", "list"), ("quota", "list"), ("dkim", "list"), ("domain", "list")]


def imap(site, user, *commands):
    """Returns the untagged lines of the commands."""
    lines = []
    with contextlib.closing(imaplib.IMAP4(*site.server.address("imap", "none"), timeout=120).sock) as sock, sock.makefile("rb") as stream:
        for command in (f"LOGIN {user} {PASSWORD}", *commands):
            sock.sendall(f"t {command}\r\n".encode())
            while (line := stream.readline().decode()).startswith("* "):
                lines.append(line.strip())
            assert line.startswith("t OK"), (command, line)
    return lines


def marker(user):
    return "marker" + "".join(filter(str.isalpha, user))


def furnish_user(site, user):
    """Every text has the user's marker."""
    text = marker(user)
    site.add(user)
    site.run("user", "set", user, "--display-name", text, "--protocols", "imap,jmap,submission")
    assert site.receive(user, f"{text} inbox") == 250
    imap(site, user, f"CREATE {text} (USE (\\Archive))", f"SUBSCRIBE {text}", "SELECT INBOX", f"COPY 1 {text}",
         f'SETMETADATA {text} (/shared/comment "{text} note")', f'SETMETADATA "" (/private/comment "{text} server")')
    site.put_script(user, f"keep; # {text}")
    site.run("vacation", "set", user, "--subject", text, "--from", "2099-01-01", stdin=f"{text} away".encode())
    site.run("quota", "set", user, "--bytes", "5M")
    site.run("sender", "block", f"{text}@pest.example", "--user", user)
    site.run("retention", "set", user, "never", "--mailbox", text)
    site.run("token", "create", f"{text}-token", "--user", user)
    site.app_password(user, f"{text}-phone")


def furnish(site, domain):
    ann, bob, board, info = (f"{name}@{domain}" for name in ("ann", "bob", "board", "info"))
    furnish_user(site, ann)
    furnish_user(site, bob)
    for mapping in [(board, ann, "group"), (board, bob, "group"), (info, board), (f"pay@{domain}", f"ann+pay@{domain}"),
                    (bob, f"{marker(bob)}@home.example", "forward"), (bob, bob, "forward"), (f"@{domain}", bob)]:
        site.server.alias_add(*mapping)
    site.run("mailbox", "grant", ann, marker(ann), bob, "lrs")
    site.run("quota", "set", domain, "--messages", "1000")
    site.run("send-as", "grant", ann, bob)
    site.run("poster", "add", board, ann)
    site.run("policy", "set", domain, "outside-forwarding", "allow")
    site.run("retention", "set", domain, "30", "--mailbox", "\\Trash")
    site.run("route", "add", f"legacy@{domain}", "smtp:127.0.0.1:{1}".format(*site.relay.server_address))
    site.run("dkim", "generate", domain, "--algorithm", "ed25519", "--selector", "first")
    site.run("dkim", "generate", domain, "--algorithm", "ed25519", "--selector", "second")


def account(site, user):
    """Returns what a restore of the domain brings back."""
    shown = site.json("user", "show", user)
    shown["access"] = [one for one in shown["access"] if one["kind"] not in ("token", "app password")]
    lines = imap(site, user, 'LIST "" "*" RETURN (SPECIAL-USE)')
    return ({kind: value for kind, value in shown.items() if kind not in ("tokens", "app_passwords", "last_login")},
            dict(site.folders(user)), site.json("vacation", "show", user), site.run("sieve", "get", user, "rules"), sorted(lines))


def state(site):
    return [site.json(*words) for words in LISTS], [account(site, item["user"]) for item in site.json("user", "list")]


def remove_domain(site):
    site.run("domain", "remove", DOMAIN, "--with-users", "--yes")


def check_a_removed_domain_comes_back(site, *backup_options):
    backup = site.backups / "domain"
    furnish(site, DOMAIN)
    before = state(site)
    site.run("backup", backup, *backup_options)
    remove_domain(site)
    empty = state(site)
    planned = site.json("restore", backup, "--domain", DOMAIN.upper(), "--dry-run")
    assert state(site) == empty
    done = site.json("restore", backup, "--domain", DOMAIN)
    assert done["domain_was_missing"] and done["problems"] == [] and done["total"]["restored"] == planned["total"]["restored"] == 4
    assert {item["text"].split()[0] for item in done["skipped"]} == {"tokens", "app_passwords"}
    assert all(item in planned["settings"] for item in done["settings"])
    assert state(site) == before
    again = site.json("restore", backup, "--domain", DOMAIN)
    assert (again["settings"], again["skipped"], again["total"]["restored"]) == ([], [], 0)
    return backup
