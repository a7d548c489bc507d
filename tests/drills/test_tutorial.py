# SPDX-License-Identifier: Apache-2.0
"""The tutorial, on a machine that imitates the package. tests/packaging/test_installed_tutorial.py has the real installations."""

from internet import Internet
from tutorial import follow_tutorial


def test_from_an_empty_server_to_the_console(tmp_path):
    with Internet(tmp_path) as internet:
        internet.open()
        follow_tutorial(internet, internet.machine(1))
