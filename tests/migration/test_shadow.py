# SPDX-License-Identifier: Apache-2.0
"""A repeated `import --delete` makes Posthouse equal to a real source, and deletes only mail that came from there and is gone there."""

import contextlib
import itertools
import random
import shutil
import sqlite3
import subprocess

import pytest

from conftest import USER
from cyrus_server import Cyrus
from dovecot import Dovecot
from shadow import Shadow, ok
from test_remote_providers import GMAIL, proxy

both_kinds = pytest.mark.parametrize("shadow", ["imap", "maildir"], indirect=True)
all_sources = pytest.mark.parametrize("shadow", ["imap", "maildir", pytest.param("cyrus", marks=pytest.mark.long)], indirect=True)


@pytest.fixture(name="shadow")
def shadow_fixture(request, store, tmp_path):
    kind = getattr(request, "param", "imap")
    store.add()
    store.start()
    with Cyrus(USER) if kind == "cyrus" else Dovecot(settings=GMAIL if kind == "gmail" else "") as server:
        yield Shadow(store, server, tmp_path, kind)


def refusal(result):
    assert result["total"]["removed"] == 0
    [text] = [problem["text"] for problem in result["problems"] if problem["where"] == "--delete"]
    return text


@all_sources
def test_emptied_renamed_and_deleted_folders(shadow):
    with shadow.there() as there:
        for name in ("Trash", "Old", "Work", "Work/2020", "Deep/er/est"):
            there.add(name, 3)
        there.expunge("Work", "1")
        there.add("Empty", 0)
    shadow.run()
    shadow.assert_equal()
    before = shadow.state()
    with shadow.there() as there:
        there.expunge("INBOX")
        there.expunge("Trash")
        there.rename("Work", "Job")
        for name in ("Old", "Empty", "Deep/er/est"):
            there.delete(name)
        ok(there.client.unsubscribe("Trash"))
    assert shadow.run("--dry-run")["total"]["removed"] == 17
    assert shadow.state() == before
    assert shadow.run()["total"]["removed"] == 17
    shadow.assert_equal()
    shadow.assert_compares_equal()
    assert [one[0] for one in shadow.state()["Job"][1]] == [2, 3]
    total = shadow.run()["total"]
    assert (total["imported"], total["removed"], total["present"]) == (0, 0, 5)


@all_sources
def test_a_name_that_goes_to_another_folder(shadow):
    with shadow.there() as there:
        for name, count in (("A", 2), ("B", 3), ("Parent", 2), ("Parent/Child", 1), ("case", 1)):
            there.add(name, count)
    shadow.run()
    with shadow.there() as there:
        for old, new in (("A", "C"), ("B", "A"), ("C", "B"), ("case", "CASE")):
            there.rename(old, new)
        there.delete("Parent")
    plan, result = ({one["mailbox"]: one["imported"] for one in shadow.run(*words)["mailboxes"]} for words in (["--dry-run"], []))
    assert plan == result and (plan["A"], plan["B"]) == (3, 2)
    shadow.assert_equal()
    with shadow.there() as there:
        there.add("Parent", 5)
    shadow.run()
    shadow.assert_equal()


def test_an_interrupted_replacement_leaves_no_subscription(shadow):
    with shadow.there() as there:
        there.add("Again")
    shadow.run()
    with shadow.there() as there:
        there.delete("Again")
        there.add("Again")
    openings = itertools.count(1)

    def disconnect(line):
        if b' EXAMINE "Again"' in line and next(openings) >= 3:
            raise ConnectionError

    with proxy(shadow.server, disconnect) as port:
        assert shadow.store.code("import", "--delete", *shadow.through(port))[0] != 0
    assert "Again" not in shadow.state()
    with shadow.there() as there:
        there.delete("Again")
    shadow.run()
    shadow.assert_equal()


def test_a_leftover_subscription_without_a_folder_is_no_difference(shadow):
    with shadow.there() as there:
        there.add("Old")
        ok(there.client.delete("Old"))
        shadow.run()
        ok(there.client.unsubscribe("Old"))
    shadow.run()
    assert ("subscription", "Old") in [(one["kind"], one.get("mailbox")) for one in shadow.assert_compares_equal()["notes"]]


@both_kinds
def test_mail_from_elsewhere_stays(shadow, tmp_path):
    with shadow.there() as there:
        there.add("Work", 2)
        there.add("Again", 1)
    shadow.run()
    other = tmp_path / "other"
    (other / ".Work/cur").mkdir(parents=True)
    (other / ".Work/cur/1.host:2,").write_bytes(b"Subject: other\r\n\r\n")
    shadow.store.imports(USER, other)
    with shadow.here() as here:
        own = {name: here.add(name) for name in ("INBOX", "Work", "Again", "Mine")}
        here.add("Mine/Empty", 0)
        here.move("INBOX", "1", "Work")
    filed = shadow.contents()["Work"][-1]
    with shadow.there() as there:
        there.expunge("INBOX")
        there.delete("Work")
        there.delete("Again")
        new = there.add("Again")
    for removed in (5, 0):
        assert shadow.run()["total"]["removed"] == removed
        assert shadow.contents() == {**own, "Work": [b"Subject: other\r\n\r\n", *own["Work"], filed], "Again": own["Again"] + new,
                                     "Mine/Empty": []}
    with shadow.here() as here:
        assert "Work" in here.subscriptions()


def test_another_source_and_another_parent_delete_nothing(shadow):
    with shadow.there() as there:
        there.add("Work", 2)
    shadow.run()
    shadow.run("--mailbox", "Copy")
    before = shadow.contents()
    with shadow.there() as there:
        there.delete("Work")
    assert shadow.run("--mailbox", "Copy")["total"]["removed"] == 2
    del before["Copy/Work"]
    assert shadow.contents() == before
    other_name = shadow.through(shadow.server.ports["imap"], "localhost")
    assert "another host name" in refusal(shadow.run(source=other_name, code=65))
    assert shadow.contents() == before


def test_a_folder_that_an_earlier_release_imported(shadow):
    """Those releases stored the origin of each message, but no notes about folders."""
    with shadow.there() as there:
        there.add("Old", 2)
        there.add("Again", 2)
    shadow.run()
    shadow.store.stop()
    with contextlib.closing(sqlite3.connect(next(shadow.store.directory.rglob("posthouse.db")))) as database, database:
        assert database.execute("DELETE FROM imported WHERE coalesce(origin, 0) = 0").rowcount == 17
    with shadow.there() as there:
        there.rename("Old", "New")
        there.delete("Again")
        there.add("Again", 1)
    assert shadow.run()["total"]["removed"] == 4
    shadow.store.start()
    shadow.assert_equal()


@both_kinds
def test_a_lost_store_is_reported_and_deletes_nothing(shadow):
    with shadow.there() as there:
        there.add("Work", 2)
    shadow.run()
    before = shadow.state()
    maildir = shadow.server.maildir(USER)
    counter = {path: path.read_bytes() for path in maildir.glob("dovecot-uidvalidity*")}  # keeps the next value from repeating
    for path in set(maildir.iterdir()) - set(counter):
        (shutil.rmtree if path.is_dir() else type(path).unlink)(path)
    for _ in range(2):
        assert "INBOX has a new UIDVALIDITY" in refusal(shadow.run(code=65))
        assert shadow.state() == before


@pytest.mark.parametrize("shadow", ["maildir"], indirect=True)
def test_an_empty_directory_deletes_nothing(shadow):
    shadow.run()
    before = shadow.state()
    maildir = shadow.server.maildir(USER)
    shutil.rmtree(maildir)
    for name in ("", "cur"):
        (maildir / name).mkdir()
        assert "lost or wrong store" in refusal(shadow.store.imports("--delete", "--format", "maildir", *shadow.source, code=65))
    assert shadow.state() == before


@both_kinds
def test_an_excluded_folder_is_left_alone(shadow):
    with shadow.there() as there:
        for name in ("Skip/Gone", "Skip/Emptied", "Old"):
            there.add(name, 2)
    shadow.run()
    before = shadow.contents()
    with shadow.there() as there:
        there.delete("Skip/Gone")
        there.expunge("Skip/Emptied")
        there.delete("Old")
    assert shadow.run("--exclude", "Skip/*")["total"]["removed"] == 2
    del before["Old"]
    assert shadow.contents() == before
    assert shadow.run()["total"]["removed"] == 4
    shadow.assert_equal()


def test_a_faulty_listing_deletes_nothing(shadow):
    with shadow.there() as there:
        there.add("Work", 2)
    shadow.run()
    before = shadow.contents()
    with shadow.there() as there:
        there.store("Work", "1", "+FLAGS", "(\\Seen)")
        there.expunge("INBOX", "1")
    only_inbox = b'* LIST () "." INBOX\r\n'
    for faults in ({b' LIST "" "*"': only_inbox + b"TAG OK cut off"},
                   {b' LIST "" "*"': only_inbox + b"TAG NO failed"},
                   {b' LIST "" "*"': b"TAG OK nothing"},
                   {b' LIST "" "*"': only_inbox + b"TAG OK cut off", b' STATUS "Work"': b"TAG NO [SERVERBUG] failed"},
                   {b' EXAMINE "Work"': b"TAG NO failed"},
                   {b" UID FETCH 1:*": b"TAG OK nothing"},
                   {b" UID FETCH 1:*": b"TAG NO failed"}):
        with proxy(shadow.server, lambda line, faults=faults: next((faults[key] for key in faults if key in line), None)) as port:
            assert shadow.store.code("import", "--delete", *shadow.through(port))[0] in (65, 77), faults
        assert shadow.contents() == before, faults
    assert shadow.run()["total"]["removed"] == 1
    shadow.assert_equal()


def test_mail_that_moves_during_a_pass_is_not_deleted(shadow):
    with shadow.there() as there:
        there.add("Work", 2)
    shadow.run()
    before = shadow.contents()
    with shadow.there() as there:
        there.store("Work", "1", "+FLAGS", "(\\Seen)")

    openings = itertools.count(1)

    def move(line):
        if b' EXAMINE "Work"' in line and next(openings) == 2:  # the first one reads only the newest message
            with shadow.there() as there:
                there.move("Work", "1", "INBOX")

    with proxy(shadow.server, move) as port:
        assert "during the import" in refusal(shadow.run(source=shadow.through(port), code=65))
    assert shadow.contents() == {**before, "INBOX": before["INBOX"] + before["Work"][:1]}
    shadow.run()
    shadow.assert_equal()


@pytest.mark.parametrize("shadow", ["gmail"], indirect=True)
def test_a_view_stays_when_hidden_and_is_emptied_when_it_has_no_mail_of_its_own(shadow):
    with shadow.there() as there:
        [view] = [line.decode().split('" ', 1)[1] for line in ok(there.client.list()) if b"\\All" in line]
        ok(there.client.append(view, None, None, b"Message-ID: <archived@example.net>\r\n\r\n"))
        shadow.run()
        with proxy(shadow.server, rewrite=lambda line: b"" if b"\\All" in line else line) as port:
            refusal(shadow.run(source=shadow.through(port), code=65))  # asking for a folder "Archive" would prove nothing
        assert len(shadow.contents()["Archive"]) == 1
        ok(there.client.select(view))
        ok(there.client.copy("1", "INBOX"))
    assert shadow.run()["total"]["removed"] == 1
    assert {name: len(messages) for name, messages in shadow.contents().items() if messages} == {"INBOX": 4}


@pytest.mark.parametrize("shadow", ["imap", pytest.param("cyrus", marks=pytest.mark.long)], indirect=True)
def test_a_pass_lists_only_the_folders_that_changed(shadow):
    def measure(**how):
        commands, responses = [], []
        with proxy(shadow.server, commands.append, lambda line: responses.append(line) or how.get("rewrite", bytes)(line)) as port:
            shadow.run(source=shadow.through(port))
        listed = [line.split()[2] for line, after in itertools.pairwise(commands) if b" UID FETCH 1:* " in after]
        return listed, len(commands), sum(map(len, responses))

    costs = []
    for count in (3, 27):
        with shadow.there() as there:
            for name in "ABC":
                there.add(name, count)
        shadow.run()
        changes = shadow.store.cli("--json", "audit").stdout
        costs.append(measure())
        assert shadow.store.cli("--json", "audit").stdout == changes
    assert costs[0][:2] == costs[1][:2] and costs[1][0] == [] and costs[1][2] < costs[0][2] + 100, costs
    with shadow.there() as there:
        there.store("B", "7", "+FLAGS", "(\\Flagged)")
    assert measure()[0] == [b'"B"']
    shadow.assert_equal()
    with shadow.there() as there:
        there.store("C", "7", "+FLAGS", "(\\Flagged)")
    assert len(measure(rewrite=lambda line: line.replace(b" CONDSTORE", b""))[0]) == 4
    shadow.assert_equal()


def make_twins(shadow, name, twin, shares_newest):
    """Makes two folders with the same counters and different mail."""
    with shadow.there() as there:
        there.add(name)
        there.state()
    shadow.copy_files(name, twin)
    with shadow.there() as there:
        for one in (name, twin):
            there.add(one)
            if shares_newest:
                ok(there.client.append(one, None, '"01-Jan-2026 10:00:00 +0000"', b"Subject: newest\r\n\r\n"))


def status_of(there, name):
    return ok(there.client.status(name, "(MESSAGES UIDVALIDITY UIDNEXT HIGHESTMODSEQ)"))[0].partition(b"(")[2]


def texts_of(session):
    return {name: sorted(one[3] for one in messages) for name, (_, messages) in session.state().items()}


@pytest.mark.parametrize("how", ["newest differs", "verify", "folder deleted", "message deleted"])
def test_a_folder_with_the_same_counters_and_other_mail(shadow, how):
    make_twins(shadow, "A", "B", shares_newest=how != "newest differs")
    exclusion = [] if how == "folder deleted" else ["--exclude", "A"]
    shadow.run(*exclusion)
    with shadow.there() as there:
        before = status_of(there, "B")
        ok(there.client.delete("B"))
        ok(there.client.rename("A", "B"))
        assert status_of(there, "B") == before
        if how == "message deleted":
            there.expunge("INBOX", "1")
    before = shadow.contents()
    result = shadow.run(*exclusion, *(["--verify"] if how == "verify" else []), code=65)
    assert "older backup" in refusal(result)
    assert {**shadow.contents(), "B": shadow.contents()["B"][:-1]} == before
    assert shadow.run(*exclusion, "--force")["total"]["imported"] == 0
    assert sorted(one["mailbox"] for one in result["mailboxes"]) == ["B", "INBOX"]
    with shadow.there() as there, shadow.here() as here:
        assert texts_of(here) == texts_of(there)
        assert (result["total"]["found"], result["total"]["imported"]) == (sum(map(len, texts_of(there).values())), 1)


@both_kinds
@pytest.mark.parametrize("arrivals", [0, 1, 3])
def test_an_older_backup_deletes_nothing_until_forced(shadow, arrivals):
    """With arrivals, the counters have caught up when the import next sees them."""
    with shadow.there() as there:
        there.add("Work", 2)
    shadow.run()
    shadow.copy_files("", "backup")
    with shadow.there() as there:
        there.add("Work")
        there.add("New")
    shadow.run()
    before = shadow.contents()
    shadow.restore("backup")
    if arrivals == 0:
        assert "--force" in refusal(shadow.run("--dry-run", code=65))
    for count in (arrivals, 5):
        with shadow.there() as there:
            before["Work"] += there.add("Work", count)
        result = shadow.run(code=65)
        assert "--force" in refusal(result) and "folder Work" in [problem["where"] for problem in result["problems"]]
        assert {name: sorted(texts) for name, texts in shadow.contents().items()} == {name: sorted(before[name]) for name in before}
    assert shadow.run("--force")["total"]["removed"] == 2
    with shadow.there() as there:
        there.expunge("Work", "1")
    assert shadow.run()["total"]["removed"] == 1
    with shadow.there() as there, shadow.here() as here:
        assert texts_of(here) == texts_of(there)


def test_a_lower_modseq_after_a_plain_import_deletes_nothing(shadow):
    shadow.store.imports(*shadow.source)
    shadow.copy_files("", "backup")
    with shadow.there() as there:
        there.store("INBOX", "1", "+FLAGS", "(\\Seen)")
        there.add("New")
    shadow.store.imports(*shadow.source)
    shadow.restore("backup")
    assert "older backup" in refusal(shadow.run(code=65))
    assert len(shadow.contents()["New"]) == 1
    assert shadow.store.code("import", "--force", *shadow.source)[0] != 0


def change(there, rng):
    """Makes one random change. Names are few, so that they are used again."""
    folders = there.folders()
    name = rng.choice(folders)
    count = int(ok(there.client.select(there.wire(name)))[0])
    ok(there.client.close())
    new = "/".join(rng.choice("abc") for _ in range(rng.choice((1, 1, 2, 3))))
    is_free = not any(f"{folder}/".startswith(f"{new}/") for folder in folders) and not new.startswith(f"{name}/")
    some = f"{rng.randint(1, max(count, 1))}:{rng.randint(1, max(count, 1))}"
    action = rng.choice(("add", "create", "create", "flag", "expunge", "empty", "move", "rename", "rename", "delete", "subscribe"))
    if action == "create":
        there.add(new, rng.randrange(4))
    elif action == "flag" and count > 0:
        there.store(name, some, "FLAGS", "(" + " ".join(rng.sample(("\\Seen", "\\Flagged", "\\Answered", "work"), rng.randrange(3))) + ")")
    elif action in ("expunge", "empty") and count > 0:
        there.expunge(name, some if action == "expunge" else "1:*")
    elif action == "move" and count > 0:
        there.move(name, some, rng.choice(folders))
    elif action == "rename" and name != "INBOX" and is_free:
        there.rename(name, new)
    elif action == "delete" and name != "INBOX":
        there.delete(name)
    elif action == "subscribe" and name != "INBOX":
        ok(rng.choice((there.client.subscribe, there.client.unsubscribe))(there.wire(name)))
    else:
        there.add(name, rng.randint(1, 4))


def run_and_kill(shadow, rng):
    """Kills an import after a random number of its lines of output, which come with each folder and each deletion."""
    command = ["stdbuf", "-oL", shadow.store.binary, "--config", shadow.store.config_path, "import", "--delete", *shadow.source]
    with shadow.there() as there:
        lines = rng.randrange(len(there.state()) + 3)
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        for _ in range(lines):
            process.stdout.readline()
        process.kill()


def replace_by_twin(shadow, rng):
    """The reused UID changes the UIDVALIDITY here, so only the mail is compared, and the folder is deleted afterwards."""
    make_twins(shadow, "one", "twin", shares_newest=rng.random() < 0.5)
    shadow.run()
    with shadow.there() as there:
        ok(there.client.delete("twin"))
        there.rename("one", "twin")
    if rng.random() < 0.4:
        run_and_kill(shadow, rng)
    assert "older backup" in refusal(shadow.run(code=65))
    shadow.run("--force")
    with shadow.there() as there, shadow.here() as here:
        assert texts_of(here) == texts_of(there)
    with shadow.there() as there:
        there.delete("twin")


def restore_backup(shadow, rng):
    """The folder is deleted afterwards, because the source will reuse its UIDs."""
    with shadow.there() as there:
        there.add("restored")
    shadow.run()
    shadow.copy_files("", "backup")
    with shadow.there() as there:
        there.add("restored", rng.randint(1, 3))
    shadow.run()
    before = shadow.state()
    shadow.restore("backup")
    if rng.random() < 0.4:
        run_and_kill(shadow, rng)
    assert "older backup" in refusal(shadow.run(code=65))
    assert shadow.state() == before
    shadow.run("--force")
    shadow.assert_equal()
    with shadow.there() as there:
        there.delete("restored")


@pytest.mark.parametrize("shadow, seed, rounds", [
    ("imap", 1, 8), ("maildir", 2, 8),
    *(pytest.param(kind, seed, 60, marks=pytest.mark.long) for kind in ("imap", "maildir", "cyrus") for seed in (3, 4)),
], indirect=["shadow"])
def test_random_changes_and_killed_imports(shadow, seed, rounds):
    rng = random.Random(seed)
    for _ in range(rounds):
        if isinstance(shadow.server, Dovecot) and rng.random() < 0.25:
            rng.choice((replace_by_twin, restore_backup))(shadow, rng)
        is_killed = True
        while is_killed:
            with shadow.there() as there:
                for _ in range(rng.randint(1, 6)):
                    change(there, rng)
            if is_killed := rng.random() < 0.4:
                run_and_kill(shadow, rng)
        shadow.run()
        shadow.assert_equal()
        shadow.assert_compares_equal()
