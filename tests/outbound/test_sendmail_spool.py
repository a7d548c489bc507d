# SPDX-License-Identifier: Apache-2.0
"""The spool in which `sendmail` leaves mail that the server cannot take, and the server's pickup from it."""

import json
import contextlib
import os
import pathlib
import pwd
import re
import secrets
import stat
import subprocess
import time

import pytest
from scripted_milter import Milter, packet
from sending import NOBODY, PASSWORD, USER, inbox, spool_of, wait_for_inbox

from support.posthouse import Server
from support.problems import assert_cleared, assert_reported
from support.process import until
from support.queue_admin import queued
from support.remedies import repairing_after_restart

WWW, DAEMON = pwd.getpwnam("www-data"), pwd.getpwnam("daemon")
BOB, CAROL = "bob@example.net", "carol@example.org"
CRON = b"From: root (Cron Daemon)\nTo: root\nSubject: Cron <root@mx> backup\n\nThe backup failed.\n"


@pytest.fixture
def make_local(make_server):
    """A server with sending off and no socket, so that all mail passes the spool. Alice gets root's mail."""

    def make(**settings):
        server = make_server(settings=settings)
        server.user_add(USER, PASSWORD)
        server.alias_add("root@example.org", USER)
        server.stop()
        spool_of(server).mkdir()
        spool_of(server).chmod(0o3733)
        return server.start()

    return make


def wait_until_empty(server):
    until(lambda: not os.listdir(spool_of(server)))


def make_file(server, name=None, inner_name=None, envelope=f"from \nname \nmail \nrcpt \nto {USER}\n", text="Subject: by hand\n\nText\n"):
    """Writes a spool file of `nobody` beside the spool."""
    path = server.directory / (name or secrets.token_hex(24))
    path.write_bytes(f"posthouse-1 {inner_name or path.name}\n{envelope}\n{text}".encode())
    os.chown(path, NOBODY.pw_uid, spool_of(server).stat().st_gid)
    path.chmod(0o640)
    return path


def move_in(server, path):
    return path.rename(spool_of(server) / path.name)


@pytest.mark.asan
def test_spooled_mail_ends_like_mail_through_the_socket(make_sender, make_sink, sendmail):
    sink = make_sink()
    server = make_sender(relay=sink.address, outbound={"user_limit_per_hour": 2})
    server.alias_add("root@example.org", USER)
    words = ["-t", "-i", "-F", "Shop\nto eve@example.net", "-N", "failure", "-Rhdrs", "-Va+b", "www-data@mx.example.org"]
    message = b"From x Thu Jan  1 00:00:00 2026\nTo: root\nBcc: bob@example.net\nSubject: both\n\n10%\r100%\n.\n" + b"\xe9 x\n" * 400_000
    sendmail(server, *words, stdin=message)
    sink.wait()
    [direct_line] = server.events("message")
    server.stop()
    assert sendmail(server, *words, stdin=message).stderr == b""
    server.start()
    direct, spooled = sink.wait(2)
    assert (spooled.sender, spooled.rcpt_args) == (direct.sender, direct.rcpt_args)
    assert {"RET=HDRS", "ENVID=a+2Bb"} <= set(spooled.mail_args.split())
    copies = [re.sub(rb"[0-9a-f-]{36}|\w+, \d+ \w+ 20[\d :]+", b"", copy).split(b"\r\n\r\n", 1) for copy in inbox(server)]
    assert sorted(copies[0][0].splitlines()) == sorted(copies[1][0].splitlines())
    assert copies[0][1] == copies[1][1]
    wait_until_empty(server)
    [line] = server.events("message")
    same = ("protocol", "sender", "recipients", "to", "reply", "result")
    assert [line[key] for key in same] == [direct_line[key] for key in same]

    server.stop()
    sendmail(server, BOB, "eve@example.net")
    server.start()
    wait_until_empty(server)
    assert [item["user"] for item in queued(server, "--state", "held")] == [f"uid:{NOBODY.pw_uid}"]


def test_only_the_author_and_the_server_reach_a_file(sendmail):
    server = Server({"user": "daemon", "outbound": {"mode": "relay", "relay_host": "127.0.0.1:9"}, "sandbox": {"seccomp": "kill"}})
    for directory in (server.directory, server.data_dir):
        os.chown(directory, DAEMON.pw_uid, DAEMON.pw_gid)
    server.directory.chmod(0o711)
    with server:
        server.domain_add("example.org")
        server.user_add(USER, PASSWORD)
        server.alias_add("postmaster@example.org", USER)
        server.stop()
        for number in range(5):
            sendmail(server, "-i", "root", stdin=CRON + b"%d\n" % number)
        spool = spool_of(server)
        path = min(spool.iterdir())
        assert [(one.stat().st_uid, one.stat().st_gid, stat.S_IMODE(one.stat().st_mode)) for one in (spool, path)] == [
            (DAEMON.pw_uid, DAEMON.pw_gid, 0o3733), (NOBODY.pw_uid, DAEMON.pw_gid, 0o640)]  # fmt: skip
        for command in (["ls", spool], ["cat", path], ["rm", "-f", path], ["mv", path, spool / "other"], ["touch", path]):
            result = subprocess.run(command, user=WWW.pw_uid, group=WWW.pw_gid, extra_groups=[], capture_output=True, check=False)
            assert result.returncode != 0, command

        os.utime(path, (0, 1_600_000_000))
        assert b"for more than an hour: 1" in server.cli("doctor", check=False).stdout
        server.start()
        wait_until_empty(server)
        messages = inbox(server)
        assert [message[-3:] for message in messages] == [b"%d\r\n" % number for number in range(5)]
        assert b"(from userid %d)" % NOBODY.pw_uid in messages[0]
        assert b"Date: Sun, 13 Sep 2020" in messages[0]


@pytest.mark.asan
def test_bad_files_are_removed_and_block_nothing(make_local, sendmail):
    server = make_local(sendmail={"users": ["nobody"]})
    spool = spool_of(server)
    bad = [make_file(server, inner_name="0" * 48), make_file(server, name="notes"), make_file(server, envelope="from x\n"),
           make_file(server, envelope=f"caller 0 0\nfrom \nname \nmail \nrcpt \nto {USER}\n"),
           make_file(server, envelope="from \nname \nmail \nrcpt \n" + f"to {USER}\n" * 60_000)]  # fmt: skip
    changes = (lambda path: path.chmod(0o666), lambda path: os.chown(path, -1, NOBODY.pw_gid), lambda path: os.link(path, f"{path}.link"))
    for change in changes:
        bad.append(make_file(server))
        change(bad[-1])
    bad.append(make_file(server, name="1" * 48 + ".tmp"))
    os.utime(bad[-1], (0, time.time() - 7200))
    target = make_file(server)
    bad += [target.with_name(digit * 48) for digit in "234"]
    bad[-3].symlink_to(target)
    os.mkfifo(bad[-2])
    bad[-1].mkdir()
    for path in bad:
        move_in(server, path)
    unfinished = move_in(server, make_file(server, name="5" * 48 + ".tmp"))
    sendmail(server, "alice", user=WWW)
    move_in(server, make_file(server, text="Subject: by hand\r\n\nbare\rnewlines\n"))
    [message] = wait_for_inbox(server)
    assert message.endswith(b"\r\n\r\nbare newlines\r\n")
    until(lambda: list(spool.iterdir()) == [unfinished])
    assert sorted(line["file"] for line in server.events("spool-invalid")) == sorted(path.name for path in bad)
    assert [line["uid"] for line in server.events("sendmail-denied")] == [str(WWW.pw_uid)]
    assert target.exists()


@pytest.mark.asan
def test_refused_mail_is_returned(make_local, sendmail):
    server = make_local(limits={"message_bytes": 100_000, "known_recipients": 100})
    server.user_add(CAROL, PASSWORD)

    def returned(*words, to=USER, **options):
        count = len(inbox(server, to))
        sendmail(server, *words, **options)
        wait_until_empty(server)
        [report] = inbox(server, to)[count:]
        assert report.startswith(b"Return-Path: <>\r\n")
        return report

    report = returned("-f", "carol", "ghost", "alice", BOB, to=CAROL)
    assert re.findall(rb"Final-Recipient: rfc822; (.*)\r\n.*\r\nStatus: (.*)\r", report) == [
        (b"ghost@example.org", b"5.1.1"), (BOB.encode(), b"5.7.1")]  # fmt: skip
    assert b"No such user" in report and b"\r\nHello.\r\n" in report
    assert len(inbox(server)) == 1
    for sender in ("www-data", "<>", BOB):
        assert b"ghost@example.org" in returned("-f", sender, "ghost")
    for lines in (50_000, 1_000_000):
        report = returned("carol", stdin=b"Subject: large\n\n" + b"x\n" * lines)
        assert b"Status: 5.3.4" in report and b"Subject: large" in report
    assert [line["reply"] for line in server.events("sender")] == ["552", "552"]
    traced = json.loads(server.cli("--json", "trace", "--refused", "--from", server.events("sender")[0]["sender"]).stdout)["messages"]
    assert sum("too large" in event.get("reason", "") for message in traced for event in message["events"]) == 2
    too_many = returned(",".join(["carol"] * 101))
    assert b"Status: 5.5.3" in too_many and b"limits.known_recipients" in too_many
    assert b"Status: 5.5.4" in returned("-V", "x" * 200, "carol")
    assert b"Status: 5.1.3" in returned("a@b@c")
    count = len(inbox(server))
    sendmail(server, "-N", "never", "ghost")
    wait_until_empty(server)
    assert (len(inbox(server)), len(inbox(server, CAROL))) == (count, 1)


@pytest.mark.problem("SPOOL")
def test_mail_that_cannot_be_returned_is_set_aside(make_sender, sendmail):
    server = make_sender(relay="127.0.0.1:9")
    server.stop()
    sendmail(server, "root", stdin=CRON)
    server.start()
    [path] = until(lambda: list(spool_of(server).glob("*.failed")))
    assert b"set aside" in server.cli("doctor", check=False).stdout
    with repairing_after_restart(server, "sendmail-spool", path.stem):
        server.alias_add("root@example.org", USER)
        path.rename(path.with_suffix(""))
    assert wait_for_inbox(server)[0].endswith(b"The backup failed.\r\n")


def test_a_full_mailbox_is_retried_and_delays_no_other_recipient(make_sender, sendmail):
    server = make_sender(relay="127.0.0.1:9", quota={"reply": "temporary"})
    server.user_add(CAROL, PASSWORD)
    server.cli("quota", "set", CAROL, "--bytes", "10")
    sendmail(server, "-f", "alice", "alice", "carol", "ghost")
    until(lambda: server.events("spool-deferred"))
    report = wait_for_inbox(server, 2)[1]
    assert b"Status: 5.1.1" in report and b"Status: 4.2.2" not in report
    server.restart()
    server.cli("quota", "set", CAROL, "--bytes", "1000000")
    wait_until_empty(server)
    [late] = inbox(server, CAROL)
    assert len(inbox(server)) == 2 and f"(from userid {NOBODY.pw_uid})".encode() in late

    server.cli("quota", "set", CAROL, "--bytes", "10")
    sendmail(server, "-f", "alice", "carol")
    [path] = spool_of(server).iterdir()
    os.utime(path, (0, time.time() - 6 * 86400))
    assert b"in the time\r\nallowed" in wait_for_inbox(server, 3)[2]


def test_milters_see_spooled_mail(make_local, sendmail):
    verdicts = iter([packet("t"), packet("h", "X-Seen", "yes") + packet("c"), packet("y", "550 5.7.1 Virus found")])
    with contextlib.closing(Milter({"E": lambda *_: next(verdicts)})) as milter:
        server = make_local(milters=[{"address": milter.address, "protocols": ["sendmail"]}])
        sendmail(server, "alice")
        assert b"X-Seen:" in wait_for_inbox(server)[0]
        sendmail(server, "alice")
        report = wait_for_inbox(server, 2)[1]
        assert b"Virus found" in report and b"Hello." not in report
        sendmail(server, "ghost")
        assert b"Hello." not in wait_for_inbox(server, 3)[2]


def test_a_stop_during_a_milter_call_keeps_the_file(make_local, sendmail):
    verdicts = iter([b"", packet("c")])
    with contextlib.closing(Milter({"E": lambda *_: next(verdicts)})) as milter:
        server = make_local(milters=[{"address": milter.address, "protocols": ["sendmail"], "default_action": "reject"}],
                            workers={"stop_seconds": 1})  # fmt: skip
        sendmail(server, "alice")
        until(lambda: milter.arguments("E"))
        server.restart()
        wait_until_empty(server)
        [message] = inbox(server)
        assert message.endswith(b"\r\n\r\nHello.\r\n")


def test_an_idle_pickup_does_not_wake(make_local):
    server = make_local()
    tasks = pathlib.Path(f"/proc/{server.process.pid}/task")
    [task] = until(lambda: [task for task in tasks.iterdir() if (task / "comm").read_text() == "ph-pickup\n"])

    def switches():
        time.sleep(0.3)
        return re.findall(r"ctxt_switches:\s*(\d+)", (task / "status").read_text())

    until(lambda: switches() == switches(), seconds=5)


@pytest.mark.problem("SENDMAIL")
def test_a_spool_with_another_mode_is_not_used(make_sender, sendmail):
    server = make_sender(relay="127.0.0.1:9")
    server.stop()
    spool_of(server).chmod(0o777)
    assert b"must have mode 3733" in sendmail(server, "alice", code=75).stderr
    server.start()
    assert "mode 3733" in server.events("no-sendmail-spool")[0]["reason"]
    assert_reported(server, "sendmail", "mode 3733")
    server.stop()
    server.config["sendmail"] = {"spool": str(spool_of(server))}
    server.write_config()
    assert server.cli("serve", check=False).returncode == 78

    other = server.directory / "other"
    server.config |= {"sendmail": {"spool": str(other)}, "outbound": {"mode": "off"}}
    server.write_config()
    server.start()
    assert_cleared(server, "sendmail")
    sendmail(server, "--set", f"sendmail.spool={other}", "alice")
    wait_for_inbox(server)
