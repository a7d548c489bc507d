# SPDX-License-Identifier: Apache-2.0
"""The installation from source in docs/start/install.md, run as written.

The build runs in a clone, with an empty directory mounted on /usr/local. The clone is then removed, the installed
files go to a fresh Debian with systemd, and the page's remaining commands start the server there.
"""

import os

import pytest
from conftest import SUDO, copy_prefix, run

pytestmark = [pytest.mark.timeout(1800, func_only=True), pytest.mark.long]

USER, PASSWORD = "alice@example.org", "correct-horse-battery"
MESSAGE = b"From: bob@example.net\r\nTo: alice@example.org\r\nSubject: installed\r\n\r\nfrom source\r\n"


def test_installed_from_source_it_delivers_and_serves_mail(installed, booted):
    prefix, output, commands = installed
    if os.environ.get("CI"):
        assert [line for line in output.splitlines() if ": warning: " in line] == []
    copy_prefix(prefix, booted)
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
