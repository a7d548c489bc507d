# SPDX-License-Identifier: Apache-2.0
"""The Debian package under systemd: its unit as systemd runs it, with all that it is fenced in by."""

import re
import time

import pytest
from test_deb import CONFIG, DATA, add_alice_with_mail, alices_mail, is_serving

pytestmark = pytest.mark.timeout(1800, func_only=True)

EXPOSURE_MAX = 1.6  # as docs/tasks/security.md says


def pid_of(machine):
    return machine.text("systemctl", "show", "--value", "--property", "MainPID", "posthouse").strip()


def is_active(machine):
    return machine.run("systemctl", "is-active", "posthouse", check=False).returncode == 0


def log(machine):
    return machine.text("journalctl", "--unit", "posthouse", "--no-pager", "--output", "cat")


def wait_until(holds, what):
    deadline = time.monotonic() + 60
    while not holds():
        assert time.monotonic() < deadline, what
        time.sleep(0.1)


def test_the_unit_over_its_life(booted):
    """One machine for all of it: to boot one is what takes time."""
    booted.dpkg("-i", "/packages/old.deb")
    assert is_active(booted) and is_serving(booted), log(booted)
    assert booted.run("systemctl", "is-enabled", "posthouse").stdout == b"enabled\n"
    add_alice_with_mail(booted)
    before = alices_mail(booted)
    first = pid_of(booted)

    booted.run("systemctl", "reload", "posthouse")
    wait_until(lambda: "event=reloaded" in log(booted), log(booted))
    assert pid_of(booted) == first and is_serving(booted)

    booted.run("systemctl", "restart", "posthouse")
    restarted = pid_of(booted)
    assert restarted != first and alices_mail(booted) == before

    booted.run("sh", "-c", f"kill -9 {restarted}")
    wait_until(lambda: pid_of(booted) not in ("0", restarted) and is_serving(booted), "it is not started again")
    assert alices_mail(booted) == before

    exposure = re.search(r"exposure level for posthouse.service: ([\d.]+)", booted.text("systemd-analyze", "security", "posthouse"))
    assert float(exposure.group(1)) <= EXPOSURE_MAX

    booted.dpkg("-i", "/packages/new.deb")
    assert is_active(booted) and alices_mail(booted) == before, log(booted)

    # A wrong configuration does not get better by another try.
    right = booted.text("cat", CONFIG)
    booted.write(CONFIG, "no_such_key: 1\n")
    assert booted.run("systemctl", "restart", "posthouse", check=False).returncode != 0
    assert "no_such_key" in log(booted)
    booted.write(CONFIG, right)
    booted.run("systemctl", "restart", "posthouse")

    booted.dpkg("-r", "posthouse")
    assert not is_active(booted) and booted.exists(DATA + "/posthouse.db")


def test_purge_leaves_no_unit(booted):
    booted.dpkg("-i", "/packages/new.deb")
    assert is_active(booted)
    booted.dpkg("-P", "posthouse")
    assert "0 unit files" in booted.text("systemctl", "list-unit-files", "posthouse*", check=False)
    left = booted.text("find", "/etc", "/var", "/run", "/usr", "-xdev", "-name", "*posthouse*")
    assert left == ""
