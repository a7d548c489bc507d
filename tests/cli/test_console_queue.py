# SPDX-License-Identifier: Apache-2.0
"""The console's page for the outbound queue, in a real browser."""

import contextlib
import smtplib
import subprocess

import pytest
from conftest import PASSWORD, SETTINGS, USER, Store
from test_console import PLAYWRIGHT

from support.packages import environment
from support.queue_admin import queued, wait_deferred
from support.smtp_sink import Sink

LISTENERS = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": tls}
             for protocol, tls in (("submission", "starttls"), ("admin", "none"))]  # fmt: skip

# Runs in the environment that has Playwright.
CONSOLE = r"""
import sys
from playwright.sync_api import expect, sync_playwright

address, token, picture = sys.argv[1:]
expect.set_options(timeout=60000)
with sync_playwright() as playwright:
    browser = playwright.chromium.launch(executable_path="/usr/bin/chromium", args=["--no-sandbox"])
    page = browser.new_page(viewport={"width": 1200, "height": 800})
    rows = page.locator("tbody tr")
    page.goto(address + "#/queue")
    page.get_by_label("Token").fill(token)
    page.keyboard.press("Enter")
    expect(rows).to_have_count(10)
    expect(rows.first).to_contain_text("<b>later</b>")
    rows.first.get_by_role("button", name="Hold").click()
    expect(rows.first.get_by_role("button", name="Release")).to_be_visible()
    page.screenshot(path=picture)
    page.get_by_role("button", name="Next page").click()
    expect(rows).to_have_count(3)
    page.get_by_label("Recipient domain").fill("many.example.net")
    page.get_by_role("button", name="Filter").click()
    page.get_by_role("button", name="Delete matching").click()
    page.get_by_role("dialog").get_by_role("button", name="Delete").click()
    expect(rows).to_have_count(0)
    browser.close()
"""


@pytest.mark.timeout(900)
@pytest.mark.peer
def test_paging_holding_and_deleting(tmp_path):
    python = environment(PLAYWRIGHT) / "python"
    with contextlib.ExitStack() as stack:
        sink = stack.enter_context(contextlib.closing(Sink("-r", "RCPT", "-b", "450 4.2.0 <b>later</b>")))
        outbound = {"mode": "relay", "relay_host": sink.address, "relay_tls": "none"}
        server = stack.enter_context(Store(settings={**SETTINGS, "outbound": outbound}, listeners=LISTENERS)).add_alice()
        with smtplib.SMTP(*server.address("submission"), local_hostname="client.example.org", timeout=60) as client:
            client.login(USER, PASSWORD)
            for recipient in ["bob@example.net"] * 3 + ["bob@many.example.net"] * 10:
                client.sendmail(USER, [recipient], b"Subject: tea\r\n\r\n")
        one, two, three = (item["id"] for item in wait_deferred(server, 13)[:3])
        token = server.json("token", "create", "console", "--scope", "all")["token"]
        address = "http://{}:{}/".format(*server.address("admin", "none"))
        command = [python, "-c", CONSOLE, address, token, tmp_path / "queue.png"]
        result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        assert result.returncode == 0, result.stderr[-6000:]
        assert [(item["id"], item["state"]) for item in queued(server)] == [(one, "held"), (two, "deferred"), (three, "deferred")]
