# SPDX-License-Identifier: Apache-2.0
"""`posthouse sieve test` and Pigeonhole's sieve-test agree on generated scripts and messages."""

import random

import pytest

from conftest import SETTINGS, USER, Store
from support import pigeonhole

pytestmark = pytest.mark.peer


@pytest.mark.parametrize("seeds", [range(25), pytest.param(range(25, 100), marks=pytest.mark.long)], ids=["short", "long"])
def test_same_results_as_pigeonhole(seeds, tmp_path):
    path = tmp_path / "generated.sieve"
    envelope = ["--sender", pigeonhole.SENDER, "--recipient", pigeonhole.RECIPIENT]
    matched = 0
    with Store(settings=SETTINGS) as store:
        store.add_alice()
        for seed in seeds:
            rng = random.Random(seed)
            script, message = pigeonhole.script(rng), pigeonhole.message(rng)
            path.write_bytes(script)
            result = store.json("sieve", "test", USER, "--script", path, *envelope, stdin=message)
            ours = [action["mailbox"] for action in result["actions"] if action["action"] == "fileinto"]
            assert ours == pigeonhole.mailboxes(script, message), f"seed {seed}"
            matched += len(ours)
    assert matched > 5 * len(seeds), "too few rules match for a useful comparison"
