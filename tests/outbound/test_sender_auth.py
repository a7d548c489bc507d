# SPDX-License-Identifier: Apache-2.0
"""Sender authentication over SMTP: results, actions, exemptions and forged Authentication-Results fields."""

import base64
import contextlib
import email
import imaplib
import re
import smtplib
import socket

import dkim
import pytest
from incoming import connection
from support.name_server import NameServer
from sending import PASSWORD, USER, inbox, letter, submit

from support import queue_admin
from support.jmap import Jmap
from support.metrics import metrics_of
from support.problems import repairing
from support.process import run
from support.remedies import repairing_after_restart
from support.self_service import Page

GOOD, BAD, LISTED, TRUSTED, RELAY = (f"198.51.100.{host}" for host in (1, 2, 3, 4, 5))
RECORDS = f"""
example.com. TXT "v=spf1 ip4:{GOOD} ip6:2001:db8:1::1 -all exp=why.example.com"
why.example.com. TXT "%{{i}} is not one of our servers"
_dmarc.example.com. TXT "v=DMARC1; p=reject"
mx.example.com. TXT "v=spf1 ip4:{GOOD} -all"
soft.example. TXT "v=spf1 ~all"
_dmarc.soft.example. TXT "v=DMARC1; p=quarantine"
invalid.example. TXT "v=spf1 x:y;dkim=pass"
bogus.example. TXT "v=spf1 damaged -all"
_dmarc.bogus.example. TXT "v=DMARC1; p=reject"
s._domainkey.bogus.example. TXT "damaged"
2.0.0.127.bl.example. A 127.0.0.2
*.everything.example. A 127.0.0.2
3.100.51.198.untested.example. A 127.0.0.2
3.100.51.198.bl.example. A 127.0.0.2
3.100.51.198.bl.example. TXT "sends spam"
1.100.51.198.bl.example. A 127.255.255.254
"""
FORGED = [
    "Authentication-Results: mx.example.org; dkim=pass",
    "authentication-results :\r\n\tMX.Example.ORG. 1; dkim=pass",
    'Authentication-Results: (a (nested\\) ;) comment) "mx.exam\\ple.org"; dkim=pass',
    "Authentication-Results:mx.example.org(comment);\r\n dkim=pass",
    "Authentication-Results: mx.example.org/4F2A; dkim=pass",
    "Authentication-Results: =?us-ascii?q?mx=2Eexample=2Eorg?=; dkim=pass",
    "Authentication-Results: \uff4dx.example.org; dkim=pass",
]
FOREIGN = ["Authentication-Results: mx.example.org.example.net; spf=pass", "Authentication-Results: example.net (mx.example.org); none"]


@pytest.fixture(scope="module")
def zone(tmp_path_factory):
    """The name server, and the private key of selector s in example.com."""
    key = run("openssl", "genrsa", "-traditional", "1024").stdout
    public = base64.b64encode(run("openssl", "rsa", "-pubout", "-outform", "DER", stdin=key).stdout).decode()
    server = NameServer(tmp_path_factory.mktemp("zone") / "dns")
    server.publish(RECORDS + f's._domainkey.example.com. TXT "v=DKIM1; p={public}"', ttl=300,
                   after_signing=lambda text: text.replace("damaged", "changed"))
    yield server, key
    server.stop()


@pytest.fixture
def make_mx(make_server, zone):
    def make(settings=None, listeners=None, **checks):
        server = make_server(settings={"dns": zone[0].settings, "sender_auth": checks} | (settings or {}), listeners=listeners)
        server.user_add(USER, PASSWORD)
        server.cli("mailbox", "create", USER, "Junk")
        return server

    return make


def send(server, source, sender="carol@example.com", message=None):
    """Returns the last reply."""
    with connection(server, source=source) as client:
        assert client.mail(sender)[0] == 250
        code, text = client.rcpt(USER)
        if code == 250:
            code, text = client.data(message or letter(sender=sender))
        return f"{code} {text.decode()}"


def take(server):
    """Removes the only stored message, and returns its mailbox and its content."""
    found = []
    with imaplib.IMAP4(*server.address("imap"), timeout=60) as client:
        client.login(USER, PASSWORD)
        for mailbox in ("INBOX", "Junk"):
            status, count = client.select(mailbox)
            if status == "OK" and count != [b"0"]:
                found += [(mailbox, item[1]) for item in client.fetch("1:*", "(BODY.PEEK[])")[1] if isinstance(item, tuple)]
                client.store("1:*", "+FLAGS", "\\Deleted")
                client.expunge()
    assert len(found) == 1, found
    return found[0]


def results(content):
    """The results in the only Authentication-Results field, without reasons."""
    (field,) = email.message_from_bytes(content).get_all("Authentication-Results")
    name, *found = (" ".join(re.sub(r'reason="[^"]*"', "", part).split()) for part in field.split(";"))
    assert name == "mx.example.org"
    return found


def results_of(server, *arguments, **options):
    assert send(server, *arguments, **options).startswith("250 ")
    return results(take(server)[1])


def signed(message, key, domain=b"example.com"):
    return dkim.sign(message, b"s", domain, key) + message


@pytest.mark.asan
@pytest.mark.tsan
def test_results_are_recorded_above_our_received_field(make_mx, zone):
    server = make_mx(dmarc=True, dmarc_reject="mark")
    message = signed(letter(sender="carol@example.com", body=".dot\r\n" + "long body\r\n" * 100000), zone[1])
    assert send(server, GOOD, message=message).startswith("250 ")
    content = take(server)[1]
    assert content.endswith(message) and content.index(b"Authentication-Results:") < content.index(b"Received:")
    spf, signature, dmarc = results(content)
    assert (spf, dmarc) == ("spf=pass smtp.mailfrom=example.com", "dmarc=pass header.from=example.com")
    assert signature.startswith("dkim=pass header.d=example.com header.i=@example.com header.s=s header.a=rsa-sha256 header.b=")

    small = signed(letter(sender="carol@example.com"), zone[1])
    assert [one.split()[0] for one in results_of(server, BAD, message=small)] == ["spf=fail", "dkim=pass", "dmarc=pass"]
    spf, signature, dmarc = results_of(server, BAD, message=small + b"changed\r\n")
    assert signature.startswith("dkim=fail ") and dmarc == "dmarc=fail header.from=example.com policy.dmarc=reject"
    assert results_of(server, GOOD, "", letter(sender="daemon@example.com")) == [
        "spf=pass smtp.helo=mx.example.com", "dkim=none", "dmarc=pass header.from=example.com"]
    assert results_of(server, GOOD, "a@invalid.example", b"Subject: no author\r\n\r\n") == [
        "spf=permerror smtp.mailfrom=invalid.example", "dkim=none", "dmarc=permerror"]
    assert [line["spf"] for line in server.events("sender-auth")] == ["pass", "fail", "fail", "pass", "permerror"]
    metrics = metrics_of(server)
    assert metrics.by("posthouse_spf_results_total", "result") == {"pass": 2, "fail": 2, "permerror": 1}
    assert metrics.by("posthouse_dkim_results_total", "result") == {"pass": 2, "fail": 1, "none": 2}
    assert metrics.by("posthouse_dmarc_results_total", "result") == {"pass": 3, "fail": 1, "permerror": 1}


@pytest.mark.parametrize("client", [GOOD, "2001:db8:1::1", BAD])
def test_pipelined_chunks_behind_a_proxy(make_mx, zone, client):
    listeners = [{"protocol": "smtp", "address": "127.0.0.1:0", "tls": "starttls", "proxy_protocol": True},
                 {"protocol": "imap", "address": "127.0.0.1:0", "tls": "starttls"}]
    server = make_mx({"proxy_protocol": {"networks": ["127.0.0.1"]}}, listeners, spf=True, dkim=True, trusted_networks=["127.0.0.0/8"])
    message = signed(letter(sender="carol@example.com"), zone[1])
    with contextlib.closing(smtplib.SMTP(local_hostname="mx.example.com")) as smtp:
        smtp.sock = socket.create_connection(server.address("smtp"), timeout=60)
        smtp.send(f"PROXY TCP6 {client} ::1 4711 25\r\n" if ":" in client else f"PROXY TCP4 {client} 127.0.0.1 4711 25\r\n")
        assert smtp.getreply()[0] == 220 and smtp.ehlo()[0] == 250
        smtp.send(f"MAIL FROM:<carol@example.com>\r\nRCPT TO:<nobody@example.org>\r\nRCPT TO:<{USER}>\r\nBDAT 7\r\n".encode()
                  + message[:7] + b"BDAT %d LAST\r\n" % (len(message) - 7) + message[7:])
        assert [smtp.getreply()[0] for _ in range(5)] == [250, 550, 250, 250, 250]
    assert [one.split()[0] for one in results(take(server)[1])] == ["spf=fail" if client == BAD else "spf=pass", "dkim=pass"]


def test_text_after_the_author_does_not_hide_its_domain_from_dmarc(make_mx):
    server = make_mx(dmarc=True, dmarc_reject="reject")
    for authors in ("ceo@example.com x", 'ceo@example.com "x"', "CEO <ceo@example.com (c) x>", "ceo@example.com\r\n x.example.net"):
        assert send(server, BAD, "a@example.net", letter(sender=authors)) == "550 5.7.1 The DMARC result for example.com is fail"
    assert send(server, BAD, "a@example.net", letter(sender="a@example.net ceo@example.com")).startswith("550 5.7.1")


def test_rejections(make_mx):
    server = make_mx(dmarc=True, spf_fail="reject", dmarc_reject="reject", dkim_none="defer", blocklists=["bl.example"])
    assert send(server, BAD) == ("550 5.7.23 The SPF result for example.com is fail\n"
                                 f"5.7.23 The domain explains: {BAD} is not one of our servers")
    assert send(server, LISTED) == f"550 5.7.1 Client address {LISTED} is on a blocklist: sends spam"
    for authors in ("ceo@example.com", "a@example.net, ceo@example.com", "a@example.net\r\nFrom: ceo@EXAMPLE.com"):
        assert send(server, BAD, "a@example.net", letter(sender=authors)) == "550 5.7.1 The DMARC result for example.com is fail"
    many = ", ".join(f"a@{number}.example.net" for number in range(5))
    assert send(server, BAD, "a@example.net", letter(sender=many)).endswith("too many From domains")
    # The blocklist refuses the query for this address, which is no listing.
    assert send(server, GOOD) == "451 4.7.20 No passing DKIM signature: the result is none"
    assert [line["result"] for line in server.events("blocklist")] == ["listed", "failed"]
    assert metrics_of(server).by("posthouse_blocklist_results_total", "result") == {"unlisted": 5, "listed": 1, "failed": 1}


def test_a_dns_failure_is_never_permanent(make_mx, zone):
    strict = dict.fromkeys(("spf_fail", "spf_permerror", "dkim_fail", "dmarc_reject", "dmarc_permerror"), "reject")
    message = signed(letter(sender="a@bogus.example"), zone[1], b"bogus.example")
    found = results_of(make_mx(dmarc=True, **strict), BAD, "a@bogus.example", message)
    assert [one.split()[0] for one in found] == ["spf=temperror", "dkim=temperror", "dmarc=temperror"]
    server = make_mx(dmarc=True, spf_temperror="reject", dmarc_temperror="reject", **strict)
    assert send(server, BAD, "a@bogus.example", message).startswith("451 4.7.24 ")
    assert send(server, BAD, "a@example.net", message) == "451 4.7.1 The DMARC result for bogus.example is temperror"


@pytest.mark.asan
def test_forged_results_are_removed_unless_the_client_is_trusted(make_mx):
    settings = {"smtp": {"bare_newline": "accept"}, "outbound": {"relay_networks": [RELAY], "mode": "direct"}}
    server = make_mx(settings, spf=True, trusted_networks=[TRUSTED])
    clean = "".join(f"{field}\r\n" for field in FOREIGN).encode() + letter(body=FORGED[0] + "\r\n")
    forged = "".join(f"{field}\r\n" for field in FORGED).encode() + clean
    assert send(server, BAD, message=b"X-Hidden: a\n" + forged).startswith("250 ")
    content = take(server)[1]
    assert content.endswith(b"\r\nX-Hidden: a\r\n" + clean) and b"spf=fail" in content
    assert [line["fields"] for line in server.events("auth-results-removed")] == [str(len(FORGED))]

    def assert_unchecked(expected):
        stored = take(server)[1]
        assert stored.endswith(expected) and b"authentication-results" not in stored[:-len(expected)].lower()

    submit(server, [USER], forged)
    assert_unchecked(clean)
    assert send(server, RELAY, message=forged).startswith("250 ")
    assert_unchecked(clean)
    assert send(server, TRUSTED, message=forged).startswith("250 ")
    assert_unchecked(forged)
    with connection(server, "lmtp", BAD) as client:
        client.sendmail("carol@example.com", [USER], forged)
    assert_unchecked(forged)


def test_forged_results_are_removed_from_jmap_submissions(make_mx):
    listeners = [{"protocol": "jmap", "address": "127.0.0.1:0", "tls": "none"},
                 {"protocol": "imap", "address": "127.0.0.1:0", "tls": "starttls"}]
    server = make_mx(listeners=listeners, spf=True)
    with Jmap(server.address("jmap", "none"), USER, PASSWORD) as jmap:
        queue_admin.send(jmap, queue_admin.draft(jmap, f"{FORGED[0]}\r\n".encode() + letter(to=USER)))
    (delivered,) = (message for message in inbox(server) if b"Delivered-To:" in message)
    assert delivered.endswith(letter(to=USER)) and b"Authentication-Results" not in delivered


def test_nothing_changes_without_the_keys(make_mx):
    server = make_mx()
    message = f"{FORGED[0]}\r\nX-Spam-Flag: YES\r\n".encode() + letter(sender="carol@example.com")
    assert send(server, BAD, message=message).startswith("250 ")
    mailbox, content = take(server)
    assert mailbox == "INBOX" and content.endswith(message) and content.count(b"Authentication-Results") == 1


@pytest.mark.tsan
def test_a_stop_defers_a_session_that_waits_for_dns(make_mx):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as silent:
        silent.bind(("127.53.1.1", 53))
        silent.settimeout(60)
        server = make_mx({"dns": {"resolvers": ["127.53.1.1"], "dnssec": "off"}}, spf=True)
        with contextlib.closing(smtplib.SMTP(*server.address("smtp"), local_hostname="mx.example.com", timeout=60)) as client:
            client.mail("carol@example.com")
            client.putcmd("RCPT", f"TO:<{USER}>")
            silent.recv(4096)
            server.stop()
            assert client.getreply() == (421, b"4.3.2 The server is shutting down")


@pytest.mark.problem("BLOCKLIST")
def test_a_blocklist_with_wrong_test_entries_is_reported_and_ignored(make_mx):
    faults = {"everything.example": "lists the test address 127.0.0.1, which no list may contain",
              "untested.example": "does not list the test address 127.0.0.2"}
    server = make_mx(blocklists=list(faults))
    assert send(server, GOOD).startswith("250 ")
    assert {line["zone"]: line["reason"] for line in server.events("blocklist") if line["level"] == "warning"} == faults
    found = server.cli("--set", f"sender_auth.blocklists=[bl.example, {', '.join(faults)}]", "doctor", check=False).stdout.decode()
    assert dict(re.findall(r"the blocklist (\S+) (.*)", found)) == faults
    assert all(send(server, GOOD).startswith("250 ") for _ in range(2))
    with repairing(server, "blocklist", "untested.example"):  # a private list without the test entry
        assert send(server, LISTED) == f"550 5.7.1 Client address {LISTED} is on a blocklist"
    with repairing_after_restart(server, "blocklist", "everything.example"):
        server.config["sender_auth"]["blocklists"].remove("everything.example")
        server.write_config()
        server.restart()


@pytest.mark.asan
def test_a_reload_changes_the_blocklists(make_mx):
    server = make_mx(spf=True)

    def use(*lists):
        server.config["sender_auth"]["blocklists"] = list(lists)
        server.write_config()
        assert b"blocklists" not in server.cli("reload").stdout

    assert send(server, LISTED).startswith("250 ")
    use("bl.example")
    assert send(server, LISTED).startswith("550 5.7.1 Client address")
    with connection(server, source=BAD) as earlier:  # it has the answer of one list when there are three
        assert (earlier.mail("a@example.net")[0], earlier.rcpt(USER)[0]) == (250, 250)
        use("one.example", "two.example", "bl.example")
        assert earlier.data(letter())[0] == 250
    use()
    assert send(server, LISTED).startswith("250 ")


def test_junk_actions(make_mx):
    server = make_mx(dmarc=True, spf_none="junk", blocklists=["bl.example"], blocklist_action="junk")
    for source, sender, mailbox in [(GOOD, "a@example.com", "INBOX"), (BAD, "a@example.com", "Junk"), (BAD, "a@soft.example", "Junk"),
                                    (BAD, "a@example.net", "Junk"), (BAD, "a@invalid.example", "INBOX")]:
        assert send(server, source, sender).startswith("250 ")
        assert take(server)[0] == mailbox, sender
    assert send(server, LISTED, "a@invalid.example").startswith("250 ")
    mailbox, content = take(server)
    assert mailbox == "Junk" and b"\r\nX-Blocklist: bl.example=127.0.0.2\r\n" in content


def test_junk_by_the_header_of_an_earlier_filter(make_mx):
    server = make_mx({"spam": {"header": "X-Spam-Status: Yes"}})
    for value, mailbox in [("\r\n YES, score=7.0", "Junk"), ("No, tests=BAYES_00", "INBOX")]:
        message = f"x-spam-status:{value}\r\n".encode() + letter()
        assert send(server, BAD, message=message).startswith("250 ")
        assert take(server)[0] == mailbox
        with connection(server, "lmtp") as client:
            client.sendmail("carol@example.com", [USER], message)
        assert take(server)[0] == mailbox
        server.deliver(message, USER)
        assert take(server)[0] == mailbox


def test_an_allow_entry_counts_only_for_a_verified_sender(make_mx, zone):
    server = make_mx({"spam": {"header": "X-Spam-Flag: YES"}}, dmarc=True, dmarc_reject="reject", blocklists=["bl.example"])
    spam = b"X-Spam-Flag: YES\r\n" + letter(sender="carol@example.com")

    def mailbox_of(source, sender, message=spam):
        reply = send(server, source, sender, message)
        return take(server)[0] if reply.startswith("250") else reply[:3]

    assert [mailbox_of(source, "carol@example.com") for source in (GOOD, LISTED)] == ["Junk", "550"]
    server.cli("sender", "allow", "carol@example.com", "--user", USER)
    assert mailbox_of(GOOD, "carol@example.com") == mailbox_of(BAD, "list@soft.example", signed(spam, zone[1])) == "INBOX"
    assert mailbox_of(BAD, "carol@example.com") == mailbox_of(BAD, "list@soft.example") == "550"
    assert mailbox_of(BAD, "carol@example.com", b"X-Spam-Flag: YES\r\n" + letter(sender="carol@unknown.example")) == "Junk"
    server.cli("sender", "allow", LISTED)
    assert mailbox_of(LISTED, "carol@example.com") == "INBOX"


def test_what_a_user_allows_only_stays_out_of_junk(make_mx, make_sink, zone):
    settings = {"spam": {"header": "X-Spam-Flag: YES"}, "self_service": {"serve_page": True},
                "outbound": {"mode": "relay", "relay_host": make_sink().address, "relay_tls": "none"}}  # fmt: skip
    listeners = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": tls}
                 for protocol, tls in (("smtp", "starttls"), ("imap", "starttls"), ("jmap", "none"))]  # fmt: skip
    server = make_mx(settings, listeners, dmarc=True, dmarc_reject="reject", blocklists=["bl.example"])
    spam = b"X-Spam-Flag: YES\r\n" + letter(sender="carol@example.com")
    page = Page(server).sign_in(USER, PASSWORD)
    page.call("POST", "senders", {"pattern": "carol@example.com", "block": False})
    page.call("PUT", "forwarding", {"targets": ["home@example.net"], "keep_copy": False})
    assert send(server, GOOD, message=spam).startswith("250")
    assert take(server)[0] == "INBOX"  # it was not forwarded
    assert send(server, LISTED, message=signed(spam, zone[1])).startswith("550")
    assert send(server, BAD, message=spam).startswith("550")

    page.call("PUT", "forwarding", {"targets": [], "keep_copy": True})
    script = b'require ["spamtest", "reject"]; if not anyof (spamtest "0", spamtest "1") { reject "spam"; }'
    server.cli("sieve", "put", USER, "rules", "--activate", stdin=script)
    assert send(server, GOOD, message=spam).startswith("550")
