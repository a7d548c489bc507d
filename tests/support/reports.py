# SPDX-License-Identifier: Apache-2.0
"""Checks of delivery reports and their language, on both engines. Each takes a Site with SETTINGS."""

import email
import email.policy

from support import logins
from support.mail_path import ANN, BOB, CY, HOME, OK, forward
from support.process import until
from support.site import DOMAIN, SLOW, STRANGER, letter

SETTINGS = {"listeners": logins.listeners("smtp"), "texts": {"site_name": "Klinik Süd", "help_desk": "help@example.org"}}
ID = "<first@client.example>"
SUCCESS = ["NOTIFY=SUCCESS"]


def parsed(text):
    return email.message_from_bytes(text, policy=email.policy.default)


def request_report(site, sender, recipients, user=None):
    assert site.send(sender, recipients, letter("result", sender, f"Message-ID: {ID}\r\n"), user, options=SUCCESS).startswith(OK)


def actions(text):
    """Checks what every report has, and returns the action for each recipient."""
    report = parsed(text)
    _, status, returned = report.iter_parts()
    general, *recipients = status.get_payload()
    assert (report["In-Reply-To"], report["Auto-Submitted"], returned.get_content_type()) == (ID, "auto-replied", "text/rfc822-headers")
    assert email.utils.parsedate_to_datetime(general["Arrival-Date"]) <= report["Date"].datetime
    return {one["Final-Recipient"].removeprefix("rfc822; "): one["Action"] for one in recipients}


def check_a_success_report_is_stored_with_the_message(site):
    site.add(ANN, BOB, CY)
    forward(site, CY, HOME, CY)
    request_report(site, SLOW, [ANN, BOB, CY])
    site.server.kill9()
    site.relay.slow_reply = "250 ok"
    site.server.start()
    until(lambda: site.run("queue", "retry", "--state", "deferred") is not None and not site.queue())
    [(sender, text)] = {(sender, text) for sender, recipient, text in site.relay.messages if recipient == SLOW}
    assert (sender, actions(text)) == ("", {ANN: "delivered", BOB: "delivered", CY: "expanded"})
    assert HOME.encode() not in text and site.inbox(ANN) == ["result"]


def check_a_local_sender_gets_both_kinds_of_report(site):
    site.add(ANN, BOB)
    site.put_script(ANN, 'require "fileinto"; require "mailbox"; fileinto :create "Reports";')
    request_report(site, ANN, [BOB, HOME], user=ANN)
    site.flush()
    assert sorted(list(actions(text).items()) for text in site.folders(ANN)["Reports"]) == [[(BOB, "delivered")], [(HOME, "relayed")]]


def check_each_domain_reports_for_itself_and_keeps_a_copy(site):
    other = "dan@other.example"
    site.server.domain_add("other.example")
    site.add(ANN, BOB, CY, other)
    site.run("policy", "set", DOMAIN, "journal", CY)
    site.run("policy", "set", BOB, "journal", "none")
    request_report(site, STRANGER, [ANN, other])
    request_report(site, STRANGER, [BOB])
    site.flush()
    assert sorted(list(actions(text)) for _, _, text in site.relay.messages) == [[ANN], [BOB], [other]]
    copies = site.folders(CY)["INBOX"]
    assert sorted(b"Origin: report" in text for text in copies) == [False, True]
    assert not any(name.encode() in text for text in copies for name in (other, BOB))


def check_a_redirect_follows_notify(site):
    site.add(ANN)
    site.put_script(ANN, f'redirect "{HOME}";')
    site.relay.replies[HOME] = "550 5.1.1 no such user"
    assert site.send(STRANGER, [ANN], letter("silent"), options=["NOTIFY=NEVER"]).startswith(OK)
    request_report(site, STRANGER, [ANN])
    site.flush()
    assert [actions(text) for _, _, text in site.relay.messages] == [{ANN: "expanded"}]


def check_no_report_is_made_for_a_refused_message(site):
    site.add(ANN)
    site.put_script(ANN, 'require "ereject"; ereject "no";')
    assert site.send(STRANGER, [ANN], letter("result"), options=SUCCESS).startswith("550")
    site.flush()
    assert site.relay.messages == []


def check_the_language_is_that_of_the_user_the_domain_or_the_site(site):
    site.add(ANN, BOB)
    site.relay.replies[HOME] = "550 5.1.1 no such user"

    def bounce(user):
        site.run("mailbox", "clear", user, "INBOX", "--yes") if site.inbox(user) else None
        assert site.send(user, [HOME], letter("hello", user), user).startswith(OK)
        [text] = until(lambda: site.folders(user)["INBOX"])
        assert text.isascii() and b"Action: failed" in text and b"smtp; 550 5.1.1 no such user" in text
        explanation = next(parsed(text).iter_parts()).get_content()
        assert "Klinik Süd" in explanation and "help@example.org" in explanation
        return parsed(text)["Subject"]

    english, german, french = "Undelivered mail returned to sender", "Unzustellbare Nachricht", "Message non distribué"
    assert bounce(ANN) == english
    site.run("policy", "set", "all", "language", "fr")
    assert bounce(ANN) == french
    site.run("policy", "set", DOMAIN, "language", "de_AT")
    site.run("policy", "set", BOB, "language", "en")
    assert (bounce(ANN), bounce(BOB)) == (german, english)
    assert "one of de, en, fr" in site.refusal("policy", "set", ANN, "language", "tlh")

    request_report(site, STRANGER, [ANN])
    [(_, _, text)] = until(lambda: site.relay.messages)
    assert (parsed(text)["Subject"], actions(text)) == ("Zustellbestätigung", {ANN: "delivered"})


CHECKS = [check for name, check in list(globals().items()) if name.startswith("check_")]
