# SPDX-License-Identifier: Apache-2.0
"""merge_checker.py finds the faults of 0.4.0 from random seeds, which shows that its checks can fail."""

import functools

import pytest
from merge_checker import Run, killer

from support.releases import release_binary

pytestmark = pytest.mark.long

# The kind of violation, the step that causes it, and seeds. One of the seeds must find it, because threads can shift the kills.
FAULTS = {
    "a site restore sends canceled or sent mail again": ("sent-again", "restore_site", [7, 1, 6]),
    "a site restore doubles a message that `restore --user` had brought back and the user moved": ("doubled", "restore_site", [18]),
    "`restore --domain` brings back a removed forward": ("forward", "restore_domain", [6, 22]),
    "`restore --domain` brings back the stolen password of a removed user": ("login", "restore_domain", [5]),
    "an import doubles a renamed file of a Maildir with UIDs": ("doubled", "import_again", [1, 15]),
    "an import doubles the same mail in another format and with other dates": ("doubled", "import_converted", [17, 14]),
    "`deleted restore` doubles what `restore --user` had brought back": ("doubled", "deleted_restore", [8, 10]),
}


@pytest.fixture(scope="module")
def findings():
    with killer() as kills:
        yield functools.cache(lambda seed: {(kind, step) for kind, step, _ in Run(seed, kills, release_binary("0.4.0")).violations})


@pytest.mark.parametrize("fault", FAULTS)
def test_fault_is_found(findings, fault):
    kind, step, seeds = FAULTS[fault]
    assert any((kind, step) in findings(seed) for seed in seeds)
