# SPDX-License-Identifier: Apache-2.0
"""Reloading the configured routes, warnings of routes without effect, and a queue that nothing sends."""

import base64
import json
import threading

import pytest
from incoming import receive
from routed import STRICT_SANDBOX, address, outcomes, send_to_each, verdict, verdicts
from scripted_milter import Milter, packet
from sending import PASSWORD, USER, inbox, submit

from support.process import until
from support.queue_admin import queued, wait_deferred


def reload(server, **outbound):
    """Returns the reason if the reload fails, and otherwise None."""
    def ended():
        return [line for line in server.log_text().splitlines() if "event=reloaded" in line or "event=reload-failed" in line]

    before = len(ended())
    server.config["outbound"] |= outbound
    server.write_config()
    server.reload()
    line = until(lambda: ended()[before:])[0]
    return server.events("reload-failed")[-1]["reason"] if "reload-failed" in line else None


def relay(recipient_domain, peer, **keys):
    return {"recipient_domain": recipient_domain, "relay_host": peer.address, "relay_tls": "none"} | keys


def logins(peer):
    return [base64.b64decode(command.split()[2]) for command in peer.sent("AUTH")]


def test_a_reload_applies_relays_credentials_and_policies(make_sender, make_peer):
    first, second, partner = make_peer(["AUTH PLAIN"]), make_peer(["AUTH PLAIN"]), make_peer()
    server = make_sender(relay=first.address, outbound={"idle_seconds": 300}, sandbox=STRICT_SANDBOX)
    assert verdicts(send_to_each(server, ["one"])) == {"one": "sent 2.0.0"}
    login = server.directory / "login"
    login.write_text("me:old\n")
    assert reload(server, relay_host=second.address, relay_credentials_file=str(login), routes=[relay("partner.example.net", partner)],
                  tls_policies=[{"domain": "strict.example.net", "policy": "encrypt"}]) is None
    assert verdicts(send_to_each(server, ["two", "partner", "strict"])) == {
        "two": "sent 2.0.0", "partner": "sent 2.0.0", "strict": "deferred 4.7.4"}
    login.write_text("me:new\n")
    assert reload(server) is None
    send_to_each(server, ["three"])
    assert [len(peer.messages) for peer in (first, second, partner)] == [1, 2, 1]
    assert logins(second) == [b"\0me\0old", b"\0me\0new"]
    assert not server.events("needs-restart")


@pytest.mark.parametrize("change", ["policy", "relay", "route", "tls", "next hop", "moved in", "other domain"])
def test_a_change_applies_to_mail_that_waits_for_a_connection(make_sender, make_peer, change):
    """Both recipients are routed together. The second waits until the first one's transaction ends, after the change."""
    may_reply = threading.Event()
    old, new = make_peer(DOT=lambda *_: may_reply.wait(60) and "250 ok"), make_peer()
    server = make_sender(relay=old.address, outbound={"transaction_recipients": 1, "relay_connections": 1})
    domain = "example.org" if change == "moved in" else "example.net"
    if change == "moved in":
        server.cli("route", "add", "@example.org", "default")
    submit(server, [f"first@{domain}", f"second@{domain}"])
    until(lambda: old.sent("DATA"))
    keys = {
        "policy": {"tls_policies": [{"domain": domain, "policy": "encrypt"}]},
        "relay": {"relay_host": new.address},
        "route": {"routes": [relay(domain, new)]},
        "tls": {"relay_tls": "starttls"},
        "other domain": {"tls_policies": [{"domain": "example.com", "policy": "encrypt"}], "routes": [relay("example.com", new)]},
    }
    if change == "next hop":
        server.cli("route", "add", "@example.net", f"smtp:{new.address}")
    elif change == "moved in":
        server.user_add("second@example.org", PASSWORD)
        server.cli("route", "remove", "@example.org")
    else:
        assert reload(server, **keys[change]) is None
    may_reply.set()
    second = outcomes(server, [f"second@{domain}"])[f"second@{domain}"]
    assert (verdict(second) == "deferred 4.7.4") == (change in ("policy", "tls"))
    assert len(old.messages) == (2 if change == "other domain" else 1)
    assert len(new.messages) == (change in ("relay", "route", "next hop"))
    if change == "moved in":
        assert len(until(lambda: inbox(server, "second@example.org"))) == 1


def test_a_refused_reload_keeps_the_routes(make_sender, make_peer, tmp_path):
    first, second = make_peer(), make_peer()
    server = make_sender(relay=first.address)
    assert "missing" in reload(server, relay_host=second.address, relay_credentials_file=str(server.directory / "missing"))
    if server.events("sandbox")[0]["landlock"].isdigit():
        (tmp_path / "login").write_text("me:secret\n")
        reason = reload(server, relay_credentials_file=str(tmp_path / "login"))
        assert "Landlock" in reason and "restart" in reason
    reason = reload(server, relay_credentials_file="", routes=[{"recipient_domain": "example.com", "relay_host": "direct"}])
    assert "DNSSEC" in reason and "restart" in reason
    [certificate] = server.config["tls"]["certificates"]
    server.config["tls"]["certificates"] = [certificate | {"key": str(server.directory / "no.key")}]
    assert "no.key" in reload(server, routes=[])
    server.config["tls"]["certificates"] = [certificate]
    for mode in ("direct", "off"):
        assert reload(server, mode=mode) is None
    assert [event["key"] for event in server.events("needs-restart")] == ["outbound.mode"] * 2
    send_to_each(server, ["one"])
    assert (len(first.messages), second.clients) == (1, [])


def warnings(server, *options):
    return [line.removeprefix("posthouse: warning: ") for line in server.cli(*options, "check-config").stderr.decode().splitlines()]


def doctor(server, check):
    return [one["what"] for one in json.loads(server.cli("--json", "doctor", check=False).stdout) if one["check"] == check]


def test_routes_without_effect(make_sender, make_peer):
    peer = make_peer()
    routes = [relay("Example.ORG", peer), relay(".example.net", peer, sender_domain="example.org"), relay("a.example.net", peer),
              relay("b.example.net", peer, sender_domain="example.org")]
    server = make_sender(relay=peer.address, outbound={"routes": routes}).restart()
    local = ("outbound.routes.0 has no effect, because example.org is a local domain; "
             "run `posthouse route add @example.org default` to send its unknown users there")
    shadowed = ("outbound.routes.3 has no effect, because outbound.routes.1 matches all its mail first; "
                "move it before outbound.routes.1, or remove it")
    assert warnings(server) == [local, shadowed]
    assert [event["reason"] for event in server.events("route-unused")] == [local, shadowed]
    server.cli("route", "add", "bo@example.org", "default")
    assert warnings(server, "--json") == [shadowed]
    server.stop()
    assert warnings(server) == [shadowed]
    assert warnings(server, "--set", "outbound.mode=off") == [
        "outbound.routes has no effect, because outbound.mode is off; set outbound.mode to direct or relay, or remove the routes"]
    server.config["outbound"]["mode"] = "off"
    server.write_config()
    assert "outbound.routes has no effect, because outbound.mode is off" in doctor(server, "configuration")


def queue_health(server):
    [found] = json.loads(server.cli("--json", "health", "queue").stdout)
    return found["status"], found["cause"]


def test_queued_mail_that_cannot_be_sent_is_reported(make_sender, make_peer):
    server = make_sender(relay=make_peer(RCPT="450 4.2.0 later").address)
    submit(server, [address("one")])
    [waiting] = wait_deferred(server)
    milter = Milter({"E": packet("q", "a virus") + packet("a")})
    server.config["milters"] = [{"address": milter.address}]
    server.config["outbound"] = {"mode": "off"}
    server.write_config()
    server.restart()
    cause = "1 queued message cannot be sent, because outbound.mode is off: set it and restart, or run `posthouse queue delete`"
    assert [(event["level"], event["reason"]) for event in server.events("health")] == [("warning", cause)]
    assert queue_health(server) == ("degraded", cause)
    assert f"queue is degraded: {cause}" in doctor(server, "server")
    receive(server, [USER])
    milter.close()
    server.cli("queue", "delete", waiting["id"])
    until(lambda: queue_health(server) == ("healthy", None), 10)
    assert len(queued(server)) == 1, "the quarantined message does not count"
