# SPDX-License-Identifier: Apache-2.0
"""The servers of the relay benchmark. Both relay to one smtp-sink on loopback, and sign only mail from SIGNED_DOMAIN."""

import os
import pathlib
import re
import shutil
import subprocess
import time
from collections.abc import Callable

import measure
import servers

SIGNED_DOMAIN, UNSIGNED_DOMAIN = "signed.bench.example", "unsigned.bench.example"
PATIENCE_SECONDS = 600

POSTFIX_SETTINGS = """
compatibility_level = 3.6
myhostname = mx.bench.example
mydestination =
mynetworks = 127.0.0.0/8
inet_interfaces = loopback-only
inet_protocols = ipv4
alias_maps =
alias_database =
smtpd_peername_lookup = no
smtpd_client_connection_count_limit = 0
smtp_dns_support_level = disabled
in_flow_delay = 0
max_use = 100000
initial_destination_concurrency = 20
smtp_connection_cache_destinations = static:all
"""

POSTFIX_SERVICES = """
postlog   unix-dgram n - n - 1 postlogd
cleanup   unix  n - n - 0 cleanup
qmgr      unix  n - n 300 1 qmgr
rewrite   unix  - - n - - trivial-rewrite
bounce    unix  - - n - 0 bounce
defer     unix  - - n - 0 bounce
trace     unix  - - n - 0 bounce
flush     unix  n - n 1000? 0 flush
proxymap  unix  - - n - - proxymap
smtp      unix  - - n - - smtp
error     unix  - - n - - error
retry     unix  - - n - - error
scache    unix  - - n - 1 scache
"""

POSTFIX_QUEUES = ["active", "bounce", "corrupt", "defer", "deferred", "flush", "hold", "incoming", "private", "public", "saved", "trace"]


def wait_until(condition: Callable[[], object], what: str, pause: float = 0.05) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise RuntimeError(f"timed out waiting for {what}")
        time.sleep(pause)


def end(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    process.wait()


def make_queue(directory: pathlib.Path) -> None:
    """Creates the directories of Postfix."""
    for name in ("queue", "queue/pid", "data"):
        (directory / name).mkdir(mode=0o755)
    shutil.chown(directory / "data", "postfix")
    for name in POSTFIX_QUEUES:
        (directory / "queue" / name).mkdir(mode=0o700)
        shutil.chown(directory / "queue" / name, "postfix")


class Sink:
    """smtp-sink, which prints its counters to a file."""

    def __init__(self, directory: pathlib.Path) -> None:
        directory.mkdir()
        directory.chmod(0o777)
        self.counters, self.dump = directory / "counters", directory / "dump"
        self.port: int = servers.free_port()
        self.process: subprocess.Popen[bytes] | None = None

    def start(self, keeps_messages: bool) -> None:
        self.stop()
        options = (["-u", "nobody"] if os.geteuid() == 0 else []) + (["-D", str(self.dump)] if keeps_messages else [])
        with self.counters.open("wb") as output:
            self.process = subprocess.Popen(["/usr/sbin/smtp-sink", "-c", *options, f"127.0.0.1:{self.port}", "1024"], stdout=output)
        wait_until(lambda: servers.answers(self.port), "smtp-sink")

    def received(self) -> int:
        with self.counters.open("rb") as counters:
            counters.seek(max(0, self.counters.stat().st_size - 200))
            found = re.findall(rb"mesg=(\d+)\r", counters.read())
        return int(found[-1]) if found else 0

    def stop(self) -> None:
        if self.process is not None:
            end(self.process)
            self.process = None


class Relay:
    name: str

    def __init__(self, directory: pathlib.Path, sink_port: int) -> None:
        directory.mkdir(mode=0o755)
        self.directory, self.sink_port = directory, sink_port
        self.log = directory / "log"
        self.ports: dict[bool, int] = {}  # by whether mail is signed
        self.processes: list[subprocess.Popen[bytes]] = []

    def start(self) -> None:
        raise NotImplementedError

    def launch(self, command: list[str | pathlib.Path], port: int) -> None:
        with self.log.open("ab") as log:
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stderr=log, start_new_session=True)
        self.processes.append(process)
        wait_until(lambda: process.poll() is not None or servers.answers(port), self.name)
        if process.poll() is not None:
            raise RuntimeError(f"{command[0]} did not start:\n{self.log.read_text(errors='replace')[-4000:]}")

    def cpu_seconds(self) -> float:
        return float(sum(measure.cpu_s(process.pid) for process in self.processes))

    def stop(self) -> None:
        while self.processes:
            end(self.processes.pop())


class Posthouse(Relay):
    name = "Posthouse"

    def __init__(self, directory: pathlib.Path, sink_port: int, binary: pathlib.Path) -> None:
        super().__init__(directory, sink_port)
        self.command: list[str | pathlib.Path] = [binary, "--config", directory / "posthouse.yaml"]

    def start(self) -> None:
        port = servers.free_port()
        self.ports = {False: port, True: port}
        (self.directory / "store").mkdir(mode=0o700)
        (self.directory / "posthouse.yaml").write_text(
            "hostname: mx.bench.example\n"
            f'data_dir: "{self.directory / "store"}"\n'
            f'listeners: [{{protocol: smtp, address: "127.0.0.1:{port}", tls: none}}]\n'
            f'outbound: {{mode: relay, relay_host: "127.0.0.1:{self.sink_port}", relay_tls: none, relay_networks: [127.0.0.0/8]}}\n'
            + servers.TURNED_OFF
        )
        for words in (["domain", "add", SIGNED_DOMAIN], ["domain", "add", UNSIGNED_DOMAIN, "--no-key"]):
            subprocess.run([*self.command, *words], check=True, stdout=subprocess.DEVNULL)
        self.launch([*self.command, "serve"], port)


class Postfix(Relay):
    """With one smtpd that calls OpenDKIM and one that does not. It needs root."""

    name = "Postfix"

    def start_opendkim(self) -> None:
        key, configuration = self.directory / "dkim.key", self.directory / "opendkim.conf"
        subprocess.run(["openssl", "genrsa", "-out", key, "2048"], check=True, stderr=subprocess.DEVNULL)
        configuration.write_text(
            f"Mode s\nDomain {SIGNED_DOMAIN}\nSelector bench\nKeyFile {key}\nRequireSafeKeys no\nCanonicalization relaxed/relaxed\n"
            f"OversignHeaders From\nSocket local:{self.directory}/opendkim.sock\nUMask 000\nBackground no\nSyslog no\n"
        )
        with self.log.open("ab") as log:
            process = subprocess.Popen(["/usr/sbin/opendkim", "-x", configuration], stdin=subprocess.DEVNULL, stderr=log)
        self.processes.append(process)
        wait_until(lambda: process.poll() is not None or (self.directory / "opendkim.sock").exists(), "OpenDKIM")

    def start(self) -> None:
        self.start_opendkim()
        make_queue(self.directory)
        self.ports = {False: servers.free_port(), True: servers.free_port()}
        (self.directory / "main.cf").write_text(
            f"{POSTFIX_SETTINGS}queue_directory = {self.directory}/queue\ndata_directory = {self.directory}/data\n"
            f"maillog_file = {self.log}\nmaillog_file_prefixes = {self.directory}\nrelayhost = [127.0.0.1]:{self.sink_port}\n"
        )
        (self.directory / "master.cf").write_text(
            f"127.0.0.1:{self.ports[False]} inet n - n - - smtpd\n"
            f"127.0.0.1:{self.ports[True]} inet n - n - - smtpd -o smtpd_milters=unix:{self.directory}/opendkim.sock\n{POSTFIX_SERVICES}"
        )
        os.utime(self.directory / "main.cf", (time.time() - 60,) * 2)  # Postfix waits for a file that has just changed
        self.launch(["/usr/lib/postfix/sbin/master", "-s", "-c", self.directory], self.ports[True])
