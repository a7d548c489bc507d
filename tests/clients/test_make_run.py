# SPDX-License-Identifier: Apache-2.0
"""`make run` and `make run-cluster`: the commands that they print deliver and read mail.

`make run` has fixed ports, so it runs in a private network, which needs root.
"""

import contextlib
import json
import os
import pathlib
import re
import signal
import subprocess
import tempfile

import pytest
from support.documents import indented_blocks
from support.link import Namespace
from support.posthouse import ROOT
from support.process import end, run, until

WELCOME = "This message was delivered by SMTP."


@pytest.fixture
def network():
    one = Namespace()
    one.ip("link", "set", "lo", "up")
    yield one
    one.close()


@contextlib.contextmanager
def demo(command, path, has_stopped, seconds):
    """Yields what the command printed to `path`. Then stops it as Ctrl-C does, and waits until `has_stopped()`."""
    with open(path, "wb") as output:
        # A shell cannot trap a signal that it inherits as ignored.
        process = subprocess.Popen(
            ["env", "--default-signal=INT", *command],
            cwd=ROOT, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)
    try:
        until(lambda: "Ctrl-C stops" in path.read_text() or process.poll() is not None, seconds=seconds)
        assert process.poll() is None, path.read_text()
        yield path.read_text()
        os.killpg(process.pid, signal.SIGINT)
        process.wait(60)
        until(has_stopped)
    finally:
        end(process)


def make_run(network, data):
    command = network.command("env", f"POSTHOUSE_DEMO={data}", "make", "run")
    return demo(command, data.with_name("output"), lambda: "event=stopped" in (data / "posthouse.log").read_text(), 280)


def shell(network, command):
    return run(*network.command("sh", "-ec", command)).stdout.decode()


def run_examples(network, printed):
    """Returns what the examples for POP3 and IMAP print, and the messages that the one for JMAP lists."""
    pop3, _, imap, jmap = (shell(network, block) for block in indented_blocks(printed) if "curl " in block)
    [_, [_, answer, _]] = json.loads(jmap)["methodResponses"]
    return pop3, imap, sorted((email["subject"], email["preview"][:len(WELCOME)].strip()) for email in answer["list"])


def value(printed, name):
    return re.search(rf"(?m)^  {name} +(\S+)", printed).group(1)


def test_printed_commands_deliver_and_read_mail(network, tmp_path):
    data = tmp_path / "demo data"
    with make_run(network, data) as printed:
        pop3, imap, jmap = run_examples(network, printed)
        assert WELCOME in pop3
        assert "\r\nSubject: Hello\r\n" in imap and imap.endswith("\r\n\r\nIt works.\r\n")
        assert jmap == [("Hello", "It works."), ("Welcome to Posthouse", WELCOME)]
        console = value(printed, "console")
        assert "<html" in shell(network, f"curl -sSf {console}")
        users = shell(network, f"curl -sSf -H 'Authorization: Bearer {value(printed, 'token')}' {console}users")
        assert value(printed, "user") in users

    # Earlier versions had only the first five listeners. Here one of them has the port that IMAP wants.
    (data / "ports").write_text("smtp=2525\nsubmission=2587\nlmtp=2424\npop3=2143\npop3s=2995\n")
    with make_run(network, data) as again:
        assert value(again, "password") == value(printed, "password")
        assert (value(again, "POP3"), value(again, "IMAP")) == ("127.0.0.1:2143", "127.0.0.1:2144")
        assert run_examples(network, again) == (pop3, imap, [jmap[0], *jmap])
        second = run(*network.command("env", f"POSTHOUSE_DEMO={data}", "tools/run-demo"), cwd=ROOT, check=False)
        assert second.returncode == 69 and b"Port 2525 is in use" in second.stderr


def processes_using(directory):
    """Returns the command lines that name the directory."""
    found = []
    for path in pathlib.Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            found.append(path.read_bytes())
    return [line for line in found if os.fsencode(directory) in line]


def paxos_writes(text):
    return [int(count) for count in re.findall(r"(?m)^Paxos writes .*: (\d+)$", text)]


@pytest.mark.long
def test_the_cluster_demo_delivers_across_datacenters_without_paxos(tmp_path):
    # Socket paths are limited to 107 bytes, so this directory is not below pytest's.
    with tempfile.TemporaryDirectory() as scratch:
        command = ["env", f"TMPDIR={scratch}", "make", "run-cluster"]
        with demo(command, tmp_path / "output", lambda: not processes_using(scratch), 1800) as printed:
            assert 'Read by POP3 in dc2: "This message was delivered in dc1."' in printed
            assert paxos_writes(printed) == [0, 0]
            assert len(processes_using(scratch)) == 6  # in each datacenter: Cassandra, a server and its front process

            smtp, pop3, count, imap, recount, users = (["sh", "-ec", block] for block in indented_blocks(printed))
            run(*smtp)
            assert until(lambda: run(*pop3, check=False).stdout).endswith(b"\r\n\r\nIt works.\r\n")
            assert paxos_writes(run(*count).stdout.decode()) == [0, 0]
            assert run(*imap).stdout.endswith(b"\r\n\r\nIt works.\r\n")
            assert min(paxos_writes(run(*recount).stdout.decode())) > 0
            assert value(printed, "user") in run(*users).stdout.decode()

        assert list(pathlib.Path(scratch).glob("posthouse-*")) == []
        stopped = run(*count, check=False)
        assert stopped.returncode == 1 and b"No Cassandra node answers" in stopped.stderr
