# SPDX-License-Identifier: Apache-2.0
"""Every rule has an author, and the site's rule binds a customer. Each test has a customer of its own on one server."""

import contextlib
import itertools
import json
import poplib
import sqlite3

import pytest

from support import delegation
from support.policy_rules import run
from support.self_service import Page
from support.site import DOMAIN, PASSWORD, SLOW, STRANGER, Site, letter

pytestmark = pytest.mark.asan
NUMBERS = itertools.count()
QUEUE = "/mailQueues/outgoing/mails"


def hosting_site(stack):
    return Site(stack, {"vault": {"days": 7}}, protocols=("smtp", "admin"))


@pytest.fixture(scope="module")
def site():
    with contextlib.ExitStack() as stack:
        yield hosting_site(stack)


class Customer:
    """Has two domains, and the users al and bo in the first. In paths, {al}, {bo}, {domain} and {second} stand for them."""

    def __init__(self, site):
        self.domain, self.second = (f"acme{next(NUMBERS)}.test" for _ in range(2))
        self.al, self.bo = f"al@{self.domain}", f"bo@{self.domain}"
        for domain in (self.domain, self.second):
            site.server.domain_add(domain)
        site.add(self.al, self.bo)
        self.api = delegation.client(site.server, self.domain, domains=[self.domain, self.second])

    def fill(self, text):
        return text.format_map(vars(self))

    def ask(self, request, **body):
        method, path = self.fill(request).split()
        return self.api.status(method, path, body or None)


@pytest.fixture
def acme(site):
    return Customer(site)


# The site's command; the same change by the customer, with its body; and the request that undoes either.
RESTRICTIONS = [
    ("sender block pest.test --user {al}", "PUT /policy/senders/pest.test?user={al}", {"action": "block"},
     "DELETE /policy/senders/pest.test?user={al}", {}),
    ("retention set {al} 30", "PUT /policy/retention/{al}", {"days": "30"}, "DELETE /policy/retention/{al}", {}),
    ("policy set {al} outside-forwarding deny", "PUT /policy/settings/{al}/outside-forwarding", {"value": "deny"},
     "DELETE /policy/settings/{al}/outside-forwarding", {}),
    ("user set {al} --protocols imap,smtp", "PUT /users/{al}/login", {"protocols": "IMAP submission"},
     "PUT /users/{al}/login", {"protocols": "all"}),
    ("second-factor oidc {al}", "PUT /users/{al}/second-factor/oidc", {}, "DELETE /users/{al}/second-factor", {}),
    ("quota set {al} --bytes 1k", "PUT /quota/users/{al}", {"size": 1024}, "PUT /quota/users/{al}", {"size": None}),
    ("user suspend {al}", "PUT /users/{al}/suspended", {}, "DELETE /users/{al}/suspended", {}),
]  # fmt: skip


def authors(site, user):
    shown = site.json("user", "show", user)
    return [*shown["authors"].values(), *(rule["author"] for name in ("sender_rules", "policy", "retention") for rule in shown[name])]


@pytest.mark.parametrize(("command", "make", "body", "undo", "undo_body"), RESTRICTIONS,
                         ids=[row[0].split(" {")[0] for row in RESTRICTIONS])
def test_only_its_author_or_the_site_ends_a_restriction(site, acme, command, make, body, undo, undo_body):
    assert acme.ask(make, **body) < 300 and authors(site, acme.al) == ["customer"]
    assert acme.ask(undo, **undo_body) < 300 and authors(site, acme.al) == []
    assert acme.ask(make, **body) < 300
    run(site.server, acme.fill(command))
    before = site.json("user", "show", acme.al)
    assert acme.ask(make, **body) < 300 and authors(site, acme.al) == ["site"]
    assert acme.ask(undo, **undo_body) == 403
    assert site.json("user", "show", acme.al) == before
    if command.startswith("quota"):
        cy = f"cy@{acme.domain}"
        assert acme.ask("POST /users/{al}/rename/cy@{domain}") < 300 and authors(site, cy) == ["site"]
        assert acme.ask("DELETE /users/cy@{domain}") < 300
    else:
        assert acme.ask("DELETE /users/{al}") == acme.ask("POST /users/{al}/rename/cy@{domain}") == 403
        assert site.json("user", "show", acme.al) == before


def test_a_customer_adds_to_the_settings_of_a_user(site, acme):
    run(site.server, acme.fill("user set {al} --protocols imap\n quota set {al} --bytes 1M\n quota set {bo} --bytes none"))
    assert acme.ask("PUT /users/{al}/login", protocols="imap", networks="192.0.2.0/24") < 300
    assert acme.ask("PUT /quota/users/{al}", count=5) < 300
    assert acme.ask("PUT /quota/users/{al}", count=None, size=9) == 403
    assert acme.ask("PUT /users/{al}/login", protocols="pop3", networks="all") == 403
    assert site.json("user", "show", acme.al)["authors"] == {
        "login_limits_protocols": "site", "login_limits_networks": "customer", "quota_messages": "customer", "quota_bytes": "site"}
    assert acme.ask("DELETE /users/{bo}") < 300


def test_no_allow_entry_lifts_a_block_of_the_site(site, acme):
    for pattern, scope in (("0.0.0.0%2F0", "domain={domain}"), ("127.0.0.1", "user={al}")):
        assert acme.ask(f"PUT /policy/senders/{pattern}?{scope}", action="allow") == 200
    assert acme.ask("PUT /policy/senders/example.net?domain={domain}", action="block") == 200
    assert (site.receive(acme.al), site.receive(acme.bo)) == (250, 550)
    assert acme.ask("DELETE /policy/senders/example.net?domain={domain}") == 200
    site.run("sender", "block", STRANGER)
    try:
        assert site.receive(acme.al) == site.receive(acme.bo) == 550
        site.run("sender", "allow", "127.0.0.1", "--user", acme.bo)
        assert site.receive(acme.bo) == 250
    finally:
        site.run("sender", "remove", STRANGER)


def test_users_change_only_their_own_entries(site, acme):
    page = Page(site.server).sign_in(acme.al)
    site.run("sender", "block", "site.test", "--user", acme.al)
    assert acme.ask("PUT /policy/senders/customer.test?user={al}", action="block") == 200
    page.call("POST", "senders", {"pattern": "user.test", "block": True})
    assert {rule["pattern"]: rule["author"] for rule in page.call("GET", "senders")["rules"]} == {
        f"{author}.test": author for author in ("site", "customer", "user")}
    for pattern in ("site.test", "customer.test"):
        assert page.send("POST", "senders/remove", {"pattern": pattern})[0] == 403
        assert page.send("POST", "senders", {"pattern": pattern, "block": False})[0] == 403
    assert acme.ask("DELETE /policy/senders/user.test?user={al}") == 200


def test_the_shorter_retention_of_the_site_applies(site, acme):
    for user, days in ((acme.al, "never"), (acme.bo, "7")):
        assert acme.ask(f"PUT /policy/retention/{user}", days=days) == 200
    site.run("retention", "set", acme.domain, "30")
    assert acme.ask("PUT /policy/retention/{bo}?mailbox=%5CTrash", days="31") == acme.ask("PUT /policy/retention/{domain}", days="5") == 403
    assert [pop3_expiry(site, user) for user in (acme.al, acme.bo)] == ["30", "7"]


def pop3_expiry(site, user):
    with contextlib.closing(poplib.POP3(*site.server.address("pop3", "none"), timeout=120)) as client:
        client.user(user)
        client.pass_(PASSWORD)
        return client.capa()["EXPIRE"][0]


def test_a_later_journal_of_the_site_applies(site, acme):
    archive, own = f"archive@{DOMAIN}", f"archive@{acme.domain}"
    site.add(archive, own)
    assert acme.ask("PUT /policy/settings/{domain}/journal", value="none") == 200
    assert acme.ask("PUT /policy/settings/{bo}/journal", value=own) == 200
    site.run("policy", "set", acme.second, "journal", "none")
    try:
        assert f"exempt from the journal: {acme.second};" in run(site.server, f"policy set all journal {archive}")
        assert site.receive(acme.al, "first") == site.receive(acme.bo, "second") == 250
        assert (site.inbox(archive), site.inbox(own)) == (["first", "second"], ["second"])
        status, text = acme.api.send("PUT", f"/policy/settings/{acme.al}/journal", {"value": "none"})
        assert status == 403 and "policy all journal" in text
    finally:
        site.run("policy", "unset", "all", "journal")


def test_a_customer_cannot_divert_a_journal_of_the_site(site, acme):
    bank, log = Customer(site), f"log@{acme.domain}"
    site.server.alias_add(log, f"al+log@{acme.domain}", "group")
    site.server.alias_add(acme.al, SLOW, "forward")
    site.run("policy", "set", bank.domain, "journal", log)
    assert acme.ask("PUT /address/aliases/%2Fdev%2Fnull/sources/void@{domain}") == 204
    for request in ("PUT /address/forwards/{al}/targets/void@{domain}", f"DELETE /address/forwards/{{al}}/targets/{SLOW}",
                    "PUT /address/groups/LOG@{domain}/{bo}", "PUT /address/aliases/{bo}/sources/al+log@{domain}",
                    "POST /users/{al}/leave?forward={bo}", "POST /users/{al}/rename/cy@{domain}", "DELETE /users/{al}"):
        assert acme.ask(request) == 403, request
    assert "a journal" in Page(site.server).sign_in(acme.al).refusal("PUT", "forwarding", {"targets": [acme.bo], "keep_copy": False})
    assert acme.ask("PUT /address/aliases/{al}/sources/info@{domain}") == acme.ask("PUT /address/forwards/{bo}/targets/{al}") == 204
    assert site.receive(bank.al) == 250
    [queued] = site.queue("--user", acme.al)
    assert acme.api.get(QUEUE) == [] and acme.ask(f"DELETE {QUEUE}/{queued['id']}") == 404

    # A forward may be older than the journal.
    run(site.server, acme.fill(f"alias add --type forward {{al}} void@{{domain}}\n alias remove --type forward {{al}} {SLOW}"))
    assert site.receive(bank.al) == 250
    [copy] = site.queue("--recipient", log)
    assert "an alias discards the journal's mail" in site.run("queue", "list", "--recipient", log)
    items = json.loads(site.server.cli("--json", "attention", check=False).stdout)["items"]
    assert [item["domain"] for item in items if item["kind"] == "journal"] == [bank.domain]
    site.run("queue", "release", copy["id"])
    site.settle("held", "deferred")
    assert [item["hold"] for item in site.queue("--recipient", log)] == ["journal"]
    run(site.server, f"policy unset {bank.domain} journal\n queue delete --recipient {log}")


def test_a_customer_sees_the_queued_mail_of_its_groups(site, acme):
    bank, group = Customer(site), f"all@{acme.domain}"
    for member in ("a@example.net", "b@example.net"):
        site.server.alias_add(group, member, "group")
    site.run("policy", "set", acme.domain, "total-per-hour", "1")
    assert site.submit(bank.al, group, "news") == 250
    [held] = acme.api.get(QUEUE)
    assert held["recipients"] == ["a@example.net", "b@example.net"] and bank.api.get(QUEUE) == []
    assert [item["domain"] for item in acme.api.get("/attention")["items"] if item["kind"] == "held"] == [acme.domain]
    path = f"{QUEUE}/{held['name']}"
    assert (acme.ask(f"POST {path}?action=release"), bank.ask(f"DELETE {path}"), acme.ask(f"DELETE {path}")) == (403, 404, 204)


def test_a_customer_gives_no_leavers_forward_to_a_user_whom_the_site_suspended(site, acme):
    assert acme.ask("POST /users/{bo}/leave") == acme.ask("POST /users/{bo}/leave?forward={al}") == 200
    for user in (acme.al, acme.bo):
        site.run("user", "suspend", user)
        assert acme.ask(f"POST /users/{user}/leave?forward={SLOW}") == acme.ask(f"POST /users/{user}/leave") == 403
    assert acme.ask(f"PUT /address/forwards/{{bo}}/targets/{SLOW}") == 403
    assert site.receive(acme.al) == 250 and site.inbox(acme.al) == ["hello"]


def test_the_posters_of_the_site_are_complete(site, acme):
    group = f"all@{acme.domain}"
    for member in (acme.al, acme.bo):
        site.server.alias_add(group, member, "group")
    assert acme.ask(f"PUT /policy/posters/{group}/{acme.bo}") == 200
    assert f"still apply: {acme.bo}" in run(site.server, f"poster add {group} {acme.al}")
    assert acme.ask(f"PUT /policy/posters/{group}/0.0.0.0%2F0") == acme.ask(f"DELETE /policy/posters/{group}/{acme.al}") == 403
    assert acme.ask(f"DELETE /policy/posters/{group}/{acme.bo}") == 200
    assert acme.ask("DELETE /users/{al}") < 300
    assert site.json("poster", "list", group) == [{"group": group, "who": acme.al, "state": "removed", "author": "site"}]
    assert acme.ask(f"DELETE /policy/posters/{group}/{acme.al}") == 403


def test_a_rename_does_not_leave_the_rules_of_a_domain(site, acme):
    site.run("policy", "set", acme.domain, "limit-per-day", "5")
    assert acme.ask("POST /users/{al}/rename/al@{second}") == 403
    site.run("policy", "set", acme.second, "limit-per-day", "5")
    assert acme.ask("POST /users/{al}/rename/al@{second}") < 300


def test_authors_follow_renames_and_restores_and_end_with_their_rules():
    def stored_authors():
        site.server.stop()
        with contextlib.closing(sqlite3.connect(site.server.data_dir / "posthouse.db")) as db:
            [(count,)] = db.execute("SELECT count(*) FROM annotation WHERE key LIKE 'U/%' AND substr(key, 1, 1) = 'U'")
        site.server.start()
        return count

    with contextlib.ExitStack() as stack:
        site = hosting_site(stack)
        acme, backup = Customer(site), site.backups / "backup"
        cy, expected = f"cy@{acme.domain}", ["customer"] * len(RESTRICTIONS)
        assert [acme.ask(make, **body) < 300 for _, make, body, *_ in RESTRICTIONS] == [True] * len(RESTRICTIONS)
        assert acme.ask("PUT /policy/settings/{domain}/spam", value="tag") == acme.ask("PUT /policy/send-as/{al}/{bo}") == 200
        site.run("user", "rename", acme.al, cy)
        assert authors(site, cy) == expected and [item["author"] for item in site.json("quota", "list")] == ["customer"]
        site.run("backup", backup, "--domain", acme.domain)
        site.run("user", "remove", cy)
        site.run("restore", backup, "--user", cy)
        assert authors(site, cy) == expected
        site.run("domain", "remove", acme.domain, "--with-users", "--yes")
        assert stored_authors() == 0
        site.run("restore", backup, "--domain", acme.domain)
        assert authors(site, cy) == expected
        assert {item["author"] for kind in ("policy", "send-as") for item in site.json(kind, "list")} == {"customer"}


# ---- Other ways around the site ----

def test_the_mail_of_the_site_never_falls_to_a_customer():
    def attention():
        return [item["text"] for item in site.json("attention")["items"] if item["kind"] == "postmaster"]

    with contextlib.ExitStack() as stack:
        site = hosting_site(stack)
        acme, staff = Customer(site), f"staff@{DOMAIN}"
        site.add(staff)
        site.server.alias_add(f"postmaster@{acme.domain}", acme.al)
        assert site.receive("postmaster") == 550
        site.server.alias_add(f"postmaster@{DOMAIN}", staff)
        assert site.receive("PostMaster") == site.receive(f"postmaster@mx.{DOMAIN}") == 250
        assert (len(site.inbox(staff)), attention()) == (2, [])
        site.run("domain", "remove", DOMAIN, "--with-users", "--yes")
        assert site.receive("postmaster") == 550 and "smtp.postmaster" in attention()[0]
        assert site.inbox(acme.al) == []
        site.run("domain", "remove", acme.second)
        assert site.receive("postmaster") == 250
        site.run("domain", "set", "all", "--isolation", "on")
        assert site.receive("postmaster") == 550


def test_a_customer_cannot_claim_the_target_of_the_sites_alias(site, acme):
    desk, spare = f"desk@{DOMAIN}", f"spare@{acme.domain}"
    assert "does not exist" in site.refusal("alias", "add", desk, f"spare+x@{acme.domain}")
    site.add(spare)
    site.server.alias_add(desk, f"spare+x@{acme.domain}")
    site.run("user", "remove", spare)
    assert acme.ask(f"PUT /users/{spare}", password=PASSWORD) == 204
    assert site.receive(desk) == 550


def test_the_help_desk_restores_only_by_date(site, acme):
    def restore(field, operator, value):
        return desk.status("POST", f"/deletedMessages/users/{acme.al}?action=restore",
                           {"fieldName": field, "operator": operator, "value": value})

    desk = delegation.client(site.server, "restoring desk", "read,helpdesk")
    assert site.receive(acme.al, "merger") == 250
    site.run("mailbox", "clear", acme.al, "INBOX", "--yes")
    assert restore("subject", "contains", "merger") == restore("subject", "contains", "other") == 403
    assert restore("sender", "equals", STRANGER) == 403
    assert restore("deletionDate", "afterOrEquals", "2020-01-01T00:00:00Z") == 201


def test_a_wider_administrator_keeps_their_reply_and_script(site, acme):
    desk = delegation.client(site.server, "vacation desk", "read,helpdesk")
    site.run("admin", "add", acme.al, "--role", "administrator")
    for user, is_refused in ((acme.al, True), (acme.bo, False)):
        site.put_script(user, "keep;")
        statuses = [desk.status("POST", f"/vacation/{user}", {"enabled": True, "textBody": "Away"}),
                    acme.api.status("POST", f"/sieve/{user}/scripts/rules/test", letter("test"))]
        assert [status == 403 if is_refused else status < 300 for status in statuses] == [True] * 2


def test_the_outside_addresses_of_another_customer_stay_private(site, acme):
    bank, desk = Customer(site), f"desk@{acme.domain}"
    group = f"all@{bank.domain}"
    site.server.alias_add(bank.al, SLOW, "forward")
    site.server.alias_add(group, SLOW, "group")
    site.run("policy", "set", bank.domain, "journal", "private@example.net")
    for target in (bank.al, group):
        site.server.alias_add(desk, target, "group")
        site.server.alias_add(acme.bo, target, "forward")
        site.put_script(acme.al, f'redirect "{target}";')
        assert site.submit(acme.al, target, "direct") == site.receive(desk) == site.receive(acme.bo) == site.receive(acme.al) == 250
        site.settle("deferred")
        seen = [acme.api.get(path) for path in ("/mailQueues/outgoing/mails", "/trace?since=1h", f"/users/{acme.al}/history",
                                                f"/users/{acme.bo}/history")]
        seen += [json.loads(acme.api.send("POST", "/policy/route-test", {"from": STRANGER, "to": to})[1])
                 for to in (desk, acme.al, acme.bo)]
        assert [one for one in seen if SLOW in json.dumps(one) or "private@" in json.dumps(one)] == []
        assert {item["recipient"] for item in seen[4]} == {"(another domain)"}
        site.run("alias", "remove", desk, target, "--type", "group")
        site.run("alias", "remove", acme.bo, target, "--type", "forward")
    site.run("policy", "set", bank.al, "outside-forwarding", "deny")
    site.put_script(acme.al, f'redirect "{bank.al}";')
    assert site.receive(acme.al) == 250
    assert [one["recipient"] for one in acme.api.get(f"/users/{acme.al}/history") if one["event"] == "withheld"] == ["(another domain)"]
    assert SLOW in json.dumps(bank.api.get(f"/users/{bank.al}/history"))
    assert SLOW in site.run("route", "test", "--from", STRANGER, "--to", group)
