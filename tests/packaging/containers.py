# SPDX-License-Identifier: Apache-2.0
"""Builds and runs the Containerfile without a container engine.

Debian's image is replaced by a root from debootstrap. Each RUN and COPY adds an overlay layer, which is cached in
build/packaging by its inputs. An instruction or option that is not implemented here fails the build.
"""

import dataclasses
import fnmatch
import hashlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess

from conftest import CACHE, ENVIRONMENT, ROOT, SUITE, bootstrap, run, run_long
from support.process import WITH_US, until

LAYERS = CACHE / "layers"

# Arguments: the lower layers, a directory for the new layer, a file for /etc/resolv.conf, and a directory with its mount point.
# The command that follows runs in the new root, as the first process.
ENTER = r"""
set -e
mkdir -p "$2/upper" "$2/work" "$2/root"
mount -t overlay overlay -o "lowerdir=$1,upperdir=$2/upper,workdir=$2/work" "$2/root"
cd "$2/root"
mount -t proc proc proc
mount -t tmpfs -o mode=755 tmpfs dev
for node in null zero random urandom; do
    touch "dev/$node"
    mount --bind "/dev/$node" "dev/$node"
done
ln -s /proc/self/fd dev/fd
mount --bind -o ro "$3" etc/resolv.conf
mount --bind "$4" ".$5"
shift 5
pivot_root . media
umount -l /media
exec "$@"
"""
UNSHARE = [*WITH_US, "unshare", "--mount", "--pid", "--uts", "--ipc", "--fork", "--kill-child", "sh", "-c", ENTER, "sh"]


@dataclasses.dataclass
class Image:
    layers: list
    workdir: str = "/"
    variables: dict = dataclasses.field(default_factory=lambda: {"PATH": ENVIRONMENT["PATH"]})
    settings: dict = dataclasses.field(default_factory=dict)  # by instruction

    def lower(self):
        return ":".join(map(str, reversed(self.layers)))

    def env(self, variables):
        return ["env", "-i", "--chdir", self.workdir, *(f"{key}={value}" for key, value in {**self.variables, **variables}.items())]

    def add_layer(self, inputs, fill):
        """Adds the layer that fill(directory) writes to directory/upper, unless it is cached."""
        name = hashlib.sha256(repr((self.layers, self.workdir, self.variables, inputs)).encode()).hexdigest()[:16]
        if not (LAYERS / name).is_dir():
            partial = LAYERS / f"partial-{os.getpid()}"
            try:
                fill(partial)
                (partial / "upper").rename(LAYERS / name)
            finally:
                shutil.rmtree(partial, ignore_errors=True)
        self.layers = [*self.layers, LAYERS / name]

    def execute(self, directory, script, mounted):
        run_long(*UNSHARE, self.lower(), directory, "/etc/resolv.conf", mounted, "/mnt", *self.env({}), "sh", "-c", script)

    def run(self, script):
        (CACHE / "ccache").mkdir(exist_ok=True)
        self.add_layer(script, lambda directory: self.execute(directory, script, CACHE / "ccache"))

    def copy(self, source, target):
        """Copies a file to `target`, or the contents of a directory into it."""
        paths = sorted(source.rglob("*")) if source.is_dir() else [source]
        digest = hashlib.sha256()
        for path in filter(pathlib.Path.is_file, paths):
            digest.update(repr((str(path.relative_to(source)), path.stat().st_mode)).encode() + path.read_bytes())
        name = source.name + ("/." if source.is_dir() else "")
        script = f'mkdir -p "$(dirname {target})" && cp -R --preserve=mode /mnt/{name} {target}'
        self.add_layer((target, digest.hexdigest()), lambda directory: self.execute(directory, script, source.parent))


def is_ignored(path, patterns):
    """The last pattern that matches decides. Implements top-level names and **/NAME."""
    ignored = False
    for pattern in patterns:
        name = pattern.removeprefix("!").removeprefix("**/")
        assert "/" not in name, pattern
        if fnmatch.filter(path.parts if "**/" in pattern else path.parts[:1], name):
            ignored = not pattern.startswith("!")
    return ignored


def lines_of(path):
    return [line for line in re.sub(r"(?m)^#.*\n|\\\n", "", path.read_text()).splitlines() if line]


def build(context):
    """Builds the Containerfile, with the new directory `context` for the build context. Returns the last stage."""
    patterns = lines_of(ROOT / ".dockerignore")
    shutil.copytree(ROOT, context, ignore=lambda parent, names: [
        name for name in names if is_ignored(pathlib.Path(parent, name).relative_to(ROOT), patterns)])  # fmt: skip
    LAYERS.mkdir(parents=True, exist_ok=True)
    stages = {}
    for line in lines_of(ROOT / "Containerfile"):
        instruction, text = line.split(" ", 1)
        words = text.split()
        if instruction == "FROM":
            assert words[0] == f"docker.io/library/debian:{SUITE}-slim"
            image = stages[words[-1]] = Image([bootstrap(["apt"])])
            if "AS" in words:
                # The only addition to the Containerfile. Meson finds ccache, and RUN has its cache in /mnt.
                image.variables.update(CCACHE_DIR="/mnt", CCACHE_DEPEND="true", CCACHE_COMPILERCHECK="content", CCACHE_MAXSIZE="200M")
                image.run("apt-get update && apt-get install -y --no-install-recommends ccache && rm -r /var/lib/apt/lists/*")
        elif instruction == "WORKDIR":
            image.run(f"mkdir -p {text}")
            image.workdir = text
        elif instruction == "RUN":
            assert "USER" not in image.settings and not text.startswith(("-", "["))
            image.run(text)
        elif instruction == "COPY" and words[0].startswith("--from="):
            stage, source, target = words
            versions = [layer / source.lstrip("/") for layer in stages[stage.removeprefix("--from=")].layers]
            image.copy([path for path in versions if path.is_file()][-1], target)
        elif instruction == "COPY":
            source, target = words
            image.copy(context / source, target)
        elif instruction == "ENV":
            image.variables.update(word.split("=", 1) for word in words)
        elif instruction in ("USER", "EXPOSE"):
            image.settings[instruction] = text
        else:
            assert instruction in ("VOLUME", "HEALTHCHECK", "ENTRYPOINT", "CMD"), line
            image.settings[instruction] = json.loads(text[text.index("[") :])
    for unused in set(LAYERS.iterdir()) - {layer for stage in stages.values() for layer in stage.layers}:
        shutil.rmtree(unused)
    return image


class Container:
    """Runs in the caller's network namespace, without capabilities. A new `volume` starts as a copy of the image's directory."""

    def __init__(self, image, directory, volume, variables, command=(), user=None):
        self.image, self.variables = image, variables
        self.user = user or image.settings["USER"]
        self.errors, self.output = directory / "stderr", directory / "stdout"
        [mount_point] = image.settings["VOLUME"]
        if not volume.exists():
            run("cp", "-a", [path for layer in image.layers if (path := layer / mount_point[1:]).exists()][-1], volume)
        directory.mkdir()
        resolver = directory / "resolv.conf"
        resolver.write_text("nameserver 127.0.0.11\noptions ndots:0\n")  # as in Docker
        words = [*UNSHARE, image.lower(), directory, resolver, volume, mount_point, *self.prefix(),
                 *image.settings["ENTRYPOINT"], *(command or image.settings["CMD"])]  # fmt: skip
        with open(self.output, "wb") as output, open(self.errors, "wb") as errors:
            self.holder = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=output, stderr=errors)

    def prefix(self):
        uid, gid = self.user.split(":")
        return ["setpriv", f"--reuid={uid}", f"--regid={gid}", "--clear-groups", "--bounding-set=-all", "--no-new-privs",
                "--pdeathsig=KILL", *self.image.env(self.variables)]  # fmt: skip

    def pid(self):
        """Returns the id that process 1 has outside the container."""
        children = pathlib.Path(f"/proc/{self.holder.pid}/task/{self.holder.pid}/children")
        return int(until(children.read_text))

    def exec(self, *command, stdin=b"", check=True):
        return run("nsenter", "-t", self.pid(), "--mount", "--pid", "--uts", "--ipc", *self.prefix(), *command, stdin=stdin, check=check)

    def text(self, *command):
        return self.exec(*command).stdout.decode()

    def log(self):
        return self.errors.read_text()

    def wait_until_healthy(self):
        until(lambda: "event=sandbox" in self.log() or self.holder.poll() is not None, 240)
        assert self.holder.poll() is None, self.log()
        until(lambda: self.exec(*self.image.settings["HEALTHCHECK"], check=False).returncode == 0, 240)
        return self

    def wait(self):
        return self.holder.wait(240)

    def stop(self, number=signal.SIGTERM):
        os.kill(self.pid(), number)
        return self.wait()
