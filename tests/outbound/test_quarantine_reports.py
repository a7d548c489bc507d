# SPDX-License-Identifier: Apache-2.0
"""`search` and `erase` say what they leave in the quarantine."""

import contextlib
import json
import re

from scripted_milter import Milter, packet

from support.site import DOMAIN, Site

ANN, BOB, SALES = (f"{name}@{DOMAIN}" for name in ("ann", "bob", "sales"))


def test_search_and_erase_report_quarantined_mail():
    with contextlib.ExitStack() as stack:
        milter = stack.enter_context(contextlib.closing(Milter({"E": packet("q", "a virus") + packet("a")})))
        site = Site(stack, {"milters": [{"address": milter.address}]})
        site.add(ANN, BOB)
        site.server.alias_add(SALES, ANN)
        assert [site.receive(address, "invoice") for address in (ANN, SALES, BOB)] == [250] * 3
        found = site.json("search", "--text", "invoice")
        assert (found["matches"], found["not_searched"]) == ([], {"quarantine": 3, "outbound_queue": 0})
        assert b"were not searched. Quarantined: 3, outbound: 0." in site.server.cli("search", "--text", "invoice").stderr

        site.server.user_remove(ANN)
        site.add(ANN)
        result = site.server.cli("--json", "erase", check=False)
        left = [item for item in json.loads(result.stdout) if item["place"] == "queue"]
        assert result.returncode == 65 and [item["state"] for item in left] == ["left"] * 2
        for item, address in zip(left, (ANN, SALES), strict=True):
            assert item["detail"].startswith(f"1 message for the removed recipient {address}, 1 on hold")
            [message] = site.json(*re.findall("`posthouse (.*)`", item["detail"])[0].split())
            site.run("queue", "delete", message["id"])
        assert "removed recipient" not in site.run("erase")
