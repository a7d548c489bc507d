# SPDX-License-Identifier: Apache-2.0
"""A machine whose processes can be held at a step, whose disk can be full, and whose date can be wrong."""

import contextlib
import dataclasses
import errno
import json
import mmap
import os
import pathlib
import shutil
import signal
import struct
import subprocess
import tempfile
import time

from support import faults, preload
from support.admin_socket import Admin
from support.mirror import Machine
from support.process import WITH_US

PATIENCE_SECONDS = 120
LIBRARIES = [pathlib.Path(__file__).with_name("steps.c"), faults.SOURCE, preload.CLOCK_OFFSET]
STEPS_CONTROL = struct.Struct("<IIi20s")


def mapped(path, size):
    path.write_bytes(bytes(size))
    with open(path, "r+b") as file:
        return mmap.mmap(file.fileno(), size)


class Steps:
    """The test's half of steps.c. Every wait goes through `until`, which calls `on_hold` once when a process is held."""

    def __init__(self, directory):
        self.path = directory / "steps.control"
        self.control = mapped(self.path, STEPS_CONTROL.size)
        self.on_hold = None
        self.libraries = [directory / f"{source.stem}.so" for source in LIBRARIES]
        for source, library in zip(LIBRARIES, self.libraries, strict=True):
            preload.build(source, library)

    def arm(self, at, on_hold):
        self.on_hold = on_hold
        self.control[:] = STEPS_CONTROL.pack(at, 0, 0, b"")

    def disarm(self):
        """Returns the number of steps since `arm`."""
        count = STEPS_CONTROL.unpack(self.control)[1]
        self.arm(0, None)
        return count

    def release(self):
        self.control[8:12] = bytes(4)

    def until(self, condition):
        deadline, pause = time.monotonic() + PATIENCE_SECONDS, 0.004
        while not (found := condition()):
            assert time.monotonic() < deadline, f"nothing happened for {PATIENCE_SECONDS} seconds"
            _, _, pid, call = STEPS_CONTROL.unpack(self.control)
            if pid and self.on_hold:
                on_hold, self.on_hold = self.on_hold, None
                on_hold(pid, call.rstrip(b"\0").decode())
            else:
                time.sleep(pause)
                pause = min(pause * 1.2, 0.05)  # a busy machine must not make waiting expensive
        return found


@dataclasses.dataclass
class Result:
    code: int  # negative: killed
    output: str
    errors: str

    @property
    def json(self):
        """Returns the printed object, or an empty one."""
        with contextlib.suppress(ValueError):
            return json.loads(self.output)
        return {}

    def __str__(self):
        return f"exit code {self.code}: {' '.join((self.errors + self.output).split())[:1500]}"


class FaultyMachine(Machine):
    def __init__(self, name, binary, steps, settings):
        listeners = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": "none"} for protocol in ("lmtp", "smtp", "imap", "pop3")]
        super().__init__({**settings, "listeners": listeners})
        self.name, self.binary, self.steps = name, binary, steps
        self.backups = self.directory / "backups"
        for directory in (self.backups, self.directory / "tmp"):
            directory.mkdir(0o700)
        self.config["sandbox"] = {"directories": [str(self.backups)]}
        self.faults_path = steps.path.with_name(f"{name}.control")
        self.faults = mapped(self.faults_path, faults.CONTROL.size)
        self.commands = []
        self.reset()

    def reset(self):
        self.offset_seconds = 0
        self.running = None  # the words of `process`
        self.addresses = {}
        self.log = []
        self.set_disk_full(False)

    def set_disk_full(self, is_full):
        self.faults[:] = faults.CONTROL.pack(faults.WRITE if is_full else faults.NOTHING, 1, 0, errno.ENOSPC, False, 0, 0)

    # ---- Processes ----

    def spawn(self, words, is_counted=True, **streams):
        environment = os.environ | {
            "LD_PRELOAD": " ".join(map(str, self.steps.libraries)),
            "FAULTS_ROOT": str(self.directory),
            "FAULTS_CONTROL": str(self.faults_path),
            "CLOCK_OFFSET_SECONDS": str(self.offset_seconds),
            "TMPDIR": str(self.directory / "tmp"),
        }
        if is_counted:
            environment["STEPS_CONTROL"] = str(self.steps.path)
        command = [*WITH_US, *self.prefix, self.binary, "--config", self.config_path, *map(str, words)]
        return subprocess.Popen(command, env=environment, start_new_session=True, **streams)

    def command(self, *words, stdin="", is_json=True):
        with tempfile.TemporaryFile("w+") as source, tempfile.TemporaryFile("w+") as output, tempfile.TemporaryFile("w+") as errors:
            source.write(stdin)
            source.seek(0)
            process = self.spawn(["--json"] * is_json + list(words), stdin=source, stdout=output, stderr=errors)
            self.commands.append(process)
            self.steps.until(lambda: process.poll() is not None)
            self.commands.remove(process)
            output.seek(0)
            errors.seek(0)
            result = Result(process.returncode, output.read(), errors.read())
        self.log.append(f"{self.name}$ posthouse {' '.join(map(str, words))}: {result}".replace(f"{self.directory}/", ""))
        return result

    def is_running(self, *words):
        """Returns whether the machine runs that service, or without WORDS, any."""
        return self.process is not None and self.process.poll() is None and words in ((), self.running)

    def launch(self, *words, is_counted=True):
        """Starts a service in place of any other. Returns whether it became ready."""
        if self.is_running(*words):
            return True
        self.halt()
        self._start_offset = self.log_path.stat().st_size if self.log_path.exists() else 0
        with open(self.log_path, "ab") as log:
            self.process = self.spawn(words, is_counted, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.running, self.addresses = words, {}
        self.steps.until(lambda: not self.is_running() or "event=ready" in self.log_text())
        self.log.append(f"{self.name}$ posthouse {' '.join(words)}: {'ready' if self.is_running() else self.log_tail(400).strip()}")
        return self.is_running()

    def halt(self):
        if self.is_running():
            self.process.terminate()
            self.steps.until(lambda: not self.is_running())
            self.log.append(f"{self.name}: `{' '.join(self.running)}` is stopped")

    def kill(self, group=None):
        """Kills one of the machine's process groups, or all of them."""
        for process in [self.process, *self.commands]:
            if process is not None and process.poll() is None and group in (None, process.pid):
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()
                name = f"`{' '.join(self.running)}`" if process is self.process else "the command"
                self.log.append(f"{self.name}: {name} is killed")

    # ---- A running service ----

    def address(self, protocol, tls="none"):
        if not self.addresses:
            self.addresses = {one["protocol"]: ("127.0.0.1", int(one["address"].rsplit(":")[-1])) for one in self.events("listening")}
        return self.addresses[protocol]

    def ask(self, operation, **arguments):
        """Runs an operation without the cost of a process. Returns its items, or its result if it is no listing."""
        with Admin(self.data_dir / "admin.sock") as admin:
            admin.socket.sendall(json.dumps({"operation": operation, "arguments": arguments}).encode() + b"\n")
            items = []
            while "item" in (answer := json.loads(admin.stream.readline() or "{}")):
                items.append(answer["item"])
        if not answer.get("ok"):
            raise ConnectionError(f"{operation} {arguments}: {answer}")
        return items or answer.get("result") or []

    # ---- Files ----

    def generations(self):
        return sorted(path.parent.name for path in self.backups.glob("generations/*Z/manifest.json"))

    def separate_backups(self):
        """Replaces the backups' hard links with copies, as if they were on another disk. The manual requires that against bit rot."""
        live = {path.stat().st_ino for path in self.data_dir.glob("segments/*.seg")}
        for path in list(self.backups.rglob("*.seg")):
            if path.stat().st_ino in live:
                shutil.copy2(path, self.directory / "copy")
                os.replace(self.directory / "copy", path)
