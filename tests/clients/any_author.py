# SPDX-License-Identifier: Apache-2.0
"""Settings for tests that submit the corpora unchanged: their From fields name other people."""

ANY_AUTHOR = {"smtp": {"check_from_header": False}}
