# SPDX-License-Identifier: Apache-2.0
"""`posthouse check` reports segment records that no row names and no deletion explains, and only those."""

import hashlib
import json
import pathlib
import shutil
import smtplib
import time

import pytest

from support.damage import change, rows
from support.posthouse import IS_ENCRYPTED
from support.problems import assert_cleared, assert_reported

from conftest import SETTINGS, USER, Store

MIB = 1 << 20
LOG_HEADER, LOG_FRAME = 32, 24 + 2048


def message(number, body=b"text\r\n"):
    return b"Subject: message %d\r\n\r\n" % number + body


def noise(size):
    """Returns a body that compression cannot shrink below half of SIZE."""
    return b"".join(hashlib.sha256(b"%d" % line).hexdigest().encode() + b"\r\n" for line in range(size // 66))


def findings(store, *options):
    result = store.cli("--json", "check", *options, check=False)
    found = json.loads(result.stdout)
    assert result.returncode == (65 if any(one["state"] == "found" for one in found) else 0), result.stderr
    return found


def kinds(store, *options):
    return [(one["kind"], one["state"]) for one in findings(store, *options)]


def saved(store, pattern="*", parent="lost"):
    if IS_ENCRYPTED:
        paths = sorted(store.data_dir.glob(f"{parent}/*/{pattern}.encrypted"))
        return [store.cli("message", "decrypt", stdin=path.read_bytes()).stdout for path in paths]
    return [path.read_bytes() for path in sorted(store.data_dir.glob(f"{parent}/*/{pattern}"))]


def subjects(messages):
    return [int(text.split(b"Subject: message ")[1].split()[0]) for text in messages]


def keep_database(store):
    return shutil.copy(store.data_dir / "posthouse.db", store.directory / "kept.db")


def forget_witness(store):
    """Leaves the store as versions without `segment-mark` wrote it."""
    (store.data_dir / "segment-mark").unlink()


def delete(store, index):
    store.cli("message", "delete", USER, store.json("message", "list", USER)[index]["id"])


@pytest.fixture
def filled():
    """Has no vault, so that a deletion frees its content."""
    store = Store(settings={**SETTINGS, "store": {"segment_bytes": MIB, "compact_interval_seconds": 1}, "vault": {"days": 0}})
    store.add_alice()
    for number in range(3):
        store.deliver(message(number), USER)
    yield store
    store.close()


# ---- Lost commits ----


def test_the_loss_of_only_the_last_commit_before_a_crash_is_reported(filled):
    filled.start()
    filled.deliver(message(3), USER)
    filled.kill9()
    (filled.data_dir / "posthouse.db-wal").write_bytes(b"")
    shutil.rmtree(filled.data_dir / "history")  # over SMTP, one message is no evidence there
    filled.start()
    assert_reported(filled, "commits-lost")
    assert subjects(saved(filled)) == [3]


def lose_power(store, numbers):
    """Delivers and kills, and drops what was not synced. Returns the log, and where each delivery begins in it."""
    log = store.data_dir / "posthouse.db-wal"
    starts = []
    store.start()
    for number in numbers:
        starts.append(max(log.stat().st_size, LOG_HEADER))
        store.deliver(message(number), USER)
    end = log.stat().st_size
    store.kill9()
    forget_witness(store)
    shutil.rmtree(store.data_dir / "history")
    return bytearray(log.read_bytes()[:end]), starts


@pytest.mark.asan
@pytest.mark.parametrize(("place", "lost"), [("page", [4]), ("salt", [4]), ("checksum", [4]), ("earlier", [3, 4]), ("header", [3, 4])])
def test_a_damaged_log_is_reported_after_a_power_failure(filled, place, lost):
    log, (first, last) = lose_power(filled, [3, 4])
    if place == "earlier":
        log[first + 100 : first + 700] = b"\xaa" * 600
    else:
        log[{"page": last + 1000, "salt": last + 9, "checksum": last + 17, "header": 17}[place]] ^= 1
    (filled.data_dir / "posthouse.db-wal").write_bytes(log)
    assert_reported(filled.start(), "commits-lost")
    assert subjects(saved(filled)) == lost
    filled.kill9()
    shutil.rmtree(filled.data_dir / "lost")
    assert_healthy(filled)


@pytest.mark.parametrize("tear", ["unwritten", "cut", "sector"])
def test_a_log_that_a_crash_explains_is_no_loss_but_the_mail_is_kept(filled, tear):
    log, (_, last) = lose_power(filled, [3, 4])
    sector = (last + LOG_FRAME) // 512 * 512 - 512
    torn = {"unwritten": log[:last], "cut": log[:-100], "sector": log[:sector] + bytes(1024) + log[sector + 1024 :]}[tear]
    (filled.data_dir / "posthouse.db-wal").write_bytes(torn)
    assert [event["records"] for event in filled.start().events("content-unconfirmed")] == ["1"]
    assert subjects(saved(filled, parent="unconfirmed")) == [4]
    assert_healthy(filled)
    filled.cli("erase")
    assert not (filled.data_dir / "unconfirmed").exists()


@pytest.mark.parametrize("is_saved", [False, True])
def test_a_recovery_names_a_store_that_has_lost_commits(filled, tmp_path, is_saved):
    filled.cli("backup", tmp_path / "backups")
    kept = keep_database(filled)
    filled.deliver(message(3), USER)
    shutil.copy(kept, filled.data_dir / "posthouse.db")
    if is_saved:
        filled.cli("user", "list")
    result = filled.cli("--json", "restore", tmp_path / "backups", "--force", "--keep-newer-mail", check=False)
    report = json.loads(result.stdout)
    replaced = report["previous_store"]
    assert (result.returncode, report["access_is_complete"]) == (65, False)
    assert f"check --repair --set data_dir={replaced}" in report["newer_mail"]["problems"][0]["text"]
    assert filled.code("mirror", "recover", replaced) == 65
    filled.cli("check", "--repair", "--set", f"data_dir={replaced}", check=False)
    assert len(list(pathlib.Path(replaced).glob("lost/*/*.eml*"))) == 1


@pytest.mark.parametrize("evidence", ["witness", "history"])
@pytest.mark.problem("COMMITS_LOST")
def test_a_rolled_back_database_is_reported_and_its_mail_saved(filled, evidence):
    kept = keep_database(filled)
    large = noise(200_000)
    filled.deliver(message(3), USER)
    filled.deliver(message(4, large), USER)
    shutil.copy(kept, filled.data_dir / "posthouse.db")
    if evidence == "witness":
        shutil.rmtree(filled.data_dir / "history")
    else:
        forget_witness(filled)

    filled.start()
    assert [event["segment"] for event in filled.events("commits-lost")] == ["1"]
    assert_reported(filled, "content", "lost commits")
    assert_reported(filled, "commits-lost")
    filled.deliver(message(5), USER)
    filled.stop()
    [finding] = findings(filled)
    assert (finding["kind"], finding["segment"]) == ("commits-lost", 1)
    assert "3 records" in finding["text"] and "lost/00000001" in finding["text"]
    assert kinds(filled, "--repair") == [("commits-lost", "found")]
    [whole] = saved(filled, "*.eml")
    assert whole.endswith(message(3)) and USER.encode() in whole
    assert b"".join(saved(filled, "*.header") + saved(filled, "*.body")).endswith(message(4, large))

    filled.deliver(whole.split(b"\n", 2)[2], USER)  # as docs/tasks/repair.md describes it
    assert filled.cli("message", "show", USER, filled.json("message", "list", USER)[-1]["id"]).stdout.endswith(message(3))
    shutil.rmtree(filled.data_dir / "lost")
    assert findings(filled, "--full") == []
    assert_cleared(filled.start(), "content")
    assert_cleared(filled, "commits-lost")


def test_the_right_database_can_be_put_back_after_a_start_with_an_old_one(filled):
    old = shutil.move(keep_database(filled), filled.directory / "old.db")
    filled.deliver(message(3), USER)
    right = keep_database(filled)
    shutil.copy(old, filled.data_dir / "posthouse.db")
    assert kinds(filled) == [("commits-lost", "found")]
    shutil.copy(right, filled.data_dir / "posthouse.db")
    shutil.rmtree(filled.data_dir / "lost")
    assert findings(filled, "--full") == []
    assert len(filled.json("message", "list", USER)) == 4


def test_a_removed_write_ahead_log_is_reported(filled):
    filled.start()
    for number in range(3, 6):
        filled.deliver(message(number), USER)
    filled.cli("history", USER)  # flushes the history
    filled.kill9()
    (filled.data_dir / "posthouse.db-wal").unlink()
    assert kinds(filled) == [("commits-lost", "found")]
    assert subjects(saved(filled)) == [3, 4, 5]


def test_a_segment_that_the_database_lost_is_reported_and_saved_on_request(filled):
    kept = keep_database(filled)
    body = noise(3 * MIB)
    filled.deliver(message(3, body), USER)
    shutil.copy(kept, filled.data_dir / "posthouse.db")
    [finding] = findings(filled)
    assert (finding["kind"], finding["segment"]) == ("commits-lost", 2) and saved(filled) == []
    assert kinds(filled, "--repair") == [("commits-lost", "found")]
    assert b"".join(saved(filled)).endswith(message(3, body))


def test_rows_that_vanished_without_a_deletion_are_reported(filled):
    second = "(SELECT {0} FROM imapUidTable ORDER BY messageId LIMIT 1 OFFSET 1)"
    change(filled, f"DELETE FROM blobs WHERE id = {second.format('bodyContent')}",
           *(f"DELETE FROM {table} WHERE messageId = {second.format('messageId')}"
             for table in ("pop3metadata", "messageIdTable", "imapUidTable")),
           "DELETE FROM messageSummary WHERE id NOT IN (SELECT summary FROM messageIdTable)")
    unrepaired = [("commits-lost", "found"), ("segment-count", "found")]
    assert kinds(filled) == unrepaired

    filled.start()
    with filled.admin() as admin:
        admin.ask("check", {"repair": True, "scrub": True})
    assert [event["kind"] for event in filled.events("check-found")] == ["commits-lost", "segment-count"]
    assert kinds(filled) == unrepaired and saved(filled) == [], "the scrub must keep the evidence"
    assert kinds(filled, "--repair") == [("segment-count", "repaired"), ("commits-lost", "found")]
    assert subjects(saved(filled)) == [1]


# ---- Healthy stores ----


def assert_healthy(store):
    assert findings(store, "--full") == []
    assert not (store.data_dir / "lost").exists()


def test_deletions_and_compaction_are_no_loss(filled):
    for number in range(3, 6):
        filled.deliver(message(number, noise(MIB)), USER)
    for index in (-1, -1, -1, 0):
        delete(filled, index)
    assert_healthy(filled)
    filled.start()
    deadline = time.monotonic() + 60
    while (filled.data_dir / "segments" / "00000001.seg").exists():
        assert time.monotonic() < deadline, "the segment was not compacted"
        time.sleep(0.05)
    assert_healthy(filled)
    filled.deliver(message(6), USER)
    delete(filled, -1)
    filled.kill9()
    assert_healthy(filled)


def test_restored_content_rows_are_no_loss(filled):
    delete(filled, 0)
    change(filled, "DELETE FROM blobs WHERE id = (SELECT min(id) FROM blobs)")
    assert set(kinds(filled, "--repair")) == {("content-gone", "repaired"), ("segment-count", "repaired")}
    assert_healthy(filled)


@pytest.mark.parametrize("has_witness", [True, False])
@pytest.mark.parametrize("end", ["stop", "kill9"])
def test_refused_deliveries_are_no_loss(filled, end, has_witness):
    """A delivery writes its record before the database refuses it. After a kill these are an unacknowledged tail."""
    filled.config["store"]["database_bytes_max"] = 128 * 1024
    filled.write_config()
    filled.start()
    refused = 0
    with smtplib.LMTP(str(filled.lmtp_path), local_hostname="client.example.net") as client:
        while refused < 5:
            try:
                client.sendmail("ann@example.net", [USER], message(3))
            except smtplib.SMTPDataError as error:
                assert error.smtp_code == 452
                refused += 1
    filled.cli("history", USER)  # flushes the history
    getattr(filled, end)()
    [(count,)] = rows(filled, "SELECT count(*) FROM blobs")
    assert (filled.data_dir / "segments" / "00000001.seg").read_bytes().count(b"\x89PHB") == count + refused
    if not has_witness:
        forget_witness(filled)
    assert_healthy(filled)


def test_a_restored_backup_with_newer_segments_is_no_loss(filled, offline):
    """A backup copies the database first, so its segments may hold mail that arrived later."""
    filled.cli("backup", filled.directory / "backup")
    offline.cli("restore", filled.directory / "backup")
    filled.deliver(message(3), USER)
    filled.deliver(message(4, noise(3 * MIB)), USER)
    shutil.copytree(filled.data_dir / "segments", offline.data_dir / "segments", dirs_exist_ok=True)
    assert_healthy(offline)
    offline.deliver(message(5), USER)
    assert_healthy(offline)


def test_a_damaged_witness_is_ignored(filled):
    segment = filled.data_dir / "segments" / "00000001.seg"
    records = segment.read_bytes()[64:]
    delete(filled, 0)
    segment.write_bytes(segment.read_bytes() + records)
    (filled.data_dir / "segment-mark").write_bytes(b"\x01" + bytes(7) + b"\xff" * 16)
    assert_healthy(filled)
