# SPDX-License-Identifier: Apache-2.0
"""The browser's side of clients/test_sso_provider.py. It runs in the environment that has Playwright.

Usage: sso_browser.py CONSOLE SELF_SERVICE USER DIRECTORY. It saves screenshots in DIRECTORY.
"""

import re
import sys

from playwright.sync_api import expect, sync_playwright

CONSOLE, SELF_SERVICE, USER, PICTURES = sys.argv[1:]


def press(page, name):
    page.get_by_role("button", name=name, exact=True).click()


def cancel_and_then_sign_in(page):
    page.goto(SELF_SERVICE + "#/forwarding")
    press(page, "Use single sign-on")
    page.get_by_role("link", name="Cancel").click()
    expect(page.locator("main")).to_contain_text("did not sign you in (access_denied)")
    page.screenshot(path=f"{PICTURES}/account.png")
    press(page, "Use single sign-on")
    page.locator("[name=login]").fill(USER)
    page.locator("[name=password]").fill("any")
    press(page, "Sign-in")
    press(page, "Continue")
    expect(page.locator("#user")).to_have_text(USER)
    expect(page).to_have_url(SELF_SERVICE + "#/forwarding")


def sign_in_to_the_console(page):
    page.goto(CONSOLE + "?code=theirs&state=theirs")
    expect(page.locator("main")).to_contain_text("did not begin in this tab")
    page.screenshot(path=f"{PICTURES}/console.png")
    press(page, "Use single sign-on")
    expect(page.locator("h1")).to_have_text("Overview")
    expect(page.locator("body")).to_contain_text(f"admin:{USER}")
    expect(page).to_have_url(CONSOLE)


def main():
    expect.set_options(timeout=60000)
    errors = []
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path="/usr/bin/chromium", args=["--no-sandbox"])
        page = browser.new_page()
        page.set_default_timeout(60000)
        page.on("pageerror", lambda error: errors.append(str(error)))
        page.route(re.compile(r"^https://"), lambda route: route.abort())  # the provider's pages name a web font
        cancel_and_then_sign_in(page)
        sign_in_to_the_console(page)
        browser.close()
    assert errors == []


if __name__ == "__main__":
    main()
