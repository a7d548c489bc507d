# SPDX-License-Identifier: Apache-2.0
"""Machines with the package installed, and the network between them.

A machine has its own network, mount and process namespaces, and its own /etc, /var, /run and /usr/local/bin. The test's thread is
in a further network namespace, where it is the router, the clients and the relay. Nothing else is reachable, and every process ends
with the test. Needs root.
"""

import contextlib
import ctypes
import json
import os
import pathlib
import re
import shlex
import shutil
import socket
import subprocess
import threading

from support.posthouse import BINARY, ROOT
from support.process import WITH_US, failure, run

CLONE_NEWNET = 0x40000000
NETWORK = "192.0.2"
ROUTER = f"{NETWORK}.254"
SERVICE = f"{NETWORK}.100"  # the address that clients use; every machine has it, and the router picks one
PATIENCE_SECONDS = 240
PATH = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
THIS_NETWORK = "/proc/thread-self/ns/net"
# Process 1 of a machine. $1: the directory of all machines, $2: this one's, $3: the binary, $4: the network.
# It reaps orphans until its input ends. The kernel then ends all processes of the machine.
BOOT = """set -e
mount -t tmpfs -o mode=0755 tmpfs /run
mkdir -m 0755 /run/machines /run/etc /run/etc-work
mount --bind "$1" /run/machines
own=/run/machines/$2
mount --bind "$own/bin" /usr/local/bin
mount --bind "$3" /usr/local/bin/posthouse
mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/etc-work overlay /etc
mkdir -p /etc/posthouse /etc/systemd/system
mount --bind "$own/etc/posthouse" /etc/posthouse
mount --bind "$own/units" /etc/systemd/system
mount --bind "$own/var" /var
for number in 1 2 3; do echo "$4.$number mx$number.example.org"; done >/run/hosts
mount --bind /run/hosts /etc/hosts
echo ready
read -r _
"""


@contextlib.contextmanager
def network_of(namespace):
    """Moves this thread into the network namespace of an open file, or into a new one for None."""
    libc = ctypes.CDLL(None, use_errno=True)
    with open(THIS_NETWORK, "rb") as before:
        result = libc.unshare(CLONE_NEWNET) if namespace is None else libc.setns(namespace.fileno(), CLONE_NEWNET)
        assert result == 0, f"the drills need namespaces, so root: {os.strerror(ctypes.get_errno())}"
        try:
            yield
        finally:
            assert libc.setns(before.fileno(), CLONE_NEWNET) == 0


def ip(*lines, prefix=()):
    run(*prefix, "ip", "-batch", "-", stdin="\n".join(lines).encode())


class Machine:
    def __init__(self, machines, number):
        self.number = number
        self.name = f"mx{number}.example.org"
        self.directory = machines / self.name
        shutil.copytree(pathlib.Path(__file__).parent / "stand_ins", self.path("/bin"))
        self.path("/bin/posthouse").touch()
        for name in ("etc/posthouse", "units", "var/lib", "var/backups", "var/spool", "var/log", "var/tmp"):
            (self.directory / name).mkdir(parents=True)
        run("chmod", "-R", "a+rX", self.directory)
        self.path("/var/tmp").chmod(0o1777)
        for unit in (*BINARY.parent.glob("*.service"), *ROOT.glob("packaging/*.timer")):
            shutil.copy(unit, self.path("/units"))
        namespaces = ["unshare", "--net", "--mount", "--propagation", "private", "--pid", "--mount-proc", "--kill-child"]
        command = [*WITH_US, *namespaces, "bash", "-c", BOOT, "boot", machines, self.name, BINARY, NETWORK]
        self.holder = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        with self.holder.stdout:
            assert self.holder.stdout.readline() == b"ready\n", f"{self.name} did not boot"
        self.pid = self.holder.pid
        self.prefix = ["nsenter", "--target", str(self.pid), "--net", "--mount", f"--pid=/proc/{self.pid}/ns/pid_for_children"]

    @property
    def network_prefix(self):
        """Runs a program of the real machine in this one's network."""
        return ["nsenter", "--target", str(self.pid), "--net"]

    def connect(self):
        device, address = f"mx{self.number}", f"{NETWORK}.{self.number}"
        ip(f"link add {device} type veth peer name lan netns {self.pid}", f"link set {device} up", f"route add {address} dev {device}")
        addresses = [f"address add {address} peer {ROUTER} dev lan", f"address add {SERVICE}/32 dev lo"]
        ip("link set lo up", "link set lan up", *addresses, f"route add default via {ROUTER}", prefix=self.network_prefix)

    def install(self):
        """Does what the package does, which includes starting a server with the default configuration."""
        shutil.copy(ROOT / "debian" / "posthouse.yaml", self.path("/etc/posthouse"))
        script = (ROOT / "debian" / "posthouse.postinst").read_text()
        self.shell(f"POSTHOUSE_UID={60100 + self.number} sh -c {shlex.quote(script)} postinst configure")
        self.shell("systemctl enable --now posthouse")

    def path(self, name):
        """Where the test finds a file of /var or /etc/posthouse."""
        return self.directory / name.lstrip("/")

    def begin(self, line):
        command = [*self.prefix, "sh", "-ec", line]
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        return subprocess.Popen(command, env={"PATH": PATH}, umask=0o022, **pipes)

    def shell(self, line, code=0):
        return finish(self.begin(line), code)

    def json(self, words):
        return json.loads(self.shell(f"posthouse --json {words}"))

    def kill(self, unit):
        self.shell(f"systemctl kill --signal SIGKILL {unit}")

    def journal(self):
        """Returns the services' log, without the lines about each session."""
        path = self.path("/var/log/journal")
        text = path.read_text(errors="replace") if path.exists() else ""
        return re.sub(r"(?m)^.* level=info event=(session|login|message|admin) .*\n", "", text)

    def close(self):
        failed = pathlib.Path(f"/proc/{self.pid}/root/run/units/failed")
        failures = failed.read_text() if failed.exists() else ""
        self.holder.stdin.close()
        self.holder.wait()
        print(f"---- journal of {self.name}\n{self.journal()[-3000:]}")
        assert not failures, f"{self.name}: {failures}"


def finish(process, code=0):
    """Returns the standard output of a command, or its standard error if it is expected to fail."""
    output, errors = process.communicate(timeout=PATIENCE_SECONDS)
    assert process.returncode == code, failure(process.args[-1:], subprocess.CompletedProcess([], process.returncode, output, errors))
    return (errors if code else output).decode()


class Site(contextlib.ExitStack):
    def __init__(self, directory):
        super().__init__()
        self.directory = directory
        self.machines = directory / "machines"

    def open(self):
        self.machines.mkdir()
        self.outside = self.enter_context(open(THIS_NETWORK, "rb"))
        self.enter_context(network_of(None))
        ip("link set lo up", f"address add {ROUTER}/32 dev lo")
        self.heal()

    def machine(self, number):
        machine = self.enter_context(contextlib.closing(Machine(self.machines, number)))
        machine.connect()
        machine.install()
        return machine

    def direct_clients_to(self, machine):
        ip(f"route replace {SERVICE} dev mx{machine.number}")

    def cut(self):
        """Drops all packets between machines, silently. Clients still reach each machine."""
        pathlib.Path("/proc/sys/net/ipv4/ip_forward").write_text("0")

    def heal(self):
        pathlib.Path("/proc/sys/net/ipv4/ip_forward").write_text("1")

    def forward(self, machine, address):
        """Lets MACHINE reach a loopback ADDRESS of the real machine, where the tests' Cassandra node listens."""
        with open(f"/proc/{machine.pid}/ns/net", "rb") as inside, network_of(inside):
            listener = self.enter_context(socket.create_server(address))
        self.callback(listener.shutdown, socket.SHUT_RDWR)
        with network_of(self.outside):
            threading.Thread(target=forward_connections, args=(listener, address), daemon=True).start()


def forward_connections(listener, address):
    with contextlib.suppress(OSError):
        while True:
            near, far = listener.accept()[0], socket.create_connection(address)
            for source, target in ((near, far), (far, near)):
                target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=forward_bytes, args=(source, target), daemon=True).start()


def forward_bytes(source, target):
    with source, contextlib.suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)
