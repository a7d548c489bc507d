# SPDX-License-Identifier: Apache-2.0
"""A Posthouse node of a cluster: `posthouse serve` inside a datacenter, on its Cassandra nodes."""

import pathlib

from support import preload
from support.posthouse import STOP_SECONDS, Server

SOURCES = pathlib.Path(__file__).resolve().parent
PORTS = {("smtp", "starttls"): 25, ("lmtp", "none"): 24, ("pop3", "starttls"): 110}


class ClusterServer(Server):
    """`name` is that of the node in a history: dc1-a, dc1-b, dc2-a and so on. Ports are fixed, so that clients find it
    again after a restart."""

    def __init__(self, cluster, datacenter, index, keyspace, hash_queue=1000, **of_cassandra):
        self.datacenter = datacenter
        self.name = f"{datacenter}-{'abcdefgh'[index]}"
        self.place = cluster.datacenter(datacenter)
        super().__init__(host=self.place.guest(index), prefix=self.place.command(), settings={
            # Clients come from a few addresses and log in again and again; what a hash costs is not the matter here.
            "auth": {"plaintext_networks": ["10.77.0.0/16"], "failures_before_delay": 10000, "failures": 10000,
                     "argon2_memory_kib": 64, "argon2_passes": 1, "hash_queue": hash_queue},
            "store": {"engine": "cassandra"},
            "cassandra": {
                "contact_points": cluster.contact_points(datacenter), "local_datacenter": datacenter, "keyspace": keyspace,
                "profile": "lwt-free", "request_timeout_ms": 5000, "requests_max": 64, "requests_waiting_max": 256,
                **of_cassandra},
            "limits": {"unauthenticated_per_address": 0, "connections_per_user": 0},
        })  # fmt: skip

    def standard_listeners(self):
        return [{"protocol": protocol, "address": f"{self.host}:{port}", "tls": tls} for (protocol, tls), port in PORTS.items()]

    def restart_with(self, library, **environment):
        """With a library preloaded, by the path of its source from this directory. Without one: as it was."""
        self.prefix = self.place.command(*(preload.prefix(SOURCES / library, self.directory, **environment) if library else []))
        self.restart()

    def restart_with_clock(self, offset_s):
        """The server's clock of the day is ahead by so much. Its monotonic clock is as it is."""
        self.restart_with(preload.CLOCK_OFFSET, CLOCK_OFFSET_SECONDS=offset_s)

    def restart_with_lost_replies(self, one_in):
        """Of Cassandra, while it serves; 0: all come again."""
        self.restart_with("lost_replies.c" if one_in else None, LOST_REPLIES=one_in, LOST_REPLIES_FROM=self.mark_of_loss)

    @property
    def mark_of_loss(self):
        return self.directory / "replies-are-lost"

    def start(self):
        """A server that cannot prepare its statements ends: nothing is lost until it is ready."""
        self.mark_of_loss.unlink(missing_ok=True)
        super().start()
        self.mark_of_loss.touch()
        return self

    @property
    def deadline_seconds(self):
        return self.config["cassandra"]["request_timeout_ms"] / 1000

    @property
    def stop_seconds(self):
        """A shutdown makes a dozen requests in sequence, so its limit grows with their timeout."""
        return max(STOP_SECONDS, 12 * self.deadline_seconds)

    @property
    def waiting_at_most(self):
        """Requests under way, and those that wait for them; logins that wait to be looked at."""
        requests = self.config["cassandra"]["requests_max"] + self.config["cassandra"]["requests_waiting_max"]
        return requests + self.config["auth"]["hash_queue"]

    def address(self, protocol, tls="starttls"):
        return self.host, PORTS[protocol, tls]

    def threads(self):
        text = pathlib.Path(f"/proc/{self.process.pid}/status").read_text(encoding="utf-8")
        return int(text.split("Threads:")[1].split()[0])
