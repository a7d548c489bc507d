# SPDX-License-Identifier: Apache-2.0
"""Debian's Roundcube, served by `php -S` with the settings of docs/tasks/webmail.md, and driven in Chromium.

    with Roundcube(server, tmp_path) as roundcube:
        roundcube.browse(account, 'page.get_by_role("button", name="Compose").click()')
"""

import contextlib
import json
import os
import pathlib
import re
import sqlite3
import subprocess
import textwrap

from support.documents import fenced_blocks
from support.packages import environment
from support.posthouse import ROOT
from support.process import WITH_US, end, program, until

PLAYWRIGHT = "playwright==1.66.0"
SOURCES = pathlib.Path("/usr/share/roundcube")
PORTS = {"imap": 143, "submission": 587, "managesieve": 4190}

# Runs in the environment that has Playwright.
SCRIPT = r'''
import json, re, sys
from playwright.sync_api import expect, sync_playwright

address, user, password, picture = sys.argv[1:]
result = None
expect.set_options(timeout=120_000)
with sync_playwright() as playwright:
    browser = playwright.chromium.launch(executable_path="/usr/bin/chromium", args=["--no-sandbox"])
    page = browser.new_page(viewport={"width": 1400, "height": 900}, locale="en-US", reduced_motion="reduce")
    page.set_default_timeout(120_000)

    def idle():
        """Waits until the page has loaded and Roundcube accepts commands."""
        page.wait_for_function("window.rcmail && rcmail.loaded && !rcmail.busy && !jQuery.active")

    try:
        page.goto(address)
        page.locator("#rcmloginuser").fill(user)
        page.locator("#rcmloginpwd").fill(password)
        page.locator("#rcmloginsubmit").click()
        expect(page.locator("#mailboxlist")).to_be_visible()
        idle()
STEPS
    except Exception:
        page.screenshot(path=picture)
        raise
    browser.close()
print(json.dumps(result))
'''


def documented_settings(server):
    """Returns the manual's PHP code, with the addresses of the server's listeners."""
    [code] = fenced_blocks(re.sub(r"(?m)^   ", "", (ROOT / "docs/tasks/webmail.md").read_text()), "php")
    for protocol in PORTS.keys() & {listener["protocol"] for listener in server.config["listeners"]}:
        code = code.replace(f"127.0.0.1:{PORTS[protocol]}'", "{}:{}'".format(*server.address(protocol)))
    return code


def create_database(path):
    with contextlib.closing(sqlite3.connect(path)) as connection:
        connection.executescript("PRAGMA synchronous = OFF;" + (SOURCES / "SQL/sqlite.initial.sql").read_text())


class Roundcube:
    """A Roundcube for `server`. `settings` are further keys of Roundcube's configuration, or all keys if `server` is None."""

    def __init__(self, server, directory, settings=None):
        assert SOURCES.is_dir(), "Roundcube is not installed: tools/packages.txt lists what the tests need"
        self.directory = directory / "roundcube"
        self.directory.mkdir()
        self.address = None
        self.process = None
        database = self.directory / "roundcube.db"
        create_database(database)
        self.authority = server.authority.certificate if server else ""
        config = {
            "db_dsnw": f"sqlite:///{database}",
            "des_key": "a key for the tests only",
            "log_dir": str(self.directory),
            "temp_dir": str(self.directory),
            "skin": "elastic",
            "enable_spellcheck": False,
            **(settings or {}),
        }
        (self.directory / "config.json").write_text(json.dumps(config))
        code = "<?php\n$config = json_decode(file_get_contents(__DIR__ . '/config.json'), true);\n"
        (self.directory / "config.inc.php").write_text(code + (documented_settings(server) if server else ""))
        for name in ("defaults.inc.php", "mimetypes.php"):
            (self.directory / name).symlink_to(pathlib.Path("/etc/roundcube") / name)

    def __enter__(self):
        log = self.directory / "php.log"
        with open(log, "wb") as output:
            self.process = subprocess.Popen(
                [*WITH_US, program("php"), "-d", "opcache.enable_cli=1", "-d", f"openssl.cafile={self.authority}",
                 "-S", "127.0.0.1:0", "-t", "/var/lib/roundcube/public_html"],
                env={**os.environ, "ROUNDCUBE_CONFIG_DIR": str(self.directory)},
                stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)  # fmt: skip
        try:
            self.address = until(lambda: re.search(r"\((http://\S+)\) started", log.read_text())).group(1) + "/"
        except BaseException:
            end(self.process)
            raise
        return self

    def __exit__(self, *_):
        end(self.process)

    def browse(self, account, steps):
        """Logs in and runs `steps`, Playwright code that can use `page`, `expect`, `idle()`, `address` and `re`.
        Returns what it assigns to `result`."""
        script = SCRIPT.replace("STEPS", textwrap.indent(textwrap.dedent(steps), " " * 8))
        picture = self.directory / "failure.png"
        done = subprocess.run(
            [environment(PLAYWRIGHT) / "python", "-c", script, self.address, account.user, account.password, picture],
            stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)  # fmt: skip
        assert done.returncode == 0, f"{done.stderr[-6000:]}\n{self.errors()}\nscreenshot: {picture}"
        return json.loads(done.stdout)

    def errors(self):
        """Returns the lines of Roundcube's error log, apart from PHP's notices about Roundcube's own code."""
        path = self.directory / "errors.log"
        lines = path.read_text().splitlines() if path.exists() else []
        return [line for line in lines if not re.search(r"PHP (Deprecated|Notice|Warning):", line)]
