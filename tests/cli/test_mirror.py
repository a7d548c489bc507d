# SPDX-License-Identifier: Apache-2.0
"""`posthouse mirror` and its commands on SQLite. tests/cassandra/test_mirror.py has the other engine."""

import base64
import contextlib
import hashlib
import http.client
import http.server
import json
import os
import pwd
import smtplib
import socket
import sqlite3
import ssl
import struct
import subprocess
import threading

import pytest

from support.account import Account
from support.damage import flip, rows
from support.dns import NameServer
from support.encryption import refusing_relay
from support.metrics import metrics_of
from support.mirror import Machine, check_switch_and_way_back, pair, queue_one, relaying
from support.preload import shift_date
from support.posthouse import IS_ENCRYPTED
from support.process import until
from support.smtp_sink import Sink
from support.store_migration import ALICE, DOMAIN, PASSWORD, imap, letter

REPORT, HISTORY, HANDOVER, RETIRE = 100, 103, 104, 105
INTEGER, BLOB = 1, 4


@pytest.fixture
def stack():
    with contextlib.ExitStack() as one:
        yield one


def add_alice(server):
    server.domain_add(DOMAIN)
    server.user_add(ALICE, PASSWORD)
    Account(server, ALICE, PASSWORD).deliver(letter("one"))


def following(stack, primary_settings=None, mirror_settings=None):
    primary, mirror = pair(stack, primary_settings, mirror_settings)
    add_alice(primary)
    mirror.run("mirror")
    mirror.catch_up()
    return primary, mirror


def messages(server):
    return server.json("message", "list", ALICE)


def uids(server):
    with imap(server) as client:
        client.select(b"INBOX")
        client.command(b"UID FETCH 1:* (UID)")
        return [int(items[b"UID"]) for _, items in client.fetched]


def record(*fields):
    body = b"".join(struct.pack(">BI", kind, len(value)) + value for kind, value in fields)
    return struct.pack(">I", len(body)) + body


def number(value):
    return INTEGER, struct.pack(">q", value)


def request(kind, value=0, data=b""):
    return record(number(kind), number(value), (BLOB, data))


def ask(machine, token, body=None, path="/mirror", method="POST", port=None):
    trust = ssl.create_default_context(cafile=machine.authority.certificate)
    connection = (
        http.client.HTTPSConnection("127.0.0.1", machine.admin_port, context=trust, timeout=60)
        if port is None
        else http.client.HTTPConnection("127.0.0.1", port, timeout=60)
    )
    with contextlib.closing(connection):
        connection.request(method, path, body, {"Authorization": f"Bearer {token}"})
        response = connection.getresponse()
        return response.status, response.read()


def token_of(machine):
    return machine.token_path.read_text().strip()


def test_only_the_scope_mirror_opens_the_route_and_it_opens_nothing_else(stack):
    plain = {"protocol": "admin", "address": "127.0.0.1:0", "tls": "none"}
    primary, _ = pair(stack, {"listeners": [plain]})
    token = token_of(primary)
    everything = primary.json("token", "create", "root", "--scope", "all")["token"]
    assert ask(primary, token, request(REPORT))[0] == 200
    assert ask(primary, everything, request(REPORT))[0] == 403
    assert ask(primary, token, request(REPORT), port=primary.port("admin", "none"))[0] == 403
    for path in ("/domains", "/metrics", "/healthcheck/checks", "/tokens"):
        assert ask(primary, token, path=path, method="GET")[0] == 403
    assert b"componentName" not in ask(primary, token, path="/healthcheck", method="GET")[1]
    for bad in (request(HISTORY, 0, b"../posthouse.db"), request(REPORT, -1), request(199)):
        assert ask(primary, token, bad)[0] == 400
    assert b"the primary is serving" in ask(primary, token, request(RETIRE, 0, bytes(32)))[1]


def test_messages_that_fit_a_pooled_buffer_and_larger_ones_are_copied(stack):
    primary, mirror = following(stack)
    for size in (2 << 20, 9 << 20):
        Account(primary, ALICE, PASSWORD).deliver(letter(f"large{size}", size))
        mirror.catch_up()
    assert len(messages(mirror)) == 3
    for message in messages(primary):
        show = ("message", "show", ALICE, message["id"])
        assert mirror.cli(*show).stdout == primary.cli(*show).stdout
    primary.stop()  # asserts that every buffer has returned to the pool


def test_it_follows_through_restarts_and_refuses_changes(stack):
    primary, mirror = following(stack)
    assert [one["protocol"] for one in mirror.events("listening")] == ["admin"]
    for interruption in (primary.restart, mirror.kill9):
        interruption()
        Account(primary, ALICE, PASSWORD).deliver(letter("more"))
        if mirror.process is None:
            mirror.run("mirror")
        mirror.catch_up()
        assert messages(mirror) == messages(primary)
    until(lambda: mirror.json("history", ALICE) == primary.json("history", ALICE) != [])
    assert mirror.health()["status"] == "healthy"
    assert [one["name"] for one in primary.status()["mirrors"]] == ["standby"]
    assert metrics_of(primary).by("posthouse_mirror_lag_seconds", "mirror").keys() == {"standby"}
    assert metrics_of(mirror).by("posthouse_mirror_lag_seconds", "mirror").keys() == {"local"}
    assert len(primary.json("audit", "--operation", "mirror read")) == 2  # one for each start
    assert primary.events("http") == []
    site = json.loads((mirror.data_dir / "site.json").read_text())
    if IS_ENCRYPTED:
        assert list(site) == ["encrypted"]
    else:
        assert base64.b64decode(site["files"][0]["content"]) == primary.config_path.read_bytes()
    for _ in ("running", "stopped"):
        assert "run the command on the primary" in mirror.refusal("domain", "add", "example.net")
        refusal = mirror.refusal("search", "--since", "1d", "--delete", "--yes")
        assert "run the command on the primary" in refusal and refusal.count("\n") == 1
        assert mirror.cli("deliver", ALICE, stdin=letter("no"), check=False).returncode == 75
        assert len(messages(mirror)) == 3
        if mirror.process is not None:
            mirror.stop()
    assert "mirror promote" in mirror.refusal("serve")
    assert "run the handover on the primary" in mirror.refusal("mirror", "handover")


def test_the_primary_remembers_a_mirror_until_its_token_is_revoked(stack):
    primary, _ = pair(stack)
    assert primary.health() is None
    assert ask(primary, token_of(primary), request(REPORT, 3_600_000))[0] == 200
    primary.restart()
    assert primary.health()["status"] == "degraded"
    assert "standby" in primary.status()["cause"]
    primary.cli("token", "revoke", "standby")
    assert primary.status()["mirrors"] == []
    primary.cli("token", "create", "standby", "--scope", "mirror")
    assert primary.status()["mirrors"] == []


def test_promotion_after_the_loss_of_the_primary(stack):
    refusing = stack.enter_context(socket.socket())
    refusing.bind(("127.0.0.1", 0))
    settings = relaying(f"127.0.0.1:{refusing.getsockname()[1]}")
    primary, mirror = following(stack, settings, settings)
    queue_one(primary)
    mirror.catch_up()
    assert "run this command on the mirror" in primary.refusal("mirror", "promote")
    assert "the primary is serving" in mirror.refusal("mirror", "promote", "--planned")
    primary.cli("token", "revoke", "standby")
    until(lambda: "refused the token" in mirror.status().get("error", ""))
    assert "still answers" in mirror.refusal("mirror", "promote", "--force")
    assert mirror.status()["running"]
    Account(primary, ALICE, PASSWORD).deliver(letter("lost"))
    issued = uids(primary)
    primary.kill9()
    result = mirror.json("mirror", "promote")
    mirror.await_exit()
    assert (result["queued"], result["held"], result["warnings"]) == (1, 1, [])
    assert result["lag_ms"] > 0
    assert b"already promoted" in mirror.cli("mirror", "promote").stdout
    assert mirror.cli("mirror", check=False).returncode == 78
    mirror.start()
    Account(mirror, ALICE, PASSWORD).deliver(letter("new"))
    kept, new = uids(mirror)
    assert kept == issued[0] and new > issued[1]
    for recovered, changes in (1, ["token"]), (0, []):
        result = mirror.json("mirror", "recover", primary.data_dir)
        assert (result["messages"], result["queued"], result["problems"]) == (recovered, [], [])
        assert ([one["kind"] for one in result["changes"]], result["not_recovered"]) == (changes, [])
    Account(mirror, ALICE, PASSWORD).assert_holds(letter("one"), letter("new"), letter("lost"))


def test_promotion_installs_only_missing_files_that_its_own_configuration_names(stack, tmp_path):
    missing, different, foreign = (tmp_path / name for name in ("missing.sieve", "different.sieve", "foreign.sieve"))
    for path in (missing, different, foreign):
        path.write_text("keep;\n")
    named = [str(missing), str(different)]
    primary, mirror = following(stack, {"sieve": {"before": [*named, str(foreign)]}}, {"sieve": {"before": named}})
    until(lambda: mirror.events("mirror-pass"))
    mirror.stop()
    primary.stop()
    missing.unlink()
    foreign.unlink()
    different.write_text("stop;\n")
    result = mirror.json("mirror", "promote")
    assert (result["installed"], result["different"]) == ([str(missing)], [str(different)])
    assert (missing.read_text(), different.read_text(), foreign.exists()) == ("keep;\n", "stop;\n", False)
    assert (mirror.data_dir / "primary-files" / foreign.relative_to("/")).read_text() == "keep;\n"
    mirror.start()


@pytest.mark.unencrypted
def test_a_key_that_only_root_can_read_is_copied_and_an_unreadable_file_is_named(stack):
    """Without root, the server's own key is readable, and the rest is the same."""
    primary, mirror = pair(stack)
    primary.stop()
    absent = primary.directory / "absent.pem"
    primary.config["outbound"] = {"ca_file": str(absent)}
    if os.geteuid() == 0:
        primary.config |= {"user": "nobody", "listeners": primary.config["listeners"][-1:]}
        primary.directory.chmod(0o755)
        for path in (primary.data_dir, *primary.data_dir.rglob("*")):
            os.chown(path, pwd.getpwnam("nobody").pw_uid, -1)
    primary.write_config()
    primary.start()
    mirror.run("mirror")
    until(lambda: mirror.events("mirror-pass"))
    key = primary.config["tls"]["certificates"][0]["key"]
    files = {one["path"]: one["content"] for one in json.loads((mirror.data_dir / "site.json").read_text())["files"]}
    with open(key, "rb") as original:
        assert base64.b64decode(files[key]) == original.read()
    for machine in (primary, mirror):
        status = machine.status()
        assert status["health"] == "degraded" and str(absent) in status["cause"] and key not in status["cause"]


def test_a_planned_switch_and_the_way_back(stack):
    check_switch_and_way_back(*pair(stack))


def test_a_planned_switch_stops_at_a_message_that_cannot_be_copied(stack):
    primary, mirror = following(stack)
    mirror.stop()
    Account(primary, ALICE, PASSWORD).deliver(letter("damaged", 5000))
    primary.stop()
    [(number, offset, length)] = rows(primary, "SELECT segment, offset, length FROM blobs ORDER BY segment DESC, offset DESC LIMIT 1")
    flip(primary.data_dir / "segments" / f"{number:08}.seg", offset + length // 2)
    primary.run("mirror", "handover")
    refusal = mirror.refusal("mirror", "promote", "--planned")
    assert "cannot be read in the source" in refusal and "nothing was switched" in refusal
    assert "mirror" in mirror.refusal("serve")
    primary.stop()
    assert Account(primary.start(), ALICE, PASSWORD).count() == len(messages(mirror)) + 1


def identity_of(server):
    with contextlib.closing(sqlite3.connect(server.data_dir / "posthouse.db")) as db:
        return hashlib.sha256(db.execute("SELECT value FROM secret WHERE name = 'scram-nobody'").fetchone()[0]).digest()


@pytest.mark.peer
@pytest.mark.unencrypted
def test_a_switch_can_be_canceled_and_interrupted_and_sends_the_queue_once(stack, tmp_path):
    sink = stack.enter_context(contextlib.closing(Sink("-r", "RCPT")))
    settings = relaying(sink.address)
    spool = tmp_path / "spool"
    primary, mirror = following(stack, settings | {"sendmail": {"spool": str(spool)}}, settings)
    token = token_of(primary)
    primary.stop()
    primary.run("mirror", "handover")
    assert ask(primary, token, path="/healthcheck", method="GET")[0] == 503
    assert "must not change" in primary.refusal("domain", "add", "example.net")
    old_session = struct.unpack(">q", ask(primary, token, request(HANDOVER))[1][9:17])[0]
    primary.stop()
    primary.start()
    queue_one(primary)
    primary.stop()
    primary.cli("sendmail", ALICE, stdin=letter("spooled"))
    primary.run("mirror", "handover")
    mirror.catch_up()
    mirror.stop()
    # The requests of a promotion that ends before it has completed its own store.
    identity = identity_of(mirror)
    assert b"restarted" in ask(primary, token, request(RETIRE, old_session, identity))[1]
    session = struct.unpack(">q", ask(primary, token, request(HANDOVER))[1][9:17])[0]
    assert ask(primary, token, request(RETIRE, session, identity))[0] == 200
    assert ask(primary, token, request(RETIRE, session, bytes(32)))[0] == 409
    primary.kill9()
    assert "handed over" in primary.refusal("serve")
    assert "mirror promote" in mirror.refusal("serve")
    primary.run("mirror", "handover")
    result = mirror.json("mirror", "promote", "--planned")
    primary.await_exit()
    assert (result["queued"], result["held"]) == (1, 0)
    assert str(spool) in result["warnings"][0] and primary.events("handover-spool")
    sink.start()
    mirror.start()
    primary.run("mirror")
    mirror.cli("queue", "retry", "--all")
    until(lambda: mirror.json("queue", "list") == [])
    primary.catch_up()
    assert primary.json("queue", "list") == []
    assert [message.parsed["Subject"] for message in sink.messages()] == ["queued"]


def test_it_keeps_its_copy_if_the_primary_is_another_store(stack):
    primary, mirror = following(stack)
    wanted = messages(mirror)
    primary.stop()
    (primary.directory / "posthouse.yaml.store-id").unlink()
    primary.config["data_dir"] = str(primary.directory / "new")
    primary.write_config()
    primary.start()
    mirror.stop()
    mirror.token_path.write_bytes(primary.cli("token", "create", "standby", "--scope", "mirror").stdout)
    mirror.run("mirror")
    until(lambda: mirror.events("mirror-stopped"))
    assert "empty data_dir" in until(lambda: mirror.status().get("stopped"))
    assert mirror.health()["status"] == "unhealthy"
    assert messages(mirror) == wanted


def test_generations_are_pruned_and_can_be_restored(stack, tmp_path):
    backups = tmp_path / "backups"
    settings = {"mirror": {"backup_directory": str(backups), "backup_seconds": 1, "backup_keep": 1}}
    _, mirror = following(stack, mirror_settings=settings)
    first = until(lambda: mirror.status().get("generation"))
    until(lambda: mirror.status()["generation"] != first)
    mirror.stop()
    assert not (backups / "generations" / first).exists()
    for manifest in backups.glob("generations/*/manifest.json"):
        assert json.loads(manifest.read_text())["copy"]
        assert manifest.with_name("site.json").exists()
    assert mirror.cli("backup", backups, "--verify").returncode == 0


def restore_over(machine, backups, *options):
    machine.stop()
    machine.cli("restore", backups, "--to", machine.data_dir, "--force", *options)
    machine.start()


def hand_over(old, new):
    old.stop()
    old.run("mirror", "handover")
    new.cli("mirror", "promote", "--planned")
    new.await_exit()
    old.await_exit()
    new.start()


def findings(machine, check):
    with NameServer({}, f"127.77.46.{os.getpid() % 250 + 1}") as names:
        command = [*names.prefix(), machine.binary, "--config", machine.config_path, "--json", "doctor"]
        found = json.loads(subprocess.run(command, capture_output=True, timeout=60, check=False).stdout)
    return [one["state"] for one in found if one["check"] == check]


def assert_it_stops(mirror, wanted):
    until(lambda: "stopped" in mirror.status() or messages(mirror) != wanted)
    assert messages(mirror) == wanted
    assert "restored from a backup" in mirror.status()["error"]


def assert_it_keeps_newer_mail(primary, mirror, backups):
    Account(primary, ALICE, PASSWORD).deliver(letter("newer"))
    mirror.catch_up()
    wanted = messages(mirror)
    restore_over(primary, backups, "--rollback", "--yes")
    assert len(messages(primary)) == len(wanted) - 1
    assert_it_stops(mirror, wanted)


def test_it_keeps_its_copy_if_the_primary_was_restored(stack, tmp_path):
    primary, mirror = following(stack)
    primary.stop()
    primary.cli("backup", tmp_path / "backups")
    primary.start()
    assert_it_keeps_newer_mail(primary, mirror, tmp_path / "backups")


def test_it_keeps_its_copy_if_the_primary_was_restored_from_its_time_as_a_mirror(stack, tmp_path):
    old, new = following(stack, mirror_settings={"mirror": {"backup_directory": str(tmp_path / "backups")}})
    until(lambda: new.status().get("generation"))
    hand_over(old, new)
    old.run("mirror")
    assert_it_keeps_newer_mail(new, old, tmp_path / "backups")


def test_it_keeps_its_copy_if_its_successor_was_restored_before_the_first_pass(stack, tmp_path):
    old, new = following(stack)
    new.stop()
    new.cli("backup", tmp_path / "backups")
    new.run("mirror")
    Account(old, ALICE, PASSWORD).deliver(letter("newer"))
    wanted = messages(old)
    hand_over(old, new)
    new.stop()
    omitted = new.json("backup", tmp_path / "later")["omitted"]
    new.start()
    assert (new.data_dir / "primary-files").exists() and (new.data_dir / "site.json").exists()
    assert not [one for one in omitted if one["path"].endswith(("/site.json", "/primary-files"))]
    restore_over(new, tmp_path / "backups")
    old.run("mirror")
    assert_it_stops(old, wanted)


def test_it_keeps_its_copy_if_the_primary_was_restored_from_the_mirror(stack, tmp_path):
    primary, mirror = following(stack)
    mirror.stop()
    mirror.cli("backup", tmp_path / "backups")
    mirror.run("mirror")
    assert_it_keeps_newer_mail(primary, mirror, tmp_path / "backups")
    assert "empty data_dir" in mirror.status()["stopped"]


@pytest.mark.parametrize("is_made_by_a_mirror", [False, True])
def test_a_restored_primary_is_followed_until_it_is_restored_again(stack, tmp_path, is_made_by_a_mirror):
    primary, mirror = pair(stack, {"mirror": {"backup_directory": str(tmp_path / "backups")}})
    add_alice(primary)
    primary.stop()
    if is_made_by_a_mirror:
        primary.run("mirror")
    primary.cli("backup", tmp_path / "backups")
    if not is_made_by_a_mirror:
        primary.start()
    restore_over(primary, tmp_path / "backups")
    mirror.run("mirror")
    mirror.catch_up()
    hand_over(primary, mirror)
    primary.run("mirror")
    primary.catch_up()
    hand_over(mirror, primary)
    mirror.run("mirror")
    assert_it_keeps_newer_mail(primary, mirror, tmp_path / "backups")


def test_read_commands_show_what_the_last_pass_copied(stack, tmp_path):
    primary, mirror = following(stack)
    commands = [("policy", "list"), ("user", "show", ALICE), ("sieve", "list", ALICE), ("quota", "show", ALICE)]
    changes = [
        ("policy", "set", ALICE, "outside-forwarding", "deny"),
        ("user", "suspend", ALICE),
        ("user", "resume", ALICE),
    ]
    script = tmp_path / "script.sieve"
    script.write_text("keep;\n")
    changes += [("sieve", "put", ALICE, "mine", script), ("sieve", "activate", ALICE, "mine")]
    for change in changes:
        before = [mirror.json(*words) for words in commands]
        primary.cli(*change)
        mirror.catch_up()
        assert [mirror.json(*words) for words in commands] == [primary.json(*words) for words in commands] != before
    renamed = f"alicia@{DOMAIN}"
    primary.cli("user", "rename", ALICE, renamed)
    mirror.catch_up()
    assert mirror.json("user", "show", renamed) == primary.json("user", "show", renamed)


def test_the_doctor_checks_only_the_ports_that_a_mirror_opens(stack):
    primary, mirror = pair(stack)
    closed = stack.enter_context(socket.socket())
    closed.bind(("127.0.0.1", 0))
    mirror.config["listeners"].append({"protocol": "smtp", "address": f"127.0.0.1:{closed.getsockname()[1]}"})
    mirror.write_config()
    mirror.run("mirror")
    assert findings(mirror, "ports") == ["note"]
    assert findings(primary, "ports") == []


def test_a_restored_site_forgets_a_failure_before_its_backup(stack, tmp_path):
    primary, _ = pair(stack)
    (tmp_path / "file").touch()
    primary.refusal("backup", tmp_path / "file" / "backups")
    assert findings(primary, "backup") == ["wrong"]
    primary.stop()
    primary.cli("backup", tmp_path / "backups")
    primary.start()
    restore_over(primary, tmp_path / "backups", "--rollback", "--yes")
    assert findings(primary, "backup") == []


def test_a_stop_abandons_an_unfinished_generation(stack, tmp_path):
    backups = tmp_path / "backups"
    primary, mirror = pair(stack, mirror_settings={"mirror": {"backup_directory": str(backups)}})
    add_alice(primary)
    blocking = mirror.data_dir / "history" / "2999-01-01.jsonl"
    blocking.parent.mkdir(parents=True)
    blocking.touch()
    os.truncate(blocking, 4 << 30)  # sparse; the backup's rate limit makes it take half a minute
    mirror.run("mirror")
    until((backups / "generations" / "new").exists)
    mirror.stop()
    assert "generation was abandoned" in mirror.log_tail()
    assert [path.name for path in (backups / "generations").iterdir()] == ["new"]
    blocking.unlink()
    mirror.run("mirror")
    generation = until(lambda: mirror.status().get("generation"))
    assert [path.name for path in (backups / "generations").iterdir()] == [generation]
    assert messages(mirror) == messages(primary)
    mirror.cli("backup", backups, "--verify")


class Cutter(http.server.BaseHTTPRequestHandler):
    """Ends every answer early."""

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Type: application/octet-stream\r\n" + self.server.length + b"\r\nabc")


@pytest.mark.parametrize("length", [b"Content-Length: 100\r\n", b""])
def test_a_truncated_answer_is_an_error(stack, length):
    mirror = stack.enter_context(contextlib.closing(Machine()))
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(*mirror.config["tls"]["certificates"][0].values())
    server = stack.enter_context(http.server.HTTPServer(("127.0.0.1", 0), Cutter))
    server.socket, server.length = tls.wrap_socket(server.socket, server_side=True), length
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    stack.callback(server.shutdown)
    mirror.token_path.write_text("token\n")
    mirror.point_at(server.server_port)
    mirror.run("mirror")
    assert f"127.0.0.1:{server.server_port}" in until(lambda: mirror.status().get("error"))
    assert not mirror.status()["has_copy"]
    mirror.stop()


def test_a_silent_primary_does_not_delay_the_stop_and_an_empty_copy_is_not_promoted(stack):
    mirror = stack.enter_context(contextlib.closing(Machine()))
    mirror.token_path.write_text("token\n")
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(60)
        mirror.point_at(silent.getsockname()[1])
        mirror.run("mirror")
        with silent.accept()[0]:
            mirror.stop()
    mirror.run("mirror")
    assert mirror.health()["status"] == "unhealthy"
    assert "never completed a pass" in mirror.refusal("mirror", "promote")
    assert "holds no copy" in mirror.refusal("mirror", "promote", "--force")
    mirror.await_exit()


def test_a_stopped_mirror_knows_the_time_of_its_last_pass(stack):
    _, mirror = following(stack)
    mirror.stop()
    shift_date(mirror, 1)
    mirror.run("mirror")
    mirror.catch_up()
    mirror.stop()
    assert mirror.status()["lag_ms"] < 3600 * 1000


def test_a_planned_switch_takes_the_history_and_holds_no_queued_mail(stack):
    settings = refusing_relay(stack)
    primary, mirror = following(stack, settings, settings)
    with smtplib.SMTP(*primary.address("submission"), local_hostname="client.example.org", timeout=60) as client:
        client.login(ALICE, PASSWORD)
        client.sendmail(ALICE, ["far@example.net"], letter("queued"))
    history = primary.json("history", ALICE)
    primary.stop()
    primary.run("mirror", "handover")
    result = mirror.json("mirror", "promote", "--planned")
    for machine in (mirror, primary):
        machine.await_exit()
    assert (result["queued"], result["held"]) == (1, 0)
    assert mirror.start().json("history", ALICE) == history != []


def test_promotion_installs_the_global_scripts(stack, tmp_path):
    scripts = tmp_path / "global"
    scripts.mkdir()
    for name in ("missing.sieve", "same.sieve"):
        (scripts / name).write_text("keep;\n")
    settings = {"sieve": {"global_directory": str(scripts)}}
    primary, mirror = following(stack, settings, settings)
    until(lambda: mirror.events("mirror-pass"))
    mirror.stop()
    primary.stop()
    (scripts / "missing.sieve").unlink()
    result = mirror.json("mirror", "promote")
    assert (result["installed"], result["different"]) == ([str(scripts / "missing.sieve")], [])
    assert (scripts / "missing.sieve").read_text() == "keep;\n"


def test_a_mirror_keeps_no_expired_history(stack):
    primary, mirror = following(stack)
    primary.stop()  # writes the history
    today = sorted((primary.data_dir / "history").iterdir())[-1]
    mirror.stop()
    for machine, name in ((primary, "2001-01-01.jsonl"), (mirror, "2001-01-02.jsonl")):
        (machine.data_dir / "history").mkdir(exist_ok=True)
        (machine.data_dir / "history" / name).write_text("{}\n")
    primary.run("mirror", "handover")
    mirror.json("mirror", "promote", "--planned")
    primary.await_exit()
    assert [path.name for path in (mirror.data_dir / "history").iterdir() if path.name <= today.name] == [today.name]
