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
    """Leaves out write times, and the cells that have a TTL, such as those with which a process announces itself."""

    def lasting(row):
        return [(row["key"], column, value) for column, value, _, ttl in row["cells"] if not ttl] if row["cells"] else [row["key"]]

    dumped = keyspace_dump.dump(session, keyspace, 0)
    tables = {name: [one for row in table["rows"] for one in lasting(row)] for name, table in dumped["tables"].items()}
    return tables | {"schema": dumped["schema"]}


def read_site(server, cassandra=None):
    """Returns the rows, the content and the configuration files."""
    files = [*server.directory.glob("posthouse.yaml*"), *server.data_dir.glob("segments/*")]
    content = {path.name: path.read_bytes() for path in files if path.is_file() and path.stat().st_size}
    content |= server.bucket.objects if server.bucket else {}
    rows = read_keyspace(cassandra.session, server.config["cassandra"]["keyspace"]) if cassandra else read_sqlite(server.data_dir)
    return rows | {name: hashlib.sha256(data).hexdigest() for name, data in content.items()}


def assert_same_site(before, after):
    changed = [name for name in before | after if before.get(name) != after.get(name)]
    assert not changed, changed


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
    assert_same_site(before, read_site(server, cassandra))

    upgrade(server)
    assert "compatibility_level" not in server.config
    assert server.config_path.with_name("posthouse.yaml.before-upgrade").read_bytes() == old_text
    after = read_site(server, cassandra)
    server.cli("schema", "upgrade", timeout=300)
    assert_same_site(after, read_site(server, cassandra))
    server.cli("schema", "check", timeout=300)
