# SPDX-License-Identifier: Apache-2.0
"""No command, flag, configuration key, route, metric or log event of a release disappears, and no default of level 0 changes."""

import json

import interface
import pytest
from stores import RELEASES, make_server, release_names
from support.posthouse import ROOT

KINDS = ["commands", "flags", "configuration_keys", "configuration_defaults", "configuration_choices", "routes", "metrics", "log_events"]


@pytest.fixture(scope="module")
def current():
    with make_server({}) as server:
        return interface.describe(server, ROOT)


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("release", release_names())
def test_released_names_still_exist(current, release, kind):
    released = json.loads((RELEASES / release / "interface.json").read_text(encoding="utf-8"))[kind]
    assert released
    missing = sorted(set(released) - set(current[kind]))
    assert not missing, f"{kind} of release {release} that no longer exist: {missing}"


def test_log_events_are_found_only_where_they_are_logged(tmp_path):
    directory = tmp_path / "src" / "any" / "folder"
    directory.mkdir(parents=True)
    (directory / "log.h").write_text("void ph_emit(int level, const char *event, const char *text);\n")
    (directory / "use.c").write_text('void f(void)\n{\n    ph_emit(g(1, ","), ok ? "done" : "failed", "text");\n    puts("other");\n}\n')
    (directory / "use_test.c").write_text('void t(void)\n{\n    ph_emit(0, "only-in-a-test", "");\n}\n')
    assert interface.log_events(tmp_path) == ["done", "failed"]
