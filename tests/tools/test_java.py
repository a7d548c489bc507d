# SPDX-License-Identifier: Apache-2.0
"""The choice of a Java runtime for Cassandra and James."""

import pathlib

import pytest
from support import cassandra


def test_java_17_comes_before_21_and_no_other_is_used(tmp_path, monkeypatch):
    monkeypatch.setattr(cassandra, "JAVA_HOMES", tmp_path)
    monkeypatch.setattr(cassandra.shutil, "which", lambda _: str(tmp_path / "a/bin/java"))
    monkeypatch.delenv("JAVA_HOME", raising=False)

    def install(name, version):
        (tmp_path / name).mkdir()
        (tmp_path / name / "release").write_text(f'JAVA_VERSION="{version}"\n')
        return pathlib.Path(cassandra.java()).parent.parent.name

    with pytest.raises(RuntimeError, match="needs Java 17 or 21"):
        install("a", "25.0.1")
    assert install("b", "21.0.13") == "b"
    assert install("c", "17.0.9") == "c"
