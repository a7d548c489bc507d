# SPDX-License-Identifier: Apache-2.0
"""The same mappings send mail to the same recipients through James and through Posthouse."""

import contextlib
import json
import re
import smtplib
import time
import urllib.parse
import uuid

import pytest
from james_doctor import james_findings
from shared_keyspace import PASSWORD, beside

from support.james import connect_imap
from support.process import until
from support.smtp_sink import Sink

CACHE_SECONDS = 30
USERS = ("ann", "bob", "cat")


@pytest.fixture(scope="module")
def sink():
    with contextlib.closing(Sink()) as started:
        yield started


@pytest.fixture(scope="module")
def sender(james, sink):
    with beside(james, outbound={"mode": "relay", "relay_host": sink.address, "relay_tls": "none"}) as server:
        yield server


class Site:
    """New domains: {d} has USERS, and {e} and {f} have none."""

    def __init__(self, james, session):
        self.james = james
        self.session = session
        self.names = {key: f"{key}{uuid.uuid4().hex[:10]}.example" for key in "def"}
        self.users = []
        self.with_inbox = set()
        for domain in self.names.values():
            james.domain_add(domain)
        for user in USERS:
            self.users.append(user)
            james.user_add(self(user + "@{d}"), PASSWORD)

    def __call__(self, text):
        return re.sub(r"\{([def])\}", lambda found: self.names[found[1]], text)

    def map(self, kind, source, target):
        source, target = self(source), self(target)
        if kind == "stored":  # what webadmin cannot create: James's command line, or concurrent changes, can
            self.session.execute(f"INSERT INTO {self.james.keyspace}.rrt (user, domain, mapping) VALUES (%s, %s, %s)",
                                 (*source.split("@"), target))  # fmt: skip
        elif kind == "domain":
            self.james.admin("PUT", f"/domainMappings/{source}", target.encode())
        else:
            pattern = urllib.parse.quote(urllib.parse.quote(target, safe=""), safe="")  # James decodes it twice
            self.james.admin(*{
                "address": ("POST", f"/mappings/address/{source}/targets/{target}"),
                "alias": ("PUT", f"/address/aliases/{target}/sources/{source}"),
                "domain alias": ("PUT", f"/domains/{target}/aliases/{source}"),
                "forward": ("PUT", f"/address/forwards/{source}/targets/{target}"),
                "group": ("PUT", f"/address/groups/{source}/{target}"),
                "regex": ("POST", f"/mappings/regex/{source}/targets/{pattern}"),
            }[kind])  # fmt: skip

    def remove(self):
        """Leaves no mapping for `doctor` to report in other tests."""
        table = f"{self.james.keyspace}.rrt"
        for row in self.session.execute(f"SELECT user, domain FROM {table}"):
            if row.domain in self.names.values():
                self.session.execute(f"DELETE FROM {table} WHERE user = %s AND domain = %s", (row.user, row.domain))

    def send(self, server, address):
        """Sends a message whose subject and sender are a new tag. Returns the tag and the reply to RCPT."""
        tag = uuid.uuid4().hex
        protocol, kind = ("smtp", smtplib.SMTP) if server is self.james else ("lmtp", smtplib.LMTP)
        with kind(*server.address(protocol, "none"), local_hostname="client.example.net", timeout=120) as client:
            client.ehlo()
            client.mail(f"{tag}@example.net")
            reply = client.rcpt(self(address))
            if reply[0] == 250:
                assert client.data(f"Subject: {tag}\r\n\r\ntext\r\n")[0] == 250
        return tag, reply

    def in_repository(self, name, tag):
        """The recipients of the message in one of James's mail repositories."""
        status, keys = self.james.request("GET", f"/mailRepositories/{name}%2F/mails")
        mails = [self.james.admin("GET", f"/mailRepositories/{name}%2F/mails/{key}") for key in (keys if status == 200 else [])]
        return [address for mail in mails if tag in (mail["sender"] or "") for address in mail["recipients"]]

    @contextlib.contextmanager
    def logged_in(self, user):
        with connect_imap(self.james) as client:
            client.login(self(user + "@{d}"), PASSWORD)
            yield client

    def create_inboxes(self):
        """James creates INBOX at the first login or delivery. Without this, a polling login races with a delivery to create it."""
        for user in set(self.users) - self.with_inbox:
            with self.logged_in(user):
                self.with_inbox.add(user)

    def in_mailboxes(self, tag):
        """The users who have the message, once for each copy. James reads what either server has stored."""
        found = []
        for user in self.users:
            with self.logged_in(user) as client:
                status, [count] = client.select("INBOX", readonly=True)
                assert status == "OK"
                if count == b"0":
                    continue
                items = client.uid("FETCH", "1:*", "(BODY.PEEK[HEADER.FIELDS (SUBJECT)])")[1]
                found += [user for item in items if isinstance(item, tuple) and tag.encode() in item[1]]
        return found

    def assert_both_deliver(self, posthouse, sink, address, expected):
        """`expected` lists users and outside addresses. If it is empty, the mail must fail."""
        users = sorted(name for name in expected if "@" not in name)
        outside = sorted(name for name in expected if "@" in name)
        self.create_inboxes()
        on_james, reply = self.send(self.james, address)
        assert reply[0] == 250
        # James delivers after its reply. Wait for that, so that the two servers do not compete for the same UID counters.
        until(lambda: self.in_mailboxes(on_james) == users, 120)
        tag, reply = self.send(posthouse, address)
        assert reply[0] == (250 if expected else 550), (address, reply)
        if not expected:  # the tests' James keeps mail for unknown local addresses in "outside" too
            until(lambda: self.in_repository("error", on_james) or self.in_repository("outside", on_james), 120)
        if outside:
            until(lambda: sorted(set(self.in_repository("outside", on_james))) == outside, 120)
            until(lambda: sorted(to for mail in sink.messages() if tag.encode() in mail.data for to in mail.recipients) == outside, 120)
        until(lambda: self.in_mailboxes(on_james) == users, 120)
        assert self.in_mailboxes(tag) == users, address


@pytest.fixture
def site(james, session):
    made = Site(james, session)
    yield made
    made.remove()


# name: (mappings, {address: recipients})
TABLES = {
    "forwards": (
        [("forward", "ann@{d}", "ann@far.example"), ("forward", "bob@{d}", "bob@far.example"), ("forward", "bob@{d}", "bob@{d}"),
         ("group", "team@{d}", "bob@{d}"), ("group", "team@{d}", "Cat@{d}"), ("group", "team@{d}", "guest@far.example"),
         ("alias", "info@{d}", "team@{d}"), ("address", "old@{d}", "cat@{d}")],
        {"ann@{d}": ["ann@far.example"], "Info@{d}": ["bob", "cat", "bob@far.example", "guest@far.example"], "old@{d}": ["cat"]},
    ),
    "regex": (
        [("regex", "*@{e}", r"(\p{Alpha}+)-[\w-.]+@.*:${1}@{d}"), ("regex", "*@{e}", r"out\.(.*)@(.*):${1}@far.example"),
         ("regex", "*@{e}", "(?:ann)@.*:ann@{d}"), ("regex", "cat@{d}", "c.*:bob"), ("regex", "ann@{d}", "nn@.*:bob@{d}")],
        {"Ann-1.2@{e}": ["ann"], "cat-x@{e}": ["bob"], "out.x@{e}": ["x@far.example"], "ann@{e}": []},
    ),
    "domains": (
        [("domain", "{e}", "{d}"), ("domain alias", "{f}", "{e}"), ("address", "cat@{e}", "bob@{d}")],
        {"ann@{f}": ["ann"], "cat@{f}": ["bob"], "nobody@{e}": []},
    ),
    "a wildcard takes the mail of users": (
        [("forward", "cat@{d}", "cat@{d}"), ("address", "*@{d}", "bob@{d}")],
        {"nobody@{d}": ["bob"], "ann@{d}": ["bob"], "cat@{d}": ["cat"]},
    ),
    "errors and loops": (
        [("group", "team@{d}", "ann@{d}"), ("group", "team@{d}", "bob@{d}"), ("stored", "ann@{d}", "error:has left"),
         ("stored", "one@{d}", "two@{d}"), ("stored", "two@{d}", "one@{d}"), ("stored", "two@{d}", "bob@{d}"),
         ("regex", "*@{e}", "(.*):x${1}"), ("stored", "cat@{d}", "cat@{d}"), ("stored", "cat@{d}", "forward:bob@{d}")],
        {"ann@{d}": [], "team@{d}": [], "one@{d}": [], "grows@{e}": [], "cat@{d}": ["cat"]},
    ),
}  # fmt: skip


@pytest.mark.parametrize("name", [name if name in ("forwards", "regex") else pytest.param(name, marks=pytest.mark.long) for name in TABLES])
def test_mappings_of_james_have_the_same_result_on_both(site, sender, sink, name):
    mappings, results = TABLES[name]
    for mapping in mappings:
        site.map(*mapping)
    for address, expected in results.items():
        site.assert_both_deliver(sender, sink, address, expected)


def test_mappings_of_posthouse_have_the_same_result_on_both(site, james, sender, sink):
    for source, target, kind in [("info@{d}", "ann@{d}", "alias"), ("team@{d}", "info@{d}", "group"), ("team@{d}", "bob@{d}", "group"),
                                 ("bob@{d}", "bob@far.example", "forward"), ("bob@{d}", "bob@{d}", "forward"),
                                 ("@{e}", "@{d}", "alias"), ("@{d}", "cat@{d}", "alias")]:  # fmt: skip
        sender.alias_add(site(source), site(target), kind)
    sender.user_add(site("dan@{d}"), PASSWORD)
    james.admin("PUT", site("/users/dan@{d}?force"), {"password": PASSWORD})  # James's own hash is quicker to verify
    site.users.append("dan")
    assert james.admin("GET", site("/address/aliases/ann@{d}")) == [{"source": site("info@{d}")}]
    assert james.admin("GET", site("/domains/{d}/aliases")) == [{"source": site("{e}")}]
    for address, expected in {"team@{e}": ["ann", "bob", "bob@far.example"], "nobody@{d}": ["cat"], "dan@{d}": ["dan"]}.items():
        site.assert_both_deliver(sender, sink, address, expected)
    for address in "ann+tag@{d}", "info+tag@{e}":
        assert site.in_mailboxes(site.send(sender, address)[0]) == ["ann"]

    for source, target, kind in ("ann@{d}", "team@{d}", "forward"), ("@{d}", "@{e}", "alias"):
        refused = sender.cli("alias", "add", site(source), site(target), "--type", kind, check=False)
        assert refused.returncode != 0 and b"loop" in refused.stderr
    sender.cli("alias", "remove", site("@{d}"), site("cat@{d}"))
    assert [source for source in james.admin("GET", "/mappings") if source in (site("ann@{d}"), site("dan@{d}"))] == []


def test_with_sending_off_a_forward_defers_mail_and_says_why(site, posthouse):
    site.map("forward", "ann@{d}", "Ann@far.example")
    site.map("forward", "ann@{d}", "ann@{d}")
    _, (code, text) = site.send(posthouse, "ann@{d}")
    assert code == 451 and text.startswith(b"4.3.5") and b"sending is off" in text
    posthouse.cli("alias", "remove", site("ann@{d}"), "ann@far.example", "--type", "forward")
    assert site.in_mailboxes(site.send(posthouse, "ann@{d}")[0]) == ["ann"]


def test_a_leavers_forward_gets_no_mail_of_a_group(site, posthouse):
    ann, bob, cat, team = (site(name + "@{d}") for name in ("ann", "bob", "cat", "team"))
    posthouse.alias_add(team, ann, "group")
    assert b"another member" in posthouse.cli("user", "leave", ann, "--forward", cat, check=False).stderr
    posthouse.alias_add(team, bob, "group")
    posthouse.cli("user", "leave", ann, "--forward", cat)
    assert ann.encode() not in posthouse.cli("alias", "list", team).stdout  # or James would forward it
    posthouse.alias_add(team, ann, "group")
    assert site.in_mailboxes(site.send(posthouse, "team@{d}")[0]) == ["bob"]
    assert site.in_mailboxes(site.send(posthouse, "ann@{d}")[0]) == ["cat"]


def test_a_regex_that_cannot_be_evaluated_defers_mail(site, posthouse):
    site.map("regex", "ann@{d}", "[a-z&&[^x]]+@.*:bob@{d}")
    site.map("regex", "*@{e}", r"(a|aa)+(a|aa)+\d@.*:bob@{d}")
    assert [site.send(posthouse, address)[1][0] for address in ("ann@{d}", "a" * 60 + "@{e}", "aa1@{e}")] == [451, 451, 250]


def test_a_warm_delivery_reads_no_mappings(site, posthouse):
    def reads():
        return json.loads(posthouse.cli("--json", "status").stdout)["statements"]["MAPPING_GET"]["count"]

    for number in range(5):  # more than the 4 KiB that the cache holds for one address
        site.map("stored", "*@{d}", f"regex:{'x' * 1000}{number}:bob@{{d}}")
    started = time.monotonic()
    assert site.send(posthouse, "ann@{d}")[1][0] == 250
    before = reads()
    assert [site.send(posthouse, "ann@{d}")[1][0] for _ in range(5)] == [250] * 5
    assert reads() - before <= 2 * ((time.monotonic() - started) // CACHE_SECONDS)


def test_doctor_names_the_mappings_that_differ(site, posthouse):
    site.map("forward", "ann@{d}", "ann@far.example")
    site.map("regex", "odd@{d}", r"\p{javaLowerCase}+@.*:bob@{d}")
    site.map("stored", "*@{d}", "alias:cat@{d}")
    found = [finding["what"] for finding in james_findings(posthouse)]
    for words, example in ("outbound.mode is off", "ann@{d}"), ("cannot evaluate", "odd@{d}"), ("catch-all alias", "bob@{d}"):
        [what] = [what for what in found if words in what]
        assert site(example) in what or "..." in what
