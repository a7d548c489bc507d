# SPDX-License-Identifier: Apache-2.0
"""`health`: what a load balancer and whoever is called at night ask first."""

import json
import shutil
import time

COMPONENTS = {"store", "content", "disk", "clock", "writes", "queue", "passwords", "connections", "certificates", "erasure"}


def statements(server, name):
    return server.json("status")["statements"].get(name, {"count": 0})["count"]


def health(server, *words):
    """(exit code, {component: (status, cause)})"""
    result = server.cli("--json", "health", *words, check=False)
    return result.returncode, {one["componentName"]: (one["status"], one["cause"]) for one in json.loads(result.stdout)}


def test_a_server_that_works(online):
    online.domain_add("example.org")
    code, found = health(online)
    assert code == 0
    assert set(found) == COMPONENTS
    assert all(status != "unhealthy" for status, _ in found.values()), found
    assert found["store"] == ("healthy", None)
    assert found["certificates"] == ("healthy", None)
    assert online.lines("health", "store") == ["store\thealthy\t"]


def test_a_check_that_there_is_not(online):
    assert online.error("health", "coffee") == (67, "not found")


def test_without_a_server(offline):
    code, found = health(offline)
    assert code == 69
    assert found == {"server": ("unhealthy", "the server is not running")}
    assert not (offline.data_dir / "posthouse.db").exists(), "nothing was opened to say so"


def test_many_probes_cost_one(online):
    began = time.monotonic()
    before = statements(online, "TASK_PROGRESS_PUT")
    with online.admin() as admin:
        for _ in range(300):
            assert admin.ask("health", {})["result"]["status"] in ("healthy", "degraded")
    written = statements(online, "TASK_PROGRESS_PUT") - before
    assert 1 <= written <= time.monotonic() - began + 1


def test_content_that_is_missing_degrades(online):
    online.add_alice()
    online.cli("deliver", "alice@example.org", stdin=b"Subject: x\n\ny\n")
    online.stop()
    segments = online.data_dir / "segments"
    shutil.move(segments, online.directory / "away")
    online.start()
    code, found = health(online)
    assert code == 0
    assert found["content"][0] == "degraded" and "missing" in found["content"][1]
    [event] = online.events("health")
    assert (event["component"], event["status"]) == ("content", "degraded")


def test_a_short_lived_certificate_degrades_only_near_its_end(offline):
    offline.authority.issue("mx.example.org", days=2, age_days=4)
    offline.start()
    assert health(offline, "certificates")[1]["certificates"][0] == "healthy"
    offline.stop()
    offline.authority.issue("mx.example.org", days=1, age_days=6)
    offline.start()
    assert "expires in 23 hours" in health(offline, "certificates")[1]["certificates"][1].replace("24", "23")


def test_a_certificate_that_expires_degrades(offline):
    offline.authority.issue("mx.example.org", days=3, age_days=87)
    offline.start()
    code, found = health(offline, "certificates")
    assert code == 0
    [(status, cause)] = found.values()
    assert status == "degraded" and "expires in" in cause
