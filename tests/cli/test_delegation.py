# SPDX-License-Identifier: Apache-2.0
"""What the administrator of a domain can see and do."""

import contextlib
import json

import pytest

from support import declarations, delegation, logins
from support.delegation import MARKER, OTHER, OWN, SECOND, Hosting
from support.process import until
from support.site import PASSWORD, SLOW, letter

pytestmark = pytest.mark.asan


@pytest.fixture(scope="module")
def hosting():
    with contextlib.ExitStack() as stack:
        yield Hosting(stack)


def test_every_route():
    with contextlib.ExitStack() as stack:
        one = Hosting(stack)
        delegation.check_another_domain_is_closed(one)
        delegation.check_the_own_domain_is_open(one)


def test_operations_of_the_site_are_not_offered(hosting):
    usable, table = set(hosting.caller.get("/session")["operations"]), declarations.operations()
    assert not usable & {"domain add", "domain remove", "route add", "route list", "relay-recipient add", "forwarding allow", "health",
                         "status", "metrics", "account export", "account import", "index rebuild", "token list", "task submit"}
    # Only a filter of its own confines an operation whose names are all optional, so each name must be marked.
    unmarked = {name for name in usable for key in ("user", "address") if "PLAIN" in table[name].arguments.get(key, ())}
    assert unmarked == {"send-as revoke"}


def test_lists_have_the_own_domain(hosting):
    caller, own = hosting.caller, hosting.own
    hosting.site.session(own["user"])
    for path in ("/users", "/userDetails", "/quota/users", "/mappings", "/holds", "/policy/send-as", "/policy/senders", "/policy/posters",
                 "/policy/settings", "/policy/retention", "/policy/forwarding", "/mailQueues/outgoing/mails", "/trace?since=1h", "/audit",
                 "/tasks", "/servers/channels", f"/users/{own['user']}/history"):
        assert OWN in (text := json.dumps(caller.get(path))) and MARKER not in text, path
        assert MARKER in json.dumps(hosting.host.get(path)) or "history" in path, path
    assert caller.get("/mailQueues/outgoing")["size"] == 1
    account = caller.get(f"/users/{own['user']}/account")
    assert [(one["owner"], one["mailbox"]) for one in account["access_to"]] == [("(another domain)", "(another domain)")]


def test_history_stays_with_its_domain(hosting):
    assert hosting.host.get(f"/users/mover@{OWN}/history") and hosting.host.get(f"/users/newcomer@{OWN}/history")
    assert hosting.caller.get(f"/users/mover@{OWN}/history") == hosting.caller.get(f"/users/newcomer@{OWN}/history") == []
    assert hosting.caller.get(f"/trace?recipient={hosting.other['user']}")["messages"] == []
    assert hosting.caller.get(f"/trace?message={hosting.other['id']}")["messages"] == []
    # The newest events are the other domain's, and must not use up the limit. Another server is asked in the same way.
    assert hosting.site.receive(f"{MARKER}-moved@{OTHER}") == 250
    assert len(hosting.caller.get("/trace?since=1h&limit=1")["messages"]) == 1
    assert {one["user"].split("@")[1] for one in hosting.host.get(f"/trace/matches?since=1h&limit=1&domain={OWN}")} == {OWN}


def test_limits_of_the_site_cannot_be_raised(hosting):
    caller, user = hosting.caller, hosting.own["user"]
    assert [caller.status("PUT", f"/quota/users/{user}", {"count": count}) for count in (101, -1, 100, None)] == [403, 403, 204, 204]
    assert caller.status("POST", f"/policy/retention/{user}/apply?messagesPerSecond=1") == 403

    def put(key, value, name=user):
        return caller.status("PUT", f"/policy/settings/{name}/{key}", {"value": value})

    assert put("limit-per-hour", "0") == put("total-per-day", "0", OWN) == put("outside-forwarding", "allow") == 403
    assert put("spam-forwarding", "always") == put("journal", SLOW) == put("journal", hosting.other["user"]) == 403
    assert put("outside-forwarding", "deny") == put("journal", hosting.own["target"]) == 200
    assert caller.status("DELETE", f"/policy/settings/{user}/outside-forwarding") == 200
    assert caller.status("DELETE", f"/policy/settings/{user}/journal") == 200
    hosting.site.run("policy", "set", OWN, "journal", hosting.other["target"])
    assert put("journal", "none") == put("%20journal", "none") == caller.status("DELETE", f"/policy/settings/{OWN}/journal") == 403
    hosting.site.run("policy", "unset", OWN, "journal")


def test_a_hold_of_the_site_stays(hosting):
    site, caller, user = hosting.site, hosting.caller, f"held@{OWN}"
    site.add(user)
    for name in (user, SECOND):
        status, text = hosting.host.send("POST", f"/holds/{name}", {"reason": "a lawsuit"})
        assert status == 201
        path = f"/holds/{name}/{json.loads(text)['id']}"
        assert (caller.status("DELETE", path), len(caller.get(f"/holds/{name}")), hosting.host.status("DELETE", path)) == (403, 1, 200)


def test_a_suspension_by_the_site_stays(hosting):
    caller, host, user = hosting.caller, hosting.host, f"suspended@{OWN}"
    hosting.site.add(f"first-{user}")
    assert caller.status("PUT", f"/users/first-{user}/suspended") < 300
    assert caller.status("POST", f"/users/first-{user}/rename/{user}") < 300
    path = f"/users/{user}/suspended"
    until(lambda: caller.status("DELETE", path) < 300)
    for first, second in ((host, caller), (caller, host)):
        assert max(first.status("PUT", path), second.status("PUT", path)) < 300
        assert caller.status("DELETE", path) == 403
        assert hosting.site.login(user) != logins.OK
        assert host.status("DELETE", path) < 300
    for number, (who, may_resume) in enumerate(((caller, True), (host, False), (caller, False))):
        assert who.status("POST", f"/users/{user}/lockdown") < 300
        assert caller.status("DELETE", path) == 403
        hosting.site.server.user_passwd(user, f"new password {number}")
        assert (caller.status("DELETE", path) < 300) == may_resume


def test_an_id_of_another_domain_finds_nothing_in_an_own_account(hosting):
    before = hosting.snapshot()
    foreign = {**hosting.own, **{key: hosting.other[key] for key in ("id", "deleted", "hold")}}
    for route in delegation.routes():
        request = delegation.request_of(route, foreign)
        if request != delegation.request_of(route, hosting.own):
            status, text = hosting.caller.send(*request)
            assert status < 500 and MARKER not in text.lower(), request
    assert {path for path, value in hosting.snapshot().items() if value != before[path]} <= {"/tasks"}  # a restore is a task


def test_a_group_is_no_way_into_another_domain(hosting):
    site, caller, user, other = hosting.site, hosting.caller, hosting.own["user"], hosting.other["user"]
    for name in ("readers", "senders", "inner"):
        assert caller.status("PUT", f"/address/groups/{name}@{OWN}/{hosting.own['target']}") == 204
    assert caller.status("PUT", f"/address/groups/readers@{OWN}/inner@{OWN}") == 204
    site.run("mailbox", "grant", other, "Work", f"group=readers@{OWN}", "lr")
    site.run("send-as", "grant", other, f"senders@{OWN}")
    for name in ("readers", "senders", "inner"):
        assert caller.status("PUT", f"/address/groups/{name}@{OWN}/{user}") == 403
    site.add(f"vacant@{OWN}")
    site.server.alias_add(f"info@{OTHER}", f"vacant@{OWN}")
    site.run("user", "remove", f"vacant@{OWN}", "--yes")
    assert caller.status("PUT", f"/address/groups/vacant@{OWN}/{user}") == 204
    assert f"info@{OTHER}" not in site.run("alias", "list")
    assert caller.status("PUT", f"/address/groups/open@{OWN}/{SLOW}") == 204
    for spelling in (other, other.upper(), f"{other}.", f"%3C{other}%3E"):
        assert caller.status("PUT", f"/policy/posters/open@{OWN}/{spelling}") == 403
        assert caller.status("POST", f"/users/{user}/leave?dryRun&forward={spelling}") == 403


def test_mail_over_a_sending_limit_stays_held(hosting):
    site, caller, user = hosting.site, hosting.caller, f"bulk@{OWN}"
    site.add(user)
    site.run("policy", "set", user, "limit-per-hour", "1")
    site.send(user, ["a@example.net", "b@example.net"], letter("bulk", user), user)
    [held] = until(lambda: site.queue("--user", user, "--state", "held"))
    assert caller.status("POST", f"/mailQueues/outgoing/mails/{held['id']}?action=release") == 403
    assert caller.finish(caller.send("POST", f"/mailQueues/outgoing/mails?action=release&user={user}"))["status"] == "failed"
    assert caller.status("DELETE", f"/mailQueues/outgoing/mails/{held['id']}") == 204


def test_a_task_on_the_whole_queue_stays_within_the_own_domains(hosting):
    site, caller = hosting.site, hosting.caller
    for action, held in (("hold", [hosting.own["queued"]]), ("release", [])):
        assert caller.finish(caller.send("POST", f"/mailQueues/outgoing/mails?action={action}"))["status"] == "completed"
        assert [one["id"] for one in site.queue("--state", "held")] == held


def test_access_and_reads_are_in_the_audit_of_the_user(hosting):
    site, other = hosting.site, hosting.other
    user, group = f"audited@{OTHER}", f"team@{OTHER}"
    site.add(user)
    site.server.alias_add(group, other["target"], "group")
    assert site.submit(user, SLOW, "audited") == 250
    site.server.user_passwd(user, PASSWORD)
    site.app_password(user)
    site.run("token", "create", "of a user", "--user", user)
    site.server.alias_add(user, other["target"], "forward")
    site.put_script(user, "keep;")
    site.run("mailbox", "grant", user, "INBOX", f"group={group}", "lr")
    site.server.alias_add(group, other["user"], "group")
    site.run("send-as", "grant", user, other["user"])
    site.run("policy", "set", user, "journal", other["target"])
    site.run("policy", "set", OTHER, "journal", other["target"])
    site.run("policy", "unset", OTHER, "journal")
    site.run("policy", "set", user, "spam", "tag")
    site.run("user", "set", user, "--display-name", "Audited")
    site.run("queue", "show", site.queue("--user", user)[0]["id"])
    site.run("sieve", "apply", user, "--dry-run")

    def listed(kind):
        return [one["operation"] for one in reversed(site.json("audit", "--user", user, "--type", kind))]

    assert listed("access") == ["user passwd", "app-password create", "token create", "alias add", "sieve put", "mailbox grant",
                                "alias add", "send-as grant", "policy set", "policy set"]
    assert listed("read") == ["queue show", "sieve apply"]
