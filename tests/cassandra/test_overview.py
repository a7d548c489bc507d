# SPDX-License-Identifier: Apache-2.0
"""`statistics` and `attention` in a cluster."""

import contextlib
import json
from typing import Any

from support import overview
from support.dns import NameServer
from support.site import Site


def test_every_server_reports_the_sum(kept_keyspaces: Any) -> None:
    with kept_keyspaces.maker() as make, NameServer({}, port=0) as names, contextlib.ExitStack() as stack:
        site: Any = Site(stack, make(profile="deferred") | overview.settings(names.endpoint), has_twin=True)
        overview.check_counts_and_held_mail(site)
        site.twin.deliver(b"Subject: one more\r\n\r\n", overview.EVE)
        assert overview.totals(json.loads(site.twin.cli("--json", "statistics").stdout)) == (6, 3, 2, 1)
