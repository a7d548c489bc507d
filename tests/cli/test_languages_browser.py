# SPDX-License-Identifier: Apache-2.0
"""The self-service page in each shipped language, at the width of a small phone. Every view is saved as a screenshot."""

import json
import subprocess

import pytest
from conftest import PASSWORD, USER, Store
from test_console import PLAYWRIGHT

from support.packages import environment
from support.posthouse import ROOT
from support.self_service import LISTENERS, SETTINGS, deliver_junk

# Runs in the environment that has Playwright, and prints the problems as JSON.
SCRIPT = r"""
import json, sys
from playwright.sync_api import expect, sync_playwright

address, user, password, catalogs, directory = sys.argv[1:]
problems = []
expect.set_options(timeout=60000)
with sync_playwright() as playwright:
    browser = playwright.chromium.launch(executable_path="/usr/bin/chromium", args=["--no-sandbox"])
    for locale in ("de-CH", "fr-FR"):
        texts = json.load(open(f"{catalogs}/{locale[:2]}.json"))
        english = {key for key, text in texts.items() if key != text}
        page = browser.new_page(ignore_https_errors=True, locale=locale, viewport={"width": 360, "height": 700})
        page.set_default_timeout(120000)
        page.on("pageerror", lambda error: problems.append(str(error)))

        def inspect(name):
            page.screenshot(path=f"{directory}/{locale}-{name}.png", full_page=True)
            if page.locator("html").evaluate("html => html.scrollWidth") > 360:
                problems.append(f"{locale}: {name} is too wide")
            lines = page.locator("body").inner_text().splitlines()
            problems.extend(f"{locale}: {name} shows {line}" for line in lines if line.strip() in english or "{{" in line)

        page.goto(address)
        page.get_by_label(texts["Email address"]).fill(user)
        for attempt in ("wrong", password):
            page.get_by_label(texts["Password"]).fill(attempt)
            page.keyboard.press("Enter")
            if attempt != password:
                expect(page.get_by_role("alert")).not_to_be_empty()
                expect(page.get_by_role("alert")).not_to_contain_text("wrong")
                expect(page.get_by_role("link", name="help@example.org")).to_be_visible()
                inspect("sign-in")
        expect(page.locator("main")).to_be_focused()
        for number, link in reversed(list(enumerate(page.locator("nav a").all()))):
            link.press("Enter")
            expect(page.locator("h1")).to_have_text(link.inner_text())
            expect(page.locator("main")).to_be_focused()
            inspect(number)

    page.get_by_role("link", name=texts["Language"], exact=True).press("Enter")
    page.get_by_role("combobox").select_option("en")
    page.get_by_role("button", name=texts["Save"]).press("Enter")
    expect(page.get_by_role("status")).to_have_text("Saved.")
    page.reload()
    expect(page.locator("h1")).to_have_text("Language")
    expect(page).to_have_title("Language - <b>Klinik</b> am Park")
    browser.close()
print(json.dumps(problems))
"""


@pytest.mark.timeout(900)
@pytest.mark.peer
def test_the_page_follows_the_browser_until_the_user_chooses(tmp_path):
    texts = {"site_name": "<b>Klinik</b> am Park", "help_desk": "help@example.org"}
    with Store(settings=SETTINGS | {"texts": texts}, listeners=LISTENERS) as server:
        server.add_alice()
        server.cli("quota", "set", USER, "--bytes", "1G")
        deliver_junk(server, USER, "Gewinn", "pat@example.net")
        address = "https://{}:{}/".format(*server.address("jmap", "implicit"))
        command = [environment(PLAYWRIGHT) / "python", "-c", SCRIPT, address, USER, PASSWORD, ROOT / "src/delivery/language", tmp_path]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        assert result.returncode == 0, result.stderr
        assert json.loads(result.stdout) == []
        assert server.lines("policy", "list") == [f"{USER}\tlanguage\ten", f"{USER}\tspam\tfile"]
