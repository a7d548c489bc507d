# SPDX-License-Identifier: Apache-2.0
"""The server of part `serial`, and the readings of its threads and locks."""

import collections
import functools
import os
import pathlib
import re
import shutil
import socket
import struct
import subprocess
import unittest.mock

import mail_servers
import measure
import servers

LOCK_SLOT = struct.Struct("4Q")  # struct slot of locks.c
LOCK_SLOTS = 1 << 16
LISTENERS = ("lmtp", "submission", "pop3", "imap")


@functools.cache
def source_of(file: str, offset: int) -> str:
    """Returns the source file of an address in the program, or the name of a library."""
    if ".so" in file:
        return pathlib.Path(file).name.partition(".")[0]
    # With -i, the last line is the function that the lock call was inlined into.
    found = subprocess.run(["addr2line", "-i", "-e", file, hex(offset - 1)], capture_output=True, text=True, check=True).stdout
    return found.splitlines()[-1].rpartition("src/")[2].partition(":")[0]


class Posthouse(mail_servers.Posthouse):
    """Relays outside mail to a local port. Its resolver is a local socket that never answers; no operation needs it."""

    def __init__(self, directory: pathlib.Path, binary: pathlib.Path, sink_port: int) -> None:
        super().__init__(directory, binary, has_cheap_hashes=True)
        self.locks = directory.parent / "locks"
        self.resolver = socket.socket(type=socket.SOCK_DGRAM)
        self.resolver.bind(("127.0.0.1", 0))
        own = re.findall(r"^(?:auth|limits): .*\n", self.config.read_text(), re.M)
        text = self.init() + "".join(own)
        listeners = "".join(f'  - {{protocol: {name}, address: "127.0.0.1:0", tls: implicit}}\n' for name in LISTENERS)
        text = re.sub(r"^ *- \{protocol: (?!jmap).*\n|^outbound:\n(?:[ #].*\n)*", "", text, flags=re.M)
        self.config.write_text(
            text.replace("listeners:\n", f"listeners:\n{listeners}")
            + f'outbound: {{mode: relay, relay_host: "127.0.0.1:{sink_port}", relay_tls: none}}\n'
            + f'dns: {{resolvers: ["127.0.0.1:{self.resolver.getsockname()[1]}"], dnssec: "off"}}\n'
        )

    def init(self) -> str:
        self.config.unlink()
        self.command("init", "--hostname", f"mx.{servers.DOMAIN}", "--domain", servers.DOMAIN, "--user", "first", "--password-stdin",
                     "--address", "127.0.0.1", "--ports", f"https={servers.free_port()}", "--data-dir", str(self.store),
                     "--certificate", str(self.certificate), "--key", str(self.key), text=servers.PASSWORD)  # fmt: skip
        return str(self.config.read_text())

    def add_template(self) -> None:
        servers.Posthouse.add_users(self, "template", 1)
        self.export = "".join(line for line in self.command("user", "export").splitlines(keepends=True) if "first@" not in line)

    def start_with_locks(self, library: pathlib.Path) -> None:
        self.locks.write_bytes(bytes(LOCK_SLOT.size * LOCK_SLOTS))
        # The front process may run as another user, who needs both files.
        self.locks.chmod(0o666)
        self.locks.parent.chmod(0o711)
        preloaded = shutil.copy(library, self.locks.parent)
        with unittest.mock.patch.dict(os.environ, LD_PRELOAD=str(preloaded), LD_POSTHOUSE_LOCKS=str(self.locks)):
            self.start()

    def processes(self) -> list[pathlib.Path]:
        """Returns the /proc directories of the server, and of its front process if it has one."""
        assert self.process is not None
        return [pathlib.Path(f"/proc/{pid}") for pid in measure.tree(self.process.pid)]

    def thread_ns(self) -> collections.Counter[str]:
        """Returns the CPU time of each thread that is not part of a pool, by name."""
        times = collections.defaultdict(list)
        for task in [task for process in self.processes() for task in (process / "task").iterdir()]:
            try:
                times[(task / "comm").read_text().strip()].append(int((task / "schedstat").read_text().split()[0]))
            except OSError:
                continue  # the thread has ended
        return collections.Counter({name: found[0] for name, found in times.items() if len(found) == 1})

    def lock_ns(self) -> collections.Counter[int]:
        """Returns how long each mutex was held, by slot."""
        slots = LOCK_SLOT.iter_unpack(self.locks.read_bytes())
        return collections.Counter({number: held for number, (_, _, held, _) in enumerate(slots) if held > 0})

    def lock_name(self, slot: int) -> str:
        caller = LOCK_SLOT.unpack_from(self.locks.read_bytes(), slot * LOCK_SLOT.size)[1]
        for process in self.processes():
            starts: dict[str, int] = {}
            for start, end, file in re.findall(r"^(\w+)-(\w+) .*? (/.*)$", (process / "maps").read_text(), re.M):
                starts.setdefault(file, int(start, 16))
                if int(start, 16) <= caller < int(end, 16):
                    return source_of(file, caller - starts[file])
        raise RuntimeError(f"no file is mapped at {caller:#x}")
