# SPDX-License-Identifier: Apache-2.0
"""A real Apache James 3.8.1 on a Cassandra keyspace: IMAP, POP3, LMTP, SMTP, ManageSieve and webadmin on loopback.

The jars come from Maven Central (tools/james-pom.xml). james-server/ has the main class and the configuration.
`James` has the `address` and `user_add` of `Server`, so `Account` works with either.
"""

import fcntl
import hashlib
import imaplib
import json
import pathlib
import shutil
import subprocess
import time
import types
import urllib.error
import urllib.parse
import urllib.request

from support import cassandra, maven
from support.cassandra import ROOT, free_ports, java
from support.process import WITH_US, end, run

POM = ROOT / "tools" / "james-pom.xml"
CACHE = ROOT / "build" / "james"
SOURCES = pathlib.Path(__file__).with_name("james-server")
CASSANDRA_VERSION = "4.1.10"  # James 3.8 calls dateof(), which Cassandra 5 has removed
PROTOCOLS = ("imap", "pop3", "lmtp", "smtp", "managesieve", "webadmin")
# "weak" turns off the three strong.consistency settings of JAMES-3435. "random" also has random UIDs and MODSEQs, and no IMAP.
# Like James's POP3 application, it keeps no threads and no access control lists.
FORMS = ("default", "weak", "random")
START_SECONDS = 600
START_ATTEMPTS = 4


def class_path():
    """Fetches James and compiles the main class, unless that has been done."""
    jars = maven.jars(POM, CACHE, "james-server-memory-app-*.jar", {})
    libraries = f"{jars[0].parent}/*"
    sources = sorted(SOURCES.glob("*.java"))
    digest = hashlib.sha256(b"".join(path.read_bytes() for path in sources)).hexdigest()[:16]
    classes = jars[0].parent / f"classes-{digest}"
    with open(CACHE / "lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not classes.is_dir():
            partial = classes.with_suffix(".partial")
            javac = pathlib.Path(java()).with_name("javac")
            run(javac, "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", libraries, "-d", partial, *sources, timeout=600)
            partial.rename(classes)
    return f"{classes}:{libraries}"


def fetch():
    """Gets everything that the tests with James need."""
    class_path()
    cassandra.jars(CASSANDRA_VERSION)


class James:
    """One James process. It creates the keyspace and its tables if they are missing."""

    def __init__(self, directory, node, keyspace, datacenter="dc1", deduplication=False, algorithm="PBKDF2-SHA512",
                 virtual_hosting=True, properties=None, is_measured=False, form="default", host="127.0.0.1", prefix=()):  # fmt: skip
        """`algorithm` hashes new passwords. `properties`: more Java system properties; see JamesOnCassandra.java.
        `is_measured` gives it the full compiler and a larger heap. `form` is one of FORMS. `prefix` runs the command, such as nsenter."""
        assert form in FORMS, form
        self.directory = pathlib.Path(directory)
        self.node = node
        self.keyspace = keyspace
        self.host = host
        self.prefix = prefix
        self.ports = dict(zip(PROTOCOLS, free_ports(len(PROTOCOLS)), strict=True))
        self.is_measured = is_measured
        self.process = None
        self.log_path = self.directory / "james.log"
        self.properties = {
            "working.directory": self.directory,
            "logback.configurationFile": self.directory / "conf" / "logback.xml",
            "test.cassandra": f"{node.address}:{node.port}",
            "test.datacenter": datacenter,
            "test.keyspace": keyspace,
            "test.deduplication": str(deduplication).lower(),
            "test.form": form,
            "test.host": host,
            "test.algorithm": algorithm,
            "test.virtual.hosting": str(virtual_hosting).lower(),
            # The driver waits a second after each CREATE TABLE, and its default request timeout is two seconds.
            "datastax-java-driver.advanced.metadata.schema.debouncer.window": "10 milliseconds",
            "datastax-java-driver.basic.request.timeout": "60 seconds",
            "datastax-java-driver.basic.request.consistency": "QUORUM",
            "datastax-java-driver.advanced.connection.init-query-timeout": "60 seconds",
            "datastax-java-driver.advanced.control-connection.timeout": "60 seconds",
            "datastax-java-driver.advanced.metadata.schema.request-timeout": "60 seconds",
            "datastax-java-driver.advanced.metadata.schema.refreshed-keyspaces.0": keyspace,
            **{f"test.port.{protocol}": port for protocol, port in self.ports.items()},
            **(properties or {}),
        }
        if not (self.directory / "conf").is_dir():
            shutil.copytree(SOURCES / "conf", self.directory / "conf")

    @classmethod
    def running_in(cls, directory):
        """The James that `tools/james` has started in that directory."""
        state = json.loads((pathlib.Path(directory) / "james.json").read_text(encoding="utf-8"))
        james = cls(directory, types.SimpleNamespace(**state["node"]), state["keyspace"])
        james.ports = state["ports"]
        return james

    def start(self):
        """James gives some schema changes a fixed ten seconds, and exits if a busy node takes longer. The next start continues."""
        for _ in range(START_ATTEMPTS - 1):
            try:
                return self.start_once()
            except AssertionError:
                if "DriverTimeoutException" not in self.log_text():
                    raise
        return self.start_once()

    def start_once(self):
        assert self.process is None, "James is running"
        options = ["-Xmx2g", "-XX:+UseParallelGC"] if self.is_measured else ["-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]
        command = [
            *WITH_US, *self.prefix, java(), *options, "-XX:+ExitOnOutOfMemoryError", "-XX:-UsePerfData",
            *(f"-D{name}={value}" for name, value in self.properties.items()), "-classpath", class_path(), "JamesOnCassandra",
        ]  # fmt: skip
        with open(self.log_path, "wb") as log:
            self.process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.directory, start_new_session=True)  # fmt: skip
        try:
            deadline = time.monotonic() + START_SECONDS
            while "JAMES server started" not in self.log_text():
                assert self.process.poll() is None, f"James ended with {self.process.returncode}\n{self.log_text()[-8000:]}"
                assert time.monotonic() < deadline, f"James is not ready after {START_SECONDS} s\n{self.log_text()[-8000:]}"
                time.sleep(0.1)
        except BaseException:
            self.stop()
            raise
        state = {"node": {"address": self.node.address, "port": self.node.port}, "keyspace": self.keyspace, "ports": self.ports}
        (self.directory / "james.json").write_text(json.dumps(state), encoding="utf-8")
        return self

    def stop(self):
        if self.process is not None:
            end(self.process, patience=5)
            self.process = None

    def __enter__(self):
        return self.start()

    def __exit__(self, *_):
        self.stop()

    def log_text(self):
        return self.log_path.read_text(encoding="utf-8", errors="replace")

    def address(self, protocol, tls=None):
        """Every listener is without TLS, whatever `tls` says."""
        return self.host, self.ports[protocol]

    def request(self, method, path, body=None):
        """A webadmin request. Returns the status, and the answer as JSON, as text if it is not JSON, or None if it is empty."""
        url = f"http://{self.host}:{self.ports['webadmin']}{urllib.parse.quote(path, safe='/@?=&%+')}"
        data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        request = urllib.request.Request(url, data, {"Content-Type": "application/json"}, method=method)
        try:
            answer = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=300)
        except urllib.error.HTTPError as error:
            answer = error
        with answer:
            text = answer.read().decode()
        try:
            return answer.status, json.loads(text) if text else None
        except ValueError:
            return answer.status, text

    def admin(self, method, path, body=None):
        """A webadmin request that must succeed. Returns the answer."""
        status, answer = self.request(method, path, body)
        assert status < 300, f"{method} {path}: {status} {answer}"
        return answer

    def task(self, method, path):
        """Starts a webadmin task and returns its report once it has completed."""
        report = self.admin("GET", f"/tasks/{self.admin(method, path)['taskId']}/await")
        assert report["status"] == "completed", report
        return report

    def domain_add(self, name):
        self.admin("PUT", f"/domains/{name}")

    def user_add(self, user, password):
        self.admin("PUT", f"/users/{user}", {"password": password})


class JamesImap(imaplib.IMAP4):
    def logout(self):
        """Closes without LOGOUT, because James sometimes closes the connection before it answers that command."""
        self.state = "LOGOUT"
        self.shutdown()


def connect_imap(server):
    """Returns an imaplib client for SERVER, which is James or Posthouse. Posthouse must answer LOGOUT."""
    return (JamesImap if isinstance(server, James) else imaplib.IMAP4)(*server.address("imap"), timeout=120)
