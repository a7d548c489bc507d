#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Gives one file or directory of a site a fault, uses the site, and checks that nothing goes wrong silently. It needs root.

The digits of a seed are MMFTTSS: the moment, the fault, the target and the step of a command. Step 0 is before the command.
The whole seed chooses the bad block. It does not control the server's threads, so a replay can differ.
"""

import argparse
import base64
import contextlib
import dataclasses
import json
import os
import pathlib
import random
import re
import smtplib
import sys
import tempfile
import time
import unittest.mock

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from recovery_loop import cpu_seconds
from recovery_machine import Steps
from recovery_workload import SEGMENT_BYTES
from surroundings_site import BACKUPS, CONFIG, DATA, TLS, Site, copy, remove

from support.checkers import Contradiction
from support.imap import Client, Refused
from support.posthouse import BINARY
from support.releases import release_binary
from support.site import DOMAIN, PASSWORD, STRANGER

COMMANDS = ["backup", "restore", "recover", "check", "erase", "export", "deliver", "pass", "switch", "promotion"]
MOMENTS = ["start", "start_after_kill", "serving", *COMMANDS]
FAULTS = ["missing", "empty", "older", "replaced", "read_only", "unreadable"]
STORE = rf"{DATA}|store|database|posthouse\.db|data_dir|segment|content|commits"
GENERATION = f"{BACKUPS}/generations/*Z"
# name: (a pattern, whose last match is the target; what a report of its fault must mention). Append only: the seeds count the rows.
TARGETS = {
    "data_dir": (DATA, STORE),
    "database": (f"{DATA}/posthouse.db", STORE),
    "wal": (f"{DATA}/posthouse.db-wal", STORE),
    "shm": (f"{DATA}/posthouse.db-shm", STORE),
    "segments": (f"{DATA}/segments", STORE),
    "full_segment": (f"{DATA}/segments/00000001.seg", STORE),
    "open_segment": (f"{DATA}/segments/*.seg", STORE),
    "segment_mark": (f"{DATA}/segment-mark", "segment-mark"),
    "text_index": (f"{DATA}/text-index.db", "index"),
    "text_index_wal": (f"{DATA}/text-index.db-wal", "index"),
    "text_index_shm": (f"{DATA}/text-index.db-shm", "index"),
    "history": (f"{DATA}/history", "history"),
    "history_file": (f"{DATA}/history/*", "history"),
    "spool": (f"{DATA}/spool", "spool"),
    "reserve": (f"{DATA}/reserve", "reserve"),
    "lock": (f"{DATA}/lock", "lock"),
    "server_lock": (f"{DATA}/server.lock", "lock"),
    "etc": ("system/etc", "etc/"),
    "configuration": (CONFIG, r"posthouse\.yaml|not the site's store"),
    "store_id": (f"{CONFIG}.store-id", "store-id"),
    "sendmail_spool": (f"{CONFIG}.spool", "spool"),
    "tls": (TLS, "tls/"),
    "certificate": (f"{TLS}/*.pem", r"\.pem"),
    "key": (f"{TLS}/*.key", r"\.key"),
    "backups": (BACKUPS, "backup|generation"),
    "generation": (GENERATION, "backup|generation"),
    "manifest": (f"{GENERATION}/manifest.json", "backup|generation|manifest"),
    "backup_database": (f"{GENERATION}/posthouse.db*", "backup|generation"),
    "backup_segment": (f"{BACKUPS}/**/*.seg", "backup|generation"),
    "running": (f"{DATA}/running", "running"),
}
USERS = ALICE, BOB, CAROL = [f"{name}@{DOMAIN}" for name in ("alice", "bob", "carol")]  # the older copy lacks carol
RESTORE_OPTIONS = ["--force", "--keep-newer-mail"]
NOTICE_SECONDS = 60  # a server has this long to notice a fault
READ_ATTEMPTS = 3  # clients retry, and only a lasting failure is a problem
POLL_SECONDS = 2
HEALTH_CACHE_SECONDS = 1.1
WATCH_METRIC = re.compile(r"last_success\w*\{[^}]*store-files[^}]*\} ([\d.]+)")
TEMPORARY_FAILURE = 75
MIRROR_FAILURES = {"error", "stopped", "problem"}  # members of `mirror status`


class Findings(Contradiction):
    """`kinds` has the first text of each kind of violation."""

    def __init__(self, kinds):
        super().__init__("; ".join(f"{kind}: {text}" for kind, text in kinds.items()))
        self.kinds = kinds


@dataclasses.dataclass(frozen=True)
class Seed:
    moment: str
    fault: str
    target: str
    step: int = 0

    @classmethod
    def of(cls, number):
        return cls(MOMENTS[number // 100000], FAULTS[number // 10000 % 10], list(TARGETS)[number // 100 % 100], number % 100)

    def __int__(self):
        return MOMENTS.index(self.moment) * 100000 + FAULTS.index(self.fault) * 10000 + list(TARGETS).index(self.target) * 100 + self.step

    def __str__(self):
        return f"{int(self):07}-{self.moment}-{self.fault}-{self.target}"


class Observer:
    """Uses the site as senders, users and the operator do, and collects the violations."""

    def __init__(self, site, mail, usual_problems=(), mention=""):
        self.site, self.usual_problems, self.mention = site, usual_problems, mention
        self.mail = dict(mail)  # token -> (recipient, body), for each acknowledged message
        self.users = USERS
        self.reports = []  # all that the operator was told about the fault
        self.violations = {}

    def require(self, condition, kind, text):
        if not condition:
            self.site.log.append(f"VIOLATION {kind}: {text}")
            self.violations.setdefault(kind, text)

    # ---- The operator ----

    def note(self, text):
        """Returns whether TEXT is about the fault."""
        text = text.replace(f"{self.site.directory}/", "")
        is_relevant = bool(re.search(self.mention, text, re.IGNORECASE))
        if is_relevant and text not in self.reports:
            self.reports.append(text)
            self.site.log.append(f"reported: {text[:400]}")
        return is_relevant

    def command(self, *words, stdin=""):
        result = self.site.command(*words, stdin=stdin)
        self.require(result.code >= 0, "crash", f"`{words[0]}` died of signal {-result.code}")
        if "see its log" in result.errors + result.output:
            self.site.process.wait(NOTICE_SECONDS)
            self.is_alive()
        if result.code != 0:
            self.require(self.note(result.errors + result.output) or self.reports, "unexplained", f"`{words[0]}` ended with {result}")
        elif "warning" in result.errors.lower():
            self.note(result.errors)
        elif words[0] == "backup" and "gone" in result.json:  # with --json, this replaces the warning
            self.note(f"the generation {result.json['gone']} is gone")
        return result

    def start(self, *words, is_counted=False):
        if self.site.launch(*(words or ["serve"]), is_counted=is_counted):
            return True
        code, last_line = self.site.process.returncode, self.site.log_text().strip().rpartition("\n")[2]
        self.require(code >= 0, "crash", f"the start died of signal {-code}")
        self.require(self.note(last_line) or self.reports or code < 0, "unexplained", f"the server does not start: {last_line}")
        self.site.process = None
        return False

    def is_alive(self):
        """Returns whether the server that was started still runs. It may end, but only with an error about the fault."""
        site = self.site
        if site.process is not None and not site.is_running():
            code, site.process = site.process.returncode, None
            self.require(code >= 0, "crash", f"the server died of signal {-code}")
            self.require(code <= 0 or self.note(site.log_tail(400)), "unexplained", f"the server ended: {site.log_tail(400)}")
        return site.is_running()

    def stop(self):
        self.site.halt()
        self.is_alive()

    def kill(self):
        self.is_alive()
        self.site.kill()
        self.site.process = None

    def problems(self):
        """Returns the kind and the text of each item of `attention`. The socket is cheaper than the command."""
        answer = self.site.answer("attention", without_dns=True) or {"result": self.site.command("attention").json}
        result = answer.get("result", answer)
        if "error" in result:
            return [("error", json.dumps(result["error"]))]
        return [(item["kind"], item["text"]) for item in result.get("items", [])]

    def is_reported_now(self):
        if [kind for kind, text in self.problems() if kind not in self.usual_problems and self.note(f"{kind}: {text}")]:
            return True
        health = self.site.command("health", is_json=False)
        return any(self.note(line) for line in (health.errors + health.output).splitlines() if "\thealthy" not in line)

    def has_watched_since(self, moment):
        """Returns whether the server has compared its files with their paths. Without its socket, only a refusal shows that."""
        metrics = self.site.command("metrics")
        self.site.log.pop()
        if metrics.code != 0:
            return self.send(ALICE) is None
        watched = WATCH_METRIC.search(metrics.output)
        return bool(watched) and float(watched[1]) > moment

    def await_notice(self):
        """Gives the server time to notice a fault. Returns whether it reports one."""
        begun = time.time()
        while self.is_alive() and time.time() < begun + NOTICE_SECONDS:
            time.sleep(POLL_SECONDS)
            if self.has_watched_since(begun + 0.5):
                break
        time.sleep(HEALTH_CACHE_SECONDS)
        return self.is_alive() and self.is_reported_now()

    def require_report(self, symptom):
        is_reported = self.is_reported_now() or self.await_notice() or not self.is_alive()
        self.require(is_reported, "unreported", f"{symptom}, and neither `health` nor `attention` says why")

    # ---- Senders and users ----

    def compose(self, size=3000):
        token = f"m{len(self.mail)}-{len(self.site.log)}"
        body = base64.encodebytes(random.Random(token).randbytes(size)).replace(b"\n", b"\r\n")
        return token, body, f"From: {STRANGER}\r\nSubject: {token}\r\n\r\n".encode() + body

    def send(self, user, size=3000):
        """Returns the token if the message was acknowledged."""
        token, body, message = self.compose(size)
        try:
            with contextlib.closing(smtplib.SMTP(*self.site.address("smtp"), local_hostname="client.example.net", timeout=120)) as client:
                client.sendmail(STRANGER, [user], message)
            reply = 250, b""
        except smtplib.SMTPRecipientsRefused as refusal:
            reply = refusal.recipients[user]
        except smtplib.SMTPResponseException as refusal:
            reply = refusal.smtp_code, refusal.smtp_error
        except OSError as error:
            reply = 421, repr(error)
        self.site.log.append(f"{token} for {user}: {reply}")
        self.require(reply[0] < 500, "bounced", f"{user} got {reply}")
        if reply[0] != 250:
            return None
        self.mail[token] = user, body
        return token

    def send_to_all(self):
        return [self.send(user) for user in self.users]

    def read(self, user):
        """Returns the readable messages, and whether the user saw an error."""
        messages, uids, has_failed = [], None, False
        while uids is None or uids:
            try:
                with Client(self.site.address("imap"), user, PASSWORD) as client:
                    client.select(b"INBOX", b"EXAMINE")
                    if uids is None:
                        client.command(b"UID FETCH 1:* (UID)")
                        uids = [items[b"UID"] for _, items in client.fetched]
                    while uids:
                        client.command(b"UID FETCH %s (BODY.PEEK[])" % uids[-1])
                        messages += [items.get(b"BODY[]") or b"" for _, items in client.fetched]
                        uids.pop()
            except (Refused, OSError) as error:  # a failed read may end the session
                self.site.log.append(f"IMAP of {user}: {error!r}")
                self.require("AUTHENTICATIONFAILED" not in str(error), "wrong-password", f"{user} got {error}")
                has_failed, uids = True, (uids or [])[:-1]
        return messages, has_failed

    def absent_from(self, messages, user):
        return {token for token, (owner, body) in self.mail.items() if owner == user and not any(body in one for one in messages)}

    def use(self):
        """Sends and reads mail. Returns the tokens of the acknowledged messages that cannot be read."""
        has_failed, absent = None in self.send_to_all(), set()
        for user in self.users:
            for _ in range(READ_ATTEMPTS):
                messages, has_read_failed = self.read(user)
                if not has_read_failed:
                    break
            has_failed |= has_read_failed
            absent |= self.absent_from(messages, user)
        if has_failed and "bounced" not in self.violations:
            self.require_report("clients get errors")
        if absent and not self.reports and self.is_alive() and not self.is_reported_now():
            # Only the nightly backup can know that a whole store went back.
            self.command("backup", self.site.backups, "--keep", 2)
            self.require(self.reports or self.await_notice(), "lost", f"{sorted(absent)} are gone, and nothing says so")
        self.is_alive()
        return absent


class Run(Observer):
    """One scenario. The methods `run_` are found by the names in COMMANDS."""

    def __init__(self, loop, seed):
        super().__init__(loop.site, loop.mail, loop.usual_problems, TARGETS[seed.target][1])
        self.loop, self.seed, self.steps = loop, seed, loop.site.steps
        self.name = None  # of the target, once it has the fault
        self.step_count = 0
        self.result = None  # of the interrupted command
        self.is_retired = False  # another machine has taken over

    def inject(self):
        site, seed = self.site, self.seed
        paths = sorted(site.root.glob(TARGETS[seed.target][0]))
        if not paths:
            return
        name = str(paths[-1].relative_to(site.root))
        older, detail = self.loop.directory / "older" / name, ""
        if seed.fault == "older":
            if not older.exists():
                return
            site.make_older(name, older)
        elif seed.fault == "unreadable":
            if paths[-1].is_dir() or (offset := site.make_unreadable(name, random.Random(int(seed)))) is None:
                return
            detail = f" at byte {offset}"
        else:
            getattr(site, f"make_{seed.fault}")(name)
        self.name = name
        site.log.append(f"FAULT: {name} is {seed.fault}{detail}")

    def play(self):
        site, seed = self.site, self.seed
        unwarned = set()
        if seed.moment in ("serving", "backup", "check", "erase", "pass"):
            assert site.launch("serve") and None not in self.send_to_all(), site.log_tail()
        if seed.moment in COMMANDS:
            getattr(self, f"run_{seed.moment}")()
        else:
            self.inject()
        if self.name is None or self.is_retired:
            return
        if self.is_alive():
            self.send_to_all()
            if self.name.startswith(DATA) and seed.fault not in ("read_only", "unreadable") and not self.await_notice():
                unwarned = set(self.send_to_all()) - {None}
            self.use()
            self.kill()
        absent = self.use() if self.start() else set(self.mail)
        self.require(not absent & unwarned, "kept-acknowledging", f"{sorted(absent & unwarned)} got 250 long after the fault, and are gone")
        if self.is_alive():
            self.check_next_backup()
            self.stop()
        elif seed.fault != "unreadable":
            self.check_remedy()
        if (seed.moment, seed.fault, seed.target) == ("start", "older", "data_dir") and not self.violations:
            self.check_diverged_backups()
            self.check_recovery_after_lost_commits()

    def check_recovery_after_lost_commits(self):
        """Loses the last commit in a crash. A restore that keeps the newer mail must not report a success."""
        site = self.site
        assert self.start() and self.send(BOB), site.log[-1]
        self.kill()
        (site.root / DATA / "posthouse.db-wal").write_bytes(b"")
        code = site.command("restore", site.backups, *RESTORE_OPTIONS).code
        self.require(code == 65, "false-success", f"`restore` exits with {code} although the replaced store has lost commits")

    def check_diverged_backups(self):
        """Fills the same open segment before and after a return to a snapshot. Both backups must stay whole."""
        site = self.site
        for size in SEGMENT_BYTES - 8192, SEGMENT_BYTES - 16384:
            site.undo(DATA)
            site.make_older(DATA, self.loop.directory / "older" / DATA)
            site.command("schema", "restored")
            assert self.start() and self.send(BOB, size // 2) and self.send(BOB, size) and self.send(BOB, size), site.log[-1]
            self.stop()
            assert site.command("backup", site.backups, "--keep", 9).code == 0, site.log[-1]
        site.command("restore", site.backups, "--to", site.directory / "tmp/restored")
        checks = [("backup", site.backups, "--verify"), ("--set", f"data_dir={site.directory / 'tmp/restored'}", "check", "--full")]
        self.require(all(site.command(*words).code == 0 for words in checks), "false-success", "`backup` left a damaged generation")

    def check_next_backup(self):
        has_made_last = self.seed.moment not in ("restore", "promotion")  # those replace the store that made the last generation
        if self.seed.target == "backups" and self.seed.fault in ("missing", "empty", "older") and has_made_last:
            self.command("backup", self.site.backups, "--keep", 2)
            self.require(self.reports or self.is_reported_now(), "unreported", "the last generation is gone, and `backup` does not say so")

    def check_remedy(self):
        """Undoes a fault that keeps the server from starting, and repeats a restore. A refused start must not have destroyed anything."""
        self.site.undo(self.name)
        self.site.log.append("the fault is undone")
        if self.seed.moment == "restore":
            self.command("restore", self.site.backups, *RESTORE_OPTIONS)
        is_untouched = self.seed.moment.startswith("start") and "crash" not in self.violations
        if self.start():
            absent = self.use()
            self.require(not (absent and is_untouched), "destroyed", f"{sorted(absent)} are gone after a refused start")
            self.stop()
        else:
            self.require(not is_untouched, "destroyed", "the server does not start after the fault is undone")

    # ---- Commands ----

    @contextlib.contextmanager
    def fault_at_step(self):
        def on_hold(_, call):
            self.site.log.append(f"the command is held at {call}")
            self.inject()
            self.steps.release()

        if self.seed.step == 0:
            self.inject()
        self.steps.arm(self.seed.step, on_hold)
        yield
        self.step_count = self.steps.disarm()

    def interrupted(self, *words, stdin=""):
        """Runs a command, with the fault at the seed's step. Returns whether it reported success."""
        with self.fault_at_step():
            self.result = self.command(*words, stdin=stdin)
        assert self.name or self.result.code == 0, f"`{words[0]}` fails without a fault: {self.result}"
        return self.result.code == 0

    def require_exported(self, directory, what):
        messages = [path.read_bytes().replace(b"\r\n", b"\n").replace(b"\n", b"\r\n") for path in directory.rglob("*") if path.is_file()]
        absent = self.absent_from(messages, BOB)
        self.require(not absent or self.reports, "false-success", f"{what} reported success, and lacks {sorted(absent)}")

    def run_backup(self):
        if not self.interrupted("backup", self.site.backups, "--keep", 1) or not self.name or not self.name.startswith(DATA):
            return
        restored, exported = self.site.directory / "tmp/restored", self.site.directory / "tmp/exported"
        self.site.command("restore", self.site.backups, "--to", restored)
        self.site.command("--set", f"data_dir={restored}", "export", BOB, exported)
        self.require_exported(exported, "`backup`")

    def run_restore(self):
        self.interrupted("restore", self.site.backups, *RESTORE_OPTIONS)
        if self.seed.target.endswith("_segment") and self.seed.fault in ("missing", "empty") and self.seed.step == 0:
            is_unfinished = (self.site.root / DATA / "restore-unfinished").exists()
            self.require(not is_unfinished, "destroyed", f"a lost segment has left the restore unfinished: {self.result}")

    def run_recover(self):
        site = self.site
        assert site.command("restore", site.backups, "--force", "--rollback", "--yes").code == 0 and site.launch("serve"), site.log[-1]
        [old] = (site.root / DATA).glob("before-restore-*")
        self.interrupted("mirror", "recover", site.data_dir / old.name)

    def run_check(self):
        self.interrupted("check", "--repair", "--from", self.site.backups)

    def run_erase(self):
        self.interrupted("erase")

    def run_export(self):
        exported = self.site.directory / "tmp/exported"
        if self.interrupted("export", BOB, exported):
            self.require_exported(exported, "`export`")

    def run_deliver(self):
        token, body, message = self.compose()
        if self.interrupted("deliver", "-f", STRANGER, BOB, stdin=message.decode()):
            self.mail[token] = BOB, body
        self.require(self.result.code <= 0 or self.result.code == TEMPORARY_FAILURE, "bounced", f"`deliver` ended with {self.result}")

    def mirror(self):
        """Runs one pass on the standby machine. Returns whether it was complete."""
        standby = self.site.standby

        def outcome():
            if not standby.is_running():
                return {"error": standby.log_tail(400)}
            status = standby.ask("mirror status") if "event=mirror-" in standby.log_text() else {}
            return status if standby.events("mirror-pass") or MIRROR_FAILURES & set(status) else None

        standby.launch("mirror")
        status = self.steps.until(outcome)
        standby.log.append(f"B: the mirror's status is {status}")
        standby.halt()
        for member in MIRROR_FAILURES & set(status):
            self.note(str(status[member]))
        return not MIRROR_FAILURES & set(status)

    def require_on_standby(self, what):
        exported = self.site.directory / "tmp/exported"
        self.site.standby.command("export", BOB, exported)
        self.require_exported(exported, what)

    def run_pass(self):
        with self.fault_at_step():
            is_complete = self.mirror()
        assert is_complete or self.name, f"the pass fails without a fault: {self.site.log[-1]}"
        if is_complete and self.is_alive() and not self.is_reported_now():
            self.kill()
            self.site.standby.command("mirror", "promote")
            self.require_on_standby("the pass")

    def run_switch(self):
        """A switch that fails is canceled: the old primary serves again."""
        site = self.site
        assert site.launch("serve") and self.mirror() and None not in self.send_to_all(), site.log[-1]
        self.stop()
        with self.fault_at_step():
            is_done = self.start("mirror", "handover", is_counted=True) and site.standby.command("mirror", "promote", "--planned").code == 0
        assert is_done or self.name, f"the switch fails without a fault: {site.log[-1]}"
        self.stop()
        if is_done:
            self.require_on_standby("the switch")
            self.is_retired = True

    def run_promotion(self):
        """The site takes the mirror's store, so that the fault is on the promoted machine."""
        site = self.site
        assert site.launch("serve") and self.mirror(), site.log[-1]
        self.kill()
        remove(site.root / DATA)
        remove(site.root / f"{CONFIG}.store-id")
        copy(site.standby.data_dir, site.root / DATA)
        settings = site.standby.config["mirror"]  # its primary is the stopped server
        self.interrupted("mirror", "promote", *(f"--set=mirror.{key}={value}" for key, value in settings.items()))


class Loop:
    """One site, and copies of its disks: `older`, and later `killed` and `stopped`. Use it as a context manager."""

    def __init__(self, release=None):
        self.release = release
        self.binary = release_binary(release) if release else BINARY

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            memory = "/dev/shm" if os.access("/dev/shm", os.W_OK) else None
            self.directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="posthouse-", dir=memory)))
            steps = Steps(pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory())))  # /dev/shm may forbid libraries
            with unittest.mock.patch.object(tempfile, "tempdir", str(self.directory)):
                self.site = Site(stack, self.binary, steps)
            self.prepare()
            self.stack = stack.pop_all()
        return self

    def __exit__(self, *_):
        self.stack.close()

    def prepare(self):
        """The older copy lacks a user, a generation and some mail. The last generation lacks some mail too."""
        site = self.site
        site.init()
        first = Observer(site, {}, mention="^$")

        def run(*words):
            assert first.command(*words, stdin=PASSWORD + "\n").code == 0, "\n".join(site.log)

        run("user", "passwd", ALICE, "--password-stdin")  # for a cheap hash
        run("user", "add", BOB, "--password-stdin")
        site.standby.token_path.write_text(site.command("token", "create", "standby", "--scope", "mirror").json["token"] + "\n")
        first.users = [ALICE, BOB]
        assert first.start() and first.send(BOB, SEGMENT_BYTES + 4096) and not first.use(), "\n".join(site.log)
        run("backup", site.backups, "--keep", 2)
        site.kill()
        site.save(self.directory / "older")
        assert first.start()
        run("user", "add", CAROL, "--password-stdin")
        first.users = USERS
        first.use()
        run("backup", site.backups, "--keep", 2)
        first.use()
        site.kill()
        site.save(self.directory / "killed")
        assert first.start()
        self.usual_problems = {kind for kind, _ in first.problems()} | {"dns"}
        first.stop()
        site.save(self.directory / "stopped")
        self.mail = first.mail
        assert not first.violations, "\n".join(site.log)

    def uncovered(self):
        """Returns the entries of the data and configuration directories that are no target."""
        root = self.directory / "killed"
        covered = {path for pattern, _ in TARGETS.values() for path in root.glob(pattern)}
        entries = [path for name in (DATA, "system/etc") for path in (root / name).rglob("*") if not path.is_socket()]
        return [str(path.relative_to(root)) for path in entries if path not in covered]

    def run(self, seed):
        """Plays one scenario, and returns it. Its `name` is None if the target did not exist, or cannot have that fault."""
        site = self.site
        try:
            site.load(self.directory / ("killed" if seed.moment == "start_after_kill" else "stopped"))
            run = Run(self, seed)
            run.play()
            if run.violations:
                raise Findings(run.violations)
            return run
        except Exception as error:
            release = f" --release {self.release}" if self.release else ""
            error.add_note("\n".join([*site.log, f"replay: tests/recovery/surroundings_loop.py{release} {int(seed):07}"]))
            raise
        finally:
            site.steps.disarm()
            for machine in (site, site.standby):
                machine.kill()
                machine.commands.clear()

    def every_seed(self, moment, fault):
        """Returns each target at step 0, and at up to three later steps. Without a command, those choose other bad blocks."""
        if moment in COMMANDS:
            count = min(self.run(Seed(moment, "unreadable", "data_dir")).step_count, 99)  # a directory gets no bad block
        else:
            count = 99 if fault == "unreadable" else 0
        choose = random.Random(f"{moment} {fault}").sample
        return [Seed(moment, fault, target, step) for target in TARGETS for step in [0, *choose(range(1, count + 1), min(count, 3))]]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("seeds", nargs="+", type=int, metavar="SEED")
    parser.add_argument("--release", help="test this earlier release, such as 0.3.0")
    parser.add_argument("--verbose", action="store_true", help="print the story of a run that passes too")
    arguments = parser.parse_args()
    failures = 0
    with Loop(arguments.release) as loop:
        for seed in map(Seed.of, arguments.seeds):
            begun, story = cpu_seconds(), True
            try:
                outcome, story = "passed" if loop.run(seed).name else "does not apply", arguments.verbose
            except Exception as error:
                failures += 1
                outcome = f"FAILED, {error if isinstance(error, Findings) else repr(error)}"
            print(*(f"    {line}\n" for line in loop.site.log if story), sep="", end="")
            print(f"{seed}: {outcome} ({cpu_seconds() - begun:.1f} CPU seconds)", flush=True)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
