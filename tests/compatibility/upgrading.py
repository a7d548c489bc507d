# SPDX-License-Identifier: Apache-2.0
"""Runs `schema upgrade` on a recorded site, and checks what it promises for every one."""

import contextlib
import hashlib
import pathlib
import shutil
import sqlite3
import tempfile

import keyspace_dump
import yaml

ADVICE = b"posthouse schema upgrade"


def read_sqlite(directory):
    """Reads a copy, because opening the database would recover its WAL."""
    with tempfile.TemporaryDirectory(prefix="posthouse-") as copy:
        for path in directory.glob("posthouse.db*"):
            shutil.copy(path, copy)
        with contextlib.closing(sqlite3.connect(pathlib.Path(copy) / "posthouse.db")) as database:
            database.text_factory = bytes
            tables = dict(database.execute("SELECT name, sql FROM sqlite_master WHERE type = 'table'"))
            return {"version": database.execute("PRAGMA user_version").fetchone()[0]} | {
                name.decode(): (sql, database.execute(f'SELECT * FROM "{name.decode()}"').fetchall()) for name, sql in tables.items()}


def read_keyspace(session, keyspace):
    """Leaves out the cells that have a TTL, such as those with which a process announces itself."""
    dumped = keyspace_dump.dump(session, keyspace, 0)
    return {"schema": dumped["schema"]} | {
        name: [(row["key"], lasting) for row in table["rows"] if (lasting := [cell for cell in row["cells"] if not cell[3]]) or not row["cells"]]
        for name, table in dumped["tables"].items()}


def read_site(server, cassandra=None):
    """Returns the rows, the content and the configuration files."""
    files = [*server.directory.glob("posthouse.yaml*"), *server.data_dir.glob("segments/*")]
    content = {path.name: path.read_bytes() for path in files} | (server.bucket.objects if server.bucket else {})
    rows = read_keyspace(cassandra.session, server.config["cassandra"]["keyspace"]) if cassandra else read_sqlite(server.data_dir)
    return rows | {name: hashlib.sha256(data).hexdigest() for name, data in content.items()}


def changed_parts(before, after):
    return [name for name in before | after if before.get(name) != after.get(name)]


def assert_refused(server, *words):
    result = server.cli(*words, stdin=b"Subject: refused\r\n\r\nText\r\n", check=False, timeout=300)
    assert result.returncode != 0 and ADVICE in result.stderr, (words, result.returncode, result.stderr)


def upgrade(server):
    """Later changes to `server.config` start from the converted file."""
    server.cli("schema", "upgrade", timeout=900)
    server.config = yaml.safe_load(server.config_path.read_text(encoding="utf-8"))
    return server


def check_upgrade(server, cassandra=None, command="serve"):
    """COMMAND is the one that runs the site."""
    old_text = server.config_path.read_bytes()
    before = read_site(server, cassandra)
    assert_refused(server, command)
    assert server.cli("schema", "upgrade", "--dry-run", timeout=300).stdout
    assert changed_parts(before, read_site(server, cassandra)) == []

    upgrade(server)
    assert "compatibility_level" not in server.config
    assert server.config_path.with_name("posthouse.yaml.before-upgrade").read_bytes() == old_text
    after = read_site(server, cassandra)
    server.cli("schema", "upgrade", timeout=300)
    assert changed_parts(after, read_site(server, cassandra)) == []
    server.cli("schema", "check", timeout=300)
