# SPDX-License-Identifier: Apache-2.0
"""Damaged content shows in `health`, and is replaced from a backup, from the primary and from the mirror."""

import base64
import contextlib
import json
import os
import pwd
import random
import shutil
import smtplib
import subprocess

import pytest

from support.account import Account
from support.damage import change, flip, place_of, rows
from support.encryption import Key, with_key
from support.mirror import Machine, pair, queue_one, relaying
from support.problems import repairing
from support.process import until
from support.smtp_sink import Sink
from support.store_migration import ALICE, BOB, DOMAIN, PASSWORD, imap, letter

from test_mirror import BLOB, ask, number, record, request, token_of

OFFER, UUID = 112, 5
SMALL_SEGMENTS = {"store": {"segment_bytes": 1 << 20}}


@pytest.fixture
def stack():
    with contextlib.ExitStack() as one:
        yield one


def attachment(name, size):
    encoded = base64.encodebytes(random.Random(name).randbytes(size)).replace(b"\n", b"\r\n")
    return f"Subject: {name}\r\nContent-Transfer-Encoding: base64\r\n\r\n".encode() + encoded


# One blob for header and body, uncompressed and compressed; a compressed body; a decoded one that is sent in several pieces.
KINDS = [letter("tiny"), letter("small", 8000), letter("text", 200_000), attachment("binary", 600_000)]


def fill(server, messages):
    server.domain_add(DOMAIN)
    server.user_add(ALICE, PASSWORD)
    Account(server, ALICE, PASSWORD).deliver(*messages)


def alone(stack, messages, settings=None):
    server = stack.enter_context(contextlib.closing(Machine(settings)))
    server.write_config()
    fill(server.start(), messages)
    return server


def following(stack, messages, primary_settings=None, mirror_settings=None):
    primary, mirror = pair(stack, primary_settings, mirror_settings)
    fill(primary, messages)
    mirror.run("mirror")
    mirror.catch_up()
    return primary, mirror


def damage(server, *numbers, column="bodyContent"):
    for one in numbers:
        path, offset, length = place_of(server, column, one)
        flip(path, offset + length - 20)


def mail(server, user=ALICE):
    listed = server.json("message", "list", user)
    return [(one, server.cli("message", "show", user, one["id"]).stdout) for one in listed]


def uids_and_flags(server):
    with imap(server) as client:
        client.select(b"INBOX")
        client.command(b"UID FETCH 1:* (UID FLAGS)")
        return [(items[b"UID"], {flag for flag in items[b"FLAGS"] if flag != b"\\Recent"}) for _, items in client.fetched]


def content(server):
    [finding] = [one for one in json.loads(server.cli("--json", "health", check=False).stdout) if one["componentName"] == "content"]
    return finding


def await_health(server, status):
    until(lambda: content(server)["status"] == status)


def check(server, *options, code=0):
    result = server.cli("--json", "check", *options, check=False)
    assert result.returncode == code, (result.stdout, result.stderr)
    return json.loads(result.stdout)


def back_up(server, directory):
    return json.loads(server.cli("--json", "backup", str(directory), "--keep", "9").stdout)["generation"]


def scrub(server):
    """Runs the task that the schedule submits."""
    token = server.cli("token", "create", f"scrub{random.getrandbits(32)}", "--scope", "all").stdout.decode().strip()
    status, answer = ask(server, token, path="/messages?task=SolveInconsistencies")
    assert status == 201, answer
    return json.loads(ask(server, token, path=f"/tasks/{json.loads(answer)['taskId']}/await", method="GET")[1])


# ---- Finding damage ----


def test_the_scrub_reads_all_content_and_damage_stays_in_health_until_the_message_is_gone(stack):
    server = alone(stack, [attachment("large", 400_000)])
    server.stop()
    damage(server, 0)
    server.start()
    assert content(server)["status"] == "healthy"
    assert "content-damaged" in json.dumps(scrub(server))
    await_health(server, "degraded")
    server.restart()
    assert "1 damaged record" in content(server)["cause"]
    [finding] = check(server, code=65)
    server.cli("message", "delete", ALICE, finding["message"])
    check(server, code=65)
    with repairing(server, "content", "1 damaged record"):
        server.cli("deleted", "purge", ALICE, finding["message"], "--yes")
    await_health(server, "healthy")


@pytest.mark.unencrypted
def test_an_interrupted_scrub_continues_and_the_next_one_starts_again(stack):
    server = alone(stack, [attachment("first", 100_000), attachment("second", 100_000)])
    server.stop()
    damage(server, 0, 1)
    [(stored,)] = rows(server, "SELECT bodyContent FROM imapUidTable ORDER BY messageId LIMIT 1")
    position = stored[4:8] + stored[2:4] + stored[:2] + stored[8:]  # from the order that sorts by time to that of RFC 4122
    change(server, f"INSERT INTO taskprogress (name, position, state, updated) VALUES ('content scrub', x'{position.hex()}', '1 0', 1)")
    server.start()
    scrub(server)
    assert len(check(server, code=65)) == 1
    scrub(server)
    assert len(check(server, code=65)) == 2


def test_a_read_records_damage_and_content_that_is_readable_again_is_forgotten(stack):
    server = alone(stack, [letter("one")])
    [listed] = server.json("message", "list", ALICE)
    server.stop()
    damage(server, 0)
    server.start()
    server.refusal("message", "show", ALICE, listed["id"])
    await_health(server, "degraded")
    damage(server, 0)
    check(server)
    await_health(server, "healthy")


def test_saved_records_of_lost_commits_degrade_the_health(stack):
    server = alone(stack, [letter("one")])
    (server.data_dir / "lost" / "00000001").mkdir(parents=True)
    await_health(server, "degraded")
    assert "lost/" in content(server)["cause"]
    shutil.rmtree(server.data_dir / "lost")
    await_health(server, "healthy")


# ---- From a backup ----


@pytest.mark.parametrize("is_encrypted", [False, True])
@pytest.mark.parametrize("is_running", [False, True])
def test_every_kind_of_record_is_replaced_from_a_backup(stack, tmp_path, is_running, is_encrypted):
    server = alone(stack, KINDS, with_key(Key(tmp_path / "key")) if is_encrypted else None)
    with imap(server) as client:
        client.select(b"INBOX")
        client.command(b"STORE 2 +FLAGS (\\Flagged)")
    wanted = mail(server), uids_and_flags(server)
    server.stop()
    back_up(server, tmp_path / "backup")
    damage(server, 0, 1, 2, 3)
    damage(server, 2, column="headerContent")
    if is_running:
        server.start()
    findings = check(server, "--repair", "--from", str(tmp_path / "backup"))
    assert [(one["message"], one["state"]) for one in findings] == [(one["id"], "repaired") for one, _ in wanted[0]]
    if is_running:
        server.kill9()
    server.start()
    assert (mail(server), uids_and_flags(server)) == wanted
    assert check(server, "--full") == [] and content(server)["status"] == "healthy"


def test_replacing_the_newest_record_loses_no_other_mail_in_a_crash(stack, tmp_path):
    server = alone(stack, [letter(f"number{one}") for one in range(5)], {"sandbox": {"directories": [str(tmp_path)]}})
    wanted = mail(server)
    back_up(server, tmp_path / "backup")
    damage(server, 4)
    assert len(check(server, "--repair", "--from", str(tmp_path / "backup"))) == 1
    server.kill9()
    server.start()
    assert mail(server) == wanted and check(server, "--full") == []


@pytest.mark.peer
def test_a_shared_body_the_vault_and_queued_mail_are_replaced(stack, tmp_path):
    sink = stack.enter_context(contextlib.closing(Sink("-r", "RCPT")))
    server = alone(stack, [letter("deleted")], relaying(sink.address))
    server.user_add(BOB, PASSWORD)
    [deleted] = server.json("message", "list", ALICE)
    server.cli("message", "delete", ALICE, deleted["id"])
    with smtplib.SMTP(*server.address("smtp"), local_hostname="client.example.org", timeout=60) as client:
        client.sendmail("far@example.net", [ALICE, BOB], attachment("shared", 50_000))
    queue_one(server)
    wanted = mail(server), mail(server, BOB)
    server.stop()
    back_up(server, tmp_path / "backup")
    assert rows(server, "SELECT count(*) FROM blobs WHERE refs = 2") == [(1,)]
    for path in (server.data_dir / "segments").iterdir():
        path.unlink()
    assert len(check(server, "--repair", "--from", str(tmp_path / "backup"))) == 4
    assert check(server, "--full") == [] and (mail(server), mail(server, BOB)) == wanted
    assert rows(server, "SELECT count(*) FROM segments WHERE number = 1") == [(0,)]


def test_older_generations_are_tried_and_what_none_has_is_reported(stack, tmp_path):
    server = alone(stack, [letter("old"), letter("new")])
    server.stop()
    older, newer = back_up(server, tmp_path / "backup"), back_up(server, tmp_path / "backup")
    server.start()
    Account(server, ALICE, PASSWORD).deliver(letter("newest"))
    server.stop()
    damage(server, 0, 1, 2)
    path, offset, length = place_of(server, "bodyContent", 0)
    flip(tmp_path / "backup" / "generations" / newer / path.name, offset + length - 20)
    ids = [one["id"] for one in server.json("message", "list", ALICE)]
    findings = {one["message"]: one for one in check(server, "--repair", "--from", str(tmp_path / "backup"), code=65)}
    assert older in findings[ids[0]]["text"] and newer in findings[ids[1]]["text"] and findings[ids[2]]["state"] == "found"


def test_a_truncated_segment_is_retired_although_the_backup_lacks_its_start(stack, tmp_path):
    server = alone(stack, [letter("first"), letter("second"), letter("third")])
    wanted = mail(server)
    server.stop()
    generation = back_up(server, tmp_path / "backup")
    path, offset, length = place_of(server, "bodyContent", 0)
    flip(tmp_path / "backup" / "generations" / generation / path.name, offset + length - 20)
    os.truncate(path, place_of(server, "bodyContent", 2)[1] + 8)
    assert len(check(server, "--repair", "--from", str(tmp_path / "backup"))) == 3
    assert mail(server) == wanted and not path.exists()


def test_records_that_were_written_with_other_settings_are_replaced(stack):
    primary, mirror = following(stack, KINDS[:3], {"store": {"compress_bodies": False}})
    wanted = mail(primary)
    primary.stop()
    damage(primary, 1, 2)
    primary.config["store"]["compress_bodies"] = True
    primary.start()
    primary.cli("check", "--full", check=False)
    until(lambda: len(primary.events("content-replaced")) == 2)
    assert mail(primary) == wanted and not mirror.events("content-not-replaced")


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_the_server_need_not_be_able_to_read_the_backup(stack, tmp_path):
    server = alone(stack, [letter("one")])
    server.stop()
    back_up(server, tmp_path / "backup")
    (tmp_path / "backup").chmod(0o700)
    damage(server, 0)
    nobody = pwd.getpwnam("nobody")
    server.directory.chmod(0o755)
    for path in [server.data_dir, *server.data_dir.rglob("*")]:
        os.chown(path, nobody.pw_uid, nobody.pw_gid)
    assert len(check(server, "--repair", "--from", str(tmp_path / "backup"))) == 1
    assert {path.stat().st_uid for path in (server.data_dir / "segments").iterdir()} == {nobody.pw_uid}


def test_from_needs_repair_and_a_backup(stack, tmp_path):
    server = alone(stack, [])
    assert server.cli("check", "--from", str(tmp_path), check=False).returncode == 64
    assert str(tmp_path) in server.refusal("check", "--repair", "--from", str(tmp_path))


def test_a_missing_segment_is_replaced_from_the_generations_of_a_mirror(stack, tmp_path):
    primary, mirror = following(stack, [attachment(f"number{one}", 200_000) for one in range(8)], SMALL_SEGMENTS)
    wanted = mail(primary)
    mirror.stop()
    back_up(mirror, tmp_path / "backup")
    primary.stop()
    (primary.data_dir / "segments" / "00000001.seg").unlink()
    primary.start()
    assert "1 missing" in content(primary)["cause"]
    assert check(primary, "--repair", "--from", str(tmp_path / "backup"))
    assert mail(primary) == wanted
    await_health(primary, "healthy")


# ---- Between a primary and its mirror ----


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_each_side_heals_the_other(stack, tmp_path, is_encrypted):
    keys = [with_key(Key(tmp_path / name)) if is_encrypted else None for name in ("one", "other")]
    primary, mirror = following(stack, KINDS, *keys)
    wanted = mail(primary)
    for machine in (mirror, primary):
        damage(machine, 0, 1, 2, 3)
        machine.cli("check", "--full", check=False)
        until(lambda machine=machine: len(machine.events("content-replaced")) == len(KINDS))
        assert mail(machine) == wanted and check(machine, "--full") == []
        await_health(machine, "healthy")
    assert "token:standby" in [one["actor"] for one in primary.json("audit") if one["operation"] == "check replace"]


def test_the_mirror_scrubs_and_replaces_a_missing_segment(stack):
    primary, mirror = following(stack, [attachment(f"number{one}", 200_000) for one in range(8)], None, SMALL_SEGMENTS)
    mirror.stop()
    damage(mirror, 7)
    (mirror.data_dir / "segments" / "00000001.seg").unlink()
    change(mirror, "UPDATE taskprogress SET position = x'', state = '1 0' WHERE name = 'content scrub'")
    mirror.run("mirror")
    until(lambda: mirror.events("mirror-scrub"))
    await_health(mirror, "healthy")
    assert mail(mirror) == mail(primary)


@pytest.mark.unencrypted
def test_the_primary_shows_damage_that_its_mirror_cannot_heal_and_refuses_other_content(stack):
    primary, mirror = following(stack, [letter("one"), letter("two")])
    [(first, text), (second, other)] = mail(primary)
    for machine in (primary, mirror):
        machine.stop()
        damage(machine, 0)
        check(machine, "--full", code=65)
    primary.start()
    mirror.run("mirror")
    until(lambda: {event["side"] for event in mirror.events("content-not-replaced")} == {"primary", "mirror"})
    assert mirror.status()["damage"] == "1 damaged record" and mirror.status()["health"] == "degraded"
    assert primary.status()["mirrors"][0]["damage"] == "1 damaged record"
    until(lambda: "damaged" in primary.health().get("cause", ""))

    def offer(message, data, size=None):
        plain = bytes.fromhex(message["id"].replace("-", ""))
        fields = (UUID, plain[6:8] + plain[4:6] + plain[:4] + plain[8:]), number(0), number(size or len(data)), (BLOB, data)
        return ask(primary, token_of(primary), request(OFFER, 0, record(*fields)))

    assert b"checksum" in offer(first, text.replace(b"The end", b"The END"))[1]
    assert b"bytes instead of" in offer(first, text + b"more")[1]
    assert b"exceeds" in offer(first, text + b"more", len(text))[1]
    assert b"no such message" in offer(second, other.replace(b"The end", b"The END"))[1]
    assert not primary.events("content-replaced")
    assert offer(first, text)[0] == 200
    assert mail(primary) == [(first, text), (second, other)]


# ---- Promotion ----


def test_a_planned_switch_copies_damaged_messages_again(stack):
    primary, mirror = following(stack, [attachment(f"number{one}", 200_000) for one in range(8)], None, SMALL_SEGMENTS)
    wanted = mail(primary)
    mirror.stop()
    damage(mirror, 7)
    (mirror.data_dir / "segments" / "00000001.seg").unlink()
    primary.stop()
    primary.run("mirror", "handover")
    assert b"Nothing was lost" in mirror.cli("mirror", "promote", "--planned").stdout
    primary.await_exit()
    assert mail(mirror) == wanted and check(mirror, "--full") == []


@pytest.mark.parametrize("lacks_row", [False, True])
def test_a_planned_switch_refuses_what_it_cannot_copy_again(stack, lacks_row):
    primary, mirror = following(stack, [letter("one"), letter("two")])
    damaged = primary.json("message", "list", ALICE)[0]["id"]
    for machine in (mirror, primary):
        machine.stop()
        damage(machine, 0)
    if lacks_row:
        change(mirror, "DELETE FROM blobs WHERE id = (SELECT min(id) FROM blobs)")
    primary.run("mirror", "handover")
    refusal = mirror.refusal("mirror", "promote", "--planned")
    assert damaged in refusal and "nothing was switched" in refusal and primary.status()["role"] == "handover"
    forced = mirror.cli("mirror", "promote", "--planned", "--force")
    assert b"Nothing was lost" not in forced.stdout and b"1 message is damaged" in forced.stderr
    primary.await_exit()


def test_a_planned_switch_can_verify_before_the_handover(stack):
    primary, mirror = following(stack, [letter("early")])
    command = [mirror.binary, "--config", mirror.config_path, "mirror", "promote", "--planned", "--wait", "600"]
    promotion = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE))
    stack.callback(promotion.kill)
    assert b"ready" in promotion.stderr.readline()
    Account(primary, ALICE, PASSWORD).deliver(letter("late"))
    mirror.catch_up()
    damage(mirror, 1)
    Account(primary, ALICE, PASSWORD).deliver(letter("last"))
    wanted = mail(primary)
    primary.stop()
    primary.run("mirror", "handover")
    assert b"Nothing was lost" in promotion.communicate(timeout=120)[0]
    mirror.await_exit()
    primary.await_exit()
    assert mail(mirror) == wanted


def test_an_unplanned_promotion_reports_known_damage(stack):
    primary, mirror = following(stack, [letter("one"), letter("two")])
    primary.stop()
    mirror.stop()
    damage(mirror, 0)
    check(mirror, "--full", code=65)
    result = mirror.json("mirror", "promote")
    assert result["damaged"] == 1 and any("--from" in warning for warning in result["warnings"])


@pytest.mark.parametrize("how", ["crash", "restore"])
def test_a_flipped_bit_in_the_newest_message_is_damage_and_no_torn_write(stack, tmp_path, how):
    server = alone(stack, [letter("old")])
    Account(server, ALICE, PASSWORD).deliver(letter("new", 5000))
    wanted = mail(server)
    back_up(server, tmp_path)
    damage(server, 1)
    if how == "restore":
        assert server.cli("backup", tmp_path, "--keep", 9, check=False).returncode == 65
        server.stop()
        server.cli("restore", tmp_path, "--force")
    else:
        server.kill9()
    server.start()
    assert not server.events("content-lost")
    await_health(server, "degraded")
    check(server, "--repair", "--from", tmp_path)
    assert mail(server) == wanted


def test_a_record_whose_last_bytes_were_never_written_is_torn(stack):
    server = alone(stack, [letter("old"), letter("new", 5000)])
    server.kill9()
    path, offset, length = place_of(server, "bodyContent", 1)
    with open(path, "r+b") as segment:
        segment.seek(offset)
        segment.seek(offset + len(segment.read(length).rstrip(b"\0")) - 4)
        segment.write(bytes(4))
    assert server.start().events("content-lost")
