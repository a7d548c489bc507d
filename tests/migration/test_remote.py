# SPDX-License-Identifier: Apache-2.0
"""Mail moves between a live Dovecot and Posthouse by IMAP, both ways: while both serve, with little to do at the end."""

import json
import random
import signal
import subprocess
import time

import pytest

from conftest import USER
from dovecot import PASSWORD, Dovecot, free_port, state_of, subscriptions_of, tls_settings
from support.generator import Generator
from test_dovecot import SUBSCRIBED, corpus, fill

MASTER = "admin"
MASTER_PASSWORD = "master-secret"
MASTER_SETTINGS = f"""
auth_master_user_separator = *
passdb {{
  driver = static
  args = password={MASTER_PASSWORD}
  master = yes
}}
"""


class Far:
    """Dovecot as an account at another server: the words that lead there."""

    def __init__(self, dovecot, port, authority, directory):
        self.dovecot = dovecot
        self.port = port
        self.authority = authority
        self.secret = directory / "secret"
        self.secret.write_text(PASSWORD + "\n")
        self.secret.chmod(0o600)

    def url(self, scheme="imaps", user="alice%40example.org", host="localhost"):
        port = self.port if scheme == "imaps" else self.dovecot.ports["imap"]
        return f"{scheme}://{user}@{host}:{port}/"

    def words(self, *words, user=USER, **where):
        return ["--ca", str(self.authority.certificate), "--password-file", str(self.secret), *words, user, self.url(**where)]


@pytest.fixture
def far(store, tmp_path):
    port = free_port()
    with Dovecot(settings=tls_settings(store.authority, port) + MASTER_SETTINGS) as dovecot:
        yield Far(dovecot, port, store.authority, tmp_path)


def run_import(store, far, *words, code=0, **where):
    return store.imports(*far.words(*words, **where), code=code)


def assert_same_state(mine, theirs):
    assert set(mine) == set(theirs)
    for name, (validity, uid_next, messages) in theirs.items():
        assert mine[name][:2] == (validity, uid_next), name
        assert mine[name][2] == messages, name


def test_all_of_an_account_comes_over(far, store):
    """UIDVALIDITY, UIDNEXT, UIDs, flags, keywords, dates, octets, UIDLs and subscriptions."""
    fill(far.dovecot, corpus(21, 15))
    with far.dovecot.imap(USER) as client:
        client.subscribe("Work")
    store.add()
    account = run_import(store, far, "--verify")
    total = account["total"]
    assert account["problems"] == [] and total["verified"] == total["imported"] == total["found"] > 25, account
    assert total["renumbered"] == total["uidls_lost"] == 0
    uidl = far.dovecot.uidl(USER)
    store.start()
    with store.imap() as client:
        assert_same_state(state_of(client), far.dovecot.state(USER))
        assert subscriptions_of(client) == SUBSCRIBED | {"Work"}
    with store.pop3() as client:
        assert [line.split()[1].decode() for line in client.uidl()[1]] == uidl


def test_a_second_run_brings_what_changed_and_nothing_else(far, store):
    fill(far.dovecot, corpus(22, 10))
    store.add()
    store.start()
    first = run_import(store, far)["total"]
    with store.imap() as client:
        client.select("INBOX")
        client.store("1", "+FLAGS", "(here)")
        client.store("3", "+FLAGS", "(\\Deleted)")
        client.expunge()
        left = {message[0] for message in state_of(client)["INBOX"][2]}
    gone = [message for message in far.dovecot.state(USER)["INBOX"][2] if message[0] not in left]
    assert len(gone) == 2
    far.dovecot.deliver(USER, *Generator(23).messages(3))
    with far.dovecot.imap(USER) as client:
        client.select("INBOX")
        client.store("8:11", "FLAGS", "(\\Seen \\Flagged since)")
    dry = run_import(store, far, "--dry-run")["total"]
    assert (dry["imported"], dry["present"]) == (3, first["found"])
    second = run_import(store, far)["total"]
    assert (second["imported"], second["present"], second["flagged"]) == (3, first["found"], 4), second
    assert second["bytes"] < first["bytes"]
    third = run_import(store, far)["total"]
    assert (third["imported"], third["flagged"]) == (0, 0)
    theirs = far.dovecot.state(USER)["INBOX"][2]
    with store.imap() as client:
        mine = state_of(client)["INBOX"][2]
    # What was changed here alone stays: a keyword, and two messages that were deleted, of which one was marked before.
    assert b"here" in mine[0][1]
    assert [one for one in theirs if one not in mine[1:]] == [theirs[0], *gone]
    assert len(mine) == len(theirs) - len(gone)


def test_what_was_moved_or_deleted_there_meanwhile(far, store):
    """With --delete: moved mail is in one place, deleted mail in none; what came here itself stays."""
    account = store.add()
    store.start()
    account.deliver(*Generator(30).messages(2))
    far.dovecot.deliver(USER, *Generator(24).messages(6))
    run_import(store, far)
    with far.dovecot.imap(USER) as client:
        client.create("Archive")
        client.select("INBOX")
        client.copy("2:3", "Archive")
        client.store("2:4", "+FLAGS", "(\\Deleted)")
        client.expunge()
    dry = run_import(store, far, "--delete", "--dry-run")["total"]
    assert (dry["removed"], dry["imported"]) == (3, 2)
    total = run_import(store, far, "--delete")["total"]
    assert (total["removed"], total["imported"]) == (3, 2)
    with store.imap() as client:
        assert {name: len(state[2]) for name, state in state_of(client).items()} == {"INBOX": 5, "Archive": 2}
    with far.dovecot.imap(USER) as client:
        client.select("INBOX")
        client.store("1:*", "+FLAGS", "(\\Deleted)")
        client.expunge()
    assert run_import(store, far, "--delete")["total"]["removed"] == 3, "the emptied INBOX has its old UIDVALIDITY"


def test_what_was_moved_to_where_it_cannot_be_had_is_not_deleted(far, store):
    store.add()
    far.dovecot.deliver(USER, *Generator(25).messages(3))
    run_import(store, far)
    with far.dovecot.imap(USER) as client:
        assert client.create("a&AIA-b")[0] == "OK"  # U+0080 is in no name here
        client.select("INBOX")
        client.copy("2", "a&AIA-b")
        client.store("2", "+FLAGS", "(\\Deleted)")
        client.expunge()
    assert run_import(store, far, "--delete", code=65)["total"]["removed"] == 0


@pytest.mark.parametrize("scheme", ["imap", "imaps"])
def test_certificates_are_checked(far, store, tmp_path, scheme):
    far.dovecot.deliver(USER, *Generator(24).messages(2))
    store.add()
    assert run_import(store, far, scheme=scheme)["total"]["imported"] == 2
    wrong = run_import(store, far, scheme=scheme, host="127.0.0.1", code=77)
    assert "certificate" in wrong["error"]["text"], wrong
    result = store.imports("--password-file", str(far.secret), USER, far.url(scheme), code=77)
    assert "certificate" in result["error"]["text"], result


def test_passwords_go_in_clear_only_where_that_is_wanted(far, store, tmp_path):
    """A server without TLS."""
    with Dovecot() as plain:
        plain.deliver(USER, *Generator(25).messages(2))
        url = f"imap://{USER}@127.0.0.1:{plain.ports['imap']}/"
        store.add()
        words = ["--password-file", str(far.secret)]
        assert "STARTTLS" in store.imports(*words, USER, url, code=77)["error"]["text"]
        assert store.imports(*words, "--no-tls", USER, url)["total"]["imported"] == 2


def test_many_by_a_master_user(far, store, tmp_path):
    users = [f"user{number}@example.org" for number in range(3)]
    for number, user in enumerate(users, 1):
        far.dovecot.deliver(user, *Generator(number).messages(number))
        store.user_add(user, "its-own-password-here")
    far.secret.write_text(MASTER_PASSWORD)
    accounts = tmp_path / "accounts"
    accounts.write_text("# who, and where from\n" + "".join(
        f"{user} imaps://{user}@localhost:{far.port}/\n" for user in users) +
        f"nobody@example.org imaps://nobody@localhost:{far.port}/\n{users[0]}\n")
    code, errors = store.code("import", "--ca", far.authority.certificate, "--master", MASTER, "--password-file",
                              far.secret, "--map", accounts)
    assert code == 67 and "nobody@example.org" in errors and "line 6" in errors, (code, errors)
    counts = [len(store.cli("message", "list", user).stdout.splitlines()) for user in users]
    assert counts == sorted(counts) and counts[2] - counts[1] == counts[1] - counts[0] == 1, counts


def test_passwords_in_a_map_are_kept_from_others(far, store, tmp_path):
    far.dovecot.deliver(USER, *Generator(26).messages(1))
    store.add()
    accounts = tmp_path / "accounts"
    accounts.write_text(f"{USER} {far.url()} {PASSWORD}\n")
    accounts.chmod(0o644)
    words = ["import", "--ca", far.authority.certificate, "--map", accounts]
    code, errors = store.code(*words)
    assert code == 65 and "chmod" in errors and PASSWORD not in errors, errors
    accounts.chmod(0o600)
    assert store.code(*words) == (0, "") or store.code(*words)[0] == 0


def test_a_wrong_password_is_said(far, store):
    store.add()
    far.secret.write_text("wrong")
    far.dovecot.stop()
    far.dovecot.config.write_text(far.dovecot.config.read_text() + "\nauth_failure_delay = 0\n")
    far.dovecot.start()
    result = run_import(store, far, code=77)
    assert "login" in result["error"]["text"], result


def test_killed_in_the_midst_it_goes_on(far, store):
    messages = Generator(27).messages(400)
    far.dovecot.deliver(USER, *messages)
    store.add()
    process = subprocess.Popen([store.binary, "--config", store.config_path, "import", *far.words()], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    time.sleep(0.4)
    process.send_signal(signal.SIGKILL)
    process.wait()
    total = run_import(store, far, "--verify")["total"]
    assert total["present"] + total["imported"] == total["found"] == 400, total
    store.start()
    with store.imap() as client:
        assert_same_state(state_of(client), far.dovecot.state(USER))


# ---- And out again ----


def run_export(store, far, *words, code=0):
    result = store.cli("--json", "export", *far.words(*words), check=False, timeout=300)
    assert result.returncode == code, result.stderr.decode()
    [account] = json.loads(result.stdout)["accounts"]
    return account


def without_uids(state):
    """As another server numbers them anew."""
    return {name: [message[1:] for message in messages] for name, (_, _, messages) in state.items()}


def test_out_to_a_live_server_and_nothing_twice(far, store):
    account = store.add()
    store.start()
    messages = corpus(28, 15)
    account.deliver(*messages, messages[0], messages[0])
    with store.imap() as client:
        client.create("Entw&APw-rfe.2026")
        client.subscribe("Entw&APw-rfe.2026")
        for number in range(1, 4):
            client.append("Entw&APw-rfe.2026", "(\\Seen work)", f'" {number}-Feb-2019 03:04:05 +0100"',
                          b"Subject: without an id\r\n\r\nx\r\n")
        client.select("INBOX")
        client.store("2:4", "+FLAGS", "(\\Flagged)")
    dry = run_export(store, far, "--dry-run")
    assert dry["mailboxes"][0]["exported"] == len(messages) + 2 and dry["problems"] == []
    assert set(far.dovecot.state(USER)) == {"INBOX"}
    first = run_export(store, far)
    assert [one["exported"] for one in first["mailboxes"]] == [len(messages) + 2, 3] and first["problems"] == []
    with store.imap() as client:
        mine = without_uids(state_of(client))
        assert without_uids(far.dovecot.state(USER)) == mine
    with far.dovecot.imap(USER) as client:
        assert subscriptions_of(client) == {"Entw&APw-rfe.2026"}

    account.deliver(*Generator(29).messages(2))
    with store.imap() as client:
        client.select("INBOX")
        client.store("1:6", "+FLAGS", "(\\Seen)")
        mine = without_uids(state_of(client))
    second = run_export(store, far)
    assert [(one["exported"], one["present"], one["flagged"]) for one in second["mailboxes"]] == [
        (2, len(messages) + 2, 6), (0, 3, 0)]
    assert without_uids(far.dovecot.state(USER)) == mine


def twin(text, has_id):
    return b"Message-ID: <twin@example.net>\r\n" * has_id + b"Subject: twin\r\n\r\n%s\r\n" % text


def append_all(client, messages, date='"02-Mar-2020 10:00:00 +0000"'):
    for text, flags in messages:
        assert client.append("INBOX", flags, date, text)[0] == "OK"


@pytest.mark.parametrize("has_id", [False, True])
def test_an_export_tells_twins_apart_by_their_content(far, store, has_id):
    store.add()
    store.start()
    with store.imap() as client:
        append_all(client, [(twin(b"one", has_id), "(\\Seen)"), (twin(b"two", has_id), "(\\Deleted)"), (twin(b"two", has_id), None)])
        mine = sorted(without_uids(state_of(client))["INBOX"], key=repr)
    with far.dovecot.imap(USER) as client:
        append_all(client, [(twin(b"two", has_id), None)])
    counts = [run_export(store, far, *words)["mailboxes"][0] for words in (["--dry-run"], [], [])]
    assert [(one["exported"], one["present"]) for one in counts] == [(2, 1), (2, 1), (0, 3)]
    assert sorted(without_uids(far.dovecot.state(USER))["INBOX"], key=repr) == mine


def test_an_export_does_not_take_another_message_of_the_same_size_for_its_own(far, store):
    store.add()
    store.start()
    with store.imap() as mine, far.dovecot.imap(USER) as theirs:
        append_all(mine, [(twin(b"one", False), None)])
        append_all(theirs, [(twin(b"two", False), None)])
    assert [run_export(store, far)["mailboxes"][0]["exported"] for _ in range(2)] == [1, 0]


def test_an_export_recognizes_what_dovecot_has_changed(far, store, tmp_path):
    """Dovecot replaces a date in the future, drops a carriage return and sends 0x80 for a NUL."""
    store.add()
    (tmp_path / "odd.eml").write_bytes(twin(b"a\r\r\nb\0", False))
    store.imports(USER, tmp_path / "odd.eml")
    store.start()
    with store.imap() as client:
        append_all(client, [(twin(b"late", has_id), None) for has_id in (False, True)], '"01-Jan-2100 00:00:00 +0000"')
    assert [run_export(store, far)["mailboxes"][0]["exported"] for _ in range(2)] == [3, 0]


@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.extended) for seed in (2, 3, 4))])
def test_random_twins_are_exported_once(far, store, seed):
    rng = random.Random(seed)
    store.add()
    store.start()
    with store.imap() as mine, far.dovecot.imap(USER) as theirs:
        for _ in range(3):
            for _ in range(8):
                one = [(twin(rng.choice((b"a", b"b", b"cc")), rng.random() < 0.5), None)]
                date = f'"0{rng.randint(1, 2)}-Mar-2020 10:00:00 +0000"'
                for client in rng.choice(([mine], [mine, theirs])):
                    append_all(client, one, date)
            run_export(store, far)
            ours, there = (sorted(one[3] for one in state["INBOX"][2]) for state in (state_of(mine), far.dovecot.state(USER)))
            assert ours == there


@pytest.mark.parametrize("has_logged_in", [False, True])
def test_folders_keep_their_special_uses(store, tmp_path, has_logged_in):
    port = free_port()
    sent = "namespace inbox {\n  inbox = yes\n  mailbox Gesendet {\n    special_use = \\Sent\n    auto = create\n  }\n}\n"
    store.config["mailboxes"] = {"defaults": ["Sent"]}
    store.write_config()
    store.add()
    store.start()

    def sent_folders():
        with store.imap() as client:
            return [line.split()[-1].strip(b'"') for line in client.list()[1] if b"\\Sent" in line], len(client.list()[1])

    if has_logged_in:
        assert sent_folders() == ([b"Sent"], 2)
    with Dovecot(settings=tls_settings(store.authority, port) + sent) as dovecot:
        run_import(store, Far(dovecot, port, store.authority, tmp_path))
    assert sent_folders() == ([b"Gesendet"], 3 if has_logged_in else 2)


def test_an_archive_named_trash_does_not_become_trash(store, tmp_path):
    port = free_port()
    folders = "".join(
        f"  mailbox {name} {{\n    special_use = \\{use}\n    auto = create\n  }}\n" for name, use in (("Trash", "Archive"), ("Archive", "Trash"))
    )
    store.config["mailboxes"] = {"defaults": ["Trash", "Archive"]}
    store.write_config()
    store.add()
    store.start()
    with store.imap() as client, Dovecot(settings=tls_settings(store.authority, port) + f"namespace inbox {{\n{folders}}}\n") as dovecot:
        run_import(store, Far(dovecot, port, store.authority, tmp_path))
        listed = {line.split()[-1].strip(b'"'): line for line in client.list()[1]}
    assert b"\\Archive" in listed[b"Trash"] and b"\\Trash" not in listed[b"Trash"] and b"\\Trash" in listed[b"Archive"]
