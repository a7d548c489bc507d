# SPDX-License-Identifier: Apache-2.0
"""A real Apache James and Posthouse on one keyspace. README.md lists the fixtures."""

import contextlib
import os
import pathlib

import pytest
from cassandra import ConsistencyLevel
from shared_keyspace import DATACENTER, beside, new_user

from support.cassandra import Node
from support.cluster import open_session
from support.james import CASSANDRA_VERSION, James


def running(kind):
    """The James of that kind that `tools/james` runs, if any."""
    directory = pathlib.Path(os.environ.get("POSTHOUSE_TEST_JAMES", "/nonexistent")) / kind
    return James.running_in(directory) if (directory / "james.json").exists() else None


@pytest.fixture(scope="session")
def node(tmp_path_factory):
    if james := running("plain") or running("deduplicating"):
        yield james.node
        return
    own = Node(tmp_path_factory.mktemp("cassandra"), heap_mib=1536, patience=5, version=CASSANDRA_VERSION)
    try:
        yield own.start()
    finally:
        own.kill()


@pytest.fixture(scope="session")
def session(node):
    with open_session([node.address], node.port, DATACENTER, level=ConsistencyLevel.ONE) as opened:
        yield opened


def james_of_kind(kind, node, tmp_path_factory):
    if james := running(kind):
        return contextlib.nullcontext(james)
    return James(tmp_path_factory.mktemp("james"), node, kind, deduplication=kind == "deduplicating")


@pytest.fixture(scope="session")
def james(node, tmp_path_factory):
    with james_of_kind("plain", node, tmp_path_factory) as started:
        yield started


@pytest.fixture(scope="session")
def deduplicating_james(node, tmp_path_factory):
    with james_of_kind("deduplicating", node, tmp_path_factory) as started:
        yield started


@pytest.fixture(scope="session")
def posthouse(james):
    with beside(james) as server:
        yield server


@pytest.fixture
def user(james, posthouse):
    return new_user(james, posthouse)
