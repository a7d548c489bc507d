# SPDX-License-Identifier: Apache-2.0
"""Adds the tombstones of a keyspace to its dump. CQL cannot read them, so Tombstones.java reads the SSTables. It needs a JDK."""

import collections
import json
import pathlib
import subprocess

READER = pathlib.Path(__file__).with_name("Tombstones.java")


def read_sstables(node, keyspace):
    node.nodetool("flush", keyspace)
    node.nodetool("disableautocompaction", keyspace)
    files = sorted((node.directory / "data/data" / keyspace).glob("*/*-Data.db"))
    options = ["-Dfile.encoding=UTF-8", f"-Dcassandra.config=file://{node.directory}/cassandra.yaml",
               f"-Dcassandra-rackdc.properties=file://{node.directory}/cassandra-rackdc.properties"]  # fmt: skip
    command = [*node.tool_command("")[:-1], *options, READER, *files]
    return [json.loads(line) for line in subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout.splitlines()]


def range_slices(clustering, start, end):
    """Splits the rows between two bounds into what one DELETE can select. Each slice is a list of [column, operator, value]."""

    def equal(values):
        return [[column.column_name, "=", value] for column, value in zip(clustering, values, strict=False)]

    shared = 0
    while start[0][shared:] and start[0][shared:shared + 1] == end[0][shared:shared + 1]:
        shared += 1
    middle, edges = equal(start[0][:shared]), []
    for (values, is_inclusive), operators in ((start, "><"), (end, "<>")):
        for index in range(shared, len(values)):
            column = clustering[index]
            operator = operators[column.clustering_order == "desc"] + "=" * (is_inclusive and index == len(values) - 1)
            condition = [column.column_name, operator, values[index]]
            if index == shared:
                middle.append(condition)
            else:
                edges.append([*equal(values[:index]), condition])
    return [middle, *edges]


def add_to_table(table, columns, found):
    clustering = [column for column in columns if column.kind == "clustering"]
    names = [column.column_name for column in (*(one for one in columns if one.kind == "partition_key"), *clustering)]
    cells = collections.defaultdict(list)
    markers = collections.defaultdict(int)
    table["tombstones"] = []
    for one in found:
        where = [[name, "=", value] for name, value in zip(names, one["key"], strict=False)]
        if one["kind"] == "marker":
            key = json.dumps(one["key"])
            markers[key] = max(markers[key], one["time"])
        elif one["kind"] == "cell" and "element" not in one:
            cells[json.dumps(where), one["time"]].append(one["column"])
        else:
            slices = range_slices(clustering, one["from"], one["to"]) if one["kind"] == "range" else [[]]
            rest = {name: one[name] for name in ("time", "column", "element") if name in one}
            table["tombstones"] += [{"where": where + conditions} | rest for conditions in slices]
    table["tombstones"] += [{"where": json.loads(where), "time": time, "columns": some} for (where, time), some in cells.items()]
    for row in table["rows"]:
        if not row["cells"]:
            row["time"] = markers[json.dumps([row["key"][name] for name in names])]
            assert row["time"], row


def add(dumped, node, session, keyspace):
    """Nothing may have written to KEYSPACE since the dump. Counters are left out, because their deletions cannot be backdated."""
    found = read_sstables(node, keyspace)
    for name, table in dumped["tables"].items():
        if "counter" not in table["types"].values():
            columns = session.execute("SELECT * FROM system_schema.columns WHERE keyspace_name = %s AND table_name = %s", [keyspace, name])
            add_to_table(table, sorted(columns, key=lambda column: column.position), [one for one in found if one["table"] == name])
