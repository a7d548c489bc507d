# SPDX-License-Identifier: Apache-2.0
"""A site that `init` has set up on two small disks, and the faults of its files."""

import contextlib
import os
import pathlib
import shutil
import subprocess

import yaml
from recovery_machine import FaultyMachine
from recovery_workload import SEGMENT_BYTES

from support.admin_socket import Admin
from support.bad_block import BLOCK, BadBlockDisk
from support.dns import NameServer
from support.site import DOMAIN, PASSWORD

DATA, CONFIG, TLS, BACKUPS = "volume/data", "system/etc/posthouse.yaml", "system/etc/tls", "system/backups"
CHEAP_HASHES = {"argon2_memory_kib": 64, "argon2_passes": 1}
UNUSED_PORTS = ["submission", "submissions", "pop3", "pop3s", "imaps", "managesieve", "https", "http"]


def copy(source, target):
    """Copies without sharing blocks, so that a bad block stays in one file."""
    subprocess.run(["cp", "-a", "--reflink=never", "--sparse=never", "--no-target-directory", source, target], check=True)


def remove(path):
    if path.is_dir():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)


class Site(FaultyMachine):
    """`volume` holds the data directory, and `system` the configuration and the backups. A name is a path below `directory`."""

    def __init__(self, stack, binary, steps):
        super().__init__("A", binary, steps, {})
        self.disks = {}
        self.prefix = []
        for name in ("volume", "system"):
            (self.directory / name).mkdir()
            self.disks[name] = stack.enter_context(BadBlockDisk(self.directory / name, within=self.prefix))
            self.prefix = self.disks[name].prefix
        # With an empty configuration, the server uses the default data_dir. That must not be the machine's.
        (self.directory / "var-lib").mkdir()
        subprocess.run([*self.prefix, "mount", "--bind", self.directory / "var-lib", "/var/lib"], check=True)
        self.root = self.disks["system"].path.parent  # the namespace of the last disk has both
        self.config_path, self.data_dir, self.backups = (self.directory / name for name in (CONFIG, DATA, BACKUPS))
        self.name_server = stack.enter_context(NameServer({}, "127.0.0.1", 0))
        self.standby = FaultyMachine("B", binary, steps, {})
        self.standby.authority = self.authority
        stack.callback(self.kill)
        stack.callback(self.standby.kill)

    def init(self):
        """Changes only addresses, sizes and the cost of a login in the configuration that `init` writes, and admits a mirror."""
        (self.root / TLS).mkdir(parents=True)
        for kind, name in (("certificate", "mx.pem"), ("key", "mx.key")):
            shutil.copy(self.config["tls"]["certificates"][0][kind], self.root / TLS / name)
        ports = ",".join(f"{name}=none" for name in UNUSED_PORTS)
        options = ["--hostname", f"mx.{DOMAIN}", "--domain", DOMAIN, "--user", "alice", "--address", "127.0.0.1", "--ports", ports]
        options += ["--data-dir", self.data_dir, "--set", f"store.reserve_bytes={SEGMENT_BYTES}"]
        options += ["--certificate", self.directory / TLS / "mx.pem", "--key", self.directory / TLS / "mx.key"]
        result = self.command("init", "--yes", "--password-stdin", *options, stdin=PASSWORD + "\n")
        assert result.code == 0, result
        (self.root / BACKUPS).mkdir(0o700)
        config = yaml.safe_load((self.root / CONFIG).read_text())
        for listener in config["listeners"]:
            listener["address"] = "127.0.0.1:0"
        config["listeners"].append({"protocol": "admin", "address": f"127.0.0.1:{self.admin_port}", "tls": "implicit"})
        changes = {
            "auth": {"plaintext_networks": ["127.0.0.0/8"], **CHEAP_HASHES},
            "dns": {"resolvers": [self.name_server.endpoint], "dnssec": "off"},
            "sandbox": {"directories": [str(self.backups)]},
            "store": {"segment_bytes": SEGMENT_BYTES, "reserve_bytes": SEGMENT_BYTES},
        }
        for section, keys in changes.items():
            config.setdefault(section, {}).update(keys)
        (self.root / CONFIG).write_text(yaml.safe_dump(config))
        self.standby.config["dns"] = config["dns"]
        self.standby.turned_off = {}
        self.standby.point_at(self.admin_port)

    def address(self, protocol, tls="none"):
        try:
            return super().address(protocol, tls)
        except KeyError:
            raise ConnectionRefusedError(f"the server has no {protocol} listener") from None

    def answer(self, operation, **arguments):
        """Returns the server's answer as it is, or None if the socket is out of reach."""
        with contextlib.suppress(OSError, ValueError), Admin(self.root / DATA / "admin.sock") as admin:
            return admin.ask(operation, arguments)
        return None

    def save(self, directory):
        directory.mkdir()
        for name in self.disks:
            copy(self.root / name, directory / name)

    def load(self, directory):
        self.kill()
        self.unmount()
        self.reset()
        self.process, self.standby.log = None, self.log
        remove(self.standby.data_dir)
        self.standby.data_dir.mkdir(0o700)
        for path in [one for name in (*self.disks, "tmp", "var-lib") for one in (self.root / name).iterdir()]:
            remove(path)
        for name in self.disks:
            copy(directory / name, self.root / name)

    # ---- Faults. Those that change the content keep the original for `undo`. ----

    def original(self, name):
        return self.root / name.split("/")[0] / "original"

    def make_missing(self, name):
        (self.root / name).rename(self.original(name))

    def make_empty(self, name):
        """A directory is an unused mount point. A file is truncated in place."""
        path = self.root / name
        if path.is_dir():
            self.make_missing(name)
            path.mkdir(0o700)
        else:
            copy(path, self.original(name))
            os.truncate(path, 0)

    def make_older(self, name, older):
        """A file is overwritten in place, as by `cp`."""
        path = self.root / name
        if path.is_dir():
            self.make_missing(name)
        else:
            copy(path, self.original(name))
        copy(older, path)

    def make_replaced(self, name):
        """An equal copy takes its place, as with rsync."""
        self.make_missing(name)
        copy(self.original(name), self.root / name)

    def make_read_only(self, name):
        """File modes would not stop root. Files that are open stay writable."""
        subprocess.run([*self.prefix, "mount", "--bind", "-o", "ro", self.directory / name, self.directory / name], check=True)

    def make_unreadable(self, name, random):
        """Breaks a block that is in use. Returns its offset, or None if there is none."""
        content = (self.root / name).read_bytes()
        offsets = [offset for offset in range(0, len(content), BLOCK) if content[offset : offset + BLOCK].strip(b"\0")]
        if not offsets:
            return None
        offset = random.choice(offsets)
        self.disks[name.split("/")[0]].break_block(self.directory / name, offset, must_fail=not (self.is_running() or self.commands))
        return offset

    def unmount(self):
        """Ends `make_read_only`. A restore may have moved the mount point."""
        for line in pathlib.Path(f"/proc/{self.disks['system'].holder.pid}/mounts").read_text().splitlines():
            _, point, _, options, *_ = line.split()
            if point.startswith(f"{self.directory}/") and options.startswith("ro,"):
                subprocess.run([*self.prefix, "umount", "--lazy", point], check=True)

    def undo(self, name):
        self.unmount()
        if self.original(name).exists() and (self.root / name).parent.exists():
            remove(self.root / name)
            self.original(name).rename(self.root / name)
