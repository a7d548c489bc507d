# SPDX-License-Identifier: Apache-2.0
"""The tutorial on a fresh Debian with systemd, after each way of installing."""

import pathlib
import sys

import pytest
from conftest import ROOT, SUDO, copy_prefix

sys.path.append(str(ROOT / "tests/drills"))

from internet import Internet
from machines import Machine
from tutorial import follow_tutorial

pytestmark = pytest.mark.timeout(1800, func_only=True)


class Server(Machine):
    """A booted machine, with the interface of the drills' machines."""

    def __init__(self, booted):
        self.number = 1
        self.pid = booted.init
        self.prefix = ["nsenter", "--target", booted.init, "--mount", "--pid", "--net", "--uts", "--ipc"]
        self.directory = pathlib.Path(f"/proc/{booted.init}/root")


def follow(booted, directory):
    directory.mkdir()
    with Internet(directory) as internet:
        internet.open()
        server = Server(booted)
        server.connect()
        follow_tutorial(internet, server)


def test_with_the_package(booted, tmp_path):
    booted.dpkg("--install", "/packages/new.deb")
    follow(booted, tmp_path / "internet")


@pytest.mark.long
def test_with_a_build_from_a_git_url(installed, booted, tmp_path):
    prefix, _, (create_user, *_) = installed
    copy_prefix(prefix, booted)
    booted.run("sh", "-ec", SUDO + create_user)
    follow(booted, tmp_path / "internet")
