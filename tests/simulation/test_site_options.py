# SPDX-License-Identifier: Apache-2.0
"""The optional parts of a site work together, and keep a run deterministic."""

from simulating.runs import Plan

PLAN = """site encrypted=1 s3=1 customers=1 renamed_domain=1
+0 a create-token ann
+0 a rotate-key
+2 a restart 1
+10 a retire-key
+0 b as-customer acme2 suspend max@three.example
+1 a change-customer beta
+0 a rename-domain pat@old.example
+15 b as-customer acme2 show max@three.example
+0 b use-token ann
+1 a s3-timeouts 10
+0.1 a deliver-burst bob
"""


def test_a_site_with_every_option_repeats_its_run(simulator):
    first, second = (simulator.run(Plan.parse(PLAN)) for _ in range(2))
    assert not first.violations
    assert {"key rotate", "key retire", "domain rename", "domain set", "token create"} <= first.operations
    assert first.digest == second.digest
