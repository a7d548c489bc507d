# SPDX-License-Identifier: Apache-2.0
"""Crosses every origin of mail with every rule. The expected results are the table in docs/reference/origins.md."""

import contextlib
import email
import itertools
import re

import pytest
from scripted_milter import Milter, packet

from support import logins
from support.posthouse import ROOT
from support.process import until
from support.site import DOMAIN, Site, letter, subject_of

AUTHOR, BOSS, ARCHIVE, TRIGGER = (f"{name}@{DOMAIN}" for name in ("author", "boss", "archive", "trigger"))
OTHER_SERVER, RELAY_CLIENT = "198.51.100.7", "127.0.0.2"
MILTERS = ["smtp", "lmtp", "submission", "sendmail"]
FILLER = letter("filler", "filler@example.net", "Auto-Submitted: auto-generated\r\n")
RECIPIENTS = [f"{name}@{DOMAIN}" for name in ("plain", "blocking", "group", "filtering", "full", "journaled", "away", "last", "alias")]
PLAIN, BLOCKING, GROUP, FILTERING, FULL, JOURNALED, AWAY, LAST, ALIAS = RECIPIENTS
MEMBER, OUTSIDE, FORWARDED = f"member@{DOMAIN}", "outside@example.net", "forwarded@example.net"


def read_table():
    text = (ROOT / "docs/reference/origins.md").read_text()
    lines = re.search(r"^\| origin .*?\n\n", text, re.M | re.S)[0].strip().splitlines()
    head, _, *rows = ([cell.strip(" `") for cell in line.split("|")[1:-1]] for line in lines)
    return {row[0]: {"milters": row[2]} | {rule: cell == "yes" for rule, cell in zip(head[3:], row[3:], strict=True)} for row in rows}


TABLE = read_table()
REPORTED = [*RECIPIENTS, OUTSIDE]  # each gets the DMARC reports of a domain of its own
ZONE = "".join(f'_dmarc.d{number}.test. TXT "v=DMARC1; p=none; rua=mailto:{address}"\n'
               f'd{number}.test._report._dmarc.{address.split("@")[1]}. TXT "v=DMARC1"\n' for number, address in enumerate(REPORTED))


class Origin:
    """Causes one message of an origin. Where a client writes it, `sender` and `author` are its envelope sender and From."""

    def __init__(self, site, name):
        self.site, self.name = site, name
        self.numbers = itertools.count()
        self.digests = []
        self.is_written = not TABLE[name]["automatic"]

    def send(self, recipient, sender=AUTHOR, author=AUTHOR):
        if self.is_written:
            return getattr(self, f"by_{self.name}")(recipient, sender, letter("probe", author, f"To: {recipient}\r\nBcc: {BOSS}\r\n"))
        return getattr(self, f"by_{self.name}")(recipient)

    def by_smtp(self, recipient, sender, text):
        self.site.send(sender, [recipient], text)

    def by_lmtp(self, recipient, sender, text):
        self.site.send(sender, [recipient], text, protocol="lmtp")

    def by_network(self, recipient, sender, text):
        self.site.send(sender, [recipient], text, source=RELAY_CLIENT)

    def by_submission(self, recipient, sender, text):
        self.site.send(sender, [recipient], text, AUTHOR)

    def by_jmap(self, recipient, sender, text):
        self.site.send_by_jmap(AUTHOR, sender, [recipient], text)

    def by_deliver(self, recipient, sender, text):
        self.site.server.cli("deliver", "-f", sender, recipient, stdin=text, check=False)

    def by_sendmail(self, recipient, sender, text):
        self.site.server.cli("sendmail", "-f", sender, recipient, stdin=text, check=False)

    def trigger(self, sender, recipient=AUTHOR, **options):
        assert self.site.send(sender, [recipient], letter("trigger", sender, f"To: {recipient}\r\n"), **options).startswith("250")

    def by_notify(self, recipient):
        self.site.put_script(AUTHOR, f'require "enotify"; notify :message "probe" "mailto:{recipient}";')
        self.trigger("trigger@example.net")

    def by_vacation(self, recipient):
        self.site.put_script(AUTHOR, f'require "vacation"; vacation :handle "{next(self.numbers)}" :subject "probe" "text";')
        self.trigger(recipient)

    def by_report(self, recipient):
        self.trigger(recipient, options=["NOTIFY=SUCCESS"])

    def by_dmarc(self, recipient):
        self.trigger(f"trigger@d{REPORTED.index(recipient)}.test", source=OTHER_SERVER)

    def by_quota(self, recipient):
        if self.site.server.cli("user", "show", recipient, check=False).returncode == 0 and recipient != FULL:
            fill(self.site, recipient)

    def by_journal(self, recipient):
        self.site.run("policy", "set", TRIGGER, "journal", recipient)
        self.trigger("trigger@example.net", TRIGGER)

    def by_problem(self, recipient):
        """An address gets each problem only once, so a repeated one is replaced. `wait` sends them all."""
        self.digests.append(f"other{next(self.numbers)}@example.net" if recipient in self.digests else recipient)

    def send_digests(self):
        """The DNS records of the domain are a problem. The limit keeps each address from getting a second digest."""
        server, before = self.site.server, self.site.server.config.get("problems", {}).get("mail_to", [])
        server.config["problems"] = {"check_seconds": 1, "mail_per_day": 1, "mail_to": list(self.digests)}
        server.write_config()
        server.restart()
        until(lambda: len(server.events("problems-mailed")) == len(self.digests) - len(before))

    def is_its(self, text):
        """Tells its messages from fillers, and from the quota warnings that those cause."""
        is_warning = email.message_from_bytes(text)["From"].endswith("<postmaster@mx.example.org>")
        return is_warning if self.name == "quota" else not is_warning and subject_of(text) != "filler"

    def received(self, user):
        return {folder: found for folder, texts in self.site.folders(user).items() if (found := list(filter(self.is_its, texts)))}

    def sent(self, address):
        return [text for _, recipient, text in self.site.relay.messages if recipient == address]

    def wait(self):
        """DMARC reports are made by a timer, in no order within one period."""
        if self.digests:
            self.send_digests()
        for _ in range(2 if self.name == "dmarc" else 0):
            count = len(self.site.inbox(LAST))
            self.send(LAST)
            until(lambda count=count: len(self.site.inbox(LAST)) > count)
        self.site.flush()
        self.site.flush()  # for what the first one's predecessors have caused


def fill(site, user):
    site.run("quota", "set", user, "--messages", "1")
    site.send("", [user], FILLER, protocol="lmtp")
    site.flush()


@pytest.fixture
def site(dns):
    dns.publish(ZONE)
    with contextlib.ExitStack() as stack:
        milters = {name: stack.enter_context(contextlib.closing(Milter({"E": packet("h", "X-Milter", name) + packet("a")})))
                   for name in MILTERS}
        made = Site(stack, {
            "listeners": logins.listeners("smtp", "lmtp"), "dns": dns.settings, "outbound": {"relay_networks": [f"{RELAY_CLIENT}/32"]},
            "milters": [{"address": milter.address, "protocols": [name]} for name, milter in milters.items()],
            "smtp": {"check_from_header": False}, "sender_auth": {"dmarc": True, "trusted_networks": ["127.0.0.0/8"]},
            "dmarc_reports": {"sender": f"reports@{DOMAIN}", "interval_seconds": 1}, "quota": {"warnings": [95]}})
        made.add(AUTHOR, BOSS, ARCHIVE, TRIGGER, MEMBER, PLAIN, BLOCKING, FILTERING, FULL, JOURNALED, AWAY, LAST)
        made.put_script(FILTERING, 'require ["fileinto", "mailbox"]; if not header :is "subject" "filler" { fileinto :create "Filed"; }')
        made.put_script(AWAY, 'require "vacation"; vacation "text";')
        for command in f"""dkim generate {DOMAIN} --algorithm ed25519
                alias add {ALIAS} {FORWARDED}
                alias add {GROUP} {MEMBER} --type group
                poster add {GROUP} {BOSS}
                sender block {DOMAIN} --user {BLOCKING}
                policy set {JOURNALED} journal {ARCHIVE}
                policy set {AWAY} journal {BOSS}""".splitlines():
            made.run(*command.split())
        fill(made, FULL)
        yield made


@pytest.mark.asan
@pytest.mark.parametrize("name", TABLE)
def test_an_origin_is_treated_as_the_manual_says(site, name):
    origin = Origin(site, name)
    for recipient in (PLAIN, OUTSIDE, ALIAS, BLOCKING, GROUP, FILTERING, FULL, JOURNALED, AWAY):
        origin.send(recipient)
    origin.wait()
    [text] = origin.received(PLAIN)["INBOX"]
    plain, relays = email.message_from_bytes(text), bool(origin.sent(OUTSIDE))
    has_warning_only = name == "quota"  # it goes to a user, so no alias or group can get it

    def journal_origins(user):
        return {re.search(rb"^Origin: (\w+)", copy, re.M)[1].decode() for copy in site.folders(user)["INBOX"]}

    found = {
        "milters": ",".join(plain.get_all("X-Milter", [])),
        "relay": relays,
        "sign": any(email.message_from_bytes(one)["DKIM-Signature"] for one in origin.sent(OUTSIDE if relays else FORWARDED)),
        "complete": bool(plain["Date"] and plain["Message-ID"]),
        "lists": not origin.received(BLOCKING),
        "posters": not origin.received(MEMBER) and not has_warning_only,
        "sieve": list(origin.received(FILTERING)) == ["Filed"],
        "quota": not origin.received(FULL),
        "journal": name in journal_origins(ARCHIVE),
        "automatic": not any(subject_of(one).startswith("Auto:") for one in site.folders(BOSS)["INBOX"]),
    }
    assert len(origin.sent(FORWARDED)) == (0 if has_warning_only else 1)
    assert (plain["Bcc"] is None) == (relays or not origin.is_written)

    for rule, forged in [("sender", {"sender": BOSS}), ("from", {"author": BOSS})]:
        count = len(site.inbox(LAST))
        if origin.is_written:
            origin.send(LAST, **forged)
        found[rule] = origin.is_written and len(site.inbox(LAST)) == count

    site.run("policy", "set", "all", "limit-per-hour", "1")
    for _ in range(2):
        origin.send(OUTSIDE if relays else ALIAS)
    origin.wait()
    found["limits"] = any(item["hold"] == "limit" for item in site.queue())
    assert found == TABLE[name]
