# SPDX-License-Identifier: Apache-2.0
"""Postfix's smtp-sink as a remote mail server, with access to the messages that it accepted."""

import dataclasses
import email
import email.policy
import os
import pathlib
import re
import shutil
import socket
import subprocess
import tempfile

from support.process import end, program, run, until

HOSTNAME = "sink.invalid"
# What smtp-sink writes before each message: the envelope, and a Received field of three lines.
PREAMBLE = re.compile(rb"^X-Client-Addr: (.*)\n((?:X-.*\n)+)Received: .*\n\tby " + HOSTNAME.encode() + rb" .*\n\t.*\n", re.MULTILINE)


@dataclasses.dataclass
class Received:
    client: str
    helo: str
    mail_args: str  # "<a@example.org> SIZE=100"
    rcpt_args: list[str]
    data: bytes  # with CRLF line endings

    @property
    def sender(self):
        return address_of(self.mail_args)

    @property
    def recipients(self):
        return [address_of(args) for args in self.rcpt_args]

    @property
    def parsed(self):
        return email.message_from_bytes(self.data, policy=email.policy.default)


def address_of(args):
    return re.match(r'<((?:"(?:\\.|[^"\\])*"|[^>])*)>', args)[1]


def parse_dump(dump):
    parts = PREAMBLE.split(dump)
    for client, envelope, data in zip(parts[1::3], parts[2::3], parts[3::3], strict=True):
        fields = [line.split(": ", 1) for line in envelope.decode(errors="surrogateescape").splitlines()]
        single = dict(fields)
        recipients = [value for name, value in fields if name == "X-Rcpt-Args"]
        yield Received(client.decode(), single.get("X-Helo-Args", ""), single["X-Mail-Args"], recipients, data[:-1].replace(b"\n", b"\r\n"))


def is_listening(port, pid):
    """Looks at the sockets of the process. A probing connection would count as a session."""
    return any(f"pid={pid}," in line for line in run("ss", "-Hltnp", f"sport = :{port}").stdout.decode().splitlines())


class Sink:
    """OPTIONS are smtp-sink's, such as "-r", "RCPT". Port 0 picks a free port."""

    def __init__(self, *options, host="127.0.0.1", port=0):
        if port == 0:
            with socket.create_server((host, 0)) as free:
                port = free.getsockname()[1]
        self.host, self.port = host, port
        self.address = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="posthouse-sink-"))
        self.directory.chmod(0o777)
        self.dump = self.directory / "dump"
        self.process = None
        self.start(*options)

    def start(self, *options):
        """Starts it, or restarts it with other options. The messages so far are kept."""
        self.stop()
        user = ["-u", "nobody"] if os.geteuid() == 0 else []
        command = [program("smtp-sink"), *user, "-h", HOSTNAME, "-D", self.dump, *map(str, options), self.address, "1024"]
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, start_new_session=True)
        until(lambda: self.process.poll() is not None or is_listening(self.port, self.process.pid))
        assert self.process.poll() is None, f"smtp-sink ended with {self.process.returncode}"

    def stop(self):
        if self.process is not None:
            end(self.process)
            self.process = None

    def close(self):
        self.stop()
        shutil.rmtree(self.directory)

    def is_idle(self):
        return self.process is None or pathlib.Path(f"/proc/{self.process.pid}/stat").read_text().rsplit(") ", 1)[1][0] == "S"

    def messages(self):
        """The messages so far, in the order of arrival."""
        while self.dump.exists():
            dump = self.dump.read_bytes()
            until(self.is_idle)  # it may have been appending
            if self.dump.stat().st_size == len(dump):
                return list(parse_dump(dump))
        return []

    def wait(self, count=1, seconds=60):
        """Returns the messages once there are at least COUNT."""
        return until(lambda: len(found := self.messages()) >= count and found, seconds)
