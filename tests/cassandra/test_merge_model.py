# SPDX-License-Identifier: Apache-2.0
"""The steps of recovery/merge_checker.py that exist on Cassandra."""

import pathlib
import sys

import pytest

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "recovery"))

from merge_checker import PROFILES, check, killer


@pytest.fixture(scope="module")
def kills():
    with killer() as opened:
        yield opened


def test_sample(make_keyspace, kills):
    check(1, kills, make_keyspace(profile=PROFILES[1]), steps=30)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(2, 12))
def test_seed(make_keyspace, kills, seed):
    check(seed, kills, make_keyspace(profile=PROFILES[seed % 2]))
