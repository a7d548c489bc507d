# SPDX-License-Identifier: Apache-2.0
"""Runs the steps of docs/cluster/procedures.md on a cluster with servers and clients.

The commands are those of the page, with the example's datacenters and replicas replaced. `cqlsh`, `systemctl` and `journalctl` are
stand-ins."""

import contextlib
import imaplib
import re
import time

import mail_load
from cluster_server import PORTS, ClusterServer
from conftest import PATIENCE, REQUEST_TIMEOUT_MS
from scenario import DOMAIN, Scenario

from drills.manual import Procedure
from support.cluster import SETTLE_SECONDS
from support.problems import problems
from support.snapshot_manual import run_script

DATACENTERS = {"paris": "dc1", "milan": "dc2"}
MORE_PORTS = {"imap": 143, "jmap": 443}
CLIENT_PAUSE = 0.3  # seconds; a drill takes minutes, and Cassandra needs the processors
WAIT_SECONDS = 420  # `lost-writes` takes up to four minutes


def wait(condition, what):
    """Returns the first true value of CONDITION. Polls slowly, because most conditions start a program."""
    deadline = time.monotonic() + WAIT_SECONDS
    while not (found := condition()):
        assert time.monotonic() < deadline, f"waited in vain until {what}"
        time.sleep(1)
    return found


def await_problem(server, kind, text=""):
    return wait(lambda: [item for item in problems(server, kind) if text in item["text"]], f"{server.name} reports {kind}")[0]


def await_no_problem(server, kind):
    wait(lambda: not problems(server, kind), f"{kind} ends on {server.name}")


def programs(node=None, server=None):
    """Returns the programs of a machine, for run_script. The stand-in for `cqlsh -e` only prints its statement."""
    found = {"cqlsh": ["sh", "-c", 'test "$1" = -e && echo "CQL $2"', "cqlsh"]}
    if node:
        found["nodetool"] = node.nodetool_command()
        found["sstableloader"] = [*node.tool_command("BulkLoader"), "--conf-path", node.directory / "cassandra.yaml"]
    if server:
        found["posthouse"] = [*server.prefix, server.binary, "--config", server.config_path]
        found["journalctl"] = ["sh", "-c", 'cat "$0"', server.log_path]
    return found


class ImapServer(ClusterServer):
    def standard_listeners(self):
        more = [{"protocol": name, "address": f"{self.host}:{port}", "tls": "implicit" if name == "jmap" else "none"}
                for name, port in MORE_PORTS.items()]  # fmt: skip
        return super().standard_listeners() + more

    def address(self, protocol, tls="starttls"):
        return self.host, MORE_PORTS.get(protocol) or PORTS[protocol, tls]

    def uids(self, account):
        """Returns the UIDs of the INBOX."""
        with imaplib.IMAP4(*self.address("imap"), timeout=mail_load.CLIENT_SECONDS) as client:
            client.login(account.user, account.password)
            status, reply = client.select("INBOX")
            assert status == "OK", reply
            return [int(uid) for uid in client.uid("SEARCH", "ALL")[1][0].split()]


class Site(Scenario):
    """A keyspace with its servers and users. Its profile may use Paxos."""

    def __init__(self, cluster, keyspace, places, directory):
        super().__init__(cluster, keyspace, list(places), directory)
        self.loads = 0

    def assert_no_paxos(self):
        """Overrides the check of profile lwt-free."""

    @contextlib.contextmanager
    def clients(self, *servers):
        """Runs the load on SERVERS. It is served when the block begins, and before it ends if its servers run."""
        self.loads += 1
        self.load = load = mail_load.Load(self.history, servers, self.accounts, f"l{self.loads}", CLIENT_PAUSE)
        with load:
            self.await_clients(*servers)
            yield
            self.await_clients(*(server for server in servers if server.process))
        assert not load.errors, load.errors

    def await_clients(self, *servers, deliveries=10):
        since = self.fault("next step")
        for server in servers:
            self.await_service([server.name], since, deliveries)

    def judge(self, **options):
        super().judge(deliveries=10, **options)
        bounced = [answer for _, answer in self.history.answers() if answer["reply"].startswith("5")]
        assert not bounced, f"mail for existing users was refused: {bounced[:3]}"


class Drill(contextlib.ExitStack):
    """Owns the servers of one test."""

    def __init__(self, cluster, keyspace, directory):
        super().__init__()
        self.cluster, self.keyspace, self.directory = cluster, keyspace, directory

    def server(self, datacenter, profile="deferred", index=0, keyspace=None, **sections):
        """Returns a server that is not started. SECTIONS are merged into its configuration."""
        server = ImapServer(self.cluster, datacenter, index, keyspace or self.keyspace, profile=profile,
                            request_timeout_ms=REQUEST_TIMEOUT_MS)  # fmt: skip
        self.callback(server.close)
        server.config["hostname"] = f"{server.name}.{DOMAIN}"
        for name, section in sections.items():
            server.config[name] = server.config.get(name, {}) | section
        server.write_config()
        return server

    def site(self, replication, *servers):
        """Creates the keyspace and its users, and starts SERVERS."""
        servers[0].cli("schema", "create", "--replication", replication, timeout=600)
        servers[0].domain_add(DOMAIN)
        for server in servers:
            server.start()
        site = Site(self.cluster, self.keyspace, servers, self.directory)
        self.callback(site.history.close)
        return site

    def cql(self, statement):
        """Runs STATEMENT in dc1 and waits for schema agreement, as cqlsh does."""
        with self.cluster.session(timeout=60 * PATIENCE) as session:
            rows = list(session.execute(statement))
            assert session.cluster.control_connection.wait_for_schema_agreement(wait_time=SETTLE_SECONDS)
            return rows

    def procedure(self, heading, **replacements):
        return Steps(self, heading, **replacements)


class Steps(Procedure):
    """One procedure. REPLICAS replaces the example's number of replicas in each datacenter."""

    def __init__(self, drill, heading, replicas=1):
        super().__init__("cluster/procedures.md", heading)
        self.drill, self.replicas = drill, replicas

    def lines(self, number):
        text = "\n".join(super().lines(number))
        text = re.sub(r"(paris|milan)(': |=)\d", rf"\1\g<2>{self.replicas}", text)
        return re.sub("paris|milan", lambda name: DATACENTERS[name[0]], text).splitlines()

    def run(self, number, node=None, server=None, **variables):
        """Runs a step on a machine that has NODE and SERVER, and returns its output."""
        output = ""
        for line in self.script(number).splitlines():
            started = time.monotonic()
            if line.startswith("systemctl "):
                self.control(line, server)
                continue
            result = run_script(f'cd "$WORK"\n{line}', programs(node, server), KEYSPACE=self.drill.keyspace,
                                WORK=self.drill.directory, **variables)  # fmt: skip
            if line.startswith("cqlsh "):
                self.drill.cql(result.stdout.removeprefix("CQL "))
            print(f"{time.monotonic() - started:5.1f} s  {line}")
            output += result.stdout + result.stderr
        return output

    @staticmethod
    def control(line, server):
        actions = {"start": server.start, "stop": server.stop, "disable --now": server.stop, "enable": lambda: None}
        actions[re.fullmatch("systemctl (.*) posthouse", line)[1]]()

    def await_status(self, number, node, states):
        """Repeats a step that runs `nodetool status`, until it shows STATES, a dictionary by address."""
        def is_shown():
            return {address: state for state, address in re.findall(r"(?m)^([UD][NLJM]) +(\S+)", self.run(number, node))} == states

        wait(is_shown, f"nodetool shows {states}")

    def await_all_up(self, number):
        nodes = self.drill.cluster.nodes
        for node in nodes:
            self.await_status(number, node, {one.address: "UN" for one in nodes})
