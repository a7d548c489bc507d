# SPDX-License-Identifier: Apache-2.0
"""docs/tasks/spam.md, with a signature database of one harmless text."""

import email.message
import email.policy
import email.utils
import io
import json
import zipfile

import pytest
from drill import eventually
from manual import Procedure

STRANGER = "pat@example.net"
MARKER = b"Posthouse's harmless stand-in for a virus"
# With enable_test_patterns, rspamd gives this text the action "add header".
SPAM = "YJS*C4JDBQADN1.NSBN3*2IDNEN*GTUBE-STANDARD-ANTI-UBE-TEST-EMAIL*C.34X"
WORDS = "apple bridge candle dragon engine forest garden harbour island jacket kettle ladder meadow needle orange pencil"


@pytest.fixture(scope="module")
def site(new_site):
    new_site.ca.records.update({("example.net", "MX"): ["mail.example.net"], ("mail.example.net", "A"): [new_site.ca.address],
                                ("254.2.0.192.in-addr.arpa", "PTR"): ["mail.example.net"]})  # fmt: skip
    new_site.write("/var/lib/clamav/test.ndb", f"Posthouse.Test:0:*:{MARKER.hex()}\n")
    new_site.shell("mkdir -p /etc/rspamd/override.d")
    new_site.write("/etc/rspamd/override.d/options.inc", "enable_test_patterns = true;\ndisable_hyperscan = true;\n")
    with Procedure("tasks/spam.md", "Set-up") as steps:
        new_site.follow(steps, 1, 2, 3, 4, 5)
        restart, scan = steps.script(6).splitlines()
        new_site.shell(restart)
        eventually(lambda: "Action" in (found := new_site.shell(f"{scan} || true")) and "CLAM_VIRUS_FAIL" not in found)
        new_site.follow(steps, 7, 8)
    return new_site


def message(recipient, text=WORDS, attachment=None, sender=STRANGER):
    made = email.message.EmailMessage(email.policy.SMTP)
    fields = {"From": sender, "To": recipient, "Subject": "Lunch", "Date": email.utils.formatdate(),
              "Message-ID": email.utils.make_msgid(domain="example.net")}  # fmt: skip
    for name, value in fields.items():
        made[name] = value
    made.set_content(text)
    if attachment:
        made.add_attachment(attachment, "application", "octet-stream", filename="menu.dat")
    return made.as_bytes()


def zipped(content):
    with io.BytesIO() as buffer:
        with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as archive:
            archive.writestr("menu.txt", content)
        return buffer.getvalue()


def test_spam_goes_to_junk(site):
    user = site.user("reader")
    assert site.send(STRANGER, user, message(user, attachment=b"soup")).startswith("250")
    assert (site.count(user, "INBOX"), site.count(user, "Junk")) == (1, 0)
    assert site.send(STRANGER, user, message(user, SPAM)).startswith("250")
    assert (site.count(user, "INBOX"), site.count(user, "Junk")) == (1, 1)


def test_moves_train_rspamd(site):
    user = site.user("trainer")
    log = site.host.path("/var/log/rspamd/rspamd.log")
    assert site.send(STRANGER, user, message(user)).startswith("250")
    with site.imap(user) as client:
        client.append("Junk", None, None, message(user, WORDS.replace("e", "o")))
        for source, target, kind in (("Junk", "Archive", "ham"), ("INBOX", "Junk", "spam")):
            assert f"learned message as {kind}" not in log.read_text()
            client.select(source)
            assert client.xatom("MOVE", "1", target)[0] == "OK"
            eventually(lambda kind=kind: f"learned message as {kind}" in log.read_text())
    assert "Messages learned: 2\n" in site.shell("rspamc stat")
    assert "event=training-failed" not in site.host.journal()


@pytest.mark.parametrize("case", ["attached", "zipped", "large", "submitted"])
def test_a_virus_is_refused(site, case):
    user = site.user(case)
    sender = user if case == "submitted" else STRANGER
    content = {"zipped": zipped(MARKER * 9), "large": bytes(36 << 20) + MARKER}.get(case, MARKER)
    reply = site.send(sender, user, message(user, attachment=content, sender=sender))
    assert reply.startswith("554") and "Posthouse.Test" in reply, reply
    assert (site.count(user, "INBOX"), site.count(user, "Junk")) == (0, 0)


@pytest.mark.parametrize(("unit", "text"), [("clamav-daemon", "The virus scanner is not available"), ("rspamd", "")])
def test_mail_waits_while_a_filter_is_down(site, unit, text):
    user = site.user(unit)
    site.shell(f"systemctl stop {unit}")
    for sender in (STRANGER, user):
        reply = site.send(sender, user, message(user, sender=sender))
        assert reply.startswith("451") and text in reply, reply
    site.shell(f"systemctl start {unit}")
    eventually(lambda: site.send(STRANGER, user, message(user)).startswith("250"))
    assert site.count(user, "INBOX") == 1


def test_a_slow_scan_fails_before_rspamd_gives_up(site):
    """rspamd accepts a message whose scan outlasts task_timeout."""
    config = json.loads(site.shell("rspamadm configdump --json"))
    scanner = config["antivirus"]["clamav"]
    assert scanner["timeout"] * (scanner["retransmits"] + 1) < config["options"]["task_timeout"]
