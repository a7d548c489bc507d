# SPDX-License-Identifier: Apache-2.0
"""Scenarios of imports and of dates before 1970 that run on every engine. Each takes a running server with LISTENERS and the
domain example.org, and a directory."""

import contextlib
import gzip
import imaplib
import json
import os
import re

from support.jmap import Jmap
from support.metrics import metrics_of

PASSWORD = "correct-horse-battery"
LISTENERS = [{"protocol": "imap", "address": "127.0.0.1:0", "tls": "starttls"},
             {"protocol": "jmap", "address": "127.0.0.1:0", "tls": "none"}]  # fmt: skip
FROM = b"From ann@example.net Mon Mar  2 10:00:00 2020\n"

# INTERNALDATE, Date field, and both as JMAP shows them; from the newest to the oldest.
DATES = [
    (" 2-Mar-2020 10:00:00 +0000", "Mon, 2 Mar 2020 10:00:00 +0000", "2020-03-02T10:00:00Z", "2020-03-02T10:00:00Z"),
    (" 1-Jan-1970 00:00:00 +0000", "Thu, 1 Jan 1970 00:00:00 +0000", "1970-01-01T00:00:00Z", "1970-01-01T00:00:00Z"),
    ("31-Dec-1969 23:00:00 +0000", "Thu, 1 Jan 1970 00:00:00 +0100", "1969-12-31T23:00:00Z", "1970-01-01T00:00:00+01:00"),
    ("20-Jul-1969 20:17:40 +0000", "Sun, 20 Jul 69 16:17:40 -0400", "1969-07-20T20:17:40Z", "1969-07-20T16:17:40-04:00"),
    ("30-Dec-1899 00:00:00 +0000", "Sat, 30 Dec 1899 00:00:00 +0000", "1899-12-30T00:00:00Z", "1899-12-30T00:00:00Z"),
    (" 1-Jan-0001 00:00:00 +0000", "Mon, 1 Jan 0001 00:00:00 +0000", "0001-01-01T00:00:00Z", "0001-01-01T00:00:00Z"),
]
INTERNAL_DATES = [date[0] for date in DATES]


def message(number):
    return b"Subject: %d\r\nDate: %d Mar 2020 10:00:00 +0000\r\n\r\nText %d.\r\n" % (number, number, number)


def with_lf(text):
    return text.replace(b"\r\n", b"\n")


def write(path, content):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)
    return path


def add_user(server, name):
    server.user_add(f"{name}@example.org", PASSWORD)
    return f"{name}@example.org"


def run_import(server, *words, code=0):
    result = server.cli("--json", "import", "--verify", *map(str, words), check=False, timeout=300)
    assert result.returncode == code, result.stderr.decode()
    return json.loads(result.stdout)["accounts"][0]


def problems_of(result):
    return {problem["where"]: problem["text"] for problem in result["problems"]}


@contextlib.contextmanager
def imap(server, user):
    with imaplib.IMAP4(*server.address("imap", "starttls"), timeout=120) as client:
        client.login(user, PASSWORD)
        yield client


def contents_of(server, user):
    """Returns {mailbox: messages} for the mailboxes that have any."""
    contents = {}
    with imap(server, user) as client:
        for line in client.list()[1]:
            name = line.decode().split(' "." ')[1].strip('"')
            if b"\\Noselect" not in line and client.select(f'"{name}"', readonly=True)[1] != [b"0"]:
                contents[name] = [part[1] for part in client.fetch("1:*", "BODY.PEEK[]")[1] if isinstance(part, tuple)]
    return contents


def internal_dates_of(server, user):
    with imap(server, user) as client:
        client.select("INBOX", readonly=True)
        return [re.search(rb'"(.*)"', line)[1].decode() for line in client.fetch("1:*", "INTERNALDATE")[1]]


def account_at(server, user, directory):
    """Returns the options and the URL that lead to a user of this server."""
    secret = write(directory / "secret", PASSWORD.encode())
    secret.chmod(0o600)
    host, port = server.address("imap", "starttls")
    return ["--no-tls", "--password-file", str(secret)], f"imap://{user}@{host}:{port}/"


def add_dated_user(server, name):
    user = add_user(server, name)
    with imap(server, user) as client:
        for number, (internal, field, _, _) in enumerate(DATES):
            text = f"Date: {field}\r\nMessage-ID: <{number}@example.net>\r\n\r\nText.\r\n".encode()
            assert client.append("INBOX", None, f'"{internal}"', text)[0] == "OK"
    return user


def old_dates_in_imap(server, _):
    user = add_dated_user(server, "imap")
    assert internal_dates_of(server, user) == INTERNAL_DATES
    with imap(server, user) as client:
        client.select("INBOX")
        for keys, numbers in [("BEFORE 1-Jan-1970", b"3 4 5 6"), ("ON 31-Dec-1969", b"3"), ("SINCE 30-Dec-1899", b"1 2 3 4 5"),
                              ("SENTBEFORE 1-Jan-1970", b"4 5 6"), ("SENTON 20-Jul-1969", b"4"), ("SENTSINCE 1-Jan-1900", b"1 2 3 4"),
                              ("OLDER 60", b"1 2 3 4 5 6")]:  # fmt: skip
            assert client.search(None, keys)[1] == [numbers], keys
        for key in ("(ARRIVAL)", "(DATE)"):
            assert client.sort(key, "UTF-8", "ALL")[1] == [b"6 5 4 3 2 1"], key


def old_dates_in_jmap(server, _):
    user = add_dated_user(server, "jmap")
    wanted = [date[2:] for date in DATES]
    with Jmap(server.address("jmap", "none"), user, PASSWORD) as jmap:

        def dates(ids):
            found = {one["id"]: one for one in jmap.call("Email/get", ids=ids, properties=["receivedAt", "sentAt"])["list"]}
            return [(found[one]["receivedAt"], found[one]["sentAt"]) for one in ids]

        def query(key, **condition):
            return dates(jmap.call("Email/query", filter=condition, sort=[{"property": key, "isAscending": False}])["ids"])

        assert query("receivedAt") == query("sentAt") == wanted
        assert query("receivedAt", before="1970-01-01T00:00:00Z", after="1899-12-30T00:00:00Z") == wanted[2:5]
        place = {jmap.call("Mailbox/query", filter={"role": "inbox"})["ids"][0]: True}
        for received, sent in wanted:
            email = {"mailboxIds": place, "receivedAt": received}
            created = jmap.call("Email/set", create={"a": {**email, "sentAt": sent}})["created"]["a"]
            blob = jmap.upload(b"Subject: %s\r\n\r\n" % received.encode())
            imported = jmap.call("Email/import", emails={"a": {**email, "blobId": blob}})["created"]["a"]
            assert dates([created["id"], imported["id"]]) == [(received, sent), (received, None)]


def old_dates_in_import_and_export(server, directory):
    user = add_dated_user(server, "source")
    options, url = account_at(server, user, directory)
    copy = add_user(server, "imported")
    assert run_import(server, *options, copy, url)["total"]["verified"] == len(DATES)
    assert internal_dates_of(server, copy) == INTERNAL_DATES

    copy = add_user(server, "exported")
    options, url = account_at(server, copy, directory)
    for _ in range(2):
        server.cli("export", *options, user, url)
        assert internal_dates_of(server, copy) == INTERNAL_DATES

    # A Maildir has the date as the time of a file, and many file systems store none before 1901.
    for form, path, count in (("mbox", "mbox/INBOX", len(DATES)), ("maildir", "maildir", 4)):
        server.cli("export", "--format", form, user, str(directory / form))
        copy = add_user(server, form)
        run_import(server, copy, directory / path)
        assert internal_dates_of(server, copy)[:count] == INTERNAL_DATES[:count]


def uids_that_both_servers_assigned(server, directory):
    """The mailbox gets one new UIDVALIDITY, and keeps it even after it was emptied."""
    user = add_user(server, "conflict")

    def import_up_to(last):
        for number in range(1, last + 1):
            write(directory / f"Maildir/cur/{number}.host:2,", message(number))
        entries = "".join(f"{number} :{number}.host\n" for number in range(1, last + 1))
        write(directory / "Maildir/dovecot-uidlist", f"3 V4000000000 N{last + 1}\n{entries}".encode())
        total = run_import(server, user, directory / "Maildir")["total"]
        with imap(server, user) as client:
            client.select("INBOX")
            return total["imported"], total["new_uid_validity"], int(client.response("UIDVALIDITY")[1][0])

    assert import_up_to(1) == (1, 0, 4000000000)
    assert import_up_to(2) == (1, 0, 4000000000)
    with imap(server, user) as client:
        client.append("INBOX", None, None, message(9))
    assert import_up_to(2) == (0, 0, 4000000000)
    assert import_up_to(3) == (1, 1, 4000000001)
    assert contents_of(server, user) == {"INBOX": [message(number) for number in (1, 2, 9, 3)]}
    with imap(server, user) as client:
        client.select("INBOX")
        client.store("1:*", "+FLAGS", "(\\Deleted)")
        client.expunge()
    assert import_up_to(4) == (1, 0, 4000000001)


def a_uid_that_the_source_reused(server, directory):
    user = add_user(server, "reused")
    for number in (1, 2):
        write(directory / f"{number}/cur/{number}.host:2,", message(number))
        write(directory / f"{number}/dovecot-uidlist", f"3 V777 N2\n1 P{number} :{number}.host\n".encode())
        assert run_import(server, user, directory / str(number))["total"]["new_uid_validity"] == number - 1
    with imap(server, user) as client:
        client.select("INBOX")
        assert int(client.response("UIDVALIDITY")[1][0]) > 777


def exported_messages_come_back_once(server, directory):
    """Messages of one date and size are told apart by content, and identical ones are counted. There are several batches."""
    user, other = add_user(server, "returning"), add_user(server, "interim")
    mine = [message(1), message(2), *[message(3)] * 130]
    with imap(server, user) as client:
        for text in mine:
            client.append("INBOX", None, f'"{INTERNAL_DATES[0]}"', text)
    options, url = account_at(server, other, directory)
    server.cli("export", *options, user, url)
    with imap(server, other) as client:
        for text in (message(3), message(4)):
            client.append("INBOX", None, f'"{INTERNAL_DATES[0]}"', text)
    for account, flag in ((user, "\\Flagged"), (other, "\\Seen")):
        with imap(server, account) as client:
            client.select("INBOX")
            client.store("1", "+FLAGS", f"({flag})")
    for imported in (2, 0):
        total = run_import(server, *options, user, url)["total"]
        assert (total["found"], total["imported"]) == (134, imported)
    assert contents_of(server, user) == {"INBOX": [*mine, message(3), message(4)]}
    with imap(server, user) as client:
        client.select("INBOX")
        assert {b"\\Flagged", b"\\Seen"} <= set(imaplib.ParseFlags(client.fetch("1", "FLAGS")[1][0]))


def mbox_variants(server, directory):
    user = add_user(server, "variants")
    messages = [message(number) for number in (1, 2, 3)]
    texts = [with_lf(one) for one in messages]
    body = b"An example:\n\n" + FROM + b"Subject: inner\n\n>From here on\n"
    counted = b"Content-Length: %d\nSubject: outer\n\n" % len(body) + body
    files = {
        "NoBlankLine": b"".join(FROM + text for text in texts),
        "BareFrom": b"".join(b"From \r\n" + one + b"\r\n" for one in messages),
        "CR": b"".join(FROM + text + b"\n" for text in texts).replace(b"\n", b"\r"),
        "ContentLength": b"".join(FROM + text + b"\n" for text in [counted, texts[0]]),
    }
    for name, content in files.items():
        run_import(server, "--mailbox", name, user, write(directory / name, content))
    assert contents_of(server, user) == {"NoBlankLine": messages, "BareFrom": messages, "CR": messages,
                                         "ContentLength": [counted.replace(b"\n", b"\r\n"), messages[0]]}  # fmt: skip
    user = add_user(server, "undated")
    run_import(server, user, directory / "BareFrom")
    assert internal_dates_of(server, user) == [f" {day}-Mar-2020 10:00:00 +0000" for day in (1, 2, 3)]


def compressed_maildir(server, directory):
    user = add_user(server, "compressed")
    write(directory / "cur/1.host:2,S", gzip.compress(with_lf(message(1))))
    write(directory / "cur/2.host:2,S", b"CRYPTED\x03\x07\x02" + os.urandom(200))
    problems = problems_of(run_import(server, user, directory, code=65))
    assert list(problems) == ["cur/2.host:2,S"] and "encrypted" in problems["cur/2.host:2,S"]
    assert contents_of(server, user) == {"INBOX": [message(1)]}


def eml_tree(server, directory):
    user = add_user(server, "tree")
    for number, path in enumerate(["a.eml", "R&D/a.eml", "R&D/2020/a.eml", "folder.eml/a.eml"], 1):
        write(directory / path, message(number))
    write(directory / "R&D/notes.txt", b"no message")
    for imported in (4, 0):
        result = run_import(server, user, directory, code=65)
        assert set(problems_of(result)) == {"R&D/notes.txt"} and result["total"]["imported"] == imported
    assert contents_of(server, user) == {"INBOX": [message(1)], "R&-D": [message(2)], "R&-D.2020": [message(3)],
                                         "folder&ICQ-eml": [message(4)]}  # fmt: skip


def folders_of_one_name(server, directory):
    """Each folder keeps its own mailbox, whichever of them exist when the import is repeated."""
    user = add_user(server, "folders")
    maildir = directory / "Maildir"
    (maildir / "cur").mkdir(parents=True)
    write(maildir / "Büro/cur/1.host:2,", message(1))
    run_import(server, user, maildir)
    write(maildir / "B&APw-ro/cur/1.host:2,", message(2))
    problems = problems_of(run_import(server, user, maildir, code=65))
    suffix = re.search(r'imported as "Büro(-[0-9a-f]{8})"', problems["B&APw-ro"])[1]
    wanted = {"B&APw-ro": [message(1)], f"B&APw-ro{suffix}": [message(2)]}
    assert contents_of(server, user) == wanted
    assert run_import(server, "--delete", user, maildir, code=65)["total"]["imported"] == 0
    (maildir / "Büro").rename(directory / "gone")
    assert run_import(server, user, maildir, code=65)["total"]["imported"] == 0
    assert contents_of(server, user) == wanted


def name_is_written_once_per_batch(server, directory):
    """In profile lwt, one conditional insert for each message of a batch would time out."""

    def name_writes():
        counts = metrics_of(server).by("posthouse_statements_total", "statement")
        return sum(count for name, count in counts.items() if name.upper() in ("MAILBOX_PATH_INSERT", "MAILBOX_PATH_KEEP"))

    user = add_user(server, "bulk")
    mbox = write(directory / "bulk.mbox", b"".join(FROM + with_lf(message(number)) + b"\n" for number in range(1, 29)))
    before = name_writes()
    assert run_import(server, "--mailbox", "Bulk", user, mbox)["total"]["imported"] == 28
    assert 0 < name_writes() - before < 10


SCENARIOS = [old_dates_in_imap, old_dates_in_jmap, old_dates_in_import_and_export, mbox_variants, compressed_maildir, eml_tree,
             folders_of_one_name, name_is_written_once_per_batch, uids_that_both_servers_assigned, a_uid_that_the_source_reused,
             exported_messages_come_back_once]  # fmt: skip
