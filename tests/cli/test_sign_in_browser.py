# SPDX-License-Identifier: Apache-2.0
"""Signing in, the second factor and the list of administrators, in Chromium."""

import pathlib
import subprocess

import pytest
from test_console import PLAYWRIGHT

from support import sign_in
from support.packages import environment
from support.self_service import PASSWORD, cli

SCRIPT = pathlib.Path(sign_in.__file__).with_name("sign_in_browser.py")


@pytest.mark.timeout(900)
@pytest.mark.peer
def test_an_administrator_sets_up_a_second_factor_and_uses_it_on_both_pages(tmp_path):
    with sign_in.server_with(console={"require_second_factor": True}) as server:
        server.domain_add("example.org")
        users = [sign_in.new_user(server, "administrator"), sign_in.new_user(server)]
        pages = ["http://{}:{}/".format(*server.address("admin", "none")), "http://{}:{}/account/".format(*server.address("jmap", "none"))]
        command = [environment(PLAYWRIGHT) / "python", "-P", SCRIPT, *pages, *users, PASSWORD, tmp_path]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as browser:
            _, errors = browser.communicate(sign_in.totp(browser.stdout.readline().strip()) + "\n")
        assert browser.returncode == 0, errors[-6000:]
        assert {one["user"]: (one["domains"], one["second_factor"]) for one in cli(server, "admin", "list")} == {
            users[0]: ("all", "none"), users[1]: ("example.org", "none")}
