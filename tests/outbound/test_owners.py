# SPDX-License-Identifier: Apache-2.0
"""Every copy that leaves has an owner, to whom limits and suspension apply. One customer's mail does not depend on another's."""

import contextlib
import email
import imaplib
import json
import re

import pytest

from support.mail_path import HOME, OK, PARTNER, forward, group, journal, outside, receive, run, submit
from support.site import PASSWORD, SLOW, STRANGER, Site, letter

ACME, BANK = "acme.test", "bank.test"
AL, AMY, LIST, LOG = (f"{name}@{ACME}" for name in ("al", "amy", "list", "log"))
BEA, BEN, ALL = (f"{name}@{BANK}" for name in ("bea", "ben", "all"))
POSTMASTER = "postmaster@example.org"
VACATION = 'require "vacation"; vacation :subject "away" "text";'


def make_site(stack, **settings):
    made = Site(stack, {"smtp": {"postmaster": POSTMASTER}} | settings)
    run(made, f"domain add {ACME}\ndomain add {BANK}\ndomain set all --isolation on")
    made.add(AL, AMY, BEA, BEN, POSTMASTER)
    return made


@pytest.fixture
def site():
    with contextlib.ExitStack() as stack:
        yield make_site(stack)


def held(site, *filters):
    return sorted((item["owner"], item["hold"], len(item["recipients"])) for item in site.queue("--state", "held", *filters))


def senders(site):
    """Returns and forgets the envelope sender that each outside recipient got, without the hash and the date of SRS."""
    site.flush()
    found = {recipient: re.sub(r"=\w{8}=\w\w=", "=", sender) for sender, recipient, _ in site.relay.messages}
    site.relay.messages.clear()
    return found


def test_replies_forwards_and_groups_count_toward_their_owner(site):
    site.put_script(AL, VACATION)
    forward(site, AMY, HOME)
    forward(site, BEA, PARTNER)
    group(site, LIST, "a@example.net", "b@example.net")
    site.put_script(BEN, f'redirect "{LIST}";')
    run(site, f"policy set {ACME} total-per-day 2\npolicy set {BANK} total-per-day 4")
    for number in range(3):
        assert receive(site, AL, "hello", sender=f"s{number}@example.net") == OK
    assert [subject for _, subject in outside(site)] == ["away"] * 2
    assert site.send(AL, [LIST, AMY, BEA], letter("to both"))[:9] == OK
    assert senders(site) == {PARTNER: f"SRS0={ACME}=al@{BANK}"}

    # Each way to the other customer's group counts once for the bank. Its members count for the group's domain.
    assert submit(site, BEN, [LIST], "submitted") == receive(site, BEN, "redirected") == submit(site, BEN, [HOME], "own") == OK
    assert receive(site, AL, "reported", options=["NOTIFY=SUCCESS"], fields="Precedence: bulk\r\n") == OK
    assert outside(site) == [(HOME, "own"), (STRANGER, "bounce of reported")]
    site.server.restart()
    assert held(site) == held(site, "--user", f"@{ACME}") == [(f"@{ACME}", "limit", 2)] * 3 + [(AL, "limit", 1), (AMY, "limit", 1)]


def test_reports_have_a_total_and_the_notice_of_a_limit_has_none(site):
    forward(site, POSTMASTER, HOME)
    run(site, f"policy set {ACME} total-per-day 1\npolicy set example.org total-per-day 1")
    assert receive(site, POSTMASTER, "first") == OK
    for subject in ("one", "two"):
        assert receive(site, AL, subject, options=["NOTIFY=SUCCESS"]) == OK
    site.flush()
    assert outside(site) == [(HOME, "Mail is held: a sending limit is reached"), (HOME, "first"), (STRANGER, "bounce of one")]
    assert held(site) == [(f"@{ACME}", "limit", 1)]


def test_nothing_automatic_leaves_for_a_suspended_owner(site):
    site.put_script(AL, f'require ["vacation", "enotify"]; vacation "text"; notify "mailto:{HOME}"; redirect "{HOME}";')
    forward(site, AMY, HOME)
    group(site, LIST, HOME)
    site.run("domain", "suspend", ACME)
    for address in (AL, AMY, LIST):
        assert receive(site, address, "hello", options=["NOTIFY=SUCCESS"]) == OK
    assert outside(site) == []
    assert site.inbox(AL) == site.inbox(AMY) == ["hello"]
    assert [(item["owner"], item["hold"], item["hold_reason"]) for item in site.queue()] == [
        (f"@{ACME}", "account", "the domain is suspended")]
    assert f"{HOME} (the domain is suspended)" in site.run("queue", "list")

    site.run("vacation", "set", BEA, stdin=b"Away.")
    forward(site, BEA, SLOW)
    assert receive(site, BEA, "before") == OK
    assert outside(site) == [(STRANGER, "Auto: before")]
    assert site.json("user", "lockdown", BEA)["returned_messages"] == 1
    site.run("vacation", "set", BEA, stdin=b"Away again.")
    site.run("user", "leave", BEN, "--forward", PARTNER)
    assert receive(site, BEA, "after", sender=HOME) == receive(site, BEN, "for the leaver") == OK
    assert outside(site) == [(PARTNER, "for the leaver")]


def test_a_catch_all_gives_no_right_to_send_as_an_alias_of_another_domain(site):
    boss, unknown = "boss@example.org", f"unknown@{ACME}"
    run(site, f"domain set all --isolation off\nalias add {LIST} {AL}\nalias add {boss} postmaster@{ACME}\nalias add @{ACME} {LIST}")
    assert f"{unknown} does not exist" in site.refusal("alias", "add", boss, unknown)
    assert receive(site, boss, "caught") == OK
    assert site.send(unknown, [HOME], letter("own domain", unknown), AL)[:9] == OK
    assert site.send(boss, [HOME], letter("other domain", boss), AL)[:9] == "550 5.7.1"
    assert outside(site) == [(HOME, "own domain")]


def test_a_held_forward_is_not_the_only_copy(site):
    forward(site, BEA, SLOW)
    site.put_script(BEN, f'redirect "{BEA}";')
    run(site, f"policy set {BEA} limit-per-day 3")
    assert submit(site, BEA, [SLOW], "own") == receive(site, BEA, "first") == receive(site, BEN, "second") == OK
    assert receive(site, BEA, "third") == receive(site, BEN, "fourth") == OK
    site.settle("deferred", "held")
    assert held(site) == [(BEA, "limit", 1)] * 2 and site.inbox(BEA) == ["fourth", "third"]

    own = site.queue()[0]["id"]
    result = site.json("user", "lockdown", BEA)
    assert (result["held_messages"], result["returned_messages"]) == (1, 4)
    assert [item["id"] for item in site.queue()] == [own] and site.inbox(BEA) == ["first", "fourth", "second", "third"]


def test_a_journal_follows_a_rename(site):
    site.run("policy", "set", BANK, "journal", AMY)
    site.run("user", "rename", AMY, LOG, "--no-alias")
    site.add(AMY)
    assert receive(site, BEA, "hello") == OK
    assert journal(site.folders(LOG)["INBOX"]) == [("hello", "smtp", BEA)] and site.inbox(AMY) == []


def test_a_rename_to_a_reused_address_keeps_the_share_of_the_queue():
    with contextlib.ExitStack() as stack:
        site = make_site(stack, outbound={"owner_bytes": 4096})
        assert submit(site, AL, [SLOW], "first") == OK
        site.run("user", "remove", AMY)
        site.run("user", "rename", AL, AMY)
        assert submit(site, AMY, [SLOW], "second")[0] == "4"


def test_each_owner_has_its_own_message_and_sender(site):
    members = [f"m{number}@{BANK}" for number in range(18)]
    site.run("user", "import", "-", stdin="".join(f"{one}:{{PLAIN}}{PASSWORD}\n" for one in members).encode())
    group(site, ALL, *members)
    for one in members:
        forward(site, one, one.replace(BANK, "example.net"))
    forward(site, AMY, HOME)
    run(site, "policy set all limit-per-day 1\npolicy set all hold-notice off")
    assert site.send(STRANGER, [AMY, ALL], letter("first"))[:9] == receive(site, ALL, "second") == OK
    found = senders(site)
    assert found.pop(HOME) == f"SRS0=example.net=zed@{ACME}" and list(found.values()) == [f"SRS0=example.net=zed@{BANK}"] * 18
    shared, *own = held(site)
    assert shared == (f"@{BANK}", "limit", 2) and len({owner for owner, _, _ in own}) == 16

    site.put_script(AL, f'require "editheader"; redirect "{HOME}"; addheader "Reply-To" "{AL}"; redirect "{PARTNER}";')
    site.run("policy", "unset", "all", "limit-per-day")
    assert submit(site, BEA, [AL], "edited") == OK
    assert senders(site) == {HOME: BEA, PARTNER: f"SRS0={BANK}=bea@{ACME}"}


def test_a_report_for_an_unproven_sender_obeys_the_posters(site):
    group(site, ALL, BEA, BEN)
    forward(site, AL, SLOW)
    run(site, f"poster add {ALL} {BEA}\nsend-as grant {ALL} {BEA}")
    site.relay.slow_reply = "550 5.1.1 no such user"
    assert receive(site, AL, "forged", sender=ALL) == receive(site, AMY, "forged", sender=ALL, options=["NOTIFY=SUCCESS"]) == OK
    assert submit(site, BEA, [SLOW], "real", ALL) == OK
    site.flush()
    assert site.inbox(BEN) == ["bounce of real"]
    assert held(site) == [(AL, "undeliverable", 1)]


@pytest.mark.parametrize("mode", ["relay", "off"])
@pytest.mark.problem("JOURNAL")
def test_a_broken_journal_defers_nobody(mode):
    with contextlib.ExitStack() as stack:
        site = make_site(stack, outbound={"mode": mode})
        site.server.alias_add(LOG, AMY)
        site.run("policy", "set", ACME, "journal", LOG)
        for command in (("alias", "remove", LOG, AMY), ("user", "remove", AMY)):
            assert f"the journal of {ACME}" in site.refusal(*command)

        def problems():
            items = json.loads(site.server.cli("--json", "attention", check=False).stdout)["items"]
            return [item["domain"] for item in items if item["kind"] == "journal"]

        assert problems() == []
        site.run("user", "remove", AMY, "--force")
        assert site.send(STRANGER, [AL, BEA], letter("hello"))[:9] == OK
        assert site.inbox(AL) == site.inbox(BEA) == ["hello"]
        assert held(site) == [("", "journal", 1)] and problems() == [ACME]
        site.add(LOG)
        assert problems() == [ACME]
        site.run("policy", "set", ACME, "journal", LOG)
        site.run("queue", "release", "--all")
        site.settle()
        assert site.inbox(LOG) == [] and problems() == []
        assert site.inbox(POSTMASTER)[0] == "Mail is held: a journal copy cannot be delivered" and len(site.inbox(POSTMASTER)) == 2


def test_a_journal_covers_every_address_of_its_domain_and_no_other(site):
    site.server.alias_add(LIST, BEA)
    site.server.alias_add(ALL, LIST)
    site.put_script(BEN, f'redirect "{LIST}";')
    forward(site, BEA, HOME, BEA)
    site.run("policy", "set", ACME, "journal", AMY)
    for address in (LIST, ALL, BEN, BEA):
        assert receive(site, address, address) == OK
    assert submit(site, AL, [BEA], "sent") == OK
    assert journal(site.folders(AMY)["INBOX"]) == [
        (ALL, "smtp", LIST), (BEN, "smtp", LIST), (LIST, "smtp", LIST), ("sent", "submission", BEA)]


def test_intake_checks_every_author_and_removes_the_servers_fields(site):
    def reply(authors):
        return site.send(STRANGER, [AL], f"From: {authors}\r\nSubject: one\r\n\r\nText\r\n".encode())[:9]

    def others(count):
        return ",\r\n ".join(f"a{number}@example.net" for number in range(count))

    site.run("sender", "block", "spam.test")
    comment = "(" + "\r\n ".join(["x" * 900] * 10) + ")"
    assert reply(f"{others(8)}, x@spam.test") == reply(f"{comment} x@spam.test") == reply(others(101)) == "550 5.7.1"
    assert reply(others(100)) == OK

    site.put_script(BEN, 'require "editheader"; addheader "X-Journal-Report" "1";')
    imitation = b"From: Mail Delivery System <MAILER-DAEMON@phish.test>\r\nX-Journal-Report: 1\r\nx-sieve-error: a\r\n b\r\n"
    assert site.send(STRANGER, [BEA, BEN], imitation + b"Subject: pay now\r\n\r\nx\r\n")[:9] == OK
    assert site.folders(BEA)["INBOX"][0].replace(b"\r", b"").endswith(b"@phish.test>\nSubject: pay now\n\nx\n")
    answer = site.json("search", "--subject", "pay", "--delete", "--yes")
    assert (answer["deleted"], answer["journal"]) == (2, [])


def test_a_copy_names_the_addresses_by_which_it_came(site):
    sales, orders = f"sales@{ACME}", f"orders@{ACME}"
    script = f'require ["envelope", "copy"]; if envelope "to" "{orders}" {{ redirect :copy "{HOME}"; }}'
    site.server.alias_add(f"@{ACME}", AL)
    group(site, ALL, BEA)
    site.put_script(AL, script)
    assert site.send(STRANGER, [sales, BEA, orders, ALL, sales, BEN.upper()], letter("hello"))[:9] == OK
    site.flush()
    copies = [site.folders(user)["INBOX"][0] for user in (AL, BEA, BEN)] + [text for _, _, text in site.relay.messages]
    assert [email.message_from_bytes(one).get_all("X-Original-To") for one in copies] == [[sales, orders], [BEA, ALL], None, None]
    assert HOME in site.run("sieve", "test", AL, stdin=copies[0])
    assert HOME not in site.run("sieve", "test", AL, "--recipient", sales, stdin=copies[0])
    for user, addresses in [(BEA, [BEA, ALL]), (BEN, [])]:  # a listing comes from the row, and not from the header
        with imaplib.IMAP4(*site.server.address("imap", "none")) as client:
            client.login(user, PASSWORD)
            client.select()
            listed = client.fetch("1", "(BODY.PEEK[HEADER.FIELDS (X-Original-To Subject)])")[1][0][1].decode()
            assert listed == "".join(f"X-Original-To: {one}\r\n" for one in addresses) + "Subject: hello\r\n\r\n"


def test_where_an_isolated_address_leads_stays_private(site):
    site.relay.replies[HOME] = f"550 5.1.1 <{HOME}>: no such user"
    forward(site, BEA, HOME)
    site.put_script(BEN, f'redirect "{HOME}";')
    group(site, ALL, HOME)
    forward(site, AMY, ALL)
    run(site, f"policy set {ACME} journal {AL}")
    assert submit(site, AL, [BEA, BEN], "neighbour") == receive(site, BEA, "stranger") == OK
    assert receive(site, AMY, "forwarded", sender="") == OK
    site.server.cli("sendmail", "-f", AL, BEA, stdin=letter("program", AL))
    site.flush()
    texts = site.folders(AL)["INBOX"] + [text for _, _, text in site.relay.messages]
    assert [text for text in texts if HOME.encode() in text] == []
    assert {one for text in texts for one in re.findall(r"Final-Recipient: rfc822; (\S+)", text.decode())} == {
        BEA, "undisclosed@forward.invalid"}
    assert all(b"Status: 5.1.1" in text for text in texts if b"Final-Recipient" in text)

    site.run("sieve", "deactivate", BEN)
    assert submit(site, BEN, [BEA], "colleague") == OK
    site.flush()
    assert f"<{HOME}>: no such user".encode() in site.folders(BEN)["INBOX"][0]


def test_the_history_of_a_sender_lacks_the_members_of_an_isolated_group():
    with contextlib.ExitStack() as stack:
        site = make_site(stack, outbound={"relay_networks": ["127.0.0.2/32"]})
        group(site, ALL, HOME)
        assert site.send(AL, [ALL, PARTNER], letter("scan", AL), source="127.0.0.2")[:9] == OK
        site.flush()
        site.server.restart()  # writes the history
        assert [one["recipient"] for one in site.json("history", AL) if one["event"] == "sent"] == [PARTNER]


@pytest.mark.parametrize("command", [f"user suspend {AMY}", f"policy set {AMY} outside-forwarding deny"])
def test_a_full_user_whose_forward_is_withheld_defers_nobody_else(site, command):
    assert receive(site, AMY, "first") == OK
    forward(site, AMY, HOME)
    site.server.alias_add(LIST, AMY)
    site.run("quota", "set", AMY, "--messages", "1")
    assert receive(site, AMY, "forwarded") == OK
    run(site, command)
    with site.smtp() as client:
        refused = client.sendmail(STRANGER, [AMY, LIST, BEA], letter("both"))
    assert {address: code for address, (code, _) in refused.items()} == {AMY: 452, LIST: 452}
    assert (site.inbox(AMY), site.inbox(BEA)) == (["first"], ["both"])


def test_each_owner_has_a_share_of_the_queue():
    with contextlib.ExitStack() as stack:
        site = make_site(stack, outbound={"owner_bytes": 2 * 4096})
        forward(site, AL, HOME)
        group(site, LIST, SLOW)
        run(site, f"policy set {AL} limit-per-day 1")
        assert [submit(site, AL, [SLOW], "mine") for _ in range(3)] == [OK, OK, "451 4.3.1"]
        assert [receive(site, LIST, "news") for _ in range(3)] == [OK, OK, "451 4.3.1"]
        site.server.restart()
        assert submit(site, AL, [HOME], "mine") == receive(site, LIST, "news") == "451 4.3.1"
        assert receive(site, AL, "kept") == submit(site, AL, [AMY], "local") == submit(site, AMY, [PARTNER], "another user's") == OK
        assert (site.inbox(AL), outside(site)) == (["kept"], [(PARTNER, "another user's")])
        run(site, f"policy unset {AL} limit-per-day\nqueue delete --state held --yes")
        assert submit(site, AL, [HOME], "again") == OK
