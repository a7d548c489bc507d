# SPDX-License-Identifier: Apache-2.0
"""A Debian to install the package on. `package` is the .deb, `machine` a fresh system.

The base system is made once by debootstrap, with what the package depends on, and kept in build/packaging. A machine is a layer
over it in memory, in namespaces of its own: its daemons cannot meet the host's, and end with the test whatever happens. On `machine`
no systemd runs, so that the script for machines without it is what starts the server; `booted` has systemd as its first process.

POSTHOUSE_DEB names a package to test; without it, it is built. Root is needed.
"""

import hashlib
import os
import pathlib
import re
import shutil
import subprocess
import time

import pytest

from support import progress
from support.documents import indented_blocks, section
from support.process import failure

ROOT = pathlib.Path(__file__).resolve().parents[2]
CACHE = ROOT / "build" / "packaging"
SUITE = "bookworm"
TEMPLATE = "usr/share/posthouse/posthouse.yaml"
ENVIRONMENT = {"HOME": "/root", "LC_ALL": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive",
               "PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
# The tests run as root, where sudo need not be installed.
SUDO = 'sudo() { "$@"; }\n'

# Runs in the new namespaces, before anything else: the machine's own root, network and process list.
SET_UP = r"""
set -e
mount -t tmpfs tmpfs "$2"
mkdir "$2/upper" "$2/work" "$2/system"
mount -t overlay overlay -o "lowerdir=$1,upperdir=$2/upper,workdir=$2/work" "$2/system"
mount -t proc proc "$2/system/proc"
mount --rbind /dev "$2/system/dev"
mkdir -p "$2/system/packages"
mount --bind "$3" "$2/system/packages"
# Nothing boots here, and then invoke-rc.d wants to be told that daemons may start.
printf '#!/bin/sh\nexit 0\n' > "$2/system/usr/sbin/policy-rc.d"
chmod 755 "$2/system/usr/sbin/policy-rc.d"
ip link set lo up
echo ready
# As the first process this shell takes leave of every orphan that ends.
while :; do
    sleep 3600 &
    wait $!
done
"""

# The same for a machine that boots. Kernel settings are the host's, and stay as they are.
BOOT = r"""
set -e
mount -t tmpfs tmpfs "$2"
mkdir "$2/upper" "$2/work" "$2/system"
mount -t overlay overlay -o "lowerdir=$1,upperdir=$2/upper,workdir=$2/work" "$2/system"
cd "$2/system"
mkdir -p packages old
mount -t proc proc proc
mount --bind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs -o mode=755 tmpfs dev
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
for node in null zero full random urandom tty; do
    touch "dev/$node"
    mount --bind "/dev/$node" "dev/$node"
done
mount --bind "$3" packages
ip link set lo up
pivot_root . old
echo ready
exec env -i container=test PATH=/usr/sbin:/usr/bin:/sbin:/bin \
    sh -c 'umount -l /old && exec /lib/systemd/systemd --unit=basic.target' >/dev/null 2>&1
"""


def run(*command, timeout=600, check=True, stdin=b""):
    result = subprocess.run([str(word) for word in command], input=stdin, capture_output=True, timeout=timeout)
    assert not check or result.returncode == 0, "{} ended with {}\n{}\n{}".format(
        " ".join(map(str, command)), result.returncode, result.stdout.decode()[-4000:], result.stderr.decode()[-4000:])
    return result


def run_long(*command):
    """Runs a build or a download, with no limit on total time. Call it in a fixture: the tests' timeouts exclude fixtures."""
    result = progress.run([str(word) for word in command], 900)
    assert result.returncode == 0, failure(result.args, result)
    return result


class Machine:
    def __init__(self, base, directory, packages, script=SET_UP, namespaces=(), prefix=()):
        self.root = ["chroot", directory / "system"]
        self.holder = subprocess.Popen(
            [*prefix, "unshare", "--mount", "--propagation", "private", "--pid", "--fork", "--kill-child", "--net", "--uts", "--ipc",
             *namespaces, "setpriv", "--pdeathsig", "KILL", "sh", "-c", script, "sh", base, directory, packages],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        line = self.holder.stdout.readline()
        assert line == b"ready\n", line + self.holder.stdout.read()
        children = pathlib.Path(f"/proc/{self.holder.pid}/task/{self.holder.pid}/children").read_text().split()
        self.init = children[0]

    def close(self):
        self.holder.kill()
        self.holder.wait()
        self.holder.stdout.close()

    def run(self, *command, check=True, stdin=b"", timeout=120):
        variables = [f"{key}={value}" for key, value in ENVIRONMENT.items()]
        # nsenter's own --root would be resolved outside.
        return run("nsenter", "-t", self.init, "--mount", "--pid", "--net", "--uts", "--ipc", *self.root,
                   "env", "-i", *variables, *command, check=check, stdin=stdin, timeout=timeout)

    def text(self, *command, **options):
        return self.run(*command, **options).stdout.decode()

    def exists(self, path):
        return self.run("test", "-e", path, check=False).returncode == 0

    def write(self, path, text):
        self.run("tee", path, stdin=text.encode())

    def installed(self):
        """What dpkg thinks of the package: "install ok installed 0.1.0-1", or "" when it knows nothing of it."""
        return self.text("dpkg-query", "-W", "-f", "${Status} ${Version}", "posthouse", check=False)

    def dpkg(self, *words):
        """Without a terminal: a question would fail, and so would the test."""
        result = self.run("dpkg", *words)
        return (result.stdout + result.stderr).decode()


class BootedMachine(Machine):
    """With systemd, in a control group of its own."""

    def __init__(self, base, directory, packages, groups):
        self.group = groups / f"posthouse-test-{os.getpid()}"
        self.group.mkdir()
        enter = ["sh", "-c", 'echo $$ > "$0/cgroup.procs" && exec "$@"', self.group]
        super().__init__(base, directory, packages, BOOT, ["--cgroup"], enter)
        self.root = []  # the new root is that of its mounts
        deadline = time.monotonic() + 60
        while self.run("systemctl", "is-active", "basic.target", check=False).returncode != 0:
            assert time.monotonic() < deadline, "systemd does not come up"
            time.sleep(0.1)

    def close(self):
        super().close()
        deadline = time.monotonic() + 10
        while "populated 1" in (self.group / "cgroup.events").read_text() and time.monotonic() < deadline:
            time.sleep(0.05)
        for directory, _, _ in os.walk(self.group, topdown=False):
            os.rmdir(directory)


@pytest.fixture(scope="session")
def package():
    assert os.geteuid() == 0, "installing a package needs root"
    if "POSTHOUSE_DEB" in os.environ:
        return ROOT / os.environ["POSTHOUSE_DEB"]
    output = run_long(ROOT / "tools" / "build-deb").stdout.decode()
    return ROOT / output.split()[-1]


def control(package, field):
    return run("dpkg-deb", "-f", package, field).stdout.decode().strip()


def bootstrap(names):
    """Returns the cached root of a minimal Debian with these packages."""
    CACHE.mkdir(parents=True, exist_ok=True)
    directory = CACHE / (SUITE + "-" + hashlib.sha256(" ".join(names).encode()).hexdigest()[:12])
    if not directory.is_dir():
        partial = directory.with_suffix(f".{os.getpid()}")
        try:
            run_long("debootstrap", "--variant=minbase", f"--include={','.join(names)}", SUITE, partial)
            run("rm", "-rf", *(partial / "var/cache/apt/archives").glob("*.deb"))
            partial.rename(directory)
        finally:
            shutil.rmtree(partial, ignore_errors=True)
    return directory


@pytest.fixture(scope="session")
def base(package):
    names = sorted(re.findall(r"(?:^|, )([a-z0-9.+-]+)", control(package, "Depends") + ", " + control(package, "Pre-Depends")))
    return bootstrap([*names, "logrotate", "lsb-base", "systemd"])


def repack(package, target, version, change):
    """Builds TARGET from PACKAGE, with another version and after change(tree)."""
    tree = target.with_suffix("")
    run("dpkg-deb", "-R", package, tree)
    fields = tree / "DEBIAN" / "control"
    fields.write_text(re.sub(r"(?m)^Version: .*", f"Version: {version}", fields.read_text()))
    (tree / "DEBIAN" / "md5sums").unlink()  # dpkg computes them when it unpacks
    change(tree)
    run("dpkg-deb", "--root-owner-group", "-Znone", "-b", tree, target)


def as_first_release(tree):
    """The first release shipped its configuration as a conffile."""
    template = tree / TEMPLATE
    (tree / "etc/posthouse/posthouse.yaml").write_text(template.read_text())
    template.unlink()
    with open(tree / "DEBIAN" / "conffiles", "a") as conffiles:
        conffiles.write("/etc/posthouse/posthouse.yaml\n")


def as_later_release(tree):
    template = tree / TEMPLATE
    template.write_text(template.read_text() + "vault: {days: 99}\n")


@pytest.fixture(scope="session")
def packages(package, tmp_path_factory):
    """Directory with new.deb, old.deb (packaged like the first release) and later.deb (with another template of the configuration)."""
    directory = tmp_path_factory.mktemp("packages")
    shutil.copy(package, directory / "new.deb")
    repack(package, directory / "old.deb", "0.0.9-1", as_first_release)
    repack(package, directory / "later.deb", "999.0-1", as_later_release)
    return directory


def clone_working_tree(directory):
    """Clones by file:// a repository of the tree as it is now, uncommitted changes included."""
    origin, clone = directory / "origin.git", directory / "posthouse"
    run("git", "init", "--bare", origin)
    git = ["git", "--git-dir", origin, "--work-tree", ROOT, "-c", "user.name=test", "-c", "user.email=test@example.org"]
    run(*git, "add", "--all", ":/")
    run(*git, "commit", "--no-gpg-sign", "--message", "Working tree")
    run("git", "clone", origin.as_uri(), clone)
    # Cargo compares times. With those of the same files in this tree, it reuses the driver in the user's cache.
    for path in (clone / "src/db/cassandra-driver").iterdir():
        shutil.copystat(ROOT / path.relative_to(clone), path)
    return clone


@pytest.fixture(scope="session")
def installed(tmp_path_factory):
    """(prefix, output of the build, the page's remaining commands), with the clone removed."""
    directory = tmp_path_factory.mktemp("readme")
    clone, prefix = clone_working_tree(directory), directory / "prefix"
    prefix.mkdir(mode=0o755)
    page = clone / "docs/start/install.md"
    build, *rest = indented_blocks(section(page, "From source") + section(page, "Configure and start"))
    # With these, ccache recognizes unchanged sources from the clone of an earlier run.
    ccache = [f"CCACHE_BASEDIR={clone}", "CCACHE_NOHASHDIR=true", "CCACHE_DEPEND=true"]
    result = run_long("unshare", "--mount", "env", "--chdir", clone, f"PATH={ENVIRONMENT['PATH']}", *ccache,
                      "sh", "-ec", f'mount --bind "$0" /usr/local\n{SUDO}{build}', prefix)
    shutil.rmtree(clone)
    return prefix, (result.stdout + result.stderr).decode(), rest


def copy_prefix(prefix, machine):
    machine.run("tar", "-x", "-C", "/usr/local", stdin=run("tar", "-c", "-C", prefix, ".").stdout)


@pytest.fixture
def machine(base, packages, tmp_path):
    one = Machine(base, tmp_path, packages)
    yield one
    one.close()


@pytest.fixture
def booted(base, packages, tmp_path):
    groups = next((path for path in map(pathlib.Path, ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"])
                   if (path / "cgroup.controllers").exists() and os.access(path, os.W_OK)), None)
    assert groups is not None, "no cgroup2 that systemd could have"
    one = BootedMachine(base, tmp_path, packages, groups)
    yield one
    one.close()
