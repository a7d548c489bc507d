# SPDX-License-Identifier: Apache-2.0
"""Checks of Sieve actions and Junk filing that both engines must pass. Mail is read through JMAP, which every profile has."""

import concurrent.futures
import itertools
import smtplib

from support.account import Account
from support.jmap import Jmap
from support.metrics import metrics_of
from support.process import until

SETTINGS = {"spam": {"header": "X-Spam-Flag: YES"}, "smtp": {"subaddress_folders": True}}
LISTENERS = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": "none"} for protocol in ("lmtp", "smtp", "jmap")]
REQUIRE = (
    'require ["fileinto", "copy", "mailbox", "imap4flags", "editheader", "reject", "ereject", "vacation", "vacation-seconds", '
    '"duplicate", "special-use", "mailboxid", "envelope", '
    '"subaddress", "include", "variables", "enotify", "body", "spamtest"];\n'
)
STRANGER = "carol@example.net"
SPAM = "X-Spam-Flag: YES"
ERROR = "header:X-Sieve-Error:asText"
numbers = itertools.count(1)


class User(Account):
    def __init__(self, server, script=None):
        super().__init__(server, f"filer{next(numbers)}@example.org", "correct-horse-battery")
        server.user_add(self.user, self.password)
        if script is not None:
            self.set_script(script)

    def set_script(self, script, name="main", is_active=True):
        self.server.cli("sieve", "put", self.user, name, *(["--activate"] if is_active else []), stdin=(REQUIRE + script).encode())

    def create(self, *names):
        for name in names:
            self.server.cli("mailbox", "create", self.user, name)

    def jmap(self):
        return Jmap(self.server.address("jmap", "none"), self.user, self.password)

    def mail(self, *properties):
        """Returns the messages, each with `mailbox`, sorted by that and by subject."""
        with self.jmap() as jmap:
            names = {one["id"]: one["name"] for one in jmap.call("Mailbox/get", ids=None)["list"]}
            ids = [one for mailbox in names for one in jmap.call("Email/query", filter={"inMailbox": mailbox})["ids"]]
            found = jmap.call("Email/get", ids=ids, properties=["mailboxIds", "subject", "keywords", ERROR, *properties])["list"]
        return sorted(
            ({**one, "mailbox": names[next(iter(one["mailboxIds"]))]} for one in found), key=lambda one: (one["mailbox"], one["subject"])
        )

    def filed(self):
        return [(one["mailbox"], one["subject"]) for one in self.mail()]

    def receive(self, subject, *fields, sender=STRANGER, recipient=None):
        with smtplib.LMTP(*self.server.address("lmtp", "none"), local_hostname="client", timeout=120) as client:
            assert client.sendmail(sender, [recipient or self.user], message(subject, self.user, *fields)) == {}

    def wait_for(self, subject):
        until(lambda: any(subject in found for _, found in self.filed()))


def message(subject, to, *fields):
    return "\r\n".join([f"From: {STRANGER}", f"To: {to}", f"Subject: {subject}", *fields, "", "The body.", ""]).encode()


def replies(server, protocol, recipients, text, sender=STRANGER):
    """Returns the replies to the end of DATA."""
    with (smtplib.LMTP if protocol == "lmtp" else smtplib.SMTP)(
        *server.address(protocol, "none"), local_hostname="client", timeout=120
    ) as client:
        client.ehlo()
        client.mail(sender)
        for recipient in recipients:
            assert client.rcpt(recipient)[0] == 250
        return [client.data(text), *(client.getreply() for _ in (recipients[1:] if protocol == "lmtp" else []))]


def check_fileinto_keep_and_discard(server):
    user = User(
        server,
        """
        if header :is "subject" "list" { fileinto :flags ["\\\\Seen", "news"] "Lists"; }
        elsif header :is "subject" "both" { fileinto :copy "Lists"; fileinto "inbox"; keep; }
        elsif header :is "subject" "new" { fileinto :create "Grüße"; }
        elsif header :is "subject" "use" { fileinto :specialuse "\\\\Archive" :create "Old"; }
        elsif header :is "subject" "use again" { fileinto :specialuse "\\\\Archive" "Missing"; }
        elsif header :is "subject" "exists" {
            if allof (mailboxexists "Lists", not mailboxexists "No", body :contains "body") { fileinto "Lists"; }
        }
        elsif header :is "subject" "drop" { discard; }""",
    )
    user.create("Lists")
    for subject in ("list", "both", "new", "use", "use again", "exists", "drop", "plain"):
        user.receive(subject)
    found = user.mail("preview")
    assert [(one["mailbox"], one["subject"]) for one in found] == [
        ("Grüße", "new"),
        ("INBOX", "both"),
        ("INBOX", "plain"),
        ("Lists", "both"),
        ("Lists", "exists"),
        ("Lists", "list"),
        ("Old", "use"),
        ("Old", "use again"),
    ]
    assert {one["subject"]: one["keywords"] for one in found if one["keywords"]} == {"list": {"$seen": True, "news": True}}
    assert {(one[ERROR], one["preview"]) for one in found} == {(None, "The body.")}


def check_mailbox_ids(server):
    user = User(server)
    user.create("Target")
    with user.jmap() as jmap:
        [target] = [one["id"] for one in jmap.call("Mailbox/get", ids=None)["list"] if one["name"] == "Target"]
    user.set_script(f'if mailboxidexists "{target}" {{ fileinto :mailboxid "{target}" "Missing"; }}')
    user.receive("by id")
    assert user.filed() == [("Target", "by id")]


def check_errors_keep_the_message(server):
    user = User(
        server,
        """
        if header :is "subject" "folder" { fileinto :flags "\\\\Deleted" "Gone"; }
        elsif header :is "subject" "include" { discard; include "missing"; }
        elsif header :is "subject" "outside" { redirect "bob@example.net"; }
        elsif header :is "subject" "unknown" { redirect "nobody@example.org"; }""",
    )
    user.create("Gone")
    user.receive("folder")
    server.cli("mailbox", "delete", user.user, "Gone")
    causes = {"folder": "Gone", "include": "missing", "outside": "outbound.mode", "unknown": "nobody@example.org"}
    for subject in causes:
        user.receive(subject)
    assert user.filed() == [("INBOX", subject) for subject in causes]
    for one in user.mail():
        assert 'script "main", line' in one[ERROR] and causes[one["subject"]] in one[ERROR] and one["keywords"] == {}
    assert len([one for one in server.events("sieve-error") if one["user"] == user.user]) == len(causes)


def check_errors_log_no_text_of_the_message(server):
    user = User(
        server,
        """
        if header :matches "subject" "address *" { redirect "${1} @@"; }
        elsif header :matches "subject" "folder *" { fileinto "${1}"; }""",
    )
    for subject in ("address diagnosis", "folder diagnosis"):
        user.receive(subject)
    assert ["diagnosis" in one[ERROR] for one in user.mail()] == [True, True]
    logged = [one["reason"] for one in server.events("sieve-error") if one["user"] == user.user]
    assert len(logged) == 2 and all(one.startswith('script "main", line') and "diagnosis" not in one for one in logged)
    history = server.cli("history", user.user).stdout
    assert history.count(b"filter-error") == 2 and b"diagnosis" not in history


def check_edited_headers(server):
    user = User(
        server, 'fileinto :create "Before"; deleteheader "subject"; addheader "Subject" "édité"; addheader :last "X-Tag" "one"; keep;'
    )
    other = User(server)
    assert replies(server, "smtp", [user.user, other.user], message("original", user.user))[0][0] == 250
    assert [
        (one["mailbox"], one["subject"], one["header:X-Tag:asText"], one["preview"]) for one in user.mail("header:X-Tag:asText", "preview")
    ] == [("Before", "original", None, "The body."), ("INBOX", "édité", "one", "The body.")]
    assert other.filed() == [("INBOX", "original")]


def check_junk_and_subaddresses(server):
    plain, filtering = (
        User(server),
        User(server, 'if header :is "subject" "wanted" { fileinto "INBOX"; } elsif spamtest "10" { addflag "spammy"; }'),
    )
    with concurrent.futures.ThreadPoolExecutor(4) as pool:  # all of them create Junk
        list(pool.map(lambda _: plain.receive("spam", SPAM), range(4)))
    plain.create("Shop")
    for subject, folder, fields in (("order", "Shop", []), ("other", "Unknown", []), ("tagged spam", "Shop", [SPAM])):
        plain.receive(subject, *fields, recipient=plain.user.replace("@", f"+{folder}@"))
    assert plain.filed() == [("INBOX", "other"), *[("Junk", "spam")] * 4, ("Junk", "tagged spam"), ("Shop", "order")]
    filtering.create("Spam")
    filtering.receive("wanted", SPAM)
    filtering.receive("spam", SPAM)
    assert [(one["mailbox"], one["subject"], one["keywords"]) for one in filtering.mail()] == [
        ("INBOX", "wanted", {}),
        ("Spam", "spam", {"spammy": True}),
    ]


def check_duplicates_and_changed_scripts(server):
    user = User(server, 'include "rules";')
    user.set_script(
        'if duplicate { discard; } elsif duplicate :uniqueid "short" :seconds 1 { addflag "recent"; }', "rules", is_active=False
    )
    for subject, message_id in (("first", "a"), ("second", "a"), ("third", "b")):
        user.receive(subject, f"Message-ID: <{message_id}@example.net>")
    assert user.filed() == [("INBOX", "first"), ("INBOX", "third")]
    user.set_script('if duplicate :uniqueid "short" :seconds 1 { discard; }', "rules", is_active=False)
    until(lambda: user.receive("expired", "Message-ID: <a@example.net>") or ("INBOX", "expired") in user.filed())


def check_rejections(server):
    first, second, taker = User(server, "reject text:\nNot wanted.\nGrüße\n.\n;"), User(server, 'ereject "No.";'), User(server)
    refusal = (550, b"5.7.1 Not wanted.\n5.7.1 Gr??e")
    text = message("offer", first.user)
    assert replies(server, "smtp", [first.user, second.user], text) == [refusal]
    assert replies(server, "lmtp", [first.user, second.user], text) == [refusal, (550, b"5.7.1 No.")]
    assert [code for code, _ in replies(server, "lmtp", [first.user, taker.user], text)] == [550, 250]
    # SMTP has one reply. The sender is not verified, so it gets no notice either.
    forged = User(server)
    assert replies(server, "smtp", [first.user, taker.user], text, sender=forged.user)[0][0] == 250
    result = server.cli("deliver", second.user, stdin=text, check=False)
    assert result.returncode == 77 and b"No." in result.stderr
    User(server, 'vacation "Away.";').receive("last", sender=forged.user)  # server-generated messages are sent in order
    forged.wait_for("last")
    assert (first.filed(), second.filed(), taker.filed(), len(forged.filed())) == ([], [], [("INBOX", "offer")] * 2, 1)


def check_local_redirects(server):
    last = User(server, 'if envelope :detail "to" "tag" { fileinto :create "Tagged"; }')
    first = User(server, f'addheader "X-Via" "first"; redirect "{last.user.replace("@", "+tag@")}";')
    first.receive("moved")
    assert first.filed() == [] and [(one["mailbox"], one["header:X-Via:asText"]) for one in last.mail("header:X-Via:asText")] == [
        ("Tagged", "first")
    ]
    last.set_script(f'redirect "{first.user}";')
    assert replies(server, "smtp", [first.user, last.user], message("circle", first.user))[0][0] == 250
    assert first.filed() == [] and [(one["subject"], "mail loop" in one[ERROR]) for one in last.mail() if one["mailbox"] == "INBOX"] == [
        ("circle", True)
    ]
    last.set_script('reject "No.";')
    first.receive("refused")
    assert [(one["subject"], "rejected" in one[ERROR]) for one in first.mail()] == [("refused", True)]


def check_one_vacation(server):
    user, sender = User(server, 'if header :contains "subject" "sieve" { vacation :from "Me <boss@example.net>" "Away."; }'), User(server)
    server.cli("vacation", "set", user.user, stdin=b"From the settings.")
    user.receive("sieve spam", SPAM, sender=sender.user)
    user.receive("plain spam", SPAM, sender=sender.user)
    user.receive("sieve list", "List-Id: <list.example.net>", sender=sender.user)
    for subject in ("sieve one", "sieve two", "plain"):
        user.receive(subject, sender=sender.user)
    user.set_script('vacation :seconds 0 :subject "always" :mime "Content-Type: text/html\r\nFrom: boss@example.net\r\n\r\n<p>Gone";')
    for subject in ("third", "fourth"):
        user.receive(subject, sender=sender.user)
    until(lambda: sender.filed().count(("INBOX", "always")) == 2)
    assert [(one["subject"], one["preview"], one["from"]) for one in sender.mail("preview", "from")] == [
        ("Auto: sieve one", "Away.", [{"name": "Me", "email": user.user}]),
        *[("always", "Gone", [{"name": None, "email": user.user}])] * 2,
    ]


def check_notifications(server):
    reader = User(server)
    user = User(server, f'notify :message "New mail" "mailto:{reader.user}?body=Look";')
    user.receive("hello")
    reader.wait_for("New mail")
    [found] = reader.mail("preview", "header:Auto-Submitted:asText")
    assert found["preview"] == "Look" and found["header:Auto-Submitted:asText"].startswith("auto-notified")
    assert user.filed() == [("INBOX", "hello")]


def statements_of(user, count=10):
    """Returns the names of the statements that every one of COUNT warm deliveries runs. Background work runs fewer."""
    for _ in range(2):
        user.receive("warm")
    before = metrics_of(user.server).by("posthouse_statements_total", "statement", result="ok")
    for _ in range(count):
        user.receive("counted")
    after = metrics_of(user.server).by("posthouse_statements_total", "statement", result="ok")
    return {name.upper() for name, number in after.items() if number - before.get(name, 0) >= count}


def check_cost(server):
    with_script, without = statements_of(User(server, "keep;")), statements_of(User(server))
    assert without and not [
        name for name in without if "SIEVE" in name or "SCRIPT" in name or "ANNOTATION" in name or "MAILBOX_PATH" in name
    ], without
    assert len(with_script - without) <= (1 if "cassandra" in server.config else 0), with_script - without


CHECKS = [
    check_fileinto_keep_and_discard,
    check_mailbox_ids,
    check_errors_keep_the_message,
    check_errors_log_no_text_of_the_message,
    check_edited_headers,
    check_junk_and_subaddresses,
    check_duplicates_and_changed_scripts,
    check_rejections,
    check_local_redirects,
    check_one_vacation,
    check_notifications,
    check_cost,
]
