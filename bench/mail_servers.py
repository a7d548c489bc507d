# SPDX-License-Identifier: Apache-2.0
"""The servers of the headline benchmark. They differ from those in servers.py by their password hashes and LMTP over TLS."""

import os
import pathlib
import re
import subprocess

import meters
import servers

HASHED_PREFIX = "hashed"  # users whose passwords Dovecot checks with Argon2id too


def disk_bytes(directory: pathlib.Path) -> int:
    """Returns the space that the file system has allocated, as du does."""
    sizes = {}
    for parent, directories, files in os.walk(directory):
        for name in (*directories, *files):
            try:
                status = (pathlib.Path(parent) / name).lstat()
            except FileNotFoundError:
                continue
            sizes[status.st_ino] = status.st_blocks * 512
    return sum(sizes.values())


def preallocated_bytes(directory: pathlib.Path) -> int:
    """Returns the length of the zeros at the ends of the files. Posthouse writes up to 1 MiB of them ahead of its mail."""
    total = 0
    for path in directory.rglob("*"):
        if path.is_file():
            with path.open("rb") as file:
                file.seek(max(path.stat().st_size - (2 << 20), 0))
                tail = file.read()
            total += len(tail) - len(tail.rstrip(b"\0"))
    return total


class Posthouse(servers.Posthouse):
    """Hashes the password once and imports that hash for all users."""

    def __init__(self, directory: pathlib.Path, binary: pathlib.Path, has_cheap_hashes: bool) -> None:
        super().__init__(directory, binary, has_cheap_hashes)
        self.export = ""  # a header line and the line of one user

    def command(self, *words: str, text: str = "") -> str:
        command = [self.binary, "--config", self.config, *words]
        return subprocess.run(command, input=text, stdout=subprocess.PIPE, text=True, check=True).stdout

    def encrypt(self) -> None:
        """Call it before the first start."""
        key = self.directory / "store.key"
        subprocess.run([self.binary, "key", "generate", key], capture_output=True, check=True)
        self.config.write_text(f'{self.config.read_text()}store: {{encryption_key_file: "{key}"}}\n')

    def add_domain(self) -> None:
        super().add_domain()
        super().add_users("template", 1)
        self.export = self.command("user", "export")

    def add_users(self, prefix: str, count: int) -> None:
        head, line = self.export.splitlines()
        lines = (line.replace("template0@", f"{prefix}{number}@") for number in range(count))
        self.command("user", "import", "-", text="\n".join([head, *lines, ""]))

    def password_hash(self) -> str:
        found = re.search(r"\$argon2id\$v=\d+\$m=\d+,t=\d+,p=\d+\$[\w+/]+\$[\w+/]+", self.export)
        if found is None:
            raise RuntimeError("`user export` shows no Argon2id hash")
        return found[0]


def builds(
    directory: pathlib.Path, binary: pathlib.Path, baseline: pathlib.Path | None, meter: meters.Meter, has_cheap_hashes: bool
) -> list[Posthouse]:
    """Returns the server of BINARY, and that of BASELINE if there is one."""
    made = []
    for name, path in ((Posthouse.name, binary), (servers.BASELINE, baseline)):
        if path is not None:
            server = Posthouse(directory / name, path, has_cheap_hashes)
            server.name = name
            server.run_under(meter)
            made.append(server)
    return made


class Dovecot(servers.Dovecot):
    def __init__(self, directory: pathlib.Path) -> None:
        super().__init__(directory)
        self.ports["lmtps"] = servers.free_port()
        self.passwords = directory / "passwords"
        self.passwords.touch()
        hashed = f"passdb {{\n  driver = passwd-file\n  username_filter = {HASHED_PREFIX}*\n  args = {self.passwords}\n}}\n"
        settings = f"    address = 127.0.0.1\n    port = {self.ports['lmtps']}\n    ssl = yes\n"
        listener = f"service lmtp {{\n  inet_listener lmtps {{\n{settings}  }}\n}}\n"
        self.config.write_text(hashed + self.config.read_text() + listener)

    def set_hashed_users(self, count: int, password_hash: str) -> None:
        self.passwords.write_text("".join(f"{HASHED_PREFIX}{n}@{servers.DOMAIN}:{{ARGON2ID}}{password_hash}\n" for n in range(count)))
        self.passwords.chmod(0o644)


class Limit(servers.Server):
    """bench/copy.c, which only copies and syncs. It accepts every user."""

    name = "limit"

    def __init__(self, directory: pathlib.Path, binary: pathlib.Path) -> None:
        super().__init__(directory)
        self.binary = binary

    def start(self) -> None:
        command = [self.binary, self.directory / "messages", self.certificate, self.key]
        process = self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
        assert process.stdout is not None
        names = ("lmtp", "lmtps", "pop3", "pop3s", "imap", "imaps")
        self.ports = dict(zip(names, map(int, process.stdout.readline().split()), strict=True))

    def add_domain(self) -> None:
        pass

    def add_users(self, prefix: str, count: int) -> None:
        pass
