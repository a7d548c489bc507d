# SPDX-License-Identifier: Apache-2.0
"""Checks of what the delivery pipeline does to mail, on both engines. Each takes a Site with SETTINGS."""

import email
import re

from support import logins
from support.process import until
from support.self_service import Page
from support.site import DOMAIN, PASSWORD, SLOW, STRANGER, letter

ANN, BOB, CY, BOSS, ARCHIVE, STAFF, SALES, POSTMASTER = (
    f"{name}@{DOMAIN}" for name in ("ann", "bob", "cy", "boss", "archive", "staff", "sales", "postmaster"))
HOME, PARTNER = "home@example.net", "partner@example.com"
SPAM = "X-Spam-Flag: YES\r\n"
SETTINGS = {"listeners": logins.listeners("smtp", "lmtp"), "spam": {"header": "X-Spam-Flag: YES"}, "smtp": {"check_from_header": True}}


def run(site, commands):
    for line in commands.splitlines():
        site.run(*line.split())


def receive(site, recipient, subject, fields="", sender=STRANGER, **options):
    return site.send(sender, [recipient], letter(subject, sender, f"To: <{recipient}>\r\n{fields}"), **options)[:9]


def submit(site, user, recipients, subject, sender=None, fields=""):
    return site.send(sender or user, recipients, letter(subject, sender or user, fields), user)[:9]


def outside(site):
    """Returns and forgets what has left the site."""
    site.flush()
    found = sorted(site.relay.received)
    site.relay.messages.clear()
    return found


def forward(site, user, *targets):
    for target in targets:
        site.server.alias_add(user, target, "forward")


def group(site, address, *members):
    for member in members:
        site.server.alias_add(address, member, "group")


OK = "250 2.0.0"

# ---- Expansion remembers whose address it was ----


def check_a_user_who_forwards_still_sends_a_vacation_reply(site):
    site.add(ANN, BOB, CY)
    forward(site, ANN, BOB, ANN)
    forward(site, CY, BOB)
    for user in (ANN, CY):
        site.run("vacation", "set", user, "--subject", f"{user} is away", stdin=b"Back soon.")
        assert receive(site, user, "hello") == OK
    assert outside(site) == [(STRANGER, f"{ANN} is away"), (STRANGER, f"{CY} is away")]

    site.run("vacation", "set", BOB, "--subject", "Bob is away", stdin=b"Back soon.")
    assert submit(site, ANN, [BOB], "question", fields=f"To: <{BOB}>\r\n") == OK
    site.flush()
    assert site.inbox(ANN) == ["Bob is away", "hello"]


def check_a_forward_does_not_move_the_right_to_send(site):
    site.add(ANN, BOB)
    site.server.alias_add(SALES, ANN)
    for target in (BOB, ANN):
        forward(site, ANN, target)
        assert submit(site, ANN, [HOME], "offer", SALES) == OK
        assert submit(site, BOB, [HOME], "offer", SALES) == submit(site, BOB, [HOME], "offer", ANN) == "550 5.7.1"


def check_users_who_forward_to_each_other_keep_their_mail(site):
    site.add(ANN, BOB, CY)
    forward(site, ANN, BOB)
    forward(site, BOB, ANN)
    group(site, STAFF, ANN, BOB, CY)
    assert receive(site, ANN, "for Ann") == receive(site, STAFF, "for all") == OK
    assert [site.inbox(user) for user in (ANN, BOB, CY)] == [["for Ann", "for all"], ["for all"], ["for all"]]
    site.run("user", "leave", CY, "--forward", BOB)
    assert receive(site, CY, "for the leaver") == OK
    assert site.inbox(BOB) == ["for all", "for the leaver"]


def check_a_full_mailbox_does_not_block_the_outside_members_of_a_group(site):
    site.add(ANN)
    group(site, STAFF, ANN, HOME)
    site.run("quota", "set", ANN, "--bytes", "10")
    assert receive(site, ANN, "direct")[0] == "4"
    assert receive(site, STAFF, "news") == OK
    assert (HOME, "news") in outside(site)


def check_a_message_that_one_recipient_once_had_reaches_both(site):
    site.add(ANN, BOB)
    assert site.send(STRANGER, [ANN, BOB], letter("again", fields=f"Delivered-To: {BOB}\r\n"))[:9] == OK
    assert site.inbox(ANN) == site.inbox(BOB) == ["again"]


def check_the_postmaster_of_the_host_name_gets_mail(site):
    site.add(ANN, POSTMASTER)
    assert receive(site, "postmaster@mx.example.org", "from outside") == submit(site, ANN, ["Postmaster@mx.example.org"], "reply") == OK
    assert site.inbox(POSTMASTER) == ["from outside", "reply"]


# ---- The rules belong to the message ----


def check_a_delay_changes_nothing(site):
    site.add(ANN, BOB, CY)
    group(site, STAFF, BOB, *(f"member{number}@example.net" for number in range(5)))
    run(site, "policy set all limit-per-hour 2\npolicy set all hold-notice off")
    for user, parameters in [(ANN, {}), (CY, {"HOLDFOR": "1"})]:
        assert "id" in site.send_by_jmap(user, user, [BOB, STAFF], letter(user, user), **parameters)
    assert outside(site) == []
    assert site.inbox(BOB) == [ANN, CY]
    assert [(item["state"], item["hold"]) for item in site.queue()] == [("held", "limit")] * 2
    site.run("queue", "release", "--all")
    assert len(outside(site)) == 10
    assert site.inbox(BOB) == [ANN, CY]


def check_no_copy_has_the_bcc_field(site):
    site.add(ANN, BOB)
    site.put_script(BOB, f'require "copy"; redirect :copy "{HOME}";')
    assert submit(site, ANN, [BOB, PARTNER], "plans", fields=f"Bcc: {PARTNER},\r\n secret@example.net\r\nResent-Bcc: {CY}\r\n") == OK
    site.flush()
    copies = [*site.folders(BOB)["INBOX"], *(text for _, _, text in site.relay.messages)]
    assert [b"bcc:" in copy.lower() or b"secret" in copy for copy in copies] == [False] * 3


def check_a_byte_order_mark_hides_no_field(site):
    site.add(ANN, BOB, BOSS)

    def reply(*fields):
        return site.send(ANN, [BOB, PARTNER], "".join(f"{field}\r\n" for field in fields).encode() + b"\r\nText\r\n", ANN)[:9]

    assert reply(f"\ufeffFrom: {BOSS}") == reply("Bcc: x", f"\ufeff\ufeffFrom: {BOSS}") == "550 5.7.1"
    assert reply("\ufeffBcc: secret@example.net", f"From: {ANN}", "\ufeffSubject: marked") == OK
    site.flush()
    copies = [*site.folders(BOB)["INBOX"], *(text for _, _, text in site.relay.messages)]
    assert [b"secret" not in copy and copy.endswith(b"\r\nSubject: marked\r\n\r\nText\r\n") for copy in copies] == [True] * 2


def check_a_script_cannot_send_as_somebody_else(site):
    site.add(ANN, BOB, BOSS)
    site.put_script(ANN, f"""require ["editheader", "enotify", "vacation"];
        vacation :from "\\"{BOSS}\\" <{ANN}>" :subject "away" "text";
        notify :from "\\"{BOSS}\\" <{ANN}>" :message "ping" "mailto:{PARTNER}";
        deleteheader "From"; addheader "From" "{BOSS}"; redirect "{BOB}"; redirect "{HOME}";""")
    assert receive(site, ANN, "order") == OK
    site.flush()
    assert site.inbox(BOB) == []
    assert site.inbox(ANN) == ["order"]
    assert sorted(site.relay.received) == [(PARTNER, "ping"), (STRANGER, "away")]
    assert not any(BOSS in email.message_from_bytes(text)["From"] for _, _, text in site.relay.messages)


def check_the_usual_spellings_of_an_author_are_accepted(site):
    site.add(ANN, BOSS)

    def reply(fields):
        return site.send(ANN, [HOME], f"{fields}\r\nSubject: one\r\n\r\nText\r\n".encode(), ANN)[:9]

    assert reply(f"From: Smith, Ann <{ANN}>") == reply(f"Resent-From: {ANN}\r\nFrom: {PARTNER}") == OK
    assert reply(f"From: {BOSS}, Ann <{ANN}>") == reply(f"Resent-From: {ANN}\r\nFrom: {BOSS}") == "550 5.7.1"
    assert reply(f"Resent-From: {BOSS}\r\nFrom: {PARTNER}") == "550 5.7.1"


def check_a_grant_lets_a_user_or_a_group_send_as_an_address(site):
    site.add(ANN, BOB, CY)
    group(site, SALES, ANN, BOB)
    group(site, STAFF, BOB)
    assert submit(site, ANN, [HOME], "before", SALES) == "550 5.7.1"
    assert b"bounces will not arrive" in site.server.cli("send-as", "grant", f"typo@{DOMAIN}", ANN).stderr
    run(site, f"send-as grant {SALES} {ANN}\nsend-as grant {SALES} {STAFF}")
    assert [submit(site, user, [HOME], user, SALES) for user in (ANN, BOB, CY)] == [OK, OK, "550 5.7.1"]
    assert "id" in site.send_by_jmap(BOB, SALES, [HOME], letter("by JMAP", SALES), identity=SALES)
    run(site, f"alias add {STAFF} {CY} --type group\nalias remove {STAFF} {BOB} --type group\nsend-as revoke {SALES} {ANN}")
    assert [submit(site, user, [HOME], user, SALES) for user in (ANN, BOB, CY)] == ["550 5.7.1", "550 5.7.1", OK]
    assert outside(site) == [(HOME, subject) for subject in sorted([ANN, BOB, CY, "by JMAP"])]


def check_relayed_mail_gets_no_new_fields_that_a_signature_may_cover(site):
    site.add(ANN)
    site.server.alias_add(SALES, HOME)
    assert receive(site, SALES, "no date") == OK
    site.flush()
    [(_, _, text)] = site.relay.messages
    assert not re.search(rb"^(Date|Message-ID):", text, re.MULTILINE | re.IGNORECASE)


# ---- Spam ----


def add_imap_users(site, *users):
    site.add(*users)
    assert [site.login(user) for user in users] == [logins.OK] * len(users)


def check_spam_stays_with_a_user_who_forwards_or_redirects(site):
    add_imap_users(site, ANN, BOB, CY)
    forward(site, ANN, HOME, ANN)
    forward(site, BOB, HOME)
    site.put_script(CY, f'redirect "{HOME}";')
    for user in (ANN, BOB, CY):
        assert receive(site, user, "pills", SPAM, options=["NOTIFY=SUCCESS"]) == OK
        assert (site.inbox(user), site.inbox(user, "Junk")) == ([], ["pills"])
    assert outside(site) == []
    site.run("policy", "set", BOB, "spam-forwarding", "always")
    assert receive(site, BOB, "more pills", SPAM) == OK
    assert outside(site) == [(HOME, "more pills")]


def check_spam_for_an_alias_is_sent_on_but_never_bounced(site):
    site.add(ANN)
    site.server.alias_add(SALES, SLOW)
    assert receive(site, SALES, "pills", SPAM) == receive(site, SALES, "order") == OK
    site.flush()
    site.refuse_deferred()
    assert outside(site) == [(STRANGER, "bounce of order")]
    site.run("policy", "set", DOMAIN, "spam-forwarding", "never")
    assert receive(site, SALES, "pills", SPAM) == "550 5.7.1"


def check_only_fileinto_or_an_allow_entry_overrides_a_verdict(site):
    add_imap_users(site, ANN, BOB, CY)
    site.put_script(ANN, "keep;")
    site.put_script(BOB, 'require "fileinto"; fileinto "INBOX";')
    run(site, f"sender allow 127.0.0.2 --user {CY}\nsender allow {STRANGER}")  # nothing has verified the address
    for user in (ANN, BOB, CY):
        assert receive(site, user, "pills", SPAM) == OK
    assert receive(site, CY, "from a known network", SPAM, source="127.0.0.2") == OK
    assert [site.inbox(user) for user in (ANN, BOB, CY)] == [[], ["pills"], ["from a known network"]]


def check_spam_is_only_tagged_where_junk_cannot_be_read(site):
    add_imap_users(site, ANN, BOB, CY)
    run(site, f"user set {ANN} --protocols pop3,submission\npolicy set {BOB} spam tag")
    for user in (ANN, BOB, CY):
        assert receive(site, user, "pills", SPAM) == OK
    assert [site.inbox(user) for user in (ANN, BOB, CY)] == [["pills"], ["pills"], []]


def check_spam_goes_where_the_user_reads(site):
    site.add(ANN, BOB, CY)
    for user in (ANN, BOB):
        site.run("mailbox", "create", user, "Junk")
    assert site.login(ANN, protocol="pop3") == site.login(ANN, protocol="submission") == logins.OK
    for user in (ANN, BOB, CY):
        assert receive(site, user, "first", SPAM) == OK
    assert [site.inbox(user) for user in (ANN, BOB, CY)] == [["first"], [], ["first"]]
    assert site.folders(ANN)["INBOX"][0].count(SPAM.strip().encode()) == 2
    assert site.login(ANN) == site.login(ANN, protocol="pop3") == logins.OK
    assert receive(site, ANN, "second", SPAM) == OK
    assert (site.inbox(ANN), site.inbox(ANN, "Junk")) == (["first"], ["second"])


# ---- Policy ----


def check_the_most_specific_access_rule_decides(site):
    site.add(ANN, BOB)
    group(site, STAFF, ANN, BOB)
    run(site, f"sender block example.net --user {ANN}\nsender block 127.0.0.2\nsender allow 127.0.0.2 --user {BOB}")
    for sender in (STRANGER, "Zed+tag@Sub.Example.NET"):
        assert receive(site, ANN, "direct", sender=sender) == "550 5.7.1"
    assert site.send(PARTNER, [ANN], letter("only in From"))[:9] == "550 5.7.1"
    assert receive(site, STAFF, "by the group") == receive(site, ANN, "similar", sender="zed@notexample.net") == OK
    assert [receive(site, user, "network", sender=PARTNER, source="127.0.0.2") for user in (ANN, BOB)] == ["550 5.7.1", OK]
    assert (site.inbox(ANN), site.inbox(BOB)) == (["similar"], ["by the group", "network"])
    assert outside(site) == []
    site.run("sender", "remove", "example.net", "--user", ANN)
    assert receive(site, ANN, "direct") == OK


def check_what_users_allow_overrides_only_their_own_blocks(site):
    site.add(ANN, BOB)
    page = Page(site.server).sign_in(ANN, PASSWORD)
    page.call("POST", "senders", {"pattern": DOMAIN, "block": True})
    assert submit(site, BOB, [ANN], "blocked") == "550 5.7.1"
    page.call("POST", "senders", {"pattern": BOB, "block": False})
    assert submit(site, BOB, [ANN], "allowed") == OK
    for scope in ("", f"--domain {DOMAIN}"):
        run(site, f"sender block {DOMAIN} {scope}")
        assert submit(site, BOB, [ANN], "blocked") == "550 5.7.1"
        assert page.refusal("POST", "senders/remove", {"pattern": "all"}).startswith("404 ")
        run(site, f"sender remove {DOMAIN} {scope}")
    run(site, f"sender block {BOB}\nsender allow {DOMAIN} --user {ANN}")
    assert submit(site, BOB, [ANN], "allowed by the administrator") == OK
    assert site.inbox(ANN) == ["allowed", "allowed by the administrator"]


def check_a_block_holds_on_every_way_to_the_user(site):
    site.server.domain_add("alias.example")
    site.add(ANN, BOB, CY, BOSS)
    group(site, STAFF, ANN, BOB)
    forward(site, BOB, HOME, BOSS)
    site.put_script(CY, f'redirect "{BOB}";')
    run(site, f"sender block example.net --user {BOB}\nalias add @alias.example @{DOMAIN}\nsender block example.com --domain alias.example")
    assert receive(site, STAFF, "by the group") == receive(site, CY, "redirected") == OK
    assert site.send(PARTNER, [STAFF], letter("only in From"))[:9] == OK
    assert outside(site) == []
    assert [site.inbox(user) for user in (ANN, BOB, CY, BOSS)] == [["by the group", "only in From"], [], ["redirected"], []]
    assert [receive(site, address, "hello", sender=PARTNER) for address in ("ann@alias.example", ANN)] == ["550 5.7.1", OK]
    site.run("route", "add", BOB, "default")
    assert receive(site, BOB, "routed") == "550 5.7.1"


def check_the_ban_is_decided_for_each_user_who_forwards(site):
    site.add(ANN, BOB, CY, BOSS)
    group(site, STAFF, ANN, BOB, CY)
    for user in (ANN, BOB, CY):
        forward(site, user, HOME)
    site.put_script(BOSS, f'redirect "{ANN}";')
    run(site, f"policy set {ANN} outside-forwarding deny\npolicy set {BOB} outside-forwarding deny")
    assert receive(site, STAFF, "news") == receive(site, BOSS, "redirected") == OK
    assert outside(site) == [(HOME, "news")]
    assert [site.inbox(user) for user in (ANN, BOB, CY, BOSS)] == [["news", "redirected"], ["news"], [], []]


def check_a_group_with_posters_takes_no_forged_or_indirect_mail(site):
    site.add(ANN, BOB, BOSS)
    group(site, STAFF, ANN)
    site.server.alias_add(SALES, STAFF)
    site.put_script(BOB, f'redirect "{STAFF}";')
    site.run("poster", "add", STAFF, BOSS)
    for address in (STAFF, f"staff+tag@{DOMAIN}", SALES):
        assert receive(site, address, "forged", sender=BOSS) == submit(site, BOB, [address], "from Bob") == "550 5.7.2"
    assert receive(site, BOB, "redirected") == submit(site, BOSS, [STAFF], "news") == OK
    site.schedule(BOSS, STAFF, "later", 1)
    site.flush()
    assert (site.inbox(ANN), site.inbox(BOB)) == (["later", "news"], ["redirected"])


def check_one_ban_stops_every_way_of_forwarding(site):
    site.add(ANN, BOB, CY, BOSS)
    forward(site, ANN, HOME)
    site.put_script(BOB, f'redirect "{HOME}"; redirect "{BOSS}";')
    site.put_script(CY, f'require "enotify"; notify :message "text" "mailto:{HOME}";')
    site.server.alias_add(SALES, HOME)
    site.run("policy", "set", DOMAIN, "outside-forwarding", "deny")
    for address in (ANN, BOB, CY, SALES):
        assert receive(site, address, address) == OK
    assert outside(site) == [(HOME, SALES)]  # an alias is the administrator's
    assert [site.inbox(user) for user in (ANN, BOB, CY, BOSS)] == [[ANN], [BOB], [CY], [BOB]]
    run(site, f"forwarding allow {HOME} --user {ANN}\npolicy set {CY} outside-forwarding allow")
    for user in (ANN, BOB, CY):
        assert receive(site, user, user) == OK
    assert outside(site) == [(HOME, ANN), (HOME, "text")]


def check_limits_of_a_user_and_a_domain_hold_mail_and_tell_the_postmaster(site):
    site.add(ANN, BOB, POSTMASTER)
    run(site, f"policy set {ANN} limit-per-day 1\npolicy set {DOMAIN} total-per-hour 3")
    for user, number in [(ANN, 1), (ANN, 2), (ANN, 3), (BOB, 4), (BOB, 5), (BOB, 6)]:
        assert submit(site, user, [HOME], str(number)) == OK
    assert outside(site) == [(HOME, "1"), (HOME, "4"), (HOME, "5")]
    held = sorted((item["user"], item["hold"], item["hold_reason"]) for item in site.queue())
    assert [(user, hold, re.search(r"\w+-per-\w+", reason)[0]) for user, hold, reason in held] == [
        (ANN, "limit", "limit-per-day"), (ANN, "limit", "limit-per-day"), (BOB, "limit", "total-per-hour")]
    notices = site.folders(POSTMASTER)["INBOX"]
    assert sorted(re.search(rb"Account: (\S+)", notice)[1].decode() for notice in notices) == [ANN, BOB]


def journal(texts):
    """Returns the subject, origin and recipient lines of each journal copy."""
    found = []
    for text in texts:
        report, original = email.message_from_bytes(text).get_payload()
        lines = report.get_payload().splitlines()
        values = [line.split(": ", 1)[1] for line in lines if line.startswith(("Origin", "Recipient"))]
        found.append((original.get_payload(0)["Subject"], *values))
    return sorted(found)


def check_the_journal_gets_one_copy_with_the_envelope(site):
    other = "dan@other.example"
    site.server.domain_add("other.example")
    site.add(ANN, BOB, ARCHIVE, other)
    group(site, STAFF, ANN, BOB)
    site.put_script(BOB, f'if header :is "subject" "in" {{ redirect "{HOME}"; }}')
    site.run("policy", "set", DOMAIN, "journal", ARCHIVE)
    site.run("quota", "set", ARCHIVE, "--bytes", "10")
    assert site.send(STRANGER, [STAFF, other], letter("in"))[:9] == receive(site, other, "not ours", sender=ANN) == OK
    assert submit(site, ANN, [PARTNER, other], "out", fields=f"Bcc: {other}\r\n") == OK
    site.schedule(ANN, BOB, "later", 1)
    site.flush()
    assert journal(site.folders(ARCHIVE)["INBOX"]) == [
        ("in", "smtp", f"{ANN}, Expanded: {STAFF}", f"{BOB}, Expanded: {STAFF}", f"{HOME}, Forwarded: {BOB}"),
        ("later", "jmap", BOB), ("out", "submission", PARTNER, other)]


def check_a_delayed_message_is_journaled_for_a_recipient_who_gets_it_later(site):
    site.add(ANN, BOB, CY, ARCHIVE)
    run(site, f"policy set {ANN} journal {ARCHIVE}\nquota set {CY} --bytes 10\npolicy set {ANN} limit-per-hour 1")
    assert "id" in site.send_by_jmap(ANN, ANN, [BOB, CY, HOME, PARTNER], letter("later", ANN), HOLDFOR="1")
    until(lambda: any(item["attempts"] for item in site.queue("--state", "held")))
    [message] = site.json("trace", "--from", ANN)["messages"]
    assert (message["sender"], sorted(one["recipient"] for one in message["events"] if one["event"] == "held")) == (ANN, [HOME, PARTNER])
    run(site, f"quota set {CY} --bytes none\nqueue release --all")
    site.settle()
    assert journal(site.folders(ARCHIVE)["INBOX"]) == [("later", "jmap", BOB, HOME, PARTNER), ("later", "jmap", CY)]


def check_an_outside_journal_loses_nothing(site):
    site.add(ANN, POSTMASTER)
    run(site, f"policy set {ANN} journal {SLOW}")
    assert receive(site, ANN, "hello") == OK
    site.flush()
    site.refuse_deferred()
    assert [item["hold"] for item in site.queue()] == ["journal"]
    site.relay.slow_reply = "250 ok"
    site.run("queue", "release", "--all")
    site.flush()
    assert journal(text for _, _, text in site.relay.messages) == [("hello", "smtp", ANN)]
    assert site.inbox(POSTMASTER) == ["Mail is held: a journal copy cannot be delivered"]


def check_a_domain_moves_in_stages(site):
    add_imap_users(site, ANN)
    site.add(BOB)
    group(site, STAFF, ANN, BOB)
    run(site, f"route add {DOMAIN} default\nroute add {BOB} default\npolicy set all outside-forwarding deny")
    for address in (ANN, BOB, f"Not.Moved@{DOMAIN}", STAFF):
        assert receive(site, address, address, SPAM) == OK
    assert receive(site, f"x%example.com@{DOMAIN}", "relayed")[0] == receive(site, PARTNER, "relayed")[0] == "5"
    site.flush()
    assert {sender for sender, _, _ in site.relay.messages} == {STRANGER}
    assert outside(site) == [(f"Not.Moved@{DOMAIN}",) * 2, (BOB, BOB), (BOB, STAFF)]
    assert (site.inbox(ANN, "Junk"), dict(site.folders(BOB))) == ([ANN, STAFF], {})


def check_a_relay_domain_accepts_only_its_recipients(site):
    site.run("relay-recipient", "add", PARTNER, "backup.example")
    for address in (PARTNER, "anybody@backup.example"):
        assert receive(site, address, "relayed") == OK
    for address in ("other@example.com", "x@sub.backup.example", "x%example.net@backup.example", '"x@example.net"@backup.example', HOME):
        assert receive(site, address, "refused")[0] == "5"
    site.flush()
    assert sorted(one[:2] for one in site.relay.messages) == [(STRANGER, "anybody@backup.example"), (STRANGER, PARTNER)]


def check_route_test_explains_and_changes_nothing(site):
    site.add(ANN, BOB, ARCHIVE)
    group(site, STAFF, ANN, BOB, PARTNER)
    forward(site, ANN, HOME)
    site.put_script(BOB, 'require ["fileinto", "mailbox", "vacation"]; vacation "away"; fileinto :create "Lists";')
    run(site, f"sender block spam.example\npolicy set {ANN} outside-forwarding deny\npolicy set {BOB} limit-per-day 1")

    def explain(sender, recipient, *options):
        rows = site.json("route", "test", "--from", sender, "--to", recipient, *options)
        return sorted((row["event"], row["recipient"] or row["user"], row["mailbox"] or row["reason"]) for row in rows)

    assert explain(STRANGER, STAFF) == [
        ("forwarded", PARTNER, ""), ("stored", ANN, "INBOX"), ("stored", BOB, "Lists"),
        ("withheld", HOME, "forwarding to outside addresses is not allowed (outside-forwarding)")]
    assert explain(STRANGER, ARCHIVE, "--spam") == [("stored", ARCHIVE, "INBOX")]
    assert site.login(ARCHIVE) == logins.OK
    assert explain(STRANGER, ARCHIVE, "--spam") == [("stored", ARCHIVE, "Junk")]
    [(event, _, reason)] = explain("x@spam.example", BOB)
    assert (event, reason) == ("refused", "@spam.example is blocked for the site")
    assert [row[0] for row in explain(STRANGER, HOME) + explain(ANN, HOME, "--user", BOB)] == ["refused"] * 2
    assert explain(BOB, HOME) == explain(BOB, HOME) == [("queued", HOME, "")]
    assert (outside(site), site.queue(), dict(site.folders(ANN)), dict(site.folders(BOB))) == ([], [], {}, {})
    assert "only once" in site.refusal("route", "test", "--from", BOB, "--to", ANN, "--to", HOME)
    assert "Lists" not in site.run("mailbox", "list", BOB)


def check_a_rule_takes_effect_on_every_server(site):
    site.add(ANN)
    site.twin.cli("sender", "block", STRANGER)
    until(lambda: receive(site, ANN, "hello") == "550 5.7.1")


CHECKS = [check for name, check in list(globals().items()) if name.startswith("check_")]
