# SPDX-License-Identifier: Apache-2.0
"""rspamd, OpenDKIM and MIMEDefang as milters, and the training of rspamd. They ask only the test's name server."""

import contextlib
import email.message
import email.policy
import http.server
import json
import pathlib
import re
import shutil
import socket
import subprocess
import tempfile
import textwrap
import threading
import urllib.request

import pytest
import yaml
from folders import imap, messages_in, transfer
from incoming import STRANGER, connection, receive
from sending import PASSWORD, USER, inbox, letter, submit

from support.documents import fenced_blocks, section
from support.jmap import Jmap
from support.posthouse import ROOT
from support.process import WITH_US, end, program, run, until
from support.remedies import repairing_after_restart
from support.self_service import Page
from support.zones import signatures

LISTENERS = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": tls}
             for protocol, tls in (("smtp", "starttls"), ("imap", "starttls"), ("jmap", "none"))]  # fmt: skip
GTUBE = "XJS*C4JDBQADN1.NSBN3*2IDNEN*GTUBE-STANDARD-ANTI-UBE-TEST-EMAIL*C.34X"
WORDS = "apple bridge candle dragon engine forest garden harbour island jacket kettle ladder meadow needle orange pencil"


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@pytest.fixture
def start_daemon(tmp_path):
    with contextlib.ExitStack() as stack:

        def start(name, *arguments, ports):
            log = tmp_path / f"{name}.out"
            output = stack.enter_context(log.open("wb"))
            process = subprocess.Popen([*WITH_US, program(name), *map(str, arguments)], stdin=subprocess.DEVNULL, stdout=output,
                                       stderr=output, cwd=tmp_path, start_new_session=True)  # fmt: skip
            stack.callback(end, process, 0)
            until(lambda: process.poll() is not None or all(map(is_listening, ports)), 240)
            assert process.poll() is None, log.read_text()

        yield start


@pytest.fixture
def rspamd(start_daemon, dns, tmp_path):
    """Debian's configuration, with the test's name server, Redis for the statistics, and patterns that select an action."""
    dns.publish("mx.example.com. A 192.0.2.25")
    local = tmp_path / "local.d"
    local.mkdir()
    (local / "options.inc").write_text(f'dns {{ nameserver = ["{dns.address}"]; }}\nenable_test_patterns = true;\n'
                                       "disable_hyperscan = true;\ntask_timeout = 120s;\n")  # fmt: skip
    (local / "classifier-bayes.conf").write_text('servers = "127.0.0.1:6379";\ntimeout = 60s;\n')
    start_daemon("redis-server", "--bind", "127.0.0.1", "--save", "", ports=[6379])
    variables = [f"--var={name}={tmp_path}" for name in ("LOCAL_CONFDIR", "DBDIR", "RUNDIR", "LOGDIR")]
    start_daemon("rspamd", "--no-fork", "--insecure", "-c", "/etc/rspamd/rspamd.conf", *variables, ports=[11332, 11333, 11334])


def learned():
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open("http://127.0.0.1:11334/stat", timeout=60) as response:
        return json.load(response)["learned"]


@pytest.mark.long
@pytest.mark.timeout(600)
def test_rspamd_rejects_files_into_junk_and_learns(rspamd, make_server, dns):
    server = make_server(settings={"milters": [{"address": "127.0.0.1:11332"}], "dns": dns.settings})
    server.user_add(USER, PASSWORD)
    script = b'require ["spamtest", "relational", "comparator-i;ascii-numeric", "editheader"];\n' + b"".join(
        b'if spamtest :value "eq" :comparator "i;ascii-numeric" "%d" { addheader "X-Spamtest" "%d"; }\n' % (n, n) for n in range(11))
    server.cli("mailbox", "create", USER, "Junk")
    server.cli("sieve", "put", USER, "score", "--activate", stdin=script)
    head = b"Date: Mon, 5 Jan 2026 10:00:00 +0000\r\nMessage-ID: <1@example.com>\r\nMIME-Version: 1.0\r\nContent-Type: text/plain\r\n"
    with connection(server) as client:
        client.sock.settimeout(240)
        client.sendmail(STRANGER, [USER], head + letter("Lunch", STRANGER, USER, f"{WORDS}\r\n"))
        client.sendmail(STRANGER, [USER], letter("Offer", STRANGER, USER, f"Y{GTUBE[1:]}\r\n{WORDS[::-1]}\r\n"))
        client.mail(STRANGER)
        client.rcpt(USER)
        assert client.data(letter("Virus", STRANGER, USER, f"{GTUBE}\r\n")) == (554, b"5.7.1 Gtube pattern")
    [ham], [spam] = inbox(server), messages_in(server, "Junk")
    assert b"X-Spam:" not in ham and b"X-Spamtest: 1\r\n" in ham
    assert b"X-Spam: Yes\r\n" in spam and b"X-Spamtest: 10\r\n" in spam
    transfer(server, "MOVE", "INBOX", "Junk")
    until(lambda: server.events("trained") or server.events("training-failed"), 240)
    assert server.events("training-failed") == []
    assert learned() == 1


def footer_block(language):
    steps = section(ROOT / "docs/tasks/site-rules.md", "Setting up the footer")
    (block,) = fenced_blocks(textwrap.dedent("\n".join(line for line in steps.split("\n") if line.startswith("   "))), language)
    return block


def link_modules_of_the_recipe(root):
    """Links into ROOT the Perl modules that the manual's `apt install` brings to a fresh system."""
    (line,) = re.findall(r"apt install --no-install-recommends (.*)", section(ROOT / "docs/tasks/site-rules.md", "Setting up the footer"))
    listing = run("dpkg-query", "-W", "-f", "${db:Status-Status}\t${Package}\t${Pre-Depends}, ${Depends}\n").stdout.decode()
    needs = dict(row.split("\t")[1:] for row in listing.splitlines() if row.startswith("installed\t"))
    packages = line.split()
    for name in packages:  # it grows; apt takes the first of several alternatives
        packages += {one for one in re.findall(r"(?:^|, )(\w[\w.+-]*)", needs[name]) if one in needs} - set(packages)
    for path in map(pathlib.Path, run("dpkg-query", "-L", *packages).stdout.decode().splitlines()):
        if "perl5" in path.parts and path.is_file():
            link = root / path.relative_to("/")
            link.parent.mkdir(parents=True, exist_ok=True)
            link.symlink_to(path)


@pytest.fixture
def mimedefang(start_daemon):
    """Runs the two programs of Debian's units, with the filter and the socket of the manual. Perl sees only the manual's packages."""
    with tempfile.TemporaryDirectory(prefix="mimedefang-") as name:
        spool = pathlib.Path(name)
        (spool / "filter").write_text(footer_block("perl"))
        link_modules_of_the_recipe(spool / "root")
        worker = pathlib.Path(program("mimedefang.pl")).read_text().split("\n", 1)
        (spool / "worker").write_text(f"{worker[0]}\nBEGIN {{ s|^(?=.*/perl5)|{spool}/root| for @INC }}\n{worker[1]}")
        (spool / "worker").chmod(0o755)
        for path in (spool, spool / "filter"):
            shutil.chown(path, "defang", "defang")
        common = ["-D", "-U", "defang", "-z", spool]
        start_daemon("mimedefang-multiplexor", *common, "-f", spool / "worker", "-F", spool / "filter", "-s", spool / "socket",
                     "-m", 1, "-x", 1, ports=[])  # fmt: skip
        until((spool / "socket").exists)
        start_daemon("mimedefang", *common, "-m", spool / "socket", "-p", footer_block("sh").strip().removeprefix("SOCKET="), ports=[8892])
        yield


def test_the_footer_recipe(mimedefang, make_sender, make_sink, dns):
    sink = make_sink()
    server = make_sender(relay=sink.address, dns=dns, **yaml.safe_load(footer_block("yaml")))
    server.cli("dkim", "generate", "example.org", "--algorithm", "ed25519")
    [key] = json.loads(server.cli("--json", "dkim", "list").stdout)
    rich = email.message.EmailMessage(email.policy.SMTP)
    rich["From"], rich["Subject"] = USER, "rich"
    rich.set_content("Grüße", cte="base64")
    rich.add_alternative("<html><body>Grüße</body></html>", subtype="html", cte="quoted-printable")
    rich.add_attachment("notes", filename="notes.txt")
    signed = (f'From: {USER}\r\nSubject: signed\r\nMIME-Version: 1.0\r\nContent-Type: multipart/signed; boundary="b"\r\n\r\n'
              "--b\r\nContent-Type: text/plain\r\n\r\nHello.\r\n"
              "--b\r\nContent-Type: application/pgp-signature\r\n\r\nx\r\n--b--\r\n").encode()  # fmt: skip
    for message in (letter("plain"), rich.as_bytes(), signed):
        submit(server, ["bob@example.net"], message)
    sent = {}
    for one in sink.wait(3):
        assert len(signatures(one.data[one.data.index(b"DKIM-Signature:") :], lambda _: key["value"])) == 1
        parsed = email.message_from_bytes(one.data, policy=email.policy.default)
        sent[parsed["Subject"]] = [" ".join(part.get_content().split()) for part in parsed.walk() if part.get_content_maintype() == "text"]
    footer = "Example Ltd, registered in England, number 01234567"
    assert sent == {"plain": [f"Hello. {footer}"], "signed": ["Hello."],
                    "rich": [f"Grüße {footer}", f"<html><body>Grüße<p>{footer}</p> </body></html>", "notes"]}  # fmt: skip
    receive(server, [USER])
    assert footer.encode() not in inbox(server)[0]


def test_opendkim_signs_and_verifies(start_daemon, make_sender, make_sink, dns, tmp_path):
    run(program("opendkim-genkey"), "-D", tmp_path, "-d", "example.org", "-s", "mail")
    strings = (tmp_path / "mail.txt").read_text().split('"')[1::2]
    dns.publish("mail._domainkey.example.org. TXT " + " ".join(f'"{string}"' for string in strings))
    (tmp_path / "internal").write_text("192.0.2.99\n")
    (tmp_path / "opendkim.conf").write_text(
        f"Mode sv\nSocket inet:8891@127.0.0.1\nDomain example.org\nSelector mail\nKeyFile {tmp_path}/mail.private\n"
        f"RequireSafeKeys no\nInternalHosts {tmp_path}/internal\nCanonicalization simple/simple\n"
        f"Nameservers {dns.address}\nTrustAnchorFile {dns.trust_anchor}\nDNSTimeout 60\n")  # fmt: skip
    start_daemon("opendkim", "-f", "-x", tmp_path / "opendkim.conf", ports=[8891])
    sink = make_sink()
    server = make_sender(relay=sink.address, dns=dns, milters=[{"address": "inet:8891@127.0.0.1"}])
    submit(server, ["bob@example.net"], letter(subject=" folded \r\n\t twice", body="Hello.  \r\n" * 20_000))
    signed = sink.wait()[0].data
    assert [tags["s"] for tags in signatures(signed[signed.index(b"DKIM-Signature:") :], lambda _: "".join(strings))] == ["mail"]
    receive(server, [USER], signed)
    receive(server, [USER], signed.replace(b"Hello.", b"Hello!", 1))
    good, changed = inbox(server)
    assert b"dkim=pass" in good and b"dkim=fail" in changed


class Controller(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        message = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.lessons.append((self.path, message, self.headers["Deliver-To"], self.headers["Password"]))
        self.send_response(500 if b"unlearnable" in message else 200)
        self.end_headers()

    def log_message(self, *_):
        pass


@pytest.fixture
def controller():
    with http.server.HTTPServer(("127.0.0.1", 0), Controller) as made:
        made.lessons = []
        threading.Thread(target=made.serve_forever, args=(0.05,), daemon=True).start()
        yield made
        made.shutdown()


@pytest.mark.asan
@pytest.mark.tsan
def test_moves_into_and_out_of_junk_train(controller, make_server, tmp_path):
    (tmp_path / "password").write_text("secret\n")
    keys = {"controller_url": f"http://127.0.0.1:{controller.server_port}/", "password_file": str(tmp_path / "password")}
    server = make_server(settings={"rspamd": keys, "listeners": LISTENERS, "self_service": {"serve_page": True}})
    server.user_add(USER, PASSWORD)
    bad, one, two = letter("unlearnable"), letter("one", body="long line\r\n" * 30_000), letter("two")
    with imap(server) as client:
        assert client.create("Unwanted (USE (\\Junk))")[0] == "OK"
        for message in (bad, one, two):
            client.append("INBOX", None, None, message)
    expected = []

    def expect(*lessons):
        expected.extend((path, message, USER, "secret") for path, message in lessons)
        until(lambda: len(controller.lessons) >= len(expected))
        assert controller.lessons == expected

    transfer(server, "COPY", "INBOX", "Archive")
    transfer(server, "MOVE", "INBOX", "Unwanted", "1:2")
    expect(("/learnspam", bad), ("/learnspam", one))
    transfer(server, "MOVE", "Unwanted", "Trash")
    transfer(server, "COPY", "Unwanted", "Archive")
    expect(("/learnham", one))
    with Jmap(server.address("jmap", "none"), USER, PASSWORD) as jmap:
        ids = {mailbox["name"].upper(): mailbox["id"] for mailbox in jmap.call("Mailbox/get")["list"]}
        [email] = jmap.call("Email/query", filter={"inMailbox": ids["INBOX"]})["ids"]
        for target, path in (("UNWANTED", "/learnspam"), ("INBOX", "/learnham")):
            jmap.call("Email/set", update={email: {"mailboxIds": {ids[target]: True}}})
            expect((path, two))
    with imap(server) as client:
        client.select("Unwanted")
        client.store("1:*", "+FLAGS", "(\\Flagged $Work)")
        page = Page(server).sign_in(USER, PASSWORD)
        [message] = page.call("GET", "junk")["messages"]
        page.call("POST", "junk/move", {"id": message["id"]})
        expect(("/learnham", one))
        client.select("INBOX")
        assert client.search(None, "FLAGGED KEYWORD $Work SUBJECT one")[1] == [b"2"]
    assert ["replied 500" in event["reason"] for event in server.events("training-failed")] == [True]


@pytest.mark.problem("TRAINING")
def test_failing_training_is_a_problem_until_a_message_is_learned(controller, make_sender, make_sink):
    keys = {"controller_url": f"http://127.0.0.1:{controller.server_port}/"}
    server = make_sender(relay=make_sink().address, rspamd=keys)
    with imap(server) as client:
        assert client.create("Unwanted (USE (\\Junk))")[0] == "OK"
        for subject in ("unlearnable", "unlearnable", "unlearnable", "one"):
            client.append("INBOX", None, None, letter(subject))
    transfer(server, "COPY", "INBOX", "Unwanted", "1:3")
    with repairing_after_restart(server, "training", "replied 500"):
        transfer(server, "COPY", "INBOX", "Unwanted", "4")


def test_a_reload_starts_and_stops_the_training(controller, make_sender, make_sink):
    server = make_sender(relay=make_sink().address)
    with imap(server) as client:
        assert client.create("Unwanted (USE (\\Junk))")[0] == "OK"
        client.append("INBOX", None, None, letter())
    for path in ("first", None, "second"):
        server.config["rspamd"] = {"controller_url": f"http://127.0.0.1:{controller.server_port}/{path}" if path else "off"}
        server.write_config()
        server.cli("reload")
        transfer(server, "COPY", "INBOX", "Unwanted")
        until(lambda path=path: path is None or any(path in lesson[0] for lesson in controller.lessons))
    assert [lesson[0] for lesson in controller.lessons] == ["/first/learnspam", "/second/learnspam"]
