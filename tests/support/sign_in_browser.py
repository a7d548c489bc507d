# SPDX-License-Identifier: Apache-2.0
"""Runs in the environment that has Playwright: sign_in_browser.py CONSOLE ACCOUNT USER OTHER PASSWORD DIRECTORY.

It prints the secret of the app, and expects a code for it on standard input."""

import sys

from playwright.sync_api import expect, sync_playwright

CONSOLE, ACCOUNT, USER, OTHER, PASSWORD, DIRECTORY = sys.argv[1:]


def photograph(page, name):
    for width, scheme in ((360, "dark"), (1200, "light")):
        page.set_viewport_size({"width": width, "height": 800})
        page.emulate_media(color_scheme=scheme)
        page.screenshot(path=f"{DIRECTORY}/{name}-{width}.png", full_page=True)
        assert page.locator("html").evaluate("html => html.scrollWidth") <= width, name


def press(scope, name):
    scope.get_by_role("button", name=name, exact=True).press("Enter")


def sign_in(page):
    expect(page.get_by_label("Email address")).to_be_focused()
    page.keyboard.type(USER)
    page.keyboard.press("Tab")
    page.keyboard.type(f"{PASSWORD}\n")


def give_code(page, code):
    expect(page.get_by_label("Code", exact=True)).to_be_focused()
    page.keyboard.type(f"{code}\n")


def enrol(page):
    expect(page.get_by_text("Set it up to continue.")).to_be_visible()
    photograph(page, "setup")
    print(page.locator(".secret").inner_text().replace(" ", ""), flush=True)
    page.get_by_label("Code from the app").fill(input())
    page.get_by_label("Your password").fill(PASSWORD)
    press(page, "Turn on")
    codes = page.locator("pre").inner_text().split()
    photograph(page, "codes")
    press(page, "I have saved them")
    return codes


def name_an_administrator(page):
    page.get_by_role("link", name="Administrators").click()
    press(page, "Add administrator")
    page.get_by_label("Address of an existing user").fill(OTHER)
    page.get_by_role("dialog").get_by_label("Domains").fill("example.org")
    press(page.get_by_role("dialog"), "Add")
    expect(page.get_by_role("row").filter(has_text=OTHER)).to_contain_text("Auditor")
    photograph(page, "administrators")


def main():
    expect.set_options(timeout=60000)
    errors = []
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path="/usr/bin/chromium", args=["--no-sandbox"])
        page = browser.new_page()
        page.set_default_timeout(60000)
        page.on("pageerror", lambda error: errors.append(str(error)))
        page.on("console", lambda message: message.type == "error" and "status of" not in message.text and errors.append(message.text))
        page.goto(CONSOLE)
        sign_in(page)
        codes = enrol(page)
        name_an_administrator(page)
        press(page, "Sign out")
        sign_in(page)
        give_code(page, "nonsense")
        expect(page.get_by_role("alert")).to_contain_text("The code is wrong")
        photograph(page, "sign-in")
        give_code(page, codes[0])
        expect(page.get_by_role("heading", name="Administrators")).to_be_visible()

        page.goto(f"{ACCOUNT}#/second-factor")
        sign_in(page)
        give_code(page, codes[1])
        expect(page.get_by_text("You have 8 recovery codes left.")).to_be_visible()
        photograph(page, "account")
        press(page, "Turn off")
        page.keyboard.type(f"{PASSWORD}\n")
        expect(page.get_by_role("img", name="QR code")).to_be_visible()
        browser.close()
    assert errors == []


if __name__ == "__main__":
    main()
