# SPDX-License-Identifier: Apache-2.0
"""A renamed account beside the next holder of its old address (docs/adr/0036-ids.md).

The renamed account's id has the text of the newcomer's address, so a confusion of id and address shows here.
"""

import collections
import contextlib
import json
import re
import shlex
import sqlite3

import pytest

from support import lifecycle, logins
from support.certificates import Authority
from support.damage import change
from support.jmap import Jmap
from support.lifecycle import imap_of, shared
from support.managesieve import ManageSieve
from support.problems import repairing
from support.process import until
from support.push_service import PushService, subscribe
from support.self_service import Page
from support.sign_in import enrol
from support.site import PASSWORD, SLOW, STRANGER, Site

pytestmark = pytest.mark.asan
OLD, NEW, FRIEND, HELPER = "miller@example.org", "smith@other.example", "friend@example.org", "helper@example.org"
GROUP = "team@example.org"


@pytest.fixture
def site(tmp_path):
    with contextlib.ExitStack() as stack:
        authority = Authority(tmp_path / "authority")
        service = stack.enter_context(contextlib.closing(PushService(*authority.issue())))
        jmap = {"push": "any", "push_ca_file": str(authority.certificate)}
        one = Site(stack, {"vault": {"days": 7}, "jmap": jmap}, protocols=("smtp", "lmtp"))
        one.push_service = service
        one.server.domain_add(NEW.split("@")[1])
        yield one


def run_all(site, lines):
    return "".join(site.run(*shlex.split(line)) for line in lines.strip().splitlines())


def jmap_of(site, user):
    return Jmap(site.server.address("jmap", "none"), user, PASSWORD)


def give_everything(site):
    lifecycle.furnish(site.server, OLD, FRIEND)
    site.add(HELPER)
    site.put_script(OLD, f"""require ["copy", "duplicate", "fileinto", "vacation"];
        if not duplicate :uniqueid "once" {{ redirect :copy "{FRIEND}"; vacation :addresses "{OLD}" "Away"; }}
        if false {{ fileinto {shared(FRIEND, "Team").decode()}; }}""")
    site.put_script(HELPER, f'redirect "{OLD}";')
    assert site.receive(OLD) == site.submit(OLD, SLOW, "waiting") == 250
    site.schedule(OLD, FRIEND, "scheduled", 3600)
    site.schedule(FRIEND, OLD, "scheduled", 3600)
    with jmap_of(site, OLD) as jmap:
        jmap.call("Identity/set", update={"self": {"bcc": [{"email": FRIEND}]}})
    enrol(Page(site.server).sign_in(OLD))
    run_all(site, f"""
        alias add {HELPER} {OLD} --type forward
        alias add {GROUP} {OLD} --type group
        alias add tagged@example.org {OLD.replace("@", "+tag@")}
        user set {OLD} --oidc-subject miller --protocols imap,jmap
        admin add {HELPER} --role administrator
        admin add {OLD} --role auditor
        support grant {OLD} --to {HELPER} --reason ticket
        user invite {OLD}
        send-as grant {OLD} {FRIEND}
        send-as grant {FRIEND} {OLD}
        deputy add {OLD} {FRIEND}
        deputy add {FRIEND} {OLD}
        sender block spam.example --user {OLD}
        poster add {GROUP} {OLD}
        policy set {OLD} language de
        policy set {FRIEND} journal {OLD}
        retention set {OLD} 900
        forwarding allow example.net --user {OLD}
        hold add {OLD} --reason dispute
        route add {OLD} default""")
    with Jmap(jmap.address, OLD, site.app_password(OLD)) as phone:
        made = subscribe(phone, site.push_service.url("phone"))
    assert site.push_service.next()[2]["pushSubscriptionId"] == made
    shown = site.json("user", "show", OLD)
    assert shown["push"] == [made]
    unset = {name for name, value in shown.items() if not value}
    assert unset <= {"suspended", "closed", "credentials_valid_after", "shared_mailbox", "earlier_ids", "links_made"}


def rows_of(site):
    """Returns a (table, row) for all that is stored, except the mark that each command renews."""
    with contextlib.closing(sqlite3.connect(site.server.data_dir / "posthouse.db")) as db:
        tables = [name for (name,) in db.execute("SELECT name FROM sqlite_schema WHERE type = 'table'")]
        return {(table, row) for table in tables for row in db.execute(f"SELECT * FROM {table}") if row[0] != "site mark"}


def test_a_rename_and_a_new_holder_change_no_other_row(site):
    give_everything(site)
    site.server.stop()
    before = rows_of(site)
    site.run("user", "rename", OLD, NEW, "--no-alias")
    site.add(OLD)
    after = rows_of(site)
    assert before - after == set()
    added = collections.defaultdict(set)
    for table, row in after - before:
        added[table].add(row)
    assert {row[1] for row in added.pop("annotation")} == {f"1/{OLD}", f"1/{NEW}", f"o/{OLD}"}
    assert [row[0].split("#")[0] for row in added.pop("user")] == [OLD]
    assert added.keys() == {"auditLog"}


def leave_marks(site, user, mark):
    """Puts MARK into each kind of the user's data."""
    assert site.receive(user, mark) == site.receive(user, f"deleted {mark}") == site.submit(user, SLOW, mark) == 250
    with imap_of(site.server, user) as imap:
        for command in (f"CREATE {mark}", f"SUBSCRIBE {mark}", f"SETACL {mark} {FRIEND} lr", f'SETMETADATA "" (/private/comment "{mark}")',
                        "SELECT INBOX", f"COPY 1 {mark}", "STORE 2 +FLAGS (\\Deleted)", "EXPUNGE"):
            imap.command(command.encode())
    with ManageSieve(site.server.address("managesieve", "none")) as sieve:
        assert sieve.authenticate(user, PASSWORD).startswith(b"OK")
        sieve.put(mark.encode(), f'require "fileinto"; if header :is "Subject" "filed" {{ fileinto "{mark}"; }}'.encode(), activate=True)
    site.run("vacation", "set", user, "--from", "2099-01-01", stdin=mark.encode())
    run_all(site, f"""
        user set {user} --display-name {mark}
        alias add {mark}@example.org {user}
        alias add {mark}-group@example.org {user} --type group
        app-password create {user} {mark}
        token create {mark} --user {user}
        sender block {mark}.example --user {user}
        send-as grant {mark}@example.org {user}
        deputy add {user} {HELPER}
        quota set {user} --messages 500
        admin add {user} --role auditor
        support grant {user} --to {HELPER} --reason {mark}
        policy set {user} journal {FRIEND}
        retention set {user} 900
        forwarding allow {mark}.example --user {user}
        poster add {mark}-group@example.org {user}
        mailbox grant {FRIEND} INBOX {user} l
        task submit retention apply {user}
        hold add {user} --reason {mark}""")


def views_of(site, user, mark):
    """Returns what each protocol and command shows of the user."""
    server, views = site.server, {}
    assert site.receive(f"{mark}@example.org", "filed") == site.submit(user, FRIEND, mark, sender=f"{mark}@example.org") == 250
    with logins.session(server, "pop3") as pop3:
        pop3.begin("PLAIN", f"\0{user}\0{PASSWORD}")
        pop3.send("UIDL\r\nRETR 1\r\nQUIT")
        views["pop3"] = pop3.stream.read()
    with imap_of(server, user) as imap:
        for command in ('LIST "" *', 'LSUB "" *', f"GETACL {mark}", 'GETMETADATA "" /private/comment', f"GETQUOTAROOT {mark}",
                        f"SELECT {mark}", "FETCH 1:* (ENVELOPE)"):
            views["imap"] = views.get("imap", "") + imap.command(command.encode()).decode()
        assert b"MESSAGES 2" in imap.command(f"STATUS {mark} (MESSAGES)".encode())
    with jmap_of(site, user) as jmap:
        assert jmap.session()["username"] == user
        calls = [(f"{kind}/get", {}) for kind in ("Mailbox", "Identity", "Quota")]
        views["jmap"] = json.dumps([jmap.session(), jmap.many(*calls), jmap.call("Email/get", ids=jmap.call("Email/query")["ids"])])
    with ManageSieve(server.address("managesieve", "none")) as sieve:
        assert sieve.authenticate(user, PASSWORD).startswith(b"OK")
        views["managesieve"] = repr([sieve.list(), sieve.get(mark.encode())])
    page = Page(server).sign_in(user)
    views["page"] = json.dumps([page.call("GET", name) for name in ("account", "app-passwords", "senders", "logins")])
    for command in ("user show {}", "mailbox list {}", "message list {} --long", "deleted list {}", "sieve list {}", "vacation show {}",
                    "app-password list {}", "hold list {}", "history {}", "audit --user {}", "search --user {} --subject " + mark,
                    "user leave {} --dry-run", "user lockdown {} --dry-run"):
        views[command] = "".join(output_of(site, *options, *command.format(user).split()) for options in ([], ["--json"]))
    return views


def output_of(site, *words):
    result = site.server.cli(*words, check=False)
    return (result.stdout + result.stderr).decode()


def test_each_holder_sees_only_their_own_and_no_id_is_shown(site):
    site.add(OLD, FRIEND, HELPER)
    site.run("admin", "add", HELPER, "--role", "administrator")
    leave_marks(site, OLD, "aardvark")
    site.run("user", "rename", OLD, NEW, "--no-alias")
    site.add(OLD)
    leave_marks(site, OLD, "zebra")
    shown = {}
    for user, own, other in ((NEW, "aardvark", "zebra"), (OLD, "zebra", "aardvark")):
        views = views_of(site, user, own)
        assert {name: text for name, text in views.items() if own not in text or other in text} == {}
        assert site.submit(user, FRIEND, "forged", sender=f"{other}@example.org") >= 500
        shown |= {(user, name): text for name, text in views.items()}
    assert site.submit(NEW, FRIEND, "forged", sender=OLD) >= 500
    # Stored mail and the logs keep the address of their time.
    dated = ("pop3", "jmap", "history {}", "audit --user {}")
    assert {name: text for (user, name), text in shown.items() if user == NEW and name not in dated and OLD in text} == {}

    with imap_of(site.server, FRIEND) as imap:
        shown["shares"] = imap.command(b'LIST "" *').decode()
    assert shared(NEW, "aardvark").decode() in shown["shares"] and shared(OLD, "zebra").decode() in shown["shares"]
    lists = ("user list", "user export", "alias list", "token list", "send-as list", "deputy list", "sender list --all", "quota list",
             "hold list", "queue list", "dump", f"user show {FRIEND}", f"user show {HELPER}", "audit", f"trace --from {STRANGER}",
             "admin list", "support list", "policy list", "retention list", "forwarding list --all", "poster list", "connection list",
             f"mailbox rights {FRIEND} INBOX")
    for user in (OLD, NEW):
        site.session(user)
    for command in lists:
        shown[command] = output_of(site, *command.split()) + output_of(site, "--json", *command.split())
    assert {name: text for name, text in shown.items() if name in lists and not (OLD in text and NEW in text)} == {}
    site.refuse_deferred()
    until(lambda: [site.inbox(NEW), site.inbox(OLD)] == [["aardvark", "bounce of aardvark"], ["bounce of zebra", "zebra"]])
    shown["tasks"] = site.run("--json", "task", "list")
    shown["mail"] = repr([site.folders(user) for user in (OLD, NEW, FRIEND)])
    assert {name: found for name, text in shown.items() if (found := re.findall(r".{0,80}(?:#|%23)\d{16}", text))} == {}
    assert site.json("check") == []


def test_the_remedy_for_a_damaged_hash_does_not_name_the_next_holder(site):
    site.add(OLD)
    site.server.stop()
    change(site.server, "UPDATE user SET password = '$argon2id$damaged'")
    site.server.start()
    assert site.login(OLD) == logins.DENIED
    with repairing(site.server, "password-hash", OLD):
        site.run("user", "rename", OLD, NEW, "--no-alias")
    assert site.login(NEW) == logins.DENIED
    with repairing(site.server, "password-hash", NEW):
        site.server.user_passwd(NEW, PASSWORD)


@pytest.mark.parametrize("first, second, remedy", [((), ("--no-alias",), "alias remove"), (("--no-alias",), (), "alias add")])
def test_a_finished_rename_is_repeated_only_with_the_same_outcome(site, first, second, remedy):
    site.add(OLD)
    for _ in range(2):
        site.run("user", "rename", OLD, NEW, *first)
    assert remedy in site.refusal("user", "rename", OLD, NEW, *second, "--dry-run")
    assert remedy in site.refusal("user", "rename", OLD, NEW, *second)
