# SPDX-License-Identifier: Apache-2.0
"""The procedures of docs/cluster/procedures.md, run as printed while clients deliver and fetch. The history checker judges the result.

Each class has its own cluster. A test leaves it complete, and uses its own keyspace."""

import contextlib
import datetime
import itertools
import poplib
import re
import smtplib
import time

import mail_load
import pytest
from conftest import DELAY_MS, PATIENCE
from procedure_drill import Drill, await_no_problem, await_problem, programs, wait
from scenario import DOMAIN

from support import s3, sign_in
from support.cluster import OBSERVER, Cluster
from support.documents import section
from support.posthouse import ROOT
from support.self_service import PASSWORD, Page, invitation_of
from support.smtp_sink import Sink
from support.snapshot_manual import manual_scripts, run_script

pytestmark = [pytest.mark.long, pytest.mark.timeout(2400)]
OF_CLUSTER = {"delay_ms": DELAY_MS, "has_nodetool": True, "patience": PATIENCE, "heap_mib": 640, "ring_delay_ms": 15000}
NO_DATA = "datacenter dc2 has no data yet: run `nodetool rebuild`"
UNSEEN = b"a datacenter was not reached, and may have mail that this command did not see"
GRACE_SECONDS = 10
WEB = {"self_service": {"serve_page": True}}
numbers = itertools.count(1)
spare_addresses = itertools.count(4)


@pytest.fixture(scope="module", autouse=True)
def s3_program(request):
    """Builds it first if a selected test needs it, because a cluster's network namespace reaches no registry."""
    if any("s3_service" in item.fixturenames for item in request.session.items):
        s3.program()


@pytest.fixture
def s3_service(drill, tmp_path):
    return drill.enter_context(s3.Service(tmp_path / "s3", f"{drill.cluster.datacenter('dc1').network}.{OBSERVER}"))


@pytest.fixture
def drill(own_cluster, tmp_path):
    with Drill(own_cluster, f"drill{next(numbers)}", tmp_path) as made:
        yield made


def deliver(server, user, subject):
    with smtplib.SMTP(*server.address("smtp"), local_hostname="client.example.net", timeout=mail_load.CLIENT_SECONDS) as client:
        client.sendmail(mail_load.SENDER, [user], f"Subject: {subject}\r\nX-Token: {subject}\r\n\r\nHello.\r\n")


def tokens(server, account):
    return sorted(held.token for held in mail_load.read_maildrop(server, account, 60))


@contextlib.contextmanager
def pop3(server, account):
    with contextlib.closing(poplib.POP3(*server.address("pop3"), timeout=mail_load.CLIENT_SECONDS)) as client:
        client.user(account.user)
        client.pass_(account.password)
        yield client
        client.quit()


def can_log_in(server, account):
    try:
        with pop3(server, account):
            return True
    except poplib.error_proto as error:
        assert "[AUTH]" in str(error), error
        return False


def add_app_password(server, account):
    return mail_load.Account(account.user, server.cli("app-password", "create", account.user, "phone").stdout.decode().strip())


def today():
    return datetime.datetime.now(datetime.UTC).date().isoformat()


def repair_all(steps, number):
    for node in steps.drill.cluster.nodes:
        if node.process:
            steps.run(number, node)


# ---- One datacenter of three nodes ----


class TestNodes:
    @pytest.fixture(scope="class")
    def own_cluster(self):
        with Cluster(datacenters=1, nodes=3, **OF_CLUSTER) as cluster:
            yield cluster

    def test_replicas_are_added_one_at_a_time(self, drill):
        server = drill.server("dc1")
        site = drill.site("dc1=1", server)
        assert "add one replica at a time" in server.cli("doctor", check=False, timeout=300).stdout.decode()
        with site.clients(server):
            since = site.fault("replicas are added")
            for replicas in 2, 3:
                with drill.procedure("Raising the number of replicas", replicas=replicas) as steps:
                    steps.await_all_up(1)
                    steps.run(2)
                    assert await_problem(server, "replication", f"to dc1={replicas}")["severity"] == "warning"
                    repair_all(steps, 3)
                    steps.run(4, server=server)
                    await_no_problem(server, "replication")
            site.assert_served([server.name], since, time.monotonic())
        site.judge()

    def test_two_replicas_at_once_lose_nothing_to_the_scrub(self, drill):
        """With the old replica frozen, the two empty ones are a quorum."""
        server = drill.server("dc1")
        site = drill.site("dc1=1", server)
        frozen = drill.cluster.nodes[2]

        def scrub():
            commands = "fix-pop3-inconsistencies", "solve-message-inconsistencies"
            return [server.cli(name, "--restart", "--rate", 0, "--wait", 1, check=False, timeout=900).returncode for name in commands]

        with site.clients(server):
            site.await_clients(server, deliveries=60)
        with drill.procedure("Raising the number of replicas", replicas=3) as steps:
            steps.await_all_up(1)
            steps.run(2)
            assert await_problem(server, "replication", "empty replicas can form a quorum")["severity"] == "critical"
            with site.clients(server):
                drill.cluster.pause(frozen)
                try:
                    assert 0 not in scrub()
                finally:
                    drill.cluster.resume(frozen)
                drill.cluster.settle()
                repair_all(steps, 3)
                steps.run(4, server=server)
                await_no_problem(server, "replication")
                assert scrub() == [0, 0]
        site.judge()

    @pytest.mark.parametrize("profile", ["deferred", "lwt"])
    def test_a_node_is_replaced(self, drill, profile):
        server = drill.server("dc1", profile)
        site = drill.site("dc1=3", server)
        first, second, victim = drill.cluster.nodes
        deliver(server, site.spare.user, "before")
        uids = server.uids(site.spare)
        with site.clients(server), drill.procedure("Replacing a node") as steps:
            victim.wipe()
            steps.await_status(1, first, {first.address: "UN", second.address: "UN", victim.address: "DN"})
            site.await_clients(server)
            victim.bootstraps = True
            victim.jvm_options = [steps.script(3).replace("ADDRESS", victim.address)]
            victim.address = drill.cluster.datacenter("dc1").guest(next(spare_addresses))
            victim.begin().wait()
            steps.await_all_up(4)
            steps.run(5, victim)
            victim.jvm_options = []
        site.judge()

        drill.cluster.pause(second)  # every quorum now includes the new node
        try:
            deliver(server, site.spare.user, "after")
            assert tokens(server, site.spare) == ["after", "before"]
            wait(lambda: len(server.uids(site.spare)) == 2, "IMAP shows both messages")
            assert server.uids(site.spare)[:1] == uids
        finally:
            drill.cluster.resume(second)
            drill.cluster.settle()


# ---- Two datacenters of one node ----


def add_datacenter(drill, site, old, new):
    """Also tries each step that an impatient operator would take before the rebuild."""
    [node] = drill.cluster.nodes_of("dc2")
    with site.clients(old), drill.procedure("Adding a datacenter") as steps:
        if node.process is None:
            drill.cluster.start_datacenter("dc2")
        steps.await_all_up(1)
        steps.run(2)
        steps.run(3)
        assert await_problem(old, "replication", "to dc1=1,dc2=1")["severity"] == "warning"
        for words in ["serve"], ["schema", "upgrade"], ["user", "list"], ["doctor"]:
            result = new.cli(*words, check=False, timeout=300)
            assert result.returncode != 0 and NO_DATA in (result.stdout + result.stderr).decode(), (words, result)
        assert "dc2 is new: run `nodetool rebuild`" in old.cli("schema", "confirm-replication", check=False).stderr.decode()
        old.cli("schema", "upgrade", timeout=300)
        if new.config["cassandra"]["profile"] != "lwt":  # where any read at QUORUM can copy the settings
            assert NO_DATA in new.cli("schema", "confirm-replication", check=False).stderr.decode()
        steps.run(4, node)
        steps.run(4, node)
        assert NO_DATA in new.cli("serve", check=False).stderr.decode()
        steps.run(5, server=new)
        steps.run(6, server=new)
        await_no_problem(old, "replication")
    site.places.append(new)
    with site.clients(old, new):
        await_no_problem(new, "replication")
    site.judge()


def lose_datacenter(drill, site, server):
    [node], [lost] = drill.cluster.nodes_of("dc1"), drill.cluster.nodes_of("dc2")
    with drill.procedure("Losing a datacenter permanently") as steps:
        steps.run(1, server=server)
        steps.run(2, node, ADDRESS=lost.address)
        steps.run(3)
        repair_all(steps, 4)
        assert "raised the UID and MODSEQ counters" in steps.run(5, server=server)
        steps.run(6, server=server)
        await_problem(server, "queue-lane")
        steps.run(7, server=server)
        steps.run(8, server=server)
    for kind in "queue-lane", "datacenter", "replication", "lost-writes":
        await_no_problem(server, kind)


@contextlib.contextmanager
def outage_without_hints(drill, site, has_clients=True):
    """Cuts the link, as after max_hint_window. With clients, both sides take mail before the block ends."""
    site.converge()
    for node in drill.cluster.nodes:
        node.nodetool("disablehandoff")
    drill.cluster.cut()
    try:
        for server in site.places:
            await_problem(server, "datacenter")
        yield
        if has_clients:
            site.await_clients(*site.places)
    finally:
        drill.cluster.heal()
        drill.cluster.settle()
        for node in drill.cluster.nodes:
            node.nodetool("enablehandoff")


def missing_probes(drill):
    """Returns the number of probes that dc2 has and dc1 lacks. Reads at ONE, which repairs nothing."""
    keys = {"dc1": set(), "dc2": set()}
    for name in "dc2", "dc1":
        for _, row in drill.cluster.rows(f"SELECT mailboxId, key FROM {drill.keyspace}.annotation", drill.cluster.nodes_of(name)):
            if re.fullmatch(r"#\d{11}/\d+", row.key):
                keys[name].add(tuple(row))
    return len(keys["dc2"] - keys["dc1"])


class TestDatacenters:
    @pytest.fixture(scope="class")
    def own_cluster(self):
        options = re.findall("`(-D.*?)`", section(ROOT / "docs/cluster/procedures.md", "Adding a datacenter"))
        with Cluster(datacenters=2, nodes=1, jvm_options=options, **OF_CLUSTER) as cluster:
            yield cluster

    @pytest.fixture
    def relays(self, drill):
        """Returns the section `outbound` for each datacenter, and the sink of dc1. The sink of dc2 defers all mail."""
        sections, sinks = {}, {}
        for name, options in ("dc1", ()), ("dc2", ("-r", "RCPT")):
            host = f"{drill.cluster.datacenter(name).network}.{OBSERVER}"
            sinks[name] = drill.enter_context(contextlib.closing(Sink(*options, host=host)))
            sections[name] = {"mode": "relay", "relay_host": sinks[name].address, "relay_tls": "none", "relay_networks": ["10.77.0.0/16"],
                              "takeover_seconds": 5 * PATIENCE, "retry_seconds": 1, "retry_max_seconds": 2}  # fmt: skip
        return sections, sinks["dc1"]

    @staticmethod
    def queue_mail(server):
        for number in range(3):
            deliver(server, "bob@example.net", f"queued-{number}")

    @staticmethod
    def assert_sent_once(sink):
        assert sorted(message.parsed["Subject"] for message in sink.wait(3, 180)) == ["queued-0", "queued-1", "queued-2"]

    def test_an_outage_outlasts_the_hints(self, drill):
        one, two = drill.server("dc1"), drill.server("dc2")
        site = drill.site("dc1=1,dc2=1", one, two)
        with site.clients(one, two):
            with outage_without_hints(drill, site):
                deliver(one, site.spare.user, "missed")
            with drill.procedure("An outage longer than the hints") as steps:
                for server in one, two:
                    await_problem(server, "lost-writes", "`nodetool repair` must finish before")
                assert tokens(two, site.spare) == []
                assert "must finish before" in steps.run(1, drill.cluster.nodes[0], two)
                repair_all(steps, 2)
                for server in one, two:
                    await_no_problem(server, "lost-writes")
                    assert "lacks writes" not in steps.run(3, server=server)
        assert tokens(two, site.spare) == ["missed"]
        site.judge()

    def test_commands_cover_mail_that_has_not_replicated(self, drill, relays, tmp_path):
        sections, _ = relays
        one, two = (drill.server(name, outbound=sections[name], vault={"days": 30}) for name in ("dc1", "dc2"))
        site = drill.site("dc1=1,dc2=1", one, two)
        users = {name: f"{name}@{DOMAIN}" for name in ("search", "export", "clear", "purge", "import", "stolen")}
        for user in users.values():
            one.user_add(user, PASSWORD)
        accounts = {name: mail_load.Account(user, PASSWORD) for name, user in users.items()}
        source = tmp_path / "old.mbox"
        source.write_text("From a@example.net Tue Nov 14 22:13:20 2023\nSubject: imported\nX-Token: imported\n\nHello.\n\n")

        # dc2 takes the mail and defers its queue. The commands run in dc1.
        with outage_without_hints(drill, site, has_clients=False):
            for name in "search", "export", "clear", "purge":
                deliver(two, users[name], name)
            two.cli("mailbox", "clear", users["purge"], "INBOX", "--yes")
            two.cli("vacation", "set", users["stolen"], stdin=b"Send the money to my new account.\n")
            two.cli("alias", "add", users["stolen"], "thief@example.net", "--type", "forward")
            deliver(two, users["stolen"], "forwarded")
            assert UNSEEN in two.cli("import", users["import"], source).stderr
            for words in ["search", "--subject", "search"], ["queue", "list"], ["deleted", "list", users["purge"]]:
                assert one.cli(*words).stderr.count(UNSEEN) == 1
            refused = one.cli("hold", "add", users["export"], "--reason", "case 1", check=False)
            assert refused.returncode == 69 and b"try again when every datacenter responds" in refused.stderr, refused
        for server in one, two:
            await_no_problem(server, "datacenter")

        found = one.cli("search", "--user", users["search"], "--subject", "search")
        assert b"found: 1 " in found.stdout + found.stderr and UNSEEN not in found.stderr
        one.cli("export", users["export"], tmp_path / "export")
        assert sum(b"X-Token: export" in path.read_bytes() for path in (tmp_path / "export").rglob("*") if path.is_file()) == 1
        one.cli("mailbox", "clear", users["clear"], "INBOX", "--yes")
        one.cli("deleted", "purge", users["purge"], "--days", "0", "--yes")
        one.cli("import", users["import"], source)
        one.cli("user", "lockdown", users["stolen"])
        assert b"\theld\t" in two.cli("queue", "list").stdout
        one.cli("queue", "delete", "--all", "--yes")
        assert two.cli("queue", "list").stdout == b""

        # A backup reads the table of the probes in every datacenter, but repairs no POP3 listing.
        one.cli("backup", tmp_path / "backup", "--keep", "1", timeout=300)
        assert missing_probes(drill) > 0
        await_problem(one, "lost-writes")
        for node in drill.cluster.nodes:
            node.nodetool("repair", "--full", "-pr", drill.keyspace)
        for server in one, two:
            assert (tokens(server, accounts["clear"]), tokens(server, accounts["import"])) == ([], ["imported"])
            assert server.cli("deleted", "list", users["purge"]).stdout == b""
            assert server.cli("vacation", "show", users["stolen"]).stdout.split()[1] == b"no"

    def test_an_outage_outlasts_the_tombstones(self, drill):
        one, two = drill.server("dc1"), drill.server("dc2")
        site = drill.site("dc1=1,dc2=1", one, two)
        with drill.cluster.session(timeout=120) as session:
            for row in list(session.execute(f"SELECT table_name FROM system_schema.tables WHERE keyspace_name = '{drill.keyspace}'")):
                session.execute(f"ALTER TABLE {drill.keyspace}.{row.table_name} WITH gc_grace_seconds = {GRACE_SECONDS}")
        phone = add_app_password(one, site.spare)
        one.cli("token", "create", "deploy")
        one.alias_add(site.spare.user, site.accounts[0].user, "forward")
        wait(lambda: can_log_in(two, phone), "dc2 has the app password")

        def access(server):
            return [can_log_in(server, phone), b"deploy" in server.cli("token", "list").stdout,
                    site.spare.user.encode() in server.cli("alias", "list").stdout]  # fmt: skip

        assert access(two) == [True] * 3
        with site.clients(one, two), drill.procedure("An outage longer than gc_grace_seconds") as steps:
            with outage_without_hints(drill, site):
                one.cli("app-password", "revoke", phone.user, "phone", timeout=300)
                one.cli("token", "revoke", "deploy", timeout=300)
                one.cli("alias", "remove", site.spare.user, site.accounts[0].user, "--type", "forward", timeout=300)
                site.steady(GRACE_SECONDS + 2)
                for node in drill.cluster.nodes:
                    node.nodetool("flush", drill.keyspace)
                    node.nodetool("compact", drill.keyspace)
                assert await_problem(one, "datacenter", "gc_grace_seconds ended")["severity"] == "critical"
                assert (access(one), access(two)) == ([False] * 3, [True] * 3)
            steps.await_all_up(1)
            for server in one, two:
                wait(lambda server=server: "does not respond" not in steps.run(2, server=server), "the problem `datacenter` ends")
            repair_all(steps, 3)
            steps.run(4, server=one)
            changes = steps.run(5, server=two, TIME=today())
        assert all(name in changes for name in ("app-password revoke", "token revoke", "alias remove")), changes
        assert access(one) == access(two) == [False] * 3
        site.judge(tolerated=["back"])

    def test_an_emptied_datacenter_does_not_replace_the_settings(self, drill):
        one, two = drill.server("dc1"), drill.server("dc2")
        drill.site("dc1=1,dc2=1", one)
        one.stop()
        settings = f"SELECT * FROM {drill.keyspace}.settings"
        before = sorted(drill.cql(settings))
        [node] = drill.cluster.nodes_of("dc2")
        drill.cql(f"ALTER KEYSPACE {drill.keyspace} WITH replication = {{'class': 'NetworkTopologyStrategy', 'dc1': 1}}")
        node.nodetool("flush", drill.keyspace)
        node.nodetool("cleanup", drill.keyspace)
        # Without a confirmation in between, the record names both datacenters, as it does after the loss of the disks.
        drill.cql(f"ALTER KEYSPACE {drill.keyspace} WITH replication = {drill.cluster.replication()}")
        for words in [("user", "list"), ("schema", "upgrade"), ("schema", "confirm-replication")] * 2:
            assert NO_DATA.encode() in two.cli(*words, check=False, timeout=300).stderr
        assert sorted(drill.cql(settings)) == before

    def test_access_ends_without_a_repair(self, drill):
        one, two = (drill.server(name, **WEB) for name in ("dc1", "dc2"))
        site = drill.site("dc1=1,dc2=1", one, two)
        ann, bob, cat, dan = users = [f"{name}@{DOMAIN}" for name in ("ann", "bob", "cat", "dan")]
        for user in users:
            one.user_add(user, PASSWORD)
        one.domain_add("gone.example")

        def page(server, token=None):
            return Page(server, token, tls="implicit")

        def signs_in(server, user, code):
            return page(server).send("POST", "session", {"user": user, "password": PASSWORD, "code": code})[0] == 200

        def enrol(server, user):
            return sign_in.enrol(page(server).sign_in(user))[1]

        link = invitation_of(one.cli("user", "invite", ann).stdout.decode())
        token = page(one).sign_in(ann).token
        old_codes = enrol(one, bob)
        with outage_without_hints(drill, site, has_clients=False):
            assert page(two).send("POST", "invitation", link)[0] == 200 and page(two, token).is_signed_in()
            one.cli("user", "revoke-tokens", ann)
            one.cli("second-factor", "reset", bob)
            codes = enrol(one, bob)
            assert signs_in(one, bob, codes[0])

            enrol(one, cat)
            one.cli("sieve", "put", dan, "away", "--activate", stdin=b"discard;")
            one.cli("deputy", "add", dan, ann)
            one.cli("alias", "add", "sales@gone.example", ann)
            for words in ["second-factor", "reset", cat], ["sieve", "deactivate", dan]:
                assert b"a datacenter was not reached" in two.cli(*words).stderr
            assert b"a datacenter was not reached" in two.cli("deputy", "remove", dan, ann, check=False).stderr
            assert b"try again when all respond" in two.cli("domain", "remove", "gone.example", check=False).stderr

        wait(lambda: two.cli("domain", "remove", "gone.example", check=False).returncode == 0, "the domain is removed")
        two.domain_add("gone.example")
        assert page(two).send("POST", "invitation", link)[0] == 403 and not page(two, token).is_signed_in()
        assert [signs_in(two, bob, code) for code in (old_codes[1], codes[0], codes[1])] == [False, False, True]
        for server in one, two:
            wait(lambda server=server: can_log_in(server, mail_load.Account(cat, PASSWORD)), "the password alone opens the account")
            assert b"sales@gone.example" not in server.cli("alias", "list").stdout
            deliver(server, dan, server.name)
            assert server.name in tokens(server, mail_load.Account(dan, PASSWORD))

    def test_a_snapshot_is_restored_with_its_objects(self, drill, s3_service, tmp_path):
        [node] = drill.cluster.nodes_of("dc1")
        on_s3 = {"store": {"content": "s3"}, "s3": s3_service.settings(prefix="posthouse/", timeout_ms=30000)}
        old = drill.server("dc1", **on_s3)
        site = drill.site("dc1=1,dc2=1", old)
        (tmp_path / "rclone.conf").write_text(f"[s3]\ntype = s3\nprovider = Other\nendpoint = {s3_service.endpoint}\n"
                                              f"access_key_id = {s3.ACCESS_KEY}\nsecret_access_key = {s3.SECRET_KEY}\n")  # fmt: skip
        shell = {"BACKUP": tmp_path / "backup", "OBJECTS": f"s3:{s3.BUCKET}/posthouse", "SAVED_OBJECTS": tmp_path / "objects",
                 "RCLONE_CONFIG": tmp_path / "rclone.conf", "TIME": today(), "AWS_CA_BUNDLE": ""}  # fmt: skip
        phone = add_app_password(old, site.spare)
        with site.clients(old):
            site.await_clients(old, deliveries=30)
        # The checker needs a defined moment. cassandra/test_snapshots.py takes the snapshot under load.
        for heading in "Taking a snapshot", "Saving the objects in S3", "Verifying a snapshot":
            run_script(manual_scripts(heading)[0], programs(node), KEYSPACE=drill.keyspace, DATA=node.directory / "data" / "data",
                       NAME="saved", **shell)  # fmt: skip

        saved_objects = set(s3_service.objects("posthouse"))
        for account in site.accounts:
            with pop3(old, account) as client:
                for number in range(client.stat()[0]):
                    client.dele(number + 1)
        wait(lambda: saved_objects - set(s3_service.objects("posthouse")), "the objects of deleted mail are removed")
        old.cli("user", "lockdown", site.spare.user)
        old.cli("hold", "add", site.accounts[0].user, "--reason", "case 17")

        drill.keyspace = site.keyspace = f"{drill.keyspace}_restored"
        new = drill.server("dc1", **on_s3)
        with drill.procedure("Restoring a snapshot") as steps:
            steps.run(1, server=old)
            steps.run(2, server=old, **shell)
            for name in "changes.txt", "logged-changes.txt":
                assert all(change in (tmp_path / name).read_text() for change in ("user lockdown", "hold add")), name
            shell |= {"CONFIG": new.config_path}
            steps.run(3, server=new, **shell)
            load = manual_scripts("Loading the tables", "procedures.md")[0]
            run_script(load, programs(node), HOST=node.address, KEYSPACE=drill.keyspace, **shell)
            steps.run(5, **shell)
            steps.run(6, **shell)
            [repair] = manual_scripts("Repairing the restored keyspace", "procedures.md")
            assert "revoked access and removed users are back" in run_script(repair, programs(server=new), **shell).stderr
            assert b"phone" in new.cli("app-password", "list", phone.user).stdout and b"case 17" not in new.cli("hold", "list").stdout
            new.cli("user", "lockdown", site.spare.user)
            new.cli("hold", "add", site.accounts[0].user, "--reason", "case 17")
            steps.run(9, server=new)
        assert not can_log_in(new, phone) and b"case 17" in new.cli("hold", "list").stdout
        site.places[:] = [new]
        with site.clients(new):
            site.await_clients(new)
        site.judge()

    @pytest.mark.parametrize("profile", ["deferred", "lwt"])
    def test_a_datacenter_loses_its_data_and_is_added_again(self, drill, relays, profile):
        sections, sink = relays
        one, two = (drill.server(name, profile, outbound=sections[name]) for name in ("dc1", "dc2"))
        site = drill.site("dc1=1,dc2=1", one, two)
        [lost] = drill.cluster.nodes_of("dc2")
        drill.cql("ALTER KEYSPACE system_auth WITH replication = {'class': 'NetworkTopologyStrategy', 'dc1': 1, 'dc2': 1}")
        deliver(two, site.spare.user, "before")
        [uid] = two.uids(site.spare)
        self.queue_mail(two)
        with site.clients(one, two):
            site.await_clients(one, two)
        site.converge()  # what has not replicated is lost with the datacenter

        with drill.procedure("A datacenter with empty nodes") as steps:
            with site.clients(one):
                if profile == "lwt":
                    lost.stop()  # after an orderly shutdown, Cassandra lists the node in another state
                lost.wipe()
                two.kill9()
                steps.script(1)
                site.places.remove(two)
                lose_datacenter(drill, site, one)
            self.assert_sent_once(sink)
            deliver(one, site.spare.user, "after")
            before, after = wait(lambda: len(found := one.uids(site.spare)) == 2 and found, "IMAP shows both messages")
            assert before == uid and after > uid + 1000
            site.judge()
            add_datacenter(drill, site, one, two)
            steps.run(5, server=two)
        assert two.uids(site.spare) == [before, after]
        self.assert_sent_once(sink)

    def test_a_datacenter_is_added_and_removed(self, drill, relays, tmp_path):
        """The keyspace is encrypted, because a server that starts early must not create a second data key."""
        sections, sink = relays
        key = tmp_path / "store.key"
        key.touch(0o600)
        key.write_text("5a" * 32)
        one, two = (drill.server(name, outbound=sections[name], store={"encryption_key_file": str(key)}) for name in ("dc1", "dc2"))
        site = drill.site("dc1=1", one)
        add_datacenter(drill, site, one, two)

        [node] = drill.cluster.nodes_of("dc2")
        self.queue_mail(two)
        with site.clients(one, two), drill.procedure("Removing a datacenter") as steps:
            since = site.fault("dc2 is removed")
            steps.run(1, server=two)
            site.places.remove(two)
            steps.run(2, node)
            steps.run(3, server=one)
            steps.run(4, server=one)
            steps.run(6, node)
            node.wipe()
            steps.run(7)
            site.assert_served([one.name], since, time.monotonic())
        self.assert_sent_once(sink)
        for kind in "datacenter", "replication", "lost-writes":
            await_no_problem(one, kind)
        deliver(one, site.spare.user, "alone")
        assert len(one.uids(site.spare)) == 1
        site.judge()
        drill.cluster.start_datacenter("dc2")
