# SPDX-License-Identifier: Apache-2.0
"""The parts of tools/run-tests that do not depend on which suites exist. They import `support` from tests/."""
