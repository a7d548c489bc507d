# SPDX-License-Identifier: Apache-2.0
"""The statements of each kind of keyspace as Cassandra itself has them: each is prepared when a server starts, and none writes what
none should."""

import json
import re


def prepared_of(session, keyspace):
    """The texts that Cassandra has prepared for the keyspace."""
    rows = session.execute("SELECT query_string FROM system.prepared_statements", timeout=60)
    return {row.query_string for row in rows if f" {keyspace}." in row.query_string}


def test_all_are_prepared_when_a_server_starts(variant, session):
    listed = json.loads(variant.server.cli("--json", "schema", "statements").stdout)
    # These keyspaces lack the tables that only James creates.
    listed = [one for one in listed if not one["statement"].startswith(("QUOTA_JAMES_", "USAGE_JAMES_", "VACATION_", "SCRIPT_JAMES_",
                                                                      "CONTENT_ATTACHMENT_"))]
    wanted = {re.sub(r"^[?][0-9]+[+-] |\s+", " ", one["text"]).strip() for one in listed if one["text"]}
    bare = {text.replace(f" {variant.keyspace}.", " ") for text in prepared_of(session, variant.keyspace)}
    assert len(bare) >= len({re.sub(r"[?][0-9]+[a-z]?", "?", text) for text in wanted})


def test_no_collection_is_written_as_a_whole(variant, session):
    """That leaves a tombstone in every row, and takes away what others have added meanwhile."""
    columns = session.execute("SELECT table_name, column_name, type FROM system_schema.columns WHERE keyspace_name = %s", [variant.keyspace])
    collections = [(row.table_name, row.column_name) for row in columns if re.match(r"(set|list|map)<", row.type)]
    writes = [text.lower() for text in prepared_of(session, variant.keyspace) if not text.startswith("SELECT")]
    changes = [(column, text) for table, column in collections for text in writes if f".{table} " in text and re.search(rf"\b{column}\b", text)]
    for column, text in changes:
        assert "insert" not in text
        assert set(re.findall(rf"{column} = ([^,]+?)(?:,| where)", text)) <= {f"{column} + ?", f"{column} - ?"}, text
    assert {column for column, _ in changes} == {"userflags", "rights"}
