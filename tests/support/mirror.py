# SPDX-License-Identifier: Apache-2.0
"""Two machines that can each be the primary or the mirror, and the checks that both engines must pass."""

import contextlib
import http.client
import http.server
import json
import smtplib
import ssl
import subprocess
import threading
import time

from support.account import Account
from support.cassandra import free_ports
from support.posthouse import START_SECONDS, STOP_SECONDS, Server
from support.process import WITH_US, until
from support.store_migration import (
    ALICE,
    PASSWORD,
    SETTINGS,
    assert_same_state,
    change,
    client_state,
    fill,
    imap,
    letter,
)


class Machine(Server):
    """Its configuration is the same in every role."""

    def __init__(self, settings=None, **options):
        super().__init__({**SETTINGS, **(settings or {})}, **options)
        [self.admin_port] = free_ports(1)
        self.token_path = self.directory / "mirror.token"
        self.config["listeners"] += [
            {"protocol": "jmap", "address": "127.0.0.1:0", "tls": "none"},
            {"protocol": "admin", "address": f"127.0.0.1:{self.admin_port}", "tls": "implicit"},
        ]

    def point_at(self, port, **settings):
        self.config.setdefault("mirror", {}).update(
            primary=f"https://127.0.0.1:{port}",
            token_file=str(self.token_path),
            tls_ca_file=str(self.authority.certificate),
            interval_ms=50,
            **settings,
        )
        self.write_config()

    def run(self, *words):
        """Starts a command that runs like the server."""
        assert self.process is None
        self._start_offset = self.log_path.stat().st_size if self.log_path.exists() else 0
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(
                [*WITH_US, *self.prefix, self.binary, "--config", self.config_path, *words],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        until(lambda: self.process.poll() is not None or self.events("ready"), START_SECONDS)
        assert self.events("ready"), self.log_tail()

    def await_exit(self):
        code = self.process.wait(STOP_SECONDS)
        self.process = None
        self.check_sanitizers()
        assert code == 0, self.log_tail()

    def json(self, *words):
        return json.loads(self.cli("--json", *words, timeout=300).stdout)

    def status(self):
        return self.json("mirror", "status")

    def health(self):
        """The finding of the check `mirror`, or None."""
        findings = json.loads(self.cli("--json", "health", check=False).stdout)
        return next((one for one in findings if one["componentName"] == "mirror"), None)

    def refusal(self, *words):
        result = self.cli(*words, check=False, timeout=300)
        assert result.returncode != 0, result.stdout
        return result.stderr.decode()

    def catch_up(self):
        """Waits for a pass that began after this call."""
        begun = time.monotonic()

        def is_current():
            elapsed_ms = (time.monotonic() - begun) * 1000
            status = self.status()
            assert "stopped" not in status, status
            return status["has_copy"] and status["lag_ms"] + 2 < elapsed_ms

        try:
            until(is_current, 120)
        except AssertionError as error:
            raise AssertionError(f"{self.status()}\n{self.log_tail()}") from error


def pair(stack, primary_settings=None, mirror_settings=None):
    """Returns a running primary and a mirror that is not started."""
    primary, mirror = (
        stack.enter_context(contextlib.closing(Machine(settings))) for settings in (primary_settings, mirror_settings)
    )
    primary.point_at(mirror.admin_port)
    mirror.point_at(primary.admin_port)
    primary.start()
    token = primary.cli("token", "create", "standby", "--scope", "mirror").stdout
    for machine in (primary, mirror):
        machine.token_path.write_bytes(token)
    return primary, mirror


def relaying(address):
    return {
        "outbound": {
            "mode": "relay",
            "relay_host": address,
            "relay_tls": "none",
            "relay_networks": ["127.0.0.0/8"],
            "retry_seconds": 3600,
            "dane": False,
            "mta_sts": False,
        }
    }


def queue_one(server):
    """The relay must defer it."""
    with smtplib.SMTP(*server.address("smtp"), local_hostname="client.example.org", timeout=60) as client:
        client.sendmail(ALICE, ["far@example.net"], letter("queued"))
    until(lambda: server.json("queue", "list", "--state", "deferred"))


def switch(old, new):
    """A planned switch. Leaves NEW serving and OLD following it."""
    old.restart()  # SQLite skips some UIDs at every start
    wanted = client_state(old)
    old.stop()
    old.run("mirror", "handover")
    result = new.json("mirror", "promote", "--planned")
    assert result["planned"] and not result["already_promoted"] and result["held"] == 0
    new.await_exit()
    old.await_exit()
    assert "handed over" in old.refusal("serve")
    new.start()
    assert_same_state(client_state(new), wanted)
    old.run("mirror")
    old.catch_up()
    assert until(lambda: old.events("mirror-pass"))[0]["copied"] == "0"


def check_switch_and_way_back(first, second):
    fill(first)
    second.run("mirror")
    second.catch_up()
    switch(first, second)
    change(second)
    first.catch_up()
    switch(second, first)
    Account(first, ALICE, PASSWORD).deliver(letter("last"))
    with imap(first) as client:
        client.select(b"INBOX")
    second.catch_up()
    # The machines may run different releases, and a newer one has further members.
    listed = [[(one["id"], one["bytes"], one["date"]) for one in side.json("message", "list", ALICE)] for side in (first, second)]
    assert listed[0] == listed[1] != []


class Relay:
    """Passes a mirror's requests on to PRIMARY. `before(kind)` runs while the mirror waits; if it returns true, the request fails."""

    def __init__(self, primary, mirror):
        self.before = lambda kind: False
        trust = ssl.create_default_context(cafile=primary.authority.certificate)
        relay = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def handle(self):
                self.upstream = http.client.HTTPSConnection("127.0.0.1", primary.admin_port, context=trust, timeout=60)
                with contextlib.closing(self.upstream), contextlib.suppress(OSError):
                    super().handle()

            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                if relay.before(int.from_bytes(body[9:17], "big")):
                    self.close_connection = True
                    return
                self.upstream.request("POST", self.path, body, dict(self.headers))
                response = self.upstream.getresponse()
                content = response.read()
                self.send_response_only(response.status)
                for name, value in response.getheaders():
                    if name.lower() not in ("content-length", "transfer-encoding", "connection"):
                        self.send_header(name, value)
                self.send_header("Content-Length", str(len(content)))
                self.end_headers()
                self.wfile.write(content)

        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        tls.load_cert_chain(*mirror.config["tls"]["certificates"][0].values())
        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.socket = tls.wrap_socket(self.server.socket, server_side=True)
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()
        mirror.point_at(self.server.server_port)

    def close(self):
        self.server.shutdown()
        self.server.server_close()
