# SPDX-License-Identifier: Apache-2.0
"""A domain that is removed and added again for another customer, on either engine."""

import contextlib
import json
import tempfile
from typing import Any

from support import delegation, logins, received_reports
from support.dns import NameServer
from support.process import until
from support.site import DOMAIN, SLOW, STRANGER, Site, letter

REUSED = "reused.example"
MARKER = "earlier"
GONE, SAME, NEW = (f"{name}@{REUSED}" for name in (MARKER, "same", "new"))
POSTMASTER = f"master@{DOMAIN}"
QUEUE = "/mailQueues/outgoing/mails"
FAILURES = 3


def make_site(stack: contextlib.ExitStack, settings: dict[str, Any] | None = None) -> Any:
    """Mail that arrives by LMTP is quarantined, because its milter is missing."""
    resolver = "{}:{}".format(*stack.enter_context(NameServer({}, "127.0.0.1", 0)).socket.getsockname())
    auth = {"plaintext_networks": ["127.0.0.0/8"], "trusted_networks": ["127.0.0.0/8"], "failures_before_delay": FAILURES,
            "failures": FAILURES, "failure_delay_ms": 0, "argon2_memory_kib": 64, "argon2_passes": 1}
    missing = f"unix:{stack.enter_context(tempfile.TemporaryDirectory())}/missing"
    milter = {"address": missing, "protocols": ["lmtp"], "default_action": "quarantine"}
    own = {"auth": auth, "milters": [milter], "smtp": {"postmaster": POSTMASTER}, "dns": {"resolvers": [resolver], "dnssec": "off"}}
    site = Site(stack, {**own, **(settings or {})}, protocols=("smtp", "lmtp", "admin"))
    site.add(POSTMASTER)
    return site


def use_domain(site: Any, caller: Any, users: list[str], stem: str) -> None:
    """Leaves one record of each kind for each user."""
    for user in users:
        site.add(user, f"{stem}-{user}")
        site.run("user", "remove", f"{stem}-{user}")
        site.add(f"{stem}-{user}")
        assert site.receive(user, stem) == 250 and site.submit(user, SLOW, stem) == 250
        assert site.send(f"{stem}@example.net", [user], letter(stem), protocol="lmtp").startswith("250")
        assert caller.status("PUT", f"/address/aliases/{user}/sources/{stem}-alias-{user}") == 204
        caller.finish(caller.send("POST", f"/policy/retention/{user}/apply?dryRun"))
        assert all(site.login(f"{stem}-{user}", "wrong") != logins.OK for _ in range(FAILURES))
        report = received_reports.dmarc(user + stem, reporter=stem, domain=REUSED)
        assert site.send(STRANGER, [POSTMASTER], received_reports.report_mail(report)).startswith("250")
    site.settle("deferred", "held")


def view(caller: Any) -> dict[str, Any]:
    days = caller.get(f"/statistics?domain={REUSED}")["days"]
    return {
        "queue": caller.get(QUEUE),
        "trace": caller.get("/trace?since=1h")["messages"],
        "audit": caller.get("/audit?limit=1000"),
        "tasks": caller.get("/tasks"),
        "lockouts": caller.get("/servers/lockouts"),
        "attention": [one["text"] for one in caller.get("/attention")["items"] if one["kind"] in ("held", "quarantined")],
        "statistics": sum(day["received"] + day["sent"] for day in days),
        "reports": MARKER in json.dumps(caller.get(f"/domains/{REUSED}/reports")),
    }


def check_the_next_customer_sees_nothing(site: Any) -> None:
    site.server.domain_add(REUSED)
    host, first = delegation.client(site.server, "host"), delegation.client(site.server, MARKER, domains=[REUSED])
    use_domain(site, first, [GONE, SAME], MARKER)
    before = view(first)
    assert all(before.values()), before
    queued = site.queue()
    site.run("domain", "remove", REUSED, "--with-users", "--yes")
    site.server.domain_add(REUSED)
    caller = delegation.client(site.server, "next", domains=[REUSED])
    site.add(SAME)

    # The earlier customer's mail still causes events and audit records.
    site.run("queue", "show", site.queue("--user", GONE)[0]["id"])
    site.run("queue", "retry", "--state", "deferred")
    until(lambda: [one["attempts"] for one in site.queue("--state", "deferred")] == [2, 2])
    seen = view(caller)
    operations = [one["operation"] for one in seen.pop("audit") if one["actor"] != "token:next"]
    assert [one for one in operations if one != "token create"] == ["user add"]
    assert not any(seen.values()), seen
    for one in queued:
        path = f"{QUEUE}/{one['id']}"
        assert [caller.status(*request) for request in (("GET", path), ("POST", f"{path}?action=release"), ("DELETE", path))] == [404] * 3
        assert caller.get(f"/trace?message={one['id']}")["messages"] == []
    caller.finish(caller.send("DELETE", f"{QUEUE}?user={GONE}"))
    assert caller.status("GET", f"/tasks/{before['tasks'][0]['taskId']}") == caller.status("GET", f"/users/{GONE}/history") == 404
    assert caller.get(f"/users/{SAME}/account")["earlier_ids"] == [] != host.get(f"/users/{SAME}/account")["earlier_ids"]

    whole = view(host)
    assert (len(queued), len(whole["queue"])) == (4, 2)  # the quarantined mail has gone with the domain
    assert whole["statistics"] == before["statistics"] and whole["reports"]
    assert all(MARKER in json.dumps(whole[kind]) for kind in ("trace", "audit", "tasks")) and host.get(f"/users/{GONE}/history")

    use_domain(site, caller, [NEW], "later")
    seen = view(caller)
    assert not seen.pop("reports") and all(seen.values()) and len(seen["queue"]) == 2, seen
    assert "later" in json.dumps(caller.get(f"/domains/{REUSED}/reports"))
    assert view(host)["statistics"] == before["statistics"] + seen["statistics"]
    assert len(caller.get(f"/users/later-{NEW}/account")["earlier_ids"]) == 1


def check_a_restore_refuses_another_customer(site: Any) -> None:
    domain = "restored.example"
    ann, bob, cy = (f"{name}@{domain}" for name in ("ann", "bob", "cy"))

    def restore(backup: str, *words: str) -> Any:
        return site.server.cli("restore", site.backups / backup, *words, check=False, timeout=120)

    def users() -> list[str]:
        return sorted(one["user"] for one in site.json("user", "list") if one["user"].endswith(domain))

    site.server.domain_add(domain)
    site.add(ann, bob)
    site.run("backup", site.backups / "first", "--domain", domain)
    site.run("domain", "remove", domain, "--with-users", "--yes")
    assert [restore("first", "--domain", domain).returncode for _ in range(2)] == [0, 0] and users() == [ann, bob]

    site.run("domain", "remove", domain, "--with-users", "--yes")
    site.server.domain_add(domain)
    site.add(bob)
    for words in (("--domain", domain), ("--domain", domain, "--dry-run"), ("--user", ann)):
        refused = restore("first", *words)
        assert refused.returncode == 73 and all(text in refused.stderr.decode() for text in ("another customer", bob, "use --force"))
    assert users() == [bob]

    site.run("backup", site.backups / "second", "--user", bob)
    site.run("user", "remove", bob)
    site.add(cy)
    assert restore("first", "--domain", domain).returncode == 73
    assert restore("second", "--user", bob).returncode == 0 and users() == [bob, cy]
    forced = restore("first", "--domain", domain, "--force")
    assert forced.returncode == 0 and f"{bob}: not restored: user" in forced.stdout.decode() and users() == [ann, bob, cy]
    assert f"{bob} is now another account" in restore("first", "--user", bob, "--force").stderr.decode()


CHECKS = [check_the_next_customer_sees_nothing, check_a_restore_refuses_another_customer]
