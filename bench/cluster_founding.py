# SPDX-License-Identifier: Apache-2.0
"""The experiment of JAMES-3623, with each form of Apache James and each profile of Posthouse in turn on one cluster."""

import argparse
import concurrent.futures
import pathlib
import time
from collections.abc import Iterator
from typing import Any

import servers
from cluster_james import FASTEST_FORM, Figures, until_steady
from cluster_run import REPLICATION_SECONDS, USERS, Snapshot, Trial

from support import james
from support.cluster import Cluster

# In the order of the run. Posthouse gets the coldest Cassandra, and the rows that leave Paxos rounds unfinished come last.
ROWS = ("deferred", "lwt-free", f"james-{FASTEST_FORM}", "lwt", "james-weak", "james-default")
# The warm-up has users of its own, so that it leaves no tombstones in the measured mailboxes.
WARM_UP_USERS = {"first-user": USERS}
WARM_UP_CONNECTIONS = 32
WARM_UP_MAILS = 10 * USERS  # that POP3 lists and deletes
QUIT_SECONDS_MAX = 1800
QUIET_CPU, QUIET_SECONDS, BACKGROUND_SECONDS_MAX = 0.5, 7, 1800  # Posthouse's last work on a deletion starts five seconds after it
IDLE_SECONDS = 10


class JamesNode:
    """James in a datacenter, with the methods of PosthouseNode that a Trial uses."""

    def __init__(self, directory: pathlib.Path, cluster: Cluster, datacenter: str, keyspace: str, form: str) -> None:
        place = cluster.datacenter(datacenter)
        properties = {
            "datastax-java-driver.basic.request.consistency": "QUORUM" if form == "default" else "LOCAL_QUORUM",
            "datastax-java-driver.advanced.request-tracker.classes.0": "posthouse.SerialTimeouts",
        }
        self.james = james.James(directory, cluster.nodes_of(datacenter)[0], keyspace, datacenter, properties=properties,
                                 is_measured=True, form=form, host=place.guest(0), prefix=place.command())  # fmt: skip

    @property
    def process(self) -> Any:
        return self.james.process

    def start(self) -> None:
        self.james.start()

    def stop(self) -> None:
        self.james.stop()

    def address(self, protocol: str) -> str:
        return f"{self.james.host}:{self.james.ports[protocol]}"

    def add_domain(self) -> None:
        Cluster.repeat(lambda: self.james.domain_add(servers.DOMAIN))

    def add_users(self, prefix: str, count: int) -> None:
        def add(number: int) -> None:
            path = f"/users/{prefix}{number}@{servers.DOMAIN}?force"
            Cluster.repeat(lambda: self.james.admin("PUT", path, {"password": servers.PASSWORD}))

        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(add, range(count)))

    def status(self) -> Figures:
        return {"statements": {}, "cassandra": {"serial_timeouts": self.james.log_text().count("SERIAL timeout\n")}}


class PosthouseTrial(Trial):
    user_count = 2 * USERS


class JamesTrial(PosthouseTrial):
    def new_node(self, datacenter: str, index: int) -> JamesNode:
        directory = self.directory / f"{self.profile}-{datacenter}-{index}"
        return JamesNode(directory, self.cluster, datacenter, self.keyspace, self.profile.removeprefix("james-"))

    def make_keyspace(self) -> None:
        with self.cluster.session() as session:
            self.cluster.create_keyspace(session, self.keyspace)

    def deliver(self, record: pathlib.Path | None = None, **options: object) -> Any:
        return super().deliver(record, reset=1, **options)  # James's LMTP server keeps the recipients of a transaction until RSET


def await_background(trial: Trial) -> None:
    trial.await_removals()
    quiet = 0
    for _ in range(BACKGROUND_SECONDS_MAX):
        before = trial.cpu_seconds()
        time.sleep(1)
        quiet = quiet + 1 if trial.cpu_seconds() - before < QUIET_CPU else 0
        if quiet == QUIET_SECONDS:
            return
    raise RuntimeError(f"{trial.profile}: the background work did not end")


def warm_up(trial: Trial, seconds: int) -> list[float]:
    """Returns the rates of the rounds at saturation."""

    def rate() -> float:
        result = trial.deliver(seconds=seconds, connections=WARM_UP_CONNECTIONS, **WARM_UP_USERS)
        return float(result["done"] / result["seconds"])

    trial.deliver(count=USERS, connections=4)  # creates the mailboxes, which takes a lightweight transaction in every form of James
    trial.sessions("delete")
    trial.deliver(count=WARM_UP_MAILS, connections=8, **WARM_UP_USERS)
    trial.sessions("stat", **WARM_UP_USERS)
    trial.sessions("delete", **WARM_UP_USERS)
    return until_steady(rate)


def cpu_between(before: Snapshot, after: Snapshot) -> Figures:
    return {"server": after.posthouse_cpu_s - before.posthouse_cpu_s, "cassandra": after.cassandra_cpu_s - before.cassandra_cpu_s}


def list_all(trial: Trial, accepted: int) -> Any:
    """Returns the first STAT of all users. Its count is the latest, in case a datacenter lacked mail at first."""
    first = trial.sessions("stat")
    deadline = time.monotonic() + REPLICATION_SECONDS
    while first["messages"] < accepted and time.monotonic() < deadline:
        time.sleep(5)
        first["messages"] = trial.sessions("stat")["messages"]
    return first


def measure(trial: Trial, options: argparse.Namespace) -> Figures:
    """Each step ends when its background work has ended."""
    row: Figures = {"warm_up": warm_up(trial, max(1, options.warm_up // 3))}
    await_background(trial)
    paxos_writes = trial.cluster.paxos_writes()
    idle = trial.cpu_seconds()
    time.sleep(IDLE_SECONDS)
    row["idle_cores"] = (trial.cpu_seconds() - idle) / IDLE_SECONDS

    start = trial.snapshot()
    row["deliver"] = trial.deliver(rate=options.rate, seconds=options.seconds, connections=options.offering)
    await_background(trial)
    delivered = trial.snapshot()
    row["stat"] = list_all(trial, row["deliver"]["done"])
    listed = trial.snapshot()
    row["delete"] = trial.sessions("delete", connections=USERS, patience=QUIT_SECONDS_MAX)
    await_background(trial)
    end = trial.snapshot()

    row["cpu_s"] = {"deliver": cpu_between(start, delivered), "stat": cpu_between(delivered, listed), "delete": cpu_between(listed, end)}
    row["serial_timeouts"] = end.serial_timeouts - start.serial_timeouts
    row["paxos_writes"] = trial.cluster.paxos_writes() - paxos_writes
    row["left"] = trial.await_empty()["messages"]
    return row


def run(options: argparse.Namespace, directory: pathlib.Path, binaries: pathlib.Path) -> Iterator[tuple[str, Figures]]:
    """Yields each row when it is measured."""
    james.fetch()
    with Cluster(2, options.nodes, 1, is_measured=True, heap_mib=options.heap, version=james.CASSANDRA_VERSION) as cluster:
        for name in options.founding:
            kind = JamesTrial if name.startswith("james-") else PosthouseTrial
            with kind(cluster, name, 1, directory, binaries) as trial:
                yield name, measure(trial, options)
