# SPDX-License-Identifier: Apache-2.0
"""One server with a route to each of several peers, for tests of the SMTP client."""

from sending import letter, submit

from support.process import until

STRICT_SANDBOX = {"seccomp": "kill"}


def address(name):
    return f"bob@{name}.example.net"


def routed(make_sender, relays, outbound=None, **settings):
    """RELAYS maps a name to a relay's address, or to the keys of a route. Mail to address(name) takes that route."""
    routes = [{"recipient_domain": f"{name}.example.net", "relay_tls": "none"}
              | ({"relay_host": relay} if isinstance(relay, str) else relay) for name, relay in relays.items()]
    return make_sender(relay=routes[0]["relay_host"], outbound={"routes": routes} | (outbound or {}), sandbox=STRICT_SANDBOX, **settings)


def outcomes(server, recipients):
    """Waits for the first `outbound` event of each recipient, and returns them by recipient."""
    def logged():
        first = {event["recipient"].encode().decode("unicode_escape"): event for event in reversed(server.events("outbound"))}
        return first.keys() >= set(recipients) and first

    return until(logged)


def send_to_each(server, names, message=None):
    """Returns the outcomes of one message, by name."""
    recipients = [address(name) for name in names]
    submit(server, recipients, message or letter())
    found = outcomes(server, recipients)
    return {name: found[address(name)] for name in names}


def verdict(event):
    return f"{event['result']} {event['status']}"


def verdicts(events):
    return {name: verdict(event) for name, event in events.items()}
