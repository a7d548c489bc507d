# SPDX-License-Identifier: Apache-2.0
"""Customers with several domains, `domain rename`, and the rules that a rename ends and begins."""

import contextlib
import json
import sqlite3

import pytest

from support import damage, domain_rename
from support.delegation import client
from support.domain_rename import NEW, OLD, fields, run_all
from support.hosting import OUTSIDE, customer, others, sized
from support.logins import OK
from support.metrics import metrics_of
from support.site import DOMAIN, PASSWORD, STRANGER, Site

pytestmark = pytest.mark.asan


@pytest.fixture
def site():
    with contextlib.ExitStack() as stack:
        yield Site(stack, protocols=("smtp", "admin"))


def code(site, *words):
    return site.server.cli(*words, check=False).returncode


def give(site, name, *domains):
    for domain in domains:
        site.run("domain", "set", domain, "--customer", name)


def test_the_domains_of_a_customer_are_isolated_together(site):
    [ann], [amy], [bob] = customer(site, "a.example", "ann"), customer(site, "a2.example", "amy"), customer(site, "acme", "bob")
    site.server.domain_add("alias.example")
    site.server.alias_add("@alias.example", "@a.example")
    assert b"cannot send as its alias alias.example" in site.server.cli("domain", "set", "all", "--isolation", "on").stderr
    assert site.submit(ann, OUTSIDE, "hello", sender="ann@alias.example") == 550
    assert "is a domain, not a customer" in site.refusal("domain", "set", "a2.example", "--customer", "a.example")
    for words in (["a.example", "--customer", ""], ["a.example", "--customer", "A b"], ["all", "--customer", "one"]):
        assert code(site, "domain", "set", *words) == 65, words
    give(site, "one", "a.example", "a2.example", "alias.example")
    assert site.submit(ann, OUTSIDE, "hello", sender="ann@alias.example") == 250
    site.run("mailbox", "grant", ann, "INBOX", amy, "lr")
    assert others(site.server, amy) == [ann]

    # A lone domain with the customer's name is another customer.
    [cy] = customer(site, "one", "cy")
    for stranger in (bob, cy):
        assert "are isolated" in site.refusal("mailbox", "grant", ann, "INBOX", stranger, "lr")
    assert client(site.server, "one", domains=["one"]).get("/domains") == ["one"]

    site.run("domain", "set", "all", "--isolation", "off")
    site.run("domain", "set", "a.example", "--isolation", "on")
    site.run("domain", "set", "a2.example", "--customer", "none", "--force", "--same-owner")
    assert others(site.server, amy) == [] and site.json("domain", "show", "a2.example")["isolated"]


def test_a_customer_cannot_be_without_isolation(site):
    [ann], [bob] = customer(site, "a.example", "ann"), customer(site, "b.example", "bob")
    site.run("domain", "set", "a.example", "--isolation", "off")
    give(site, "one", "a.example")
    assert site.json("domain", "show", "a.example").items() >= {"isolated": True, "isolation": "default"}.items()
    for words in (["a.example"], ["b.example", "--customer", "two"]):
        assert "always isolated" in site.refusal("domain", "set", *words, "--isolation", "off")
    assert site.json("domain", "show", "b.example")["customer"] is None

    file = site.backups / "site.yaml"
    file.write_text(site.run("dump"))
    assert "isolation" not in file.read_text() and not site.json("apply", file)["changed"]
    grant = f"rules: {{send-as: [{{address: {ann}, user: {bob}}}]}}"
    for text, reason in (("domains: {c.example: {customer: two, isolation: off}}", "always isolated"),
                         (f"domains: {{a.example: {{}}, b.example: {{}}, c.example: {{}}}}\n{grant}", "are isolated")):
        file.write_text(text)
        assert reason in site.refusal("apply", file)
    assert "c.example" not in site.run("domain", "list")
    give(site, "two", "b.example", DOMAIN)
    assert "always isolated" in site.refusal("domain", "set", "all", "--isolation", "off")


def test_a_rename_isolates_no_domain_of_an_office(site):
    [ann], [bob] = customer(site, OLD, "ann"), customer(site, "b.example", "bob")
    site.run("mailbox", "grant", ann, "INBOX", bob, "lr")
    site.run("domain", "rename", OLD, NEW)
    assert others(site.server, bob) == [f"ann@{NEW}"] and "customer" not in site.run("dump")
    give(site, NEW, OLD)
    assert others(site.server, bob) == [] and site.json("domain", "show", NEW)["isolated"]


def test_the_upgrade_lists_what_isolation_ends_and_spares_a_renamed_domain(site):
    [ann], [bob], [cy] = customer(site, "a.example", "ann"), customer(site, "b.example", "bob"), customer(site, OLD, "cy")
    run_all(site, f"""
        mailbox grant {ann} INBOX anyone lr
        mailbox grant {cy} INBOX {bob} lr
        send-as grant {ann} {bob}
        domain set a.example --customer one
        domain rename {OLD} {NEW}
        domain set {NEW} --customer {NEW}
    """)
    site.server.stop()
    damage.change(site.server, "INSERT INTO settings (name, value) VALUES ('upgrade', '4 bound')")
    lines = site.run("schema", "upgrade").splitlines()
    ended = [line for line in lines if "no longer applies across" in line]
    assert len(ended) == 2 and all(ann in line for line in ended), lines
    site.server.start()
    assert others(site.server, bob) == [f"cy@{NEW}"]
    [advice] = [line for line in lines if line.startswith(f"the customer of {NEW} does not isolate it")]
    site.run(*advice.split("`")[1].split()[1:])
    assert others(site.server, bob) == []


def test_the_upgrade_lists_the_forwards_that_the_ban_now_stops(site):
    [ann, amy, al], [bob, bea] = customer(site, "a.example", "ann", "amy", "al"), customer(site, "b.example", "bob", "bea")
    site.put_script(amy, f'redirect "{bob}";')
    run_all(site, f"""
        alias add {ann} {bob} --type forward
        alias add {ann} {bea} --type forward
        alias add {ann} {amy} --type forward
        alias add {ann} {OUTSIDE} --type forward
        alias add {bea} {amy} --type forward
        user leave {al} --forward {bob}
        policy set a.example outside-forwarding deny
        domain set a.example --customer one
        forwarding allow {bea} --domain a.example
    """)
    site.server.stop()
    damage.change(site.server, "INSERT INTO settings (name, value) VALUES ('upgrade', '4 bound')")
    ended = [line.split(" no longer")[0] for line in site.run("schema", "upgrade").splitlines() if "outside-forwarding" in line]
    assert ended == [f"the forward {ann} to {bob}", f"the Sieve redirect {amy} to {bob}"]


def test_a_customer_has_one_user_limit_and_one_total_quota(site):
    [ann], [amy] = customer(site, "a.example", "ann"), customer(site, "a2.example", "amy")

    def send(recipient):
        return site.send(STRANGER, [recipient], sized(30000))[:3]

    site.run("domain", "set", "a.example", "--customer", "one", "--total-bytes", "100K", "--user-limit", "3")
    assert [send(user) for user in (ann, ann, amy, ann)] == ["250"] * 4
    give(site, "one", "a2.example")
    assert send(amy) == "452"
    site.run("domain", "set", "a2.example", "--total-bytes", "160K")
    assert [send(user) for user in (ann, amy, ann)] == ["250", "452", "452"]
    (site.backups / "users").write_text("".join(f"new@{domain}:{{PLAIN}}{PASSWORD}\n" for domain in ("a.example", "a2.example")))
    assert "user limit of 3" in site.refusal("user", "import", site.backups / "users", "--format", "passwd")
    site.run("user", "rename", amy, "amy@a.example")
    shown = site.json("domain", "show", "a2.example")
    assert [shown[key] for key in ("customer", "users", "customer_users", "customer_messages")] == ["one", 0, 3, 5]
    assert shown in site.json("domain", "list", "--totals")
    assert "a2.example has reached its user limit: 3 of 3" in site.run("attention", "a2.example")
    site.run("user", "rename", ann, "ann@a2.example")
    site.run("domain", "set", "a2.example", "--customer", "none", "--force")
    assert [send(user) for user in ("ann@a2.example", "ann@a2.example", "amy@a.example")] == ["250", "452", "250"]


def test_administrators_stay_with_their_customer(site):
    [ann], [amy], [bob] = customer(site, "a.example", "ann"), customer(site, "a2.example", "amy"), customer(site, "b.example", "bob")
    give(site, "one", "a.example")
    give(site, "two", "b.example")
    first, second = (client(site.server, domain, domains=[domain]) for domain in ("a2.example", "b.example"))
    assert "token a2.example" in site.refusal("domain", "set", "a2.example", "--customer", "one")
    assert site.json("domain", "set", "a2.example", "--customer", "one", "--force")["widening"] == ["token a2.example"]
    assert first.get("/users") == [{"username": ann}, {"username": amy}] and site.login(amy) == OK
    for caller in (first, client(site.server, "accounts", "accounts")):
        assert caller.status("PUT", "/domains/a.example/settings", {"customer": "two"}) == 403
        assert caller is not first or caller.status("POST", "/domains/a.example/rename/c.example") == 403
    run_all(site, f"""
        admin add {ann} --role administrator --domain a2.example
        admin add {amy} --role auditor --domain a.example
        admin add {bob} --role auditor --domain b.example
        policy set a.example journal {amy}
        alias add info@a2.example {ann}
    """)

    move = ("domain", "set", "a2.example", "--customer", "two")
    assert "still has links" in site.refusal(*move)
    preview = site.json(*move, "--dry-run")
    assert preview["ended"] == [f"alias info@a2.example to {ann}", f"policy a.example journal {amy}"]
    assert preview["losing"] == [f"administrator {ann}", f"auditor {amy}", "token a2.example"]
    assert preview["gaining"] == [f"auditor {bob}", "token b.example"]
    run_all(site, f"policy unset a.example journal\nalias remove info@a2.example {ann}")
    assert site.json(*move)["revoked"] == [f"administrator {ann}", f"auditor {amy}", "token a2.example"]
    assert (first.status("GET", "/domains"), second.get("/domains")) == (401, ["a2.example", "b.example"])
    assert fields(site, "admin", "user", "domains") == [(bob, "a2.example,b.example")]

    site.run("domain", "remove", "b.example", "--with-users", "--yes")
    site.server.domain_add("b.example")
    assert second.status("GET", "/domains") == 401 and site.json("domain", "show", "b.example")["customer"] is None


def test_a_role_survives_when_its_lone_domain_joins_a_customer(site):
    [ann], _ = customer(site, "a.example", "ann"), customer(site, "b.example", "bob")
    run_all(site, f"""
        domain set b.example --customer two
        admin add {ann} --role auditor --domain a.example
        domain set a.example --customer two --force
    """)
    assert fields(site, "admin", "user", "domains") == [(ann, "a.example,b.example")]


@pytest.mark.parametrize("change", ["domain set a.example --customer two", "domain remove a.example --yes\ndomain add a.example",
                                    "domain remove a.example --yes"])
def test_a_role_or_a_token_that_the_sweep_misses_matches_nothing(site, change):
    [bob] = customer(site, "b.example", "bob")
    run_all(site, f"domain add a.example\ndomain set a.example --customer one\nadmin add {bob} --role auditor --domain a.example")
    only, both = client(site.server, "only", domains=["a.example"]), client(site.server, "both", domains=["a.example", "b.example"])
    change_store(site, "CREATE TABLE tokens AS SELECT * FROM admintoken",
                 "CREATE TABLE roles AS SELECT * FROM annotation WHERE key LIKE 'M/%'")
    site.run("backup", site.backups / "before")
    run_all(site, change)
    change_store(site, "REPLACE INTO admintoken SELECT * FROM tokens", "REPLACE INTO annotation SELECT * FROM roles",
                 "DROP TABLE tokens", "DROP TABLE roles", "COMMIT")
    only.address = both.address = site.server.address("admin", "none")
    assert fields(site, "token", "name", "domains") == [("both", "b.example")] and site.json("admin", "list") == []
    assert (only.status("GET", "/domains"), both.get("/domains")) == (401, ["b.example"])
    site.server.stop()
    site.run("restore", site.backups / "before", "--force", "--keep-revocations")
    site.server.start()
    only.address = both.address = site.server.address("admin", "none")
    assert (only.status("GET", "/domains"), both.get("/domains"), site.json("admin", "list")) == (401, ["b.example"], [])


def test_a_domain_moves_whole_and_back(site):
    domain_rename.check_a_domain_moves_whole(site)
    site.run("domain", "rename", NEW, OLD)
    assert fields(site, "poster", "group", "who") == [(f"team@{OLD}", OLD)]
    assert {target for address, target in fields(site, "alias", "address", "target") if NEW in address} == {
        f"{name}@{OLD}" for name in ("ann", "team", "archive", "info", "")}
    [(hold,), _] = fields(site, "hold", "id")
    assert "legal hold" in site.refusal("domain", "remove", NEW)
    site.run("hold", "remove", NEW, hold)
    site.run("domain", "remove", NEW)
    assert fields(site, "hold", "name") == [(OLD,)]
    assert site.receive(f"ann@{OLD}", "back") == 250 and fields(site, "token", "domains") == [(OLD,)]


def test_rules_keep_their_authors_in_the_new_domain(site):
    [ann] = customer(site, OLD, "ann")
    caller = client(site.server, "own", domains=[OLD])
    run_all(site, f"alias add --type group team@{OLD} {ann}\nsender block spam.example --domain {OLD}")
    assert caller.status("PUT", f"/policy/posters/team@{OLD}/{OLD}") < 300
    assert caller.status("PUT", f"/policy/settings/{OLD}/journal", {"value": f"team@{OLD}"}) < 300
    site.run("domain", "rename", OLD, NEW)
    assert fields(site, "poster", "group", "who", "author") == [(f"team@{NEW}", NEW, "customer")]
    assert fields(site, "policy", "name", "value", "author") == [(name, f"team@{NEW}", "customer") for name in (NEW, OLD)]
    assert caller.status("DELETE", f"/policy/senders/spam.example?domain={NEW}") == 403
    assert caller.status("DELETE", f"/policy/settings/{NEW}/journal") == 200


def change_store(site, *statements):
    site.server.stop()
    with contextlib.closing(sqlite3.connect(site.server.data_dir / "posthouse.db")) as db:
        for statement in statements:
            db.execute(statement)
    site.server.start()


@pytest.mark.long
def test_an_interrupted_rename_keeps_the_rules_and_is_completed_by_repeating_it(site):
    hold = domain_rename.furnish(site)
    for event, condition in [("INSERT ON domains", "1"), ("INSERT ON annotation", "new.key LIKE 'S/%'"), ("DELETE ON user", "1"),
                             ("DELETE ON annotation", "old.key LIKE 'm/%'"), ("DELETE ON rrt", "old.mapping LIKE 'group:friend%'"),
                             ("DELETE ON annotation", "old.key LIKE 'P/%'")]:  # fmt: skip
        change_store(site, "DROP TRIGGER IF EXISTS interrupt",
                     f"CREATE TRIGGER interrupt BEFORE {event} WHEN {condition} BEGIN SELECT abs(-9223372036854775807 - 1); END")
        assert "repeat `domain rename`" in site.refusal("domain", "rename", OLD, NEW), (event, condition)
        assert site.receive(f"team@{OLD}") in (451, 550)
    assert f"posthouse domain rename {OLD} {NEW}" in site.run("attention")
    assert code(site, "domain", "rename", NEW, "x.example") == code(site, "domain", "set", OLD, "--customer", "none") == 75
    change_store(site, "DROP TRIGGER interrupt")
    site.run("task", "await", site.run("task", "submit", "domain", "rename", OLD, NEW).strip())
    assert "domain rename" not in site.run("attention")
    domain_rename.check_moved(site, hold)


def test_a_rename_needs_a_linear_number_of_statements(site):
    def statements():
        return sum(metrics_of(site.server).by("posthouse_statements_total", "statement").values())

    def cost(count):
        users = [f"u{number}@old{count}.example" for number in range(count)]
        file = site.backups / "site.json"
        file.write_text(json.dumps({"domains": [f"old{count}.example"], "users": {user: {} for user in users},
                                    "aliases": {f"{tag}-{user}": [user] for user in users for tag in "abc"}}))
        site.run("apply", file)
        before = statements()
        assert site.json("domain", "rename", f"old{count}.example", f"new{count}.example")["users"] == count
        return statements() - before

    small, large = cost(20), cost(120)
    assert 20 < small and large <= 6.3 * small


def test_the_new_domain_must_be_free(site):
    [ann], [bob] = customer(site, OLD, "ann"), customer(site, "used.example", "bob")
    site.server.domain_add(NEW)
    assert "has users" in site.refusal("domain", "rename", OLD, "used.example")
    assert [code(site, "domain", "rename", *names) for names in ((OLD, OLD), (OLD, "a b"), ("none.example", NEW))] == [65, 65, 67]
    for change, undo, reason in [(f"alias add ann@{NEW} {bob}", f"alias remove ann@{NEW} {bob}", "alias of another address"),
                                 (f"token create new --domain {NEW}", "token revoke new", "other administrators"),
                                 (f"domain set {NEW} --customer two", f"domain set {NEW} --customer none", "another customer")]:
        run_all(site, change)
        assert reason in site.refusal("domain", "rename", OLD, NEW)
        run_all(site, undo)
    run_all(site, f"alias add @{NEW} @{OLD}\npolicy set {NEW} spam tag\nsender block {OLD} --user {bob}\ndkim generate {OLD}")
    run_all(site, f"domain suspend {OLD}")
    status, text = client(site.server, "host").send("POST", f"/domains/{OLD}/rename/{NEW}")
    result = json.loads(text)
    assert (status, result["ending"], result["beginning"]) == (200, [f"sender {OLD} {bob} block"], [f"policy {NEW} spam tag"])
    assert site.json("dkim", "list", NEW) != [] and site.json("domain", "show", NEW)["suspended"]
    assert fields(site, "alias", "address", "target") == [(ann, f"ann@{NEW}")]


def test_a_users_rename_names_the_rules_that_end_and_begin(site):
    [ann], [bob] = customer(site, OLD, "ann"), customer(site, NEW, "bob")
    moved = f"ann@{NEW}"
    site.add(f"zoe@{DOMAIN}")
    run_all(site, f"""
        alias add --type group team@{OLD} {ann}
        poster add team@{OLD} {OLD}
        policy set {OLD} spam tag
        policy set {NEW} spam tag
        policy set {NEW} journal {bob}
        sender block {ann} --user zoe@{DOMAIN}
        admin add {bob} --role auditor --domain {OLD}
    """)
    hold = site.json("hold", "add", NEW, "--reason", "a lawsuit")["id"]
    ending, beginning = [f"poster team@{OLD} {OLD}"], [f"hold {NEW} {hold}", f"policy {NEW} journal {bob}"]
    status, text = client(site.server, "both", domains=[OLD, NEW]).send("PUT", f"/users/{ann}/rename/{moved}?dryRun")
    shown = [line.replace(f"journal bob@{NEW}", "journal (set by the site)") for line in beginning]
    assert status == 200 and json.loads(text).items() >= {"ending": ending, "beginning": shown}.items(), text

    run_all(site, f"""
        policy set {OLD} outside-forwarding deny
        policy set all limit-per-day 100
        policy set {OLD} limit-per-day 500
        sender block spam.example --domain {OLD}
        quota set {OLD} --bytes 1M
    """)
    preview = site.json("user", "rename", ann, moved, "--dry-run")
    assert preview["ending"] == sorted([
        *ending, f"auditor {bob}", f"policy {OLD} limit-per-day 500", f"policy {OLD} outside-forwarding deny",
        f"quota {OLD} bytes 1048576", f"sender {ann} zoe@{DOMAIN} block", f"sender spam.example {OLD} block"])  # fmt: skip
    assert preview["beginning"] == sorted([*beginning, "policy all limit-per-day 100"])
    assert "already exists" in site.refusal("user", "rename", ann, bob, "--dry-run")
    assert site.json("audit", "--operation", "user rename") == [] and site.json("user", "show", ann)["user"] == ann
    printed = site.run("user", "rename", ann, moved)
    assert all(line in printed for line in preview["ending"] + preview["beginning"])
    assert site.run("user", "rename", moved, f"anna@{NEW}") == ""


def test_domains_that_have_left_their_customers_do_not_become_one(site):
    [ann], [bob] = customer(site, "a.example", "ann"), customer(site, "b.example", "bob")
    site.run("domain", "set", "all", "--isolation", "on")
    give(site, "one", "a.example", "b.example")
    give(site, "none", "a.example", "b.example")
    assert "are isolated" in site.refusal("mailbox", "grant", ann, "INBOX", bob, "lr")


def test_a_customer_with_one_domain_keeps_its_token_through_new_names(site):
    customer(site, "a.example", "ann")
    give(site, "one", "a.example")
    owner = client(site.server, "owner", domains=["a.example"])
    site.run("domain", "rename", "a.example", "b.example")
    site.run("domain", "remove", "a.example", "--yes")
    assert site.json("domain", "set", "b.example", "--customer", "two", "--same-owner")["locked"] == []
    assert site.login("ann@b.example") == OK
    assert owner.get("/domains") == ["b.example"] and site.json("domain", "show", "b.example")["customer"] == "two"


@pytest.mark.parametrize("name", ["two", "none"])
def test_the_only_domain_of_a_customer_changes_hands_even_if_the_next_customer_is_new(site, name):
    [ann], [bob] = customer(site, "a.example", "ann"), customer(site, "b.example", "bob")
    give(site, "one", "a.example")
    site.run("admin", "add", bob, "--role", "auditor", "--domain", "a.example")
    former = client(site.server, "former", domains=["a.example"])
    assert site.receive(ann) == 250
    assert site.json("domain", "set", "a.example", "--customer", name, "--force")["losing"] == [f"auditor {bob}", "token former"]
    assert former.status("GET", "/domains") == 401 and site.json("admin", "list") == []
    assert site.json("trace", "--to", ann)["messages"] != []
    assert client(site.server, "next", domains=["a.example"]).get(f"/trace?recipient={ann}")["messages"] == []
