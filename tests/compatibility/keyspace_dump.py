# SPDX-License-Identifier: Apache-2.0
"""Dumps a Cassandra keyspace to JSON and loads it under another name.

A dump holds the schema and every live cell with its write time and remaining TTL. Write times matter: Posthouse resolves
conflicts by them, and a new write must win over an old one. A loaded row gets a marker with the write time of its
oldest cell. CQL cannot read tombstones, so tombstones.py adds them.
Dumping needs Cassandra 5.0, which can read the write times of collection elements.
"""

import collections
import json

KEYSPACE = "@KEYSPACE@"
TTL_SECONDS_MAX = 86400  # Cassandra refuses an expiry after January 2038, and audit records have a TTL of ten years
PRESENCE_SECONDS = 120  # for this long, the rows of a killed process say that it has the keyspace open


def is_multi_cell(cql_type):
    return cql_type.startswith(("set<", "list<", "map<"))


def dump_cells(column, value, write_time, ttl):
    """Returns [column, value, write time, TTL] for each cell; a collection has one cell per element."""
    if not is_multi_cell(column.type):
        return [[column.column_name, value, write_time, ttl or 0]]
    assert column.type.startswith("set<"), f"cannot dump a value of type {column.type}"
    return [[column.column_name, [element], one_time, 0] for element, one_time in zip(value, write_time, strict=True)]


def dump_table(session, keyspace, table):
    columns = list(session.execute(
        "SELECT column_name, kind, type FROM system_schema.columns WHERE keyspace_name = %s AND table_name = %s", [keyspace, table]))
    keys = [column for column in columns if column.kind in ("partition_key", "clustering")]
    others = [column for column in columns if column not in keys]
    selectors = [f'toJson("{column.column_name}")' for column in columns]
    for index, column in enumerate(others):
        if column.type != "counter":
            selectors.append(f'WRITETIME("{column.column_name}") AS time{index}')
        # The driver cannot decode the TTLs of a collection. Posthouse writes no collection with a TTL.
        if column.type != "counter" and not is_multi_cell(column.type):
            selectors.append(f'TTL("{column.column_name}") AS ttl{index}')
    rows = []
    for selected in session.execute(f"SELECT {', '.join(selectors)} FROM {keyspace}.{table}"):
        row = {column.column_name: json.loads(text) for column, text in zip(columns, selected, strict=False)}
        cells = []
        for index, column in enumerate(others):
            if row[column.column_name] is not None:
                write_time, ttl = getattr(selected, f"time{index}", None), getattr(selected, f"ttl{index}", None)
                cells += dump_cells(column, row[column.column_name], write_time, ttl)
        # A partition that has only static cells is returned with null clustering columns.
        key = {column.column_name: row[column.column_name] for column in keys if row[column.column_name] is not None}
        rows.append({"key": key, "cells": cells})
    return {
        "types": {column.column_name: column.type for column in others},
        "partition_key": [column.column_name for column in keys if column.kind == "partition_key"],
        "static": [column.column_name for column in others if column.kind == "static"],
        "rows": rows,
    }


def dump(session, keyspace, started_us):
    """STARTED_US is a time before the first write. It stands in for the write time of rows that have only key columns."""
    described = list(session.execute(f"DESCRIBE KEYSPACE {keyspace}"))
    return {
        "started_us": started_us,
        "schema": [one.create_statement.replace(keyspace, KEYSPACE) for one in described],
        "tables": {one.name: dump_table(session, keyspace, one.name) for one in described if one.type == "table"},
    }


def row_statements(name, table, row, started_us):
    """Yields the (statement, parameters) pairs that write one row."""
    key = row["key"]
    where = " AND ".join(f'"{column}" = fromJson(%s)' for column in key)
    key_values = [json.dumps(value) for value in key.values()]
    if "counter" in table["types"].values():
        for column, value, _, _ in row["cells"]:
            yield f'UPDATE {name} SET "{column}" = "{column}" + %s WHERE {where}', [value, *key_values]
        return
    insert = f"INSERT INTO {name} JSON %s DEFAULT UNSET USING TIMESTAMP %s AND TTL %s"
    writes = collections.defaultdict(dict)
    for column, value, write_time, recorded_ttl in row["cells"]:
        ttl = min(recorded_ttl, TTL_SECONDS_MAX)
        if column in table["static"]:
            partition = " AND ".join(f'"{part}" = fromJson(%s)' for part in table["partition_key"])
            yield (f'UPDATE {name} USING TIMESTAMP %s AND TTL %s SET "{column}" = fromJson(%s) WHERE {partition}',
                   [write_time, ttl, json.dumps(value), *(json.dumps(key[part]) for part in table["partition_key"])])  # fmt: skip
        elif is_multi_cell(table["types"][column]):
            yield (f'UPDATE {name} USING TIMESTAMP %s AND TTL %s SET "{column}" = "{column}" + fromJson(%s) WHERE {where}',
                   [write_time, ttl, json.dumps(value), *key_values])  # fmt: skip
        else:
            writes[write_time, ttl][column] = value
    if not row["cells"]:
        yield insert, [json.dumps(key), row.get("time", started_us), 0]
    for index, ((write_time, ttl), values) in enumerate(sorted(writes.items(), key=lambda write: write[0])):
        if index == 0:
            yield insert, [json.dumps({**key, **values}), write_time, ttl]
        else:
            assignments = ", ".join(f'"{column}" = fromJson(%s)' for column in values)
            yield (f"UPDATE {name} USING TIMESTAMP %s AND TTL %s SET {assignments} WHERE {where}",
                   [write_time, ttl, *map(json.dumps, values.values()), *key_values])  # fmt: skip


def tombstone_statement(name, tombstone):
    where = " AND ".join(f'"{column}" {operator} fromJson(%s)' for column, operator, _ in tombstone["where"])
    values = [json.dumps(value) for _, _, value in tombstone["where"]]
    if "element" in tombstone:
        column = tombstone["column"]
        return (f'UPDATE {name} USING TIMESTAMP %s SET "{column}" = "{column}" - fromJson(%s) WHERE {where}',
                [tombstone["time"], json.dumps([tombstone["element"]]), *values])  # fmt: skip
    columns = ", ".join(f'"{column}"' for column in tombstone.get("columns", []))
    return f"DELETE {columns} FROM {name} USING TIMESTAMP %s WHERE {where}", [tombstone["time"], *values]


def load(session, keyspace, dumped):
    """Creates KEYSPACE from a dump, as it is when its processes have ended. Each TTL restarts from its value in the dump, up to a day."""
    for statement in dumped["schema"]:
        session.execute(statement.replace(KEYSPACE, keyspace))
    for name, table in dumped["tables"].items():
        for row in table["rows"]:
            cells = [cell for cell in row["cells"] if not 0 < cell[3] <= PRESENCE_SECONDS]
            if row["cells"] and not cells:
                continue
            for statement, parameters in row_statements(f"{keyspace}.{name}", table, row | {"cells": cells}, dumped["started_us"]):
                session.execute(statement, parameters)
        for tombstone in table.get("tombstones", []):
            session.execute(*tombstone_statement(f"{keyspace}.{name}", tombstone))
