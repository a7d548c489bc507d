# SPDX-License-Identifier: Apache-2.0
"""The Containerfile, the Compose file and docs/start/container.md, as far as they run without a container engine."""

import contextlib
import http.client
import imaplib
import ipaddress
import json
import os
import pathlib
import re
import shlex
import shutil
import signal
import smtplib
import socket
import ssl
import subprocess
import types

import containers
import pytest
from conftest import CACHE, ROOT, run, run_long
from outbound.network import private_network
from support.dns import NameServer
from support.documents import indented_blocks, section
from support.packages import environment
from support.process import WITH_US, end, program, until
from support.roundcube import PLAYWRIGHT, Roundcube

pytestmark = [pytest.mark.timeout(900, func_only=True)]

PAGE = ROOT / "docs/start/container.md"
COMPOSE = ROOT / "packaging/container"
COMPOSE_VERSION = "5.5.1"
HOST, USER, PASSWORD = "mx.example.org", "alice@example.org", "a $long 'pass' \\word"
VARIABLES = {"POSTHOUSE_HOSTNAME": HOST, "POSTHOUSE_DOMAIN": "example.org", "POSTHOUSE_USER": "alice", "POSTHOUSE_PASSWORD": PASSWORD}
CONFIG = "site/config/posthouse.yaml"
STRANGER = "carol@example.net"
ADDRESS = "198.51.100.25"  # the container's


@pytest.fixture(scope="module")
def image(tmp_path_factory):
    return containers.build(tmp_path_factory.mktemp("image") / "context")


@pytest.fixture
def names():
    """The records of the engine's name server, in a private network that allows low ports."""
    with private_network(), NameServer({}, "127.0.0.11") as server:
        pathlib.Path("/proc/sys/net/ipv4/ip_unprivileged_port_start").write_text("0")
        yield server.records


@pytest.fixture
def volume(tmp_path):
    yield tmp_path / "volume"
    shutil.rmtree(tmp_path / "volume", ignore_errors=True)


@pytest.fixture
def start(image, names, volume, tmp_path):
    """start(variables, command, user): a new container on the test's volume."""
    started = []

    def start_one(variables, command=(), user=None):
        started.append(containers.Container(image, tmp_path / f"container{len(started)}", volume, variables, command, user))
        return started[-1]

    yield start_one
    for one in started:
        if one.holder.poll() is None:
            one.stop(signal.SIGKILL)


def trusting(volume):
    context = ssl.create_default_context(cafile=volume / f"site/config/tls/{HOST}.pem")
    context.check_hostname = False  # the tests connect by address
    return context


def message(subject, body="Hello."):
    return (f"From: {STRANGER}\r\nTo: {USER}\r\nSubject: {subject}\r\nDate: Mon, 5 Jan 2026 10:00:00 +0000\r\n"
            f"Message-ID: <{subject}@example.net>\r\n\r\n{body}\r\n").encode()  # fmt: skip


def smtp(port=25, source="192.0.2.1"):
    return smtplib.SMTP(ADDRESS, port, "client.example.net", 240, (source, 0))


@contextlib.contextmanager
def imap(volume, user=USER, password=PASSWORD):
    with imaplib.IMAP4_SSL(ADDRESS, ssl_context=trusting(volume), timeout=240) as client:
        client.login(user, password)
        yield client


def fetch(volume, **login):
    with imap(volume, **login) as client:
        count = int(client.select()[1][0])
        return [client.fetch(str(number + 1), "BODY[]")[1][0][1] for number in range(count)]


def documented(heading):
    """Returns the commands that this section of the page runs in a container."""
    lines = "".join(indented_blocks(section(PAGE, heading)))
    return [shlex.split(words) for words in re.findall(r"(?m)^docker compose (?:exec|exec -T|run --rm) posthouse ([^<\n]+)", lines)]


def test_a_site_is_set_up_serves_and_survives_its_container(start, volume, image):
    container = start(VARIABLES).wait_until_healthy()
    status = pathlib.Path(f"/proc/{container.pid()}/status").read_text()
    for line in (r"Name:\tposthouse", r"NSpid:.*\t1", r"Uid:(\t10025){4}", r"CapPrm:\t0+", r"Seccomp:\t2"):
        assert re.search(f"(?m)^{line}$", status), status
    assert b"POSTHOUSE_PASSWORD" not in pathlib.Path(f"/proc/{container.pid()}/environ").read_bytes()
    listening = set(re.findall(r"0\.0\.0\.0:(\d+)", run("ss", "-Hltn").stdout.decode()))
    assert listening == set(image.settings["EXPOSE"].split()) - {"80"}

    with smtp() as client:
        client.sendmail(STRANGER, [USER], message("first"))
    add_user, sendmail, add_administrator = documented("Daily use")
    container.exec(*add_user, "--password-stdin", stdin=b"another password\n")
    container.exec(*sendmail, stdin=b"Subject: local\n\nHello.\n")
    container.exec(*add_administrator)
    with smtp(587) as client:
        client.starttls(context=trusting(volume))
        client.login(USER, PASSWORD)
        client.sendmail(USER, ["bob@example.org"], f"From: {USER}\r\nSubject: submitted\r\n\r\nHello.\r\n")
    local, submitted = fetch(volume, user="bob@example.org", password="another password")
    assert b"Subject: local" in local and b"Subject: submitted" in submitted
    records = container.text(*documented("Start a site")[0])
    assert f"IN MX 10 {HOST}." in records and "v=DKIM1" in records and "8000" not in records
    with contextlib.closing(http.client.HTTPSConnection(ADDRESS, 8000, context=trusting(volume))) as console:
        console.request("GET", "/domains")
        assert console.getresponse().status == 401

    assert container.stop() == 0
    assert 'event=stopped reason="all data is on disk"' in container.log() and container.output.read_text() == ""
    assert [path for path in (container.errors.parent / "upper").rglob("*") if not path.is_dir()] == []
    health = start({}, image.settings["HEALTHCHECK"])
    assert health.wait() != 0
    assert start({}, ["sh", "-c", f"echo 'Subject: spooled' | /usr/sbin/sendmail {USER}"]).wait() == 0

    config = (volume / CONFIG).read_text()
    for variables in ({}, {**VARIABLES, "POSTHOUSE_HOSTNAME": "other.example.org", "POSTHOUSE_PASSWORD": "other password"}):
        container = start(variables).wait_until_healthy()
        first, spooled = until(lambda: len(found := fetch(volume)) == 2 and found)
        assert first.endswith(message("first")) and b"Subject: spooled" in spooled
        container.stop(signal.SIGKILL)
    assert (volume / CONFIG).read_text() == config


def test_a_backup_restores_the_site_in_a_new_volume(start, volume):
    container = start(VARIABLES).wait_until_healthy()
    with smtp() as client:
        client.sendmail(STRANGER, [USER], message("saved"))
    backup, restore = documented("The volume and backups")
    container.exec(*backup)
    assert container.stop() == 0
    for path in set(volume.iterdir()) - {volume / "backups"}:
        shutil.rmtree(path)
    restoring = start({}, restore)
    assert restoring.wait() == 0, restoring.log()
    start({}).wait_until_healthy()
    [saved] = fetch(volume)
    assert saved.endswith(message("saved"))


def test_wrong_variables_are_named_and_create_no_site(start, volume):
    cases = [({name: ""}, name) for name in VARIABLES] + [
        ({"POSTHOUSE_PASSWORD_FILE": "/etc/passwd"}, "only one of"),
        ({"POSTHOUSE_PASSWORD": "", "POSTHOUSE_PASSWORD_FILE": "/missing"}, "POSTHOUSE_PASSWORD_FILE must name"),
        ({"POSTHOUSE_HOSTNAME": "mx"}, "expected a fully qualified name"),
        ({"POSTHOUSE_USER": "alice@example.net"}, "example.net"),
        ({"POSTHOUSE_ACME": "yes"}, "expected letsencrypt"),
        ({"POSTHOUSE_MILTER": 'rspamd:1"\nlog: {}'}, "POSTHOUSE_MILTER: expected"),
        ({"POSTHOUSE_MILTER": "rspamd:99999"}, "POSTHOUSE_MILTER"),
        ({"POSTHOUSE_WEBMAIL_ADDRESS": "172.16.0.0/12"}, "expected one IP address"),
    ]
    for change, error in cases:
        container = start({**VARIABLES, **change})
        assert container.wait() == 78 and error in container.log(), container.log()
        assert not (volume / "site").exists()
    for user, error in (("0:0", "do not run the server as root"), ("1000:1000", "uid 1000 cannot write to /data")):
        container = start(VARIABLES, user=user)
        assert container.wait() == 78 and error in container.log(), container.log()

    (volume / "secret").write_text(PASSWORD + "\n")
    (volume / "secret").chmod(0o444)
    start({**VARIABLES, "POSTHOUSE_PASSWORD": "", "POSTHOUSE_PASSWORD_FILE": "/data/secret"}).wait_until_healthy()
    assert fetch(volume) == []


def test_an_interrupted_set_up_is_repeated_and_a_site_is_never_replaced(start, volume):
    """A `mv` that waits, earlier in PATH, holds the set-up at its last step."""
    assert start({}, ["sh", "-c", r"printf '#!/bin/sh\necho waiting >&2\nexec cat /data/fifo\n' >/data/mv; chmod +x /data/mv"]).wait() == 0
    os.mkfifo(volume / "fifo")
    (volume / "fifo").chmod(0o666)
    held = {**VARIABLES, "POSTHOUSE_PASSWORD": "an earlier password", "PATH": "/data:/usr/local/bin:/usr/bin"}
    container = start(held)
    until(lambda: "waiting" in container.log(), 240)
    container.stop(signal.SIGKILL)
    container = start(held)
    until(lambda: "waiting" in container.log(), 240)
    os.kill(container.pid(), signal.SIGTERM)
    (volume / "fifo").write_text("")
    assert container.wait() == 143
    assert not (volume / "site").exists()

    container = start(VARIABLES).wait_until_healthy()
    assert fetch(volume) == [] and not (volume / "draft").exists()
    assert container.stop() == 0
    (volume / CONFIG).unlink()
    store = (volume / "site/store/posthouse.db").read_bytes()
    container = start(VARIABLES)
    assert container.wait() == 78 and "has no config/posthouse.yaml" in container.log()
    assert (volume / "site/store/posthouse.db").read_bytes() == store


def test_with_acme_it_is_healthy_before_it_has_a_certificate(start):
    container = start({**VARIABLES, "POSTHOUSE_ACME": "https://ca.example.net/directory"}).wait_until_healthy()
    assert HOST in container.text("posthouse", "certificate", "list")
    socket.create_connection((ADDRESS, 80)).close()


@pytest.fixture(scope="module")
def compose(tmp_path_factory):
    """The Compose file as Docker Compose reads it, with the page's .env."""
    prefix = CACHE / f"docker-compose-{COMPOSE_VERSION}"
    if not (prefix / "bin/docker-compose").exists():
        assert shutil.which("micromamba"), "micromamba is not in PATH; it installs Docker Compose from conda-forge"
        run_long("micromamba", "create", "--yes", "--quiet", "--prefix", prefix, "--override-channels", "--channel", "conda-forge",
                 f"docker-compose={COMPOSE_VERSION}")  # fmt: skip
    variables = tmp_path_factory.mktemp("compose") / "env"
    variables.write_text("".join(re.findall(r"(?m)^ +(POSTHOUSE_\w+=.*\n)", section(PAGE, "Start a site"))))
    result = run(prefix / "bin/docker-compose", "--project-directory", COMPOSE, "--env-file", variables, "config", "--format", "json")
    assert result.stderr == b""
    return json.loads(result.stdout)


def compose_variables(compose):
    return {**compose["services"]["posthouse"]["environment"], "POSTHOUSE_ACME": "", "POSTHOUSE_PASSWORD": PASSWORD}


def mounted(compose, service, target):
    [source] = [one["source"] for one in compose["services"][service]["volumes"] if one["target"] == target]
    return pathlib.Path(source)


def subnet(compose, network):
    return compose["networks"][network]["ipam"]["config"][0]


def test_the_compose_file_fits_the_image(compose, image):
    service = compose["services"]["posthouse"]
    assert pathlib.Path(service["build"]["context"], service["build"]["dockerfile"]) == ROOT / "Containerfile"
    assert [one["target"] for one in service["volumes"]] == image.settings["VOLUME"]
    assert service["environment"]["POSTHOUSE_PASSWORD"] == "choose a long password"
    published = {(port["host_ip"], port["published"], str(port["target"])) for port in service["ports"]}
    assert published == {("127.0.0.1" if port == "8000" else "0.0.0.0", port, port) for port in image.settings["EXPOSE"].split()}
    others = [port["host_ip"] for name, one in compose["services"].items() if name != "posthouse" for port in one.get("ports", [])]
    assert others == ["127.0.0.1"]
    assert all(one["logging"]["driver"] == "local" and not one.get("image", "").endswith(":latest") for one in compose["services"].values())
    assert containers.is_ignored(pathlib.Path("packaging/container/.env"), containers.lines_of(ROOT / ".dockerignore"))


@pytest.mark.parametrize("proxy", ["gateway", "loopback"])
def test_clients_behind_a_port_proxy_are_not_trusted(compose, start, volume, proxy):
    source = subnet(compose, "webmail")["gateway"] if proxy == "gateway" else "127.0.0.1"
    run("ip", "address", "replace", f"{source}/32", "dev", "lo")
    container = start({**compose_variables(compose), "POSTHOUSE_MILTER": ""}).wait_until_healthy()
    with smtp(source=source) as client:
        with pytest.raises(smtplib.SMTPRecipientsRefused, match="550"):
            client.sendmail(USER, [STRANGER], message("relayed"))
        client.sendmail(STRANGER, [USER], f"Authentication-Results: {HOST}; dkim=pass\r\n".encode() + message("forged"))
    [forged] = fetch(volume)
    assert b"dkim=pass" not in forged and b"spf=" in forged
    with smtp(587, source) as client:
        client.ehlo()
        assert "PLAIN" not in client.esmtp_features.get("auth", "")

    with open(volume / CONFIG, "r+") as config:
        text = config.read().replace("\nauth:\n", "\nauth:\n  failures: 2\n  failure_delay_ms: 0\n")
        config.seek(0)
        config.write(text)
    assert container.stop() == 0
    container = start({}).wait_until_healthy()
    for name in ("bob", "carol", "dave"):
        with contextlib.closing(smtp(587, source)) as client, pytest.raises(smtplib.SMTPException):
            client.starttls(context=trusting(volume))
            client.login(f"{name}@example.org", "a wrong password")
    assert source in container.text("posthouse", "lockout", "list")


@contextlib.contextmanager
def daemon(log, address, *command):
    with open(log, "ab") as output:
        process = subprocess.Popen([*WITH_US, *map(str, command)], stdout=output, stderr=output, start_new_session=True)

    def is_listening():
        assert process.poll() is None, log.read_text()
        with socket.socket() as probe:
            return probe.connect_ex(address) == 0

    try:
        until(is_listening, 240)
        yield
    finally:
        end(process)


def rspamd(compose, directory, address):
    """Debian's rspamd with the mounted files. The overrides stand for the image's listeners and the engine's name server."""
    shutil.copytree(mounted(compose, "rspamd", "/etc/rspamd/local.d"), directory / "local.d", dirs_exist_ok=True)
    overrides = directory / "override.d"
    overrides.mkdir(exist_ok=True)
    (overrides / "options.inc").write_text('dns { nameserver = ["127.0.0.11"]; }\ndisable_hyperscan = true;\ntask_timeout = 120s;\n')
    (overrides / "classifier-bayes.conf").write_text("timeout = 60s;\n")
    (overrides / "actions.conf").write_text("greylist = 13;\nadd_header = 14;\n")  # the sender has no DNS records
    for worker, port in (("proxy", 11332), ("controller", 11334)):
        (overrides / f"worker-{worker}.inc").write_text(f'bind_socket = "{address}:{port}";\n')
    variables = [f"--var={name}={directory}" for name in ("LOCAL_CONFDIR", "DBDIR", "RUNDIR", "LOGDIR")]
    command = [program("rspamd"), "--no-fork", "--insecure", "-c", "/etc/rspamd/rspamd.conf", *variables]
    return daemon(directory / "output", ("127.0.0.1", 11333), *command)  # the scanner is the last to listen


def connect_from(source, *targets):
    """Makes the targets local addresses, and `source` the address from which connections to them come."""
    run("ip", "address", "replace", f"{source}/32", "dev", "lo")
    for target in targets:
        run("ip", "route", "add", "local", target, "dev", "lo", "src", source)


def test_rspamd_filters_and_learns_also_at_a_new_address(compose, start, volume, names, tmp_path):
    ours, first, second = map(str, list(ipaddress.ip_network(subnet(compose, "filter")["ip_range"]))[:3])
    redis = compose["services"]["redis"]["networks"]["filter"]["ipv4_address"]
    connect_from(ours, first, second, redis)
    container = start(compose_variables(compose)).wait_until_healthy()
    with smtp() as client, pytest.raises(smtplib.SMTPResponseException, match="451"):
        client.sendmail(STRANGER, [USER], message("early"))

    redis_server = [program("redis-server"), "--bind", redis, "--protected-mode", "no", "--save", "", "--dir", tmp_path]
    with daemon(tmp_path / "redis.log", (redis, 6379), *redis_server):
        for number, address in enumerate((first, second), 1):
            names["rspamd", "A"] = [address]
            with rspamd(compose, tmp_path / "rspamd", address), smtp() as client:
                words = " ".join(f"word{number}{letter}" for letter in "abcdefghijklmnopqrstuvwxyz")
                client.sendmail(STRANGER, [USER], message(f"offer{number}", words))
                gtube = "XJS*C4JDBQADN1.NSBN3*2IDNEN*GTUBE-STANDARD-ANTI-UBE-TEST-EMAIL*C.34X"
                with pytest.raises(smtplib.SMTPDataError, match="Gtube"):
                    client.sendmail(STRANGER, [USER], message("spam", gtube))
                with imap(volume) as reader:
                    reader.select()
                    assert reader.copy(str(number), "Junk")[0] == "OK"
                until(lambda count=number: container.log().count("event=train") == count, 240)
                assert container.log().count("event=trained") == number, container.log()
                assert run("redis-cli", "-h", redis, "hget", "RS", "learns_spam").stdout == b"%d\n" % number


STEPS = r'''
page.goto(f"{address}?_task=mail&_action=compose&_to=alice@example.org&_subject=webmail&_body=Hello")
idle()
page.locator("button.send").click()
expect(page.locator("#mailboxlist")).to_be_visible()
page.goto(f"{address}?_task=settings&_action=plugin.managesieve-vacation")
idle()
page.locator("#vacation_subject").fill("On holiday")
page.locator("#vacation_reason").fill("Back on Monday.")
page.locator("#vacation_status").select_option("on")
page.get_by_role("button", name="Save").click()
expect(page.locator("#messagestack .confirmation")).to_be_visible()
'''


@pytest.fixture(scope="module")
def playwright():
    """Installs it while the network is still reachable."""
    environment(PLAYWRIGHT)


def test_roundcube_sends_reads_and_stores_filters(compose, playwright, start, volume, tmp_path):
    service = compose["services"]["roundcube"]
    ours = str(ipaddress.ip_network(subnet(compose, "webmail")["ip_range"])[0])
    connect_from(service["networks"]["webmail"]["ipv4_address"], ours)
    container = start({**compose_variables(compose), "POSTHOUSE_MILTER": ""}).wait_until_healthy()
    [config] = mounted(compose, "roundcube", "/var/roundcube/config").glob("*.php")
    text = run("php", "-r", "include $argv[1]; echo json_encode($config);", config).stdout.decode()
    settings = json.loads(text.replace('"posthouse:', f'"{ours}:'))
    settings["plugins"] = service["environment"]["ROUNDCUBEMAIL_PLUGINS"].split(",")
    with Roundcube(None, tmp_path, settings) as roundcube:
        roundcube.browse(types.SimpleNamespace(user=USER, password=PASSWORD), STEPS)
        assert roundcube.errors() == []
    [sent] = fetch(volume)
    assert b"Subject: webmail" in sent
    assert "Back on Monday." in container.text("posthouse", "sieve", "get", USER)
