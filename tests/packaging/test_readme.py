# SPDX-License-Identifier: Apache-2.0
"""The installation from source in docs/start/install.md, run as written.

The build runs in a clone, with an empty directory mounted on /usr/local. The clone is then removed, the installed
files go to a fresh Debian with systemd, and the page's remaining commands start the server there.
"""

import os
import shutil

import pytest
from conftest import ENVIRONMENT, ROOT, run, run_long
from support.documents import indented_blocks, section

pytestmark = [pytest.mark.timeout(1800, func_only=True), pytest.mark.long]

USER, PASSWORD = "alice@example.org", "correct-horse-battery"
MESSAGE = b"From: bob@example.net\r\nTo: alice@example.org\r\nSubject: installed\r\n\r\nfrom source\r\n"
# The tests run as root, where sudo need not be installed.
SUDO = 'sudo() { "$@"; }\n'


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


@pytest.fixture(scope="module")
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


def test_installed_from_source_it_delivers_and_serves_mail(installed, booted):
    prefix, output, commands = installed
    if os.environ.get("CI"):
        assert [line for line in output.splitlines() if ": warning: " in line] == []
    booted.run("tar", "-x", "-C", "/usr/local", stdin=run("tar", "-c", "-C", prefix, ".").stdout)
    # Without a terminal, init asks nothing and takes the machine's name.
    booted.run("hostname", "mx.example.org")
    booted.run("sh", "-ec", SUDO + "".join(commands))
    pid = booted.text("systemctl", "show", "--value", "--property", "MainPID", "posthouse").strip()
    assert booted.text("readlink", f"/proc/{pid}/exe") == "/usr/local/bin/posthouse\n"
    assert booted.text("systemctl", "is-enabled", "posthouse") == "enabled\n"
    booted.run("posthouse", "domain", "add", "example.org")
    booted.run("systemctl", "start", "posthouse-backup.service")
    booted.run("posthouse", "user", "add", USER, "--password-stdin", stdin=PASSWORD.encode() + b"\n")

    certificate = prefix.with_name("certificate.pem")
    certificate.write_text(booted.text("cat", "/etc/posthouse/tls/mx.example.org.pem"))
    curl = ["nsenter", "-t", booted.init, "--net", "curl", "-sS", "--ssl-reqd", "--cacert", certificate,
            "--connect-to", "::127.0.0.1:"]
    run(*curl, "smtp://mx.example.org/client.example.net", "--mail-from", "bob@example.net", "--mail-rcpt", USER,
        "--upload-file", "-", stdin=MESSAGE)
    for url in ("pop3s://mx.example.org/1", "imaps://mx.example.org/INBOX;MAILINDEX=1"):
        assert run(*curl, "-u", f"{USER}:{PASSWORD}", url).stdout.endswith(b"\r\n" + MESSAGE)
