# SPDX-License-Identifier: Apache-2.0
"""A removed key is an error that says what has replaced it, and names the upgrade command."""

import subprocess

import pytest
from conftest import USER
from support.posthouse import BINARY

GONE = "the key is gone: "
KEYS = [
    ("compatibility_level", "compatibility_level: 4", GONE),
    ("quota.octets", "quota: {octets: 1}", "the key is now `quota.bytes`"),
    ("imap.news_seconds", "imap: {news_seconds: 1}", "the key is now `imap.poll_seconds`"),
    ("sandbox.front_process", "sandbox: {front_process: true}", GONE + "a separate front process"),
    ("milters.0.quarantine_holds", "milters: [{address: 'unix:/m', quarantine_holds: true}]", GONE),
]


def complaint(tmp_path, text, *words):
    path = tmp_path / "checked.yaml"
    path.write_text(text)
    result = subprocess.run([BINARY, "--config", path, "check-config", *words], capture_output=True, text=True, timeout=60, check=False)
    assert result.returncode == 78
    return result.stderr.splitlines()[0]


@pytest.mark.parametrize(("key", "text", "explanation"), KEYS)
def test_in_the_file_and_on_the_command_line(tmp_path, key, text, explanation):
    for place, line in (("checked.yaml:1", complaint(tmp_path, text)), ("--set", complaint(tmp_path, "", "--set", f"{key}=1"))):
        assert f"{place}: {key}: {explanation}" in line and "run `posthouse schema upgrade`" in line


def test_a_removed_key_belongs_to_its_section(tmp_path):
    assert "limits.octets: no such key" in complaint(tmp_path, "limits: {octets: 1}\n")


def test_quota_bytes_is_the_limit(offline):
    offline.add_alice()
    [item] = offline.json("--set", "quota.bytes=4096", "quota", "show", USER)
    assert item["bytes_max"] == 4096
