# SPDX-License-Identifier: Apache-2.0
"""Options and configuration keys that have two names behave the same under both."""

import json
import subprocess

import pytest
from conftest import USER
from support.posthouse import BINARY

KEYS = [("quota", "bytes", "octets"), ("imap", "poll_seconds", "news_seconds")]
BOTH_ORDERS = [*KEYS, *((section, old, new) for section, new, old in KEYS)]


def check_config(tmp_path, text, *words):
    path = tmp_path / "checked.yaml"
    path.write_text(text)
    command = [BINARY, "--config", path, "check-config", *words]
    return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)


@pytest.mark.parametrize(("section", "name", "other"), BOTH_ORDERS)
def test_either_name_sets_the_key(tmp_path, section, name, other):
    settings = json.loads(check_config(tmp_path, f"{section}: {{{name}: 77}}\n", "--json").stdout)
    assert settings[f"{section}.{name}"] == settings[f"{section}.{other}"] == "77"


@pytest.mark.parametrize(("section", "name", "other"), BOTH_ORDERS)
def test_set_overrides_the_other_name(tmp_path, section, name, other):
    result = check_config(tmp_path, f"{section}: {{{name}: 77}}\n", "--json", "--set", f"{section}.{other}=88")
    settings = json.loads(result.stdout)
    assert settings[f"{section}.{name}"] == settings[f"{section}.{other}"] == "88"


@pytest.mark.parametrize(("section", "name", "other"), BOTH_ORDERS)
def test_both_names_in_one_file_are_an_error(tmp_path, section, name, other):
    result = check_config(tmp_path, f"{section}:\n  {name}: 77\n  {other}: 88\n")
    assert result.returncode == 78
    assert f":3: {section}.{other}: duplicate key; already set in line 2" in result.stderr


@pytest.mark.parametrize(("section", "name", "other"), BOTH_ORDERS)
def test_an_error_uses_the_name_that_was_given(tmp_path, section, name, other):
    assert f":1: {section}.{name}: expected a number" in check_config(tmp_path, f"{section}: {{{name}: x}}\n").stderr
    result = check_config(tmp_path, f"{section}: {{{name}: 77}}\n", "--set", f"{section}.{other}=x")
    assert result.stderr.startswith(f"--set: {section}.{other}: expected a number")


def test_an_alias_belongs_to_its_section(tmp_path):
    assert "limits.bytes: no such key" in check_config(tmp_path, "limits: {bytes: 1}\n").stderr


def test_quota_bytes_in_the_file_is_the_limit(offline):
    offline.add_alice()
    [item] = offline.json("--set", "quota.bytes=4096", "quota", "show", USER)
    assert item["octets_max"] == 4096


def test_bytes_and_octets_set_the_same_limit(offline):
    offline.add_alice()
    for option, size in (("--bytes", 1000), ("--octets", 2000)):
        offline.cli("quota", "set", USER, option, str(size))
        [item] = offline.json("quota", "show", USER)
        assert item["octets_max"] == size
