# SPDX-License-Identifier: Apache-2.0
"""Keeps the seeds complete. The fuzzers themselves run only in `make fuzz` and `make test-all`."""

import fuzz_http
import fuzz_http_seeds
import fuzz_sessions

from support.posthouse import ROOT


def test_every_fuzz_target_has_seeds():
    targets = {path.stem for path in (ROOT / "src").rglob("fuzz_*.c")}
    assert {name for name in targets if not (ROOT / "tests/fuzz" / name).is_dir()} == {"fuzz_imap_fetch"}  # it takes `messages`


def test_every_request_body_of_the_admin_api_has_a_seed():
    with fuzz_sessions.WireServer("fuzzed") as server:
        routes = fuzz_http.Stage(server).routes
    bodies = [operation["requestBody"] for _, _, operation in routes if "requestBody" in operation]
    schemas = {content["schema"]["$ref"].rpartition("/")[2] for body in bodies for content in body["content"].values()}
    assert schemas == set(fuzz_http_seeds.API_CONTENTS)
