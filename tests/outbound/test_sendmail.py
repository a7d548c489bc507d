# SPDX-License-Identifier: Apache-2.0
"""`sendmail`, run as `nobody`, who can read neither the store nor the configuration."""

import email
import email.policy
import os
import tempfile

import pytest
from sending import NOBODY, PASSWORD, USER, inbox, spool_of, wait_for_inbox

from support.queue_admin import queued

BOB = "bob@example.net"


@pytest.fixture
def sink(make_sink):
    return make_sink()


@pytest.fixture
def sender(make_sender, sink):
    return make_sender(relay=sink.address)


def parsed(message):
    return email.message_from_bytes(message, policy=email.policy.default)


@pytest.mark.asan
def test_as_php_calls_it(sender, sink, sendmail):
    message = (b"To: team: bob@example.net, \"Eve, E.\" <eve@example.com>;\r\nCc: alice\nBcc: dan@example.com,\n (hidden) fay@example.com\n"
               b"Return-Path: <x@example.com>\nSubject: order\n\nfirst\n.\n..\nlast")  # fmt: skip
    sendmail(sender, "-t", "-i", "-fshop@example.org", "-F", "Café, Ltd", stdin=message)
    [received] = sink.wait()
    assert received.sender == "shop@example.org"
    assert sorted(received.recipients) == [BOB, "dan@example.com", "eve@example.com", "fay@example.com"]
    assert received.data.endswith(b"\r\n\r\nfirst\r\n.\r\n..\r\nlast\r\n")
    [local] = inbox(sender)
    for found in (received.parsed, parsed(local)):
        assert (found["From"].addresses[0].display_name, found["From"].addresses[0].addr_spec) == ("Café, Ltd", "shop@example.org")
        assert (found["Cc"], found["Bcc"]) == (USER, None)
        assert found["Date"] and found["Message-ID"]
        assert f"(from userid {NOBODY.pw_uid})" in found["Received"]
    assert received.parsed["Return-Path"] is None


def test_as_cron_calls_it(sender, sendmail):
    cron = ["-FCronDaemon", "-i", "-B8BITMIME", "-oem", "root"]
    output = b"From: root (Cron Daemon)\nTo: root\nSubject: Cron <root@mx> job\n\n10%\r100%\n\xe9\n" + b"x" * 5000 + b"\n"
    assert b"root@example.org" in sendmail(sender, *cron, stdin=output, code=67).stderr
    sender.user_add("carol@example.org", PASSWORD)
    sender.alias_add("postmaster@example.org", "carol@example.org")
    sendmail(sender, *cron, stdin=output)
    assert len(inbox(sender, "carol@example.org")) == 1
    sender.alias_add("root@example.org", USER)
    sendmail(sender, *cron, stdin=output)
    [message] = inbox(sender)
    assert message.startswith(b"Return-Path: <nobody@example.org>\r\n")
    assert b"From: Cron Daemon <root@example.org>\r\nTo: root@example.org\r\n" in message
    assert message.endswith(b"\r\n\r\n10% 100%\r\n\xe9\r\n" + b"x" * 5000 + b"\r\n")


def test_mail_for_system_accounts_goes_where_roots_mail_goes(sender, sendmail):
    sender.alias_add("postmaster@example.org", USER)
    sendmail(sender, "-i", "www-data")
    assert len(inbox(sender)) == 1
    sender.user_add("carol@example.org", PASSWORD)
    sender.alias_add("root@example.org", "carol@example.org")
    sender.alias_add("daemon@example.org", USER)
    sendmail(sender, "-em", "www-data@localhost", "daemon")
    assert (len(inbox(sender)), len(inbox(sender, "carol@example.org"))) == (2, 1)
    sendmail(sender, "www-data@example.org", code=67)


def test_bounces_for_system_accounts_go_where_roots_mail_goes(make_sender, make_sink, sendmail):
    server = make_sender(relay=make_sink("-f", "RCPT").address)
    server.alias_add("postmaster@example.org", USER)
    sendmail(server, "-f", "www-data", "gone@example.net")
    assert b"Final-Recipient: rfc822; gone@example.net" in wait_for_inbox(server)[0]
    server.user_add("carol@example.org", PASSWORD)
    server.alias_add("root@example.org", "carol@example.org")
    sendmail(server, "gone@example.net")
    assert b"To: <nobody@example.org>" in wait_for_inbox(server, user="carol@example.org")[0]


def test_recipients_may_be_separated_by_spaces(sender, sink, sendmail):
    sendmail(sender, "-t", "-ep", "-e", "q", "z@example.net alice", stdin=b"To: x@example.net y@example.net\nSubject: Report\n\nDone.\n")
    [received] = sink.wait()
    assert sorted(received.recipients) == ["x@example.net", "y@example.net", "z@example.net"]
    assert received.parsed["To"] == "x@example.net, y@example.net"
    assert len(inbox(sender)) == 1


def test_options_and_inputs(sender, sink, sendmail):
    def sent(*words, **options):
        count = len(sink.messages())
        sendmail(sender, *words, **options)
        return sink.wait(count + 1)[count]

    mutt = sent("-oem", "-oi", "-odb", "-v", "-bm", "-N", "failure,delay", "-Rhdrs", "-V", "a+b", "-r", "<>", "--", "-odd@example.net")
    assert (mutt.sender, mutt.rcpt_args[0].split()[0]) == ("", "<-odd@example.net>")
    assert {"RET=HDRS", "ENVID=a+2Bb", "NOTIFY=FAILURE,DELAY"} <= {*mutt.mail_args.split(), *mutt.rcpt_args[0].split()}
    assert sent(BOB, stdin=b"From here on, no header\n.\nignored\n").data.endswith(b"\r\n\r\nFrom here on, no header\r\n")
    assert sent(BOB, stdin=b"").parsed["From"].addresses[0].addr_spec == "nobody@example.org"
    assert b"From x" not in sent(BOB, stdin=b"From x Thu Jan  1 00:00:00 2026\nSubject: mbox\n\n.\n").data
    listed = sent(f"Bob <{BOB}>, eve@example.com", "-f", "www@localhost")
    assert (listed.sender, sorted(listed.recipients)) == ("www@example.org", [BOB, "eve@example.com"])
    assert sent("-F", "x\nBcc: eve@example.com", BOB).parsed["Bcc"] is None
    resent = sent("-ti", "dan@example.com", stdin=b"Resent-From: a@example.org\nResent-To: eve@example.com\nResent-Bcc: fay@example.com\n"
                  b"Received: by mx\nResent-To: old@example.com\nFrom: b@example.net\nTo: older@example.com\n\nText\n")  # fmt: skip
    assert sorted(resent.recipients) == ["dan@example.com", "eve@example.com", "fay@example.com"]
    assert b"fay@" not in resent.data
    large = b"Subject: large\n\n" + b"0123456789abcde\n" * 600_000
    assert sent(BOB, stdin=large).data.endswith(large[15:].replace(b"\n", b"\r\n"))
    sender.cli("sendmail", "-t", "-f", "admin", stdin=b"To: alice@mx.example.org\n\nAs a subcommand.\n")
    assert inbox(sender)[0].startswith(b"Return-Path: <admin@example.org>\r\n")


def test_exit_codes(make_sender, sink, sendmail):
    server = make_sender(relay=sink.address, limits={"message_bytes": 100_000})
    for words in ([], ["-Z", BOB], ["-f"], ["-bp"], ["-N", "often", BOB], ["-R", "x", BOB], ["-f", "a, b", BOB]):
        sendmail(server, *words, code=64)
    sendmail(server, "-t", code=65)
    sendmail(server, BOB, stdin=b"x\n" * 100_000, code=65)
    sendmail(server, "-C", "/nonexistent/posthouse.yaml", BOB, code=78)
    assert b"ghost@example.org: 550" in sendmail(server, "ghost", "alice", code=67).stderr
    assert len(inbox(server)) == 1
    server.stop()
    sendmail(server, "-bs", code=75)
    spool_of(server).rmdir()
    assert b"cannot keep the message" in sendmail(server, BOB, code=75).stderr
    assert sink.messages() == []


def test_smtp_on_standard_input(sender, sink, sendmail):
    session = f"EHLO php\nMAIL FROM:<shop@example.org>\nRCPT TO:<{BOB}>\nDATA\nSubject: bs\n\n..dot\n.\nQUIT\n"
    replies = sendmail(sender, "-bs", stdin=session.encode()).stdout.decode().splitlines()
    assert [line[:3] for line in replies if line[3] == " "] == ["220", "250", "250", "250", "354", "250", "221"]
    [received] = sink.wait()
    assert received.data.endswith(b"\r\n\r\n.dot\r\n")
    assert f"(from userid {NOBODY.pw_uid})" in received.parsed["Received"]
    refused = sendmail(sender, "-bs", stdin=b'{"operation":"user list","arguments":{}}\nQUIT\n').stdout
    assert refused.splitlines()[1].startswith(b"500 ")


def test_the_sending_limits_count_the_uid(make_sender, sink, sendmail):
    server = make_sender(relay=sink.address, outbound={"user_limit_per_hour": 1})
    sendmail(server, "-f", "one@example.org", BOB)
    sendmail(server, "-f", "two@example.org", BOB)
    assert [item["user"] for item in queued(server, "--state", "held")] == [f"uid:{NOBODY.pw_uid}"]
    server.cli("queue", "release", "--user", f"uid:{NOBODY.pw_uid}")
    assert sorted(message.sender for message in sink.wait(2)) == ["one@example.org", "two@example.org"]


def test_restricting_and_disabling(make_sender, make_server, sink, sendmail):
    server = make_sender(relay=sink.address, sendmail={"users": ["root", "33"], "domain": "example.com"})
    assert b"sendmail.users" in sendmail(server, BOB, code=77).stderr
    sendmail(server, "-bs", code=77)
    server.cli("sendmail", "bob", stdin=b"Hello.\n")
    assert [(message.sender, message.recipients) for message in sink.wait()] == [("root@example.com", ["bob@example.com"])]
    for disabled in (make_sender(relay=sink.address, sendmail={"users": []}), make_server()):
        sendmail(disabled, BOB, code=75)
        assert [path.name for path in disabled.directory.glob("*.sock")] == ["lmtp.sock"]


def test_a_configured_socket_works_with_sending_off(make_server, sendmail):
    with tempfile.TemporaryDirectory(prefix="posthouse-run-") as directory:
        os.chmod(directory, 0o755)
        server = make_server(settings={"sendmail": {"socket": f"{directory}/s.sock"}})
        server.user_add(USER, PASSWORD)
        sendmail(server, "--set", f"sendmail.socket={directory}/s.sock", "alice", BOB, code=67)
        wait_for_inbox(server)
        server.stop()


@pytest.mark.parametrize("option", ["-oitrue", "-OIgnoreDots", "-OIgnoreDots=True", "-oifalse", "-OIgnoreDots=false"])
def test_other_spellings_of_the_option_i(sender, sendmail, option):
    sendmail(sender, option, USER, stdin=b"Subject: dots\n\nfirst\n.\nlast\n")
    assert inbox(sender)[0].endswith(b"first\r\n" if "false" in option else b"first\r\n.\r\nlast\r\n")


@pytest.mark.asan
def test_no_recipient_is_dropped_silently(sender, sink, sendmail):
    lists = [f"{BOB} (Bob :-(), eve@example.com", f"{BOB}, Alice (Sales <alice@example.com>", f"{BOB}, (eve@example.com",
             f"{BOB}, <@example.com, eve@example.com", f"Bob [Sales <{BOB}> Eve <eve@example.com>"]  # fmt: skip
    for text in lists:
        assert b"unclosed comment" in sendmail(sender, "-t", stdin=f"To: {text}\n\nText\n".encode(), code=67).stderr
        assert b"unclosed comment" in sendmail(sender, text, code=67).stderr
    assert [message.recipients for message in sink.wait(2 * len(lists))] == [[BOB]] * 2 * len(lists)
    assert inbox(sender) == []
    sendmail(sender, f'"a (b" <{BOB}> (bob@home, (x)), <@a.example,@b.example:eve@example.com>, alice (Alice :-(')
    assert len(inbox(sender)) == 1


def test_a_spooled_message_with_hidden_recipients_is_returned(sender, sink, sendmail):
    sender.stop()
    sendmail(sender, "-f", USER, f"{BOB} (Bob :-(), eve@example.com")
    sender.start()
    assert b"unclosed comment" in wait_for_inbox(sender)[0]
    assert sink.wait()[0].recipients == [BOB]


def test_folding_keeps_addresses_whole(sender, sink, sendmail):
    addresses = [f"user{number}@example.net" for number in range(300)]
    sendmail(sender, BOB, stdin=f"To: {','.join(addresses)}\n\nText\n".encode())
    [received] = sink.wait()
    assert max(len(line) for line in received.data.split(b"\r\n")) <= 998
    assert [address.strip() for address in email.message_from_bytes(received.data)["To"].split(",")] == addresses


@pytest.mark.parametrize("fields", [
    "Resent-To: bob@example.net\nX-Loop: me\nResent-Cc: eve@example.com",  # as formail appends them
    "Resent-From: a@example.org\nTo: old@example.com\nResent-To: bob@example.net\nResent-To: eve@example.com",
    "Resent-To: bob@example.net\nX-Loop: me\nResent-Bcc: eve@example.com\nReceived: by mx\nResent-Cc: old@example.com",
    "Resent-To: bob@example.net, eve@example.com\nSubject: x\nResent-Cc: old@example.com\nResent-To: older@example.com",
    "Resent-From: a@example.org\nResent-To: bob@example.net, eve@example.com\nResent-From: b@example.org\nResent-Cc: old@example.com",
    "To: bob@example.net\n\ufeffBcc: eve@example.com",  # as `cat` joins a template
])  # fmt: skip
def test_the_option_t_finds_every_recipient(sender, sink, sendmail, fields):
    sendmail(sender, "-t", stdin=f"{fields}\n\nText\n".encode())
    [received] = sink.wait()
    assert sorted(received.recipients) == [BOB, "eve@example.com"]
    assert b"Bcc" not in received.data


@pytest.mark.parametrize(("option", "field"), [("-t", "Cc"), ("-t", "Bcc"), (USER, "Bcc")])
def test_a_broken_line_before_a_recipient_is_refused(sender, sendmail, option, field):
    broken = f"To: {USER}\nSubject: one\ntwo\n{field}: eve@example.com\n\nText\n"
    assert f"comes before {field}".encode() in sendmail(sender, option, stdin=broken.encode(), code=65).stderr
    assert inbox(sender) == [] and queued(sender) == []
    sendmail(sender, option, stdin=f"To: {USER}\nSubject: one\ntwo\n\n{field}: in the text\n".encode())
    assert inbox(sender)[0].endswith(f"\r\n\r\ntwo\r\n\r\n{field}: in the text\r\n".encode())


def test_too_many_recipients_name_the_limit(make_sender, sink, sendmail):
    server = make_sender(relay=sink.address, limits={"known_recipients": 2})
    error = sendmail(server, USER, BOB, "eve@example.com", code=65).stderr
    assert b"nothing was sent" in error and b"limits.known_recipients" in error
    assert (inbox(server), queued(server), sink.messages()) == ([], [], [])
