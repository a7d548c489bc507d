# SPDX-License-Identifier: Apache-2.0
"""Mail programs of Debian over IMAP, both ways: mutt, getmail6, offlineimap3 and imapfilter. Each does what people do with it;
then nothing is lost, nothing is there twice, and every octet is as it was."""

import imaplib
import mailbox
import re

import pytest

from support.generator import Generator, edge_messages
from support.octets import as_delivered, assert_same_set, to_crlf, without_trace
from support.process import run
from support.store import Store
from test_getmail import as_getmail_sends
from test_imap import bodies, imap, ok
from test_mutt import Mutt


def numbered(count):
    return [b"Subject: number %d\r\nMessage-ID: <%d@client.example.net>\r\n\r\nThis is %d.\r\n" % (number, number, number)
            for number in range(count)]


def plain(data):
    """Without the trace fields of a delivery; what was appended has none."""
    return without_trace(data) if re.match(rb"Return-Path: .*\r\nDelivered-To: ", data) else data


def held(account, name="INBOX"):
    """The messages of a mailbox without our trace fields; [] where there is none."""
    with imap(account) as client:
        status, count = client.select(f'"{name}"', readonly=True)
        return [plain(data) for data in bodies(client)] if status == "OK" and count != [b"0"] else []


def flags_of(account, name="INBOX"):
    """{subject: flags}, without \\Recent."""
    found = {}
    with imap(account) as client:
        ok(client.select(f'"{name}"', readonly=True))
        for part in ok(client.fetch("1:*", "(FLAGS BODY.PEEK[HEADER.FIELDS (SUBJECT)])")):
            if isinstance(part, tuple):
                found[part[1].partition(b": ")[2].strip().decode("latin-1")] = {
                    flag.decode() for flag in imaplib.ParseFlags(part[0]) if flag != b"\\Recent"}
    return found


# ---- mutt ----


class ImapMutt(Mutt):
    def __init__(self, account, directory):
        super().__init__(account, directory, "implicit")
        port = account.server.port("imap", "implicit")
        with open(self.rc, "a", encoding="utf-8") as rc:
            rc.write(f'set folder="imaps://localhost:{port}/" spoolfile="=INBOX" imap_user="{account.user}"\n'
                     f'set imap_pass="{account.password}" imap_check_subscribed=no mail_check=0 sort=mailbox-order\n'
                     'set pipe_split=yes pipe_sep="" pipe_decode=no\n')


def test_mutt_reads_flags_saves_and_deletes(account, tmp_path):
    # To a message without an end of its header mutt gives one where it pipes it.
    messages = [as_delivered(data) for data in (*edge_messages().values(), *Generator(61).messages(5)) if b"\r\n\r\n" in data]
    account.deliver(*numbered(4), *messages)
    store = Store(tmp_path)
    mutt = ImapMutt(account, tmp_path)
    with imap(account) as client:
        ok(client.create("Saved"))
    mutt.run(f"<tag-pattern>.<enter><tag-prefix><pipe-message>{store.program}<enter><untag-pattern>.<enter>"
             "1<enter><flag-message>2<enter><save-message>=Saved<enter>3<enter><delete-message><sync-mailbox><quit>")
    assert_same_set([without_trace(to_crlf(data)) for data in store.messages()], numbered(4) + messages)
    assert held(account) == [numbered(4)[0], numbered(4)[3], *messages]
    assert held(account, "Saved") == [numbered(4)[1]]
    assert "\\Flagged" in flags_of(account)["number 0"]


def test_mutt_saves_a_message_to_the_open_folder(account, tmp_path):
    """mutt copies the message, then deletes the original."""
    first, second = numbered(2)
    account.deliver(first, second)
    ImapMutt(account, tmp_path).run("1<enter><save-message><kill-line>=INBOX<enter><sync-mailbox><quit>")
    assert held(account) == [second, first]


def test_mutt_brings_a_local_mailbox(account, tmp_path):
    """Copied from a Maildir: one APPEND a message."""
    messages = [as_delivered(data) for data in Generator(62).messages(12)]
    mutt = ImapMutt(account, tmp_path)
    for number, message in enumerate(messages):
        (mutt.spool.path / "cur" / f"{1600000000 + number}.M1P1.host:2,S").write_bytes(message.replace(b"\r\n", b"\n"))
    with imap(account) as client:
        ok(client.create("Brought"))
    mutt.run("<tag-pattern>.<enter><tag-prefix><copy-message>=Brought<enter><quit>", "-f", str(mutt.spool.path))
    assert_same_set([without_status(data) for data in held(account, "Brought")], messages)


def without_status(data):
    """mutt writes what it knows of a message into its header, where it copies one."""
    header, end, body = data.partition(b"\r\n\r\n")
    return re.sub(rb"\r\n(Status|X-Status|Content-Length|Lines): [^\r]*", b"", header) + end + body


# ---- getmail6 ----


@pytest.mark.parametrize("tls", ["none", "implicit"])
def test_getmail_fetches_two_mailboxes_and_moves_them_away(account, make_account, tmp_path, tls):
    other = make_account()
    # It takes the sender from there.
    messages = numbered(3) + [b"Return-Path: <x@example.net>\r\n" + data for data in numbered(5)[3:]]
    account.deliver(*messages[:3])
    with imap(account) as client:
        for name in ("Work", "Done"):
            ok(client.create(name))
        for message in messages[3:]:
            ok(client.append("Work", None, None, message))
    port = account.server.port("imap", "implicit" if tls == "implicit" else "starttls")
    host, lmtp = other.server.address("lmtp", "none")
    trust = f"ca_certs = {account.server.authority.certificate}\n" if tls == "implicit" else ""
    rc = tmp_path / "getmailrc"
    rc.write_text(
        f"[retriever]\ntype = SimpleIMAP{'SSL' if tls == 'implicit' else ''}Retriever\nserver = localhost\nport = {port}\n"
        f"username = {account.user}\npassword = {account.password}\n{trust}"
        'mailboxes = ("INBOX", "Work")\nmove_on_delete = Done\n'
        f"[destination]\ntype = MDA_lmtp\nhost = {host}\nport = {lmtp}\noverride = {other.user}\n"
        "[options]\nverbose = 1\nread_all = false\ndelete = true\n")
    expected = [as_delivered(as_getmail_sends(data)) for data in held_with_trace(account)]
    for _ in range(2):
        run("getmail", "--getmaildir", tmp_path, "--rcfile", rc, env={"HOME": str(tmp_path)})
    # It says in a field of its own where it was.
    fetched = [re.sub(rb"X-getmail-retrieved-from-mailbox: [^\r]*\r\n", b"", data) for data in other.fetch()]
    assert_same_set([without_trace(data) for data in fetched], expected)
    assert held(account) == held(account, "Work") == []
    assert_same_set(held(account, "Done"), messages)


def held_with_trace(account):
    with imap(account) as client:
        found = []
        for name in ("INBOX", "Work"):
            ok(client.select(name, readonly=True))
            found += bodies(client)
        return found


# ---- offlineimap3 ----


class Offlineimap:
    def __init__(self, account, directory):
        self.directory = directory
        self.local = directory / "mail"
        self.rc = directory / "offlineimaprc"
        self.rc.write_text(
            f"[general]\naccounts = it\nmetadata = {directory}/state\nui = basic\nsocktimeout = 60\n"
            "[Account it]\nlocalrepository = near\nremoterepository = far\n"
            f"[Repository near]\ntype = Maildir\nlocalfolders = {self.local}\n"
            "[Repository far]\ntype = IMAP\nremotehost = localhost\n"
            f"remoteport = {account.server.port('imap', 'implicit')}\nremoteuser = {account.user}\n"
            f"remotepass = {account.password}\nssl = yes\nsslcacertfile = {account.server.authority.certificate}\n")

    def run(self):
        run("offlineimap", "-c", self.rc, "-o", env={"HOME": str(self.directory)}, timeout=120)

    def box(self, name="INBOX"):
        return mailbox.Maildir(self.local / name, factory=None, create=True)

    def messages(self, name="INBOX"):
        return [to_crlf(message.as_bytes()) for message in self.box(name)]


def test_offlineimap_both_ways(account, tmp_path):
    messages = numbered(10)
    account.deliver(*messages)
    client_program = Offlineimap(account, tmp_path)
    client_program.run()
    assert_same_set([without_trace(data) for data in client_program.messages()], messages)

    inbox = client_program.box()
    keys = {inbox[key]["Subject"]: key for key in inbox.keys()}
    seen = inbox[keys["number 0"]]
    seen.set_subdir("cur")
    seen.add_flag("SF")
    inbox[keys["number 0"]] = seen
    inbox.discard(keys["number 1"])
    inbox.add(b"Subject: from here\nMessage-ID: <here@client.example.net>\n\nA draft.\n")
    with imap(account) as client:
        ok(client.create("Far.Off"))
        ok(client.append("Far.Off", None, None, b"Subject: from there\r\n\r\nAnother.\r\n"))
        ok(client.select())
        ok(client.store("10", "+FLAGS", r"(\Answered)"))
        ok(client.store("9", "+FLAGS", r"(\Deleted)"))
        ok(client.expunge())
    client_program.run()
    client_program.run()
    there = flags_of(account)
    assert set(there) == {f"number {number}" for number in range(10) if number not in (1, 8)} | {"from here"}
    assert there["number 0"] == {"\\Seen", "\\Flagged"} and there["number 9"] == {"\\Answered"}
    assert_same_set(client_program.messages(), held_whole(account))
    assert client_program.messages("Far.Off") == [b"Subject: from there\r\n\r\nAnother.\r\n"]


def held_whole(account):
    with imap(account) as client:
        ok(client.select(readonly=True))
        return bodies(client)


# ---- imapfilter ----


def test_imapfilter_sorts_mail(account, tmp_path):
    messages = numbered(12)
    account.deliver(*messages)
    config = tmp_path / "config.lua"
    config.write_text(f"""
options.timeout = 60
options.create = true
options.subscribe = true
account = IMAP {{
  server = "localhost", port = {account.server.port("imap", "implicit")}, ssl = "auto",
  username = "{account.user}", password = "{account.password}",
}}
ones = account.INBOX:contain_subject("number 1")
ones:move_messages(account["Sorted.Ones"])
account.INBOX:match_body("This is 2[.]"):copy_messages(account["Copies"])
account.INBOX:contain_subject("number 3"):delete_messages()
both = account.INBOX:contain_subject("number 4") + account.INBOX:contain_subject("number 5")
both:mark_flagged()
account.INBOX:is_unseen():mark_seen()
""")
    run("imapfilter", "-t", account.server.authority.certificate, "-c", config, env={"HOME": str(tmp_path)})
    assert held(account) == [messages[number] for number in (0, 2, 4, 5, 6, 7, 8, 9)]
    assert held(account, "Sorted.Ones") == [messages[number] for number in (1, 10, 11)]
    assert held(account, "Copies") == [messages[2]]
    flags = flags_of(account)
    assert all("\\Seen" in one for one in flags.values())
    assert {subject for subject, one in flags.items() if "\\Flagged" in one} == {"number 4", "number 5"}
