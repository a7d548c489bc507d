# SPDX-License-Identifier: Apache-2.0
"""`compatibility_level`: its default, its range, and the files that must name the newest level."""

import json
import re
import subprocess

import pytest
import yaml
from support.posthouse import BINARY, ROOT


def check_config(tmp_path, text, *words):
    path = tmp_path / "checked.yaml"
    path.write_text(text)
    return subprocess.run([BINARY, "--config", path, "check-config", *words], capture_output=True, text=True, timeout=60, check=False)


@pytest.fixture
def newest(tmp_path):
    """The newest level that the binary supports."""
    refused = check_config(tmp_path, "compatibility_level: 1000000\n")
    return int(re.search(r"from 0 to (\d+)", refused.stderr).group(1))


def test_a_file_without_the_key_has_level_0(tmp_path):
    assert json.loads(check_config(tmp_path, "", "--json").stdout)["compatibility_level"] == "0"


def test_every_level_up_to_the_newest_is_accepted(tmp_path, newest):
    assert newest > 0
    for level in range(newest + 1):
        result = check_config(tmp_path, f"compatibility_level: {level}\n", "--json")
        assert json.loads(result.stdout)["compatibility_level"] == str(level)


def test_a_newer_level_is_the_only_error_reported(tmp_path, newest):
    result = check_config(tmp_path, f"key_of_a_newer_release: 1\ncompatibility_level: {newest + 1}\n")
    assert result.returncode == 78
    assert result.stderr == (
        f"{tmp_path}/checked.yaml:2: compatibility_level: level {newest + 1} is newer than this version of Posthouse "
        f"supports; upgrade Posthouse, or set a level from 0 to {newest}\n")


@pytest.mark.parametrize("value", ["3.6", "-1", "newest", "", "[1]", "01", "9" * 30])
def test_a_malformed_level_is_refused(tmp_path, newest, value):
    result = check_config(tmp_path, f"compatibility_level: {value}\n")
    assert result.returncode == 78
    assert f":1: compatibility_level: expected a number from 0 to {newest}, found " in result.stderr


@pytest.mark.parametrize("path", ["debian/posthouse.yaml", "packaging/posthouse.yaml"])
def test_packaged_configurations_have_the_newest_level(newest, path):
    assert yaml.safe_load((ROOT / path).read_text())["compatibility_level"] == newest


def test_every_level_is_documented(newest):
    section = (ROOT / "docs/reference/configuration.md").read_text().split("## Compatibility levels")[1].split("\n## ")[0]
    assert re.findall(r"(?m)^\| (\d+)", section) == [str(level) for level in range(newest + 1)]


def test_init_writes_the_newest_level(tmp_path, newest):
    path = tmp_path / "posthouse.yaml"
    subprocess.run([BINARY, "--config", path, "init", "--hostname", "mx.example.org", "--data-dir", tmp_path / "data"],
                   stdin=subprocess.DEVNULL, capture_output=True, timeout=60, check=True)
    assert yaml.safe_load(path.read_text())["compatibility_level"] == newest


def test_doctor_notes_an_old_level(offline, newest):
    def findings(level):
        result = offline.cli("--json", "--set", f"compatibility_level={level}", "doctor", check=False)
        return [one for one in json.loads(result.stdout) if "compatibility_level" in one["what"]]

    [finding] = findings(newest - 1)
    assert finding["state"] == "note"
    assert finding["what"].endswith(f"set compatibility_level: {newest}")
    assert findings(newest) == []
