# SPDX-License-Identifier: Apache-2.0
"""Checks of domains as a whole (docs/tasks/hosting.md) for both engines. Each uses domains of its own, so they can share a site."""

import json

from support import logins, self_service
from support.imap import Plain
from support.jmap import Jmap
from support.process import until
from support.site import PASSWORD, STRANGER, is_closed, is_open, letter

OUTSIDE = "friend@example.net"

# Isolation must restrict From by itself, so the checks run without the check that would refuse the same mail.
SETTINGS = {"smtp": {"check_from_header": False}}


def customer(site, domain, *names):
    site.server.domain_add(domain)
    users = [f"{name}@{domain}" for name in names]
    site.add(*users)
    return users


def imap(server, user):
    return Plain(server.address("imap", "none"), user, PASSWORD)


def others(server, user):
    """Returns the owners whose mailboxes `user` sees; IMAP and JMAP must agree."""
    with imap(server, user) as client, Jmap(server.address("jmap", "none"), user, PASSWORD) as jmap:
        lines = client.command(b'LIST "" "Other Users.%"').decode().splitlines()[:-1]
        accounts = sorted(one["name"] for one in jmap.session()["accounts"].values() if one["name"] != user)
    listed = sorted(line.split("Other Users.")[1].rstrip('"').replace("_", ".") for line in lines)
    return listed if listed == accounts else (listed, accounts)


def sized(size):
    return letter("sized") + b"".join(b"x" * 98 + b"\r\n" for _ in range(size // 100))


def check_shares_end_at_an_isolated_domain(site):
    ann, amy = customer(site, "a.share.example", "ann", "amy")
    bob, ben = customer(site, "b.share.example", "bob", "ben")
    [cy] = customer(site, "c.share.example", "cy")
    site.server.alias_add("team@a.share.example", bob, "group")
    site.server.alias_add("team@b.share.example", amy, "group")
    site.run("mailbox", "grant", ann, "INBOX", bob, "lr")
    site.run("mailbox", "grant", ann, "INBOX", "group=team@b.share.example", "lr")
    site.run("mailbox", "grant", amy, "INBOX", "group=team@a.share.example", "lr")
    site.run("mailbox", "grant", ben, "INBOX", "anyone", "lr")
    before = {amy: [ann, ben], bob: [amy, ann, ben], cy: [ben]}
    until(lambda: {user: others(site.twin, user) for user in before} == before)
    with imap(site.server, bob) as client:
        client.command(b'SELECT "Other Users.ann@a_share_example.INBOX"')
        site.run("domain", "set", "a.share.example", "--isolation", "on")
        client.wire.sendall(b"t SEARCH ALL\r\n")
        assert client.stream.readline().startswith((b"* BYE", b"t NO"))
    until(lambda: {user: others(site.twin, user) for user in before} == {amy: [], bob: [ben], cy: [ben]})

    for owner, domain in ((ann, b"b.share.example"), (ben, b"a.share.example")):
        with imap(site.server, owner) as client:
            names = (b"bob", b"amy", b"nobody", b"group=team", b"group=none", b"-bob", b"-nobody")
            assert len({client.command(b"SETACL INBOX %s@%s lr" % (name, domain), b"NO") for name in names}) == 1
    with imap(site.server, ann) as client:
        client.command(b"SETACL INBOX %s lr" % amy.encode())
    assert others(site.server, amy) == [ann]
    for name in (bob, "nobody@b.share.example"):
        assert "are isolated" in site.refusal("shared-mailbox", "create", "desk@a.share.example", name)
        assert "are isolated" in site.refusal("user", "rename", name, "new@a.share.example")
    assert site.json("domain", "show", "a.share.example")["users"] == 2
    assert site.submit(ann, bob, "ordinary") == site.submit(bob, ann, "ordinary") == 250

    site.run("domain", "set", "a.share.example", "--isolation", "off")
    site.run("domain", "set", "all", "--isolation", "on")
    assert [others(site.server, user) for user in (bob, cy)] == [[ben], []]
    site.run("domain", "set", "b.share.example", "--isolation", "off")
    assert {user: others(site.server, user) for user in before} == before | {cy: []}
    site.run("domain", "set", "all", "--isolation", "default")
    site.run("mailbox", "revoke", ben, "INBOX", "anyone")
    assert site.json("policy", "list") == []


def check_customers_are_isolated_without_a_setting(site):
    [ann], [bob] = customer(site, "bank.apart.example", "ann"), customer(site, "acme.apart.example", "bob")
    site.run("mailbox", "grant", ann, "INBOX", "anyone", "lr")
    until(lambda: others(site.twin, bob) == [ann])
    site.run("domain", "set", "bank.apart.example", "--customer", "apart-bank")
    until(lambda: others(site.twin, bob) == [])
    site.run("domain", "set", "acme.apart.example", "--customer", "apart-acme")
    assert "are isolated" in site.refusal("mailbox", "grant", ann, "INBOX", bob, "lr")
    site.run("policy", "set", "bank.apart.example", "outside-forwarding", "deny")
    site.put_script(ann, f'redirect "{bob}";')
    assert site.receive(ann, "private") == 250
    assert (site.inbox(ann), site.inbox(bob)) == (["private"], [])
    for domain in ("bank.apart.example", "acme.apart.example"):
        site.run("domain", "remove", domain, "--with-users", "--yes")


def identities(site, user):
    with Jmap(site.server.address("jmap", "none"), user, PASSWORD) as jmap:
        return sorted(one["email"] for one in jmap.call("Identity/get")["list"])


def check_nobody_sends_as_an_isolated_domain(site):
    ann, amy = customer(site, "a.send.example", "ann", "amy")
    [bob] = customer(site, "b.send.example", "bob")
    alias = "bob@a.send.example"
    site.server.alias_add(alias, bob)
    site.run("send-as", "grant", ann, bob)
    site.run("send-as", "grant", bob, ann)
    site.run("send-as", "grant", ann, amy)
    crossings = [(bob, ann, ann), (ann, bob, bob), (bob, alias, alias), (bob, bob, ann), (bob, bob, "ceo@sub.A.send.example")]

    def codes(cases):
        return {site.send(sender, [OUTSIDE], letter("hello", author), user)[0] for user, sender, author in cases}

    assert codes(crossings) == {"2"} and ann in identities(site, bob)
    site.run("domain", "set", "a.send.example", "--isolation", "on")
    assert codes(crossings) == {"5"} and identities(site, bob) == [bob]
    assert codes([(amy, ann, ann), (bob, bob, bob), (bob, bob, OUTSIDE)]) == {"2"}
    assert site.send(bob, [OUTSIDE], letter("hello", ann, f"Resent-From: {bob}\r\n"), bob)[0] == "5"
    assert len({site.refusal("send-as", "grant", ann, name) for name in (bob, "nobody@b.send.example")}) == 1
    assert site.receive(alias) == 250
    site.run("send-as", "revoke", ann, bob)


def check_a_catch_all_gives_no_address_of_another_domain(site):
    [bob] = customer(site, "b.catch.example", "bob")
    for domain in ("c", "d", "e"):
        customer(site, f"{domain}.catch.example")
    unused = "unused@a.catch.example"
    for source in ("both@b", "ceo@b", "@d", "team@b"):  # a target may be missing only while its domain is outside
        site.server.alias_add(f"{source}.catch.example", unused)
    ann, amy = customer(site, "a.catch.example", "ann", "amy")
    for source, target in [("@a", ann), ("named@b", ann), ("both@b", ann), ("@c", ann), ("chain@b", "ceo@b.catch.example"),
                           ("@e", "@a.catch.example"), ("team@b", bob)]:
        site.server.alias_add(f"{source}.catch.example", target)

    def accepted(user, *names):
        senders = {name: f"{name}.catch.example" for name in names}
        return [name for name, sender in senders.items() if site.send(sender, [amy], letter("hello", sender), user)[0] == "2"]

    own = ["any@a", "named@b", "both@b", "any@c", "ann@e", "any@e"]
    assert accepted(ann, *own, "ceo@b", "ceo+tag@b", "chain@b", "any@d", "team@b") == own
    assert accepted(bob, "team@b") == []
    before = len(site.json("message", "list", ann))
    assert site.receive("ceo@b.catch.example") == 250 and len(site.json("message", "list", ann)) == before + 1
    site.run("send-as", "grant", "ceo@b.catch.example", ann)
    assert accepted(ann, "ceo@b") == ["ceo@b"]
    site.run("send-as", "revoke", "ceo@b.catch.example", ann)


def check_the_long_user_list(site):
    domain = "long.example"
    ann, amy, ada = customer(site, domain, "ann", "amy", "ada")
    customer(site, "other.long.example", "bob")
    desk = f"desk@{domain}"
    assert site.receive(ann) == site.receive(ann) == site.receive(ada) == 250 and site.login(ann) == logins.OK
    site.run("shared-mailbox", "create", desk, ann)
    site.run("user", "suspend", amy)
    site.run("user", "leave", ada)
    size = {one["user"]: one["bytes"] for one in site.json("quota", "show", domain)}
    time = site.json("user", "show", ann)["last_login"]["time"]
    rows = [(ada, "closed", 1, size[ada], None), (amy, "suspended", 0, 0, None), (ann, "active", 2, size[ann], time),
            (desk, "shared", 0, 0, None)]
    assert sorted(site.json("user", "list", "--long", domain), key=lambda one: one["user"]) == [
        dict(zip(("user", "state", "messages", "bytes", "last_login"), row, strict=True)) for row in rows]
    assert sorted(site.run("user", "list", "--long", domain).splitlines()) == [
        "\t".join("" if cell is None else str(cell) for cell in row) for row in rows]
    assert sorted(site.run("user", "list", domain).splitlines()) == [ada, amy, ann, desk]
    assert [one["user"] for one in site.json("user", "list", "--long")] == site.run("user", "list").splitlines()


def check_the_user_limit(site):
    domain = "limit.example"
    ann, _ = customer(site, domain, "ann", "amy")
    [bob] = customer(site, "free.example", "bob")
    site.run("backup", site.backups / "limit", "--domain", domain)
    site.run("domain", "set", domain, "--user-limit", "4")
    users = "".join(f"{name}@{domain}:{{PLAIN}}{PASSWORD}\n" for name in ("ann", "one", "two", "three"))
    (site.backups / "users").write_text(users)
    assert "user limit of 4" in site.refusal("user", "import", site.backups / "users", "--format", "passwd")
    assert site.json("domain", "show", domain)["users"] == 4
    site.run("user", "remove", f"amy@{domain}")
    site.run("domain", "set", domain, "--user-limit", "3")
    added = site.server.cli("user", "add", f"new@{domain}", "--password-stdin", stdin=PASSWORD.encode(), check=False)
    assert (added.returncode, b"user limit of 3" in added.stderr) == (77, True)
    for words in (["shared-mailbox", "create", f"desk@{domain}", ann], ["user", "rename", bob, f"bob@{domain}"],
                  ["restore", site.backups / "limit", "--user", f"amy@{domain}"]):
        assert "user limit of 3" in site.refusal(*words), words
    site.run("user", "rename", ann, f"anna@{domain}")
    site.run("domain", "set", domain, "--user-limit", "none")
    site.add(f"new@{domain}")


def check_the_total_quota(site):
    domain = "total.example"
    ann, amy, ada = customer(site, domain, "ann", "amy", "ada")
    bob, ben = customer(site, "roomy.example", "bob", "ben")

    def send(*recipients, size=30000):
        return site.send(STRANGER, recipients, sized(size))[:9]

    assert send(ann) == send(amy) == "250 2.0.0"
    site.run("domain", "set", domain, "--total-bytes", "100K")
    assert (send(ada), send(ada), send(bob)) == ("250 2.0.0", "452 4.2.2", "250 2.0.0")
    with imap(site.server, ada) as client:
        client.command(b"SELECT INBOX")
        assert b"[OVERQUOTA]" in client.command(b"COPY 1 INBOX", b"NO")
        used = -(-site.json("domain", "show", domain)["bytes"] // 1024)
        quota = b"* QUOTA total.example (STORAGE %d 100)\r\n" % used
        assert client.command(b"GETQUOTAROOT INBOX").replace(b'"', b"").startswith(b"* QUOTAROOT INBOX total.example\r\n" + quota)
        assert client.command(b"GETQUOTA total.example").replace(b'"', b"").startswith(quota)
    with imap(site.server, bob) as client:
        assert b"[NONEXISTENT]" in client.command(b"GETQUOTA total.example", b"NO")
    site.run("mailbox", "clear", ann, "INBOX", "--yes")
    assert send(ada) == "250 2.0.0"
    # One full domain must not make the message fail for the others.
    assert (send(ann, amy, ada, bob), send(ann, size=100)) == ("250 2.0.0", "452 4.2.2")
    site.run("user", "remove", ada)
    site.run("mailbox", "clear", amy, "INBOX", "--yes")
    assert send(amy) == "250 2.0.0"
    site.run("user", "rename", bob, f"bob@{domain}")
    assert send(amy, size=100) == "452 4.2.2"
    site.run("domain", "set", domain, "--total-bytes", "none", "--total-messages", "5")
    assert (send(amy), send(amy), send(ben)) == ("250 2.0.0", "452 4.2.2", "250 2.0.0")
    [totals] = [one for one in site.json("domain", "list", "--totals") if one["domain"] == domain]
    assert totals == site.json("domain", "show", domain)
    assert [totals[key] for key in ("users", "messages", "messages_limit", "bytes_limit")] == [3, 5, 5, None]


def check_suspension(site):
    domain = "late.example"
    ann, amy = customer(site, domain, "ann", "amy")
    [bob] = customer(site, "punctual.example", "bob")
    site.run("user", "suspend", amy)
    page = self_service.Page(site.server)
    page.sign_in(ann, PASSWORD)
    session, other = site.session(ann), site.session(bob)
    site.schedule(ann, OUTSIDE, "scheduled", 3600)
    site.run("domain", "suspend", domain)
    assert is_closed(session) and is_open(other) and not page.is_signed_in()
    assert {site.login(ann, protocol=protocol) for protocol in logins.PROTOCOLS} == {logins.DENIED}
    assert site.receive(ann) == 250 and site.json("domain", "show", domain)["suspended"]
    site.run("queue", "hold", "--user", ann)
    assert [one["hold"] for one in site.queue("--user", ann)] == ["account"]
    site.run("domain", "resume", domain)
    assert (site.login(ann), site.login(amy), page.is_signed_in()) == (logins.OK, logins.DENIED, False)


def check_removal_and_return(site):
    domain = "gone.example"
    ann, amy = customer(site, domain, "ann", "amy")
    [bob] = customer(site, "stays.example", "bob")
    site.server.alias_add(f"info@{domain}", ann)
    site.server.alias_add("@stays.example", f"@{domain}")
    assert site.receive(ann) == site.receive(bob) == 250
    site.run("domain", "set", domain, "--user-limit", "2", "--total-bytes", "1G", "--isolation", "on")
    site.run("domain", "suspend", domain)
    before = site.json("domain", "show", domain)
    site.run("backup", site.backups / "gone", "--domain", domain)
    remove = ("domain", "remove", domain, "--with-users", "--yes")

    assert site.server.cli("domain", "remove", domain, check=False).returncode == 73
    planned = site.json(*remove, "--dry-run")
    assert [planned[key] for key in ("users", "messages", "mappings")] == [2, 1, 1]
    site.run("policy", "set", "stays.example", "journal", amy)
    assert "journal of stays.example" in site.refusal(*remove)
    site.run("policy", "unset", "stays.example", "journal")
    site.run("policy", "set", domain, "journal", amy)
    assert site.json("domain", "show", domain) == before

    task = site.json("task", "submit", *remove)["taskId"]
    assert site.json("task", "await", task)["status"] == "completed"
    assert domain not in json.dumps([site.json(kind, "list") for kind in ("domain", "user", "policy")])
    assert [one["address"] for one in site.json("alias", "list") if domain in json.dumps(one)] == []
    assert site.inbox(bob) == ["hello"]
    site.server.domain_add(domain)
    fresh = site.json("domain", "show", domain)
    assert [fresh[key] for key in ("suspended", "isolated", "user_limit", "bytes_limit")] == [False, False, None, None]
    site.run("domain", "remove", domain)

    site.run("restore", site.backups / "gone", "--domain", domain)
    assert site.json("domain", "show", domain) == before


def check_a_removal_names_the_mappings_of_other_domains(site):
    domain = "left.example"
    ann, amy = customer(site, domain, "ann", "amy")
    [bob] = customer(site, "other.example", "bob")
    for target in (ann, amy):
        site.server.alias_add(f"both@{domain}", target)
    site.server.alias_add(f"staff@{domain}", ann, "group")
    site.server.alias_add(f"staff@{domain}", OUTSIDE, "group")
    removed = [("direct@other.example", "alias", ann), ("chain@other.example", "alias", "direct@other.example"),
               ("tag@other.example", "alias", f"amy+x@{domain}"), ("two@other.example", "alias", f"both@{domain}"),
               ("team@other.example", "group", amy), (bob, "forward", ann), ("staff@other.example", "alias", f"staff@{domain}"),
               ("@other.example", "alias", f"@{domain}")]
    for address, kind, target in (*removed, ("team@other.example", "group", bob), (bob, "forward", bob)):
        site.server.alias_add(address, target, kind)
    site.run("domain", "set", domain, "--user-limit", "2")
    site.run("policy", "set", domain, "outside-forwarding", "deny")
    remove = ("domain", "remove", domain, "--with-users", "--yes")

    assert f"direct@other.example to {ann}" in site.server.cli(*remove, "--dry-run").stderr.decode()
    for answer in (site.json(*remove, "--dry-run"), site.json(*remove)):
        for key, expected in (("foreign_mappings_removed", removed), ("foreign_mappings_kept", [])):
            assert sorted((one["address"], one["type"], one["target"]) for one in answer[key]) == sorted(expected)
        assert "removed with the domain: 8 (" in answer["warning"]
    assert "rules removed with the domain: 1 policy;" in answer["warning"]
    left = [one["address"] for one in site.json("alias", "list") if one["address"].endswith("@other.example")]
    assert left == ["team@other.example"]


def check_a_full_domain_needs_attention(site):
    domain = "full.example"
    ann, _ = customer(site, domain, "ann", "amy")
    [bob] = customer(site, "spare.example", "bob")
    site.run("domain", "set", "spare.example", "--user-limit", "2", "--total-bytes", "1.5G")
    assert site.json("domain", "show", "spare.example")["bytes_limit"] == 3 << 29
    assert site.receive(ann) == 250
    used = site.json("domain", "show", domain)["bytes"]

    def items(*name):
        return [(one["kind"], one["severity"], one["text"]) for one in site.json("attention", *name)["items"]
                if one["kind"] in ("total-quota", "user-limit") and one["domain"] in (domain, "spare.example")]

    def quota(user):
        return self_service.Page(site.server).sign_in(user, PASSWORD).call("GET", "quota")

    assert (items(), "domain_bytes" in quota(ann)) == ([], False)
    site.run("domain", "set", domain, "--total-bytes", str(used * 1000 // 955))
    until(lambda: items() == [("total-quota", "warning", f"{domain} uses 95% of its total quota")])
    site.run("domain", "set", domain, "--total-bytes", str(used), "--user-limit", "2")
    assert items(domain) == [("total-quota", "warning", f"{domain} has reached its total quota, and gets no mail"),
                             ("user-limit", "notice", f"{domain} has reached its user limit: 2 of 2")]
    assert items("spare.example") == []
    assert [quota(user)["domain_bytes"] for user in (ann, bob)] == [{"used": used, "max": used}, {"used": 0, "max": 3 << 29}]
    assert "domain_messages" not in quota(ann)


CHECKS = [check_customers_are_isolated_without_a_setting,
          check_shares_end_at_an_isolated_domain, check_nobody_sends_as_an_isolated_domain, check_the_user_limit,
          check_a_catch_all_gives_no_address_of_another_domain, check_the_long_user_list,
          check_the_total_quota, check_suspension, check_removal_and_return,
          check_a_removal_names_the_mappings_of_other_domains, check_a_full_domain_needs_attention]
