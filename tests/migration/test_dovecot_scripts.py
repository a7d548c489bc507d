# SPDX-License-Identifier: Apache-2.0
"""Sieve scripts that a real Dovecot stored are imported with the user's Maildir."""

import subprocess

from dovecot import PASSWORD, Dovecot

from support.posthouse import Server
from support.process import program

USER = "alice@example.org"
SCRIPTS = {"roundcube": b'require "fileinto";\r\nfileinto "Tea";\r\n', "Grüße 1": b"keep;\r\n"}
SETTINGS = "plugin {\n  sieve = file:~/sieve;active=~/.dovecot.sieve\n}"


def test_scripts_and_the_active_one_are_imported():
    with Dovecot(settings=SETTINGS) as dovecot, Server() as server:
        dovecot.deliver(USER, b"Subject: tea\r\n\r\nGreen.\r\n")
        doveadm = [program("doveadm"), "-c", dovecot.config, "sieve"]
        for name, text in SCRIPTS.items():
            subprocess.run([*doveadm, "put", "-u", USER, name], input=text, check=True, timeout=60)
        subprocess.run([*doveadm, "activate", "-u", USER, "roundcube"], check=True, timeout=60)
        server.domain_add("example.org")
        server.user_add(USER, PASSWORD)
        server.cli("mailbox", "create", USER, "Tea")
        server.cli("import", USER, dovecot.maildir(USER))
        assert {name: server.cli("sieve", "get", USER, name).stdout for name in SCRIPTS} == SCRIPTS
        assert server.cli("sieve", "get", USER).stdout == SCRIPTS["roundcube"]
        subprocess.run([*doveadm, "deactivate", "-u", USER], check=True, timeout=60)
        server.cli("import", "--delete", USER, dovecot.maildir(USER))
        assert b"no active Sieve script" in server.cli("sieve", "get", USER, check=False).stderr
