# SPDX-License-Identifier: Apache-2.0
"""Mail to search, and the checks of `posthouse search` that both engines must pass. The server needs a vault."""

import base64
import csv
import json
import subprocess

from support.audit import records

PHISH = (b"From: IT Support <Help@Phish.example>\r\nTo: staff@example.org\r\nMessage-ID:\r\n <1@phish.example> (x)\r\n"
         b"Subject: =?utf-8?q?Dringend:_Pa=C3=9Fwort?=\r\n\r\nClick here.\r\n")
# Every header field contains that of the phishing message.
LOOKALIKE = (b"From: nohelp@phish.example.net\r\nCc: Staff <allstaff@example.org>\r\nMessage-ID: <11@phish.example.net>\r\n"
             b"Subject: lookalike\r\n\r\nA real message.\r\n")
ATTACHMENT = (b"From: lab@xn--bcher-kva.example\r\nMessage-ID: bare@lab.example\r\nSubject: results\r\nX-Case: K-4711\r\n"
              b"Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\nContent-Type: text/plain; charset=utf-8\r\n"
              b"Content-Transfer-Encoding: base64\r\n\r\n" + base64.b64encode("Der Befund ist unauffällig.".encode())
              + b"\r\n--b\r\nContent-Type: application/pdf; name=scan.pdf\r\n\r\nhidden-in-pdf\r\n--b--\r\n")


def search(server, *words, code=0):
    result = server.cli("--json", "search", *words, check=False)
    assert result.returncode == code, result.stderr
    return json.loads(result.stdout)


def places(answer):
    return sorted((one["user"], one["mailbox"], one["vault"]) for one in answer["matches"])


def subjects(server, *words):
    return sorted(one["subject"] for one in search(server, *words)["matches"])


def listed(server, *words):
    return json.loads(server.cli("--json", *words).stdout)


def fill(server, domain):
    """Both users get the phishing message, and the second deletes it. The first has two other messages."""
    users = [f"ann@{domain}", f"ben@{domain}"]
    server.domain_add(domain)
    for user in users:
        server.user_add(user, "correct-horse-battery")
    server.deliver(PHISH, *users)
    server.cli("message", "delete", users[1], listed(server, "message", "list", users[1])[0]["id"])
    server.deliver(LOOKALIKE, users[0])
    server.deliver(ATTACHMENT, users[0])
    return users


def manifest(directory):
    """Checks the digests of an export, and returns the rows of its manifest."""
    subprocess.run(["sha256sum", "--strict", "--quiet", "-c", "SHA256SUMS"], cwd=directory, check=True)
    summed = [line[66:] for line in (directory / "SHA256SUMS").read_text().splitlines()]
    assert sorted([*summed, "SHA256SUMS"]) == sorted(str(path.relative_to(directory)) for path in directory.rglob("*") if path.is_file())
    with open(directory / "manifest.csv", encoding="utf-8-sig", newline="") as file:
        return list(csv.DictReader(file))


def check_criteria(server, users):
    phish = [(users[0], "INBOX", False), (users[1], "INBOX", True)]
    for words in (["--message-id", "1@phish.example"], ["--message-id", "<1@phish.example>"], ["--from", "help@phish.example"],
                  ["--from", "PHISH.example"], ["--to", "staff@example.org"], ["--subject", "DRINGEND: paßw"], ["--text", "click HERE"]):
        assert places(search(server, *words)) == phish, words
    for words in (["--message-id", "bare@lab.example"], ["--from", "bücher.example"], ["--text", "UNAUFFÄLLIG"], ["--text", "k-4711"],
                  ["--text", "scan.pdf"], ["--subject", "results", "--text", "befund", "--since", "1h", "--until", "2200-01-01"]):
        assert subjects(server, *words) == ["results"], words
    assert subjects(server, "--to", "allstaff@example.org") == ["lookalike"]
    for words in (["--text", "hidden-in-pdf"], ["--subject", "results", "--from", "phish.example"], ["--until", "1h"],
                  ["--since", "2200-01-01"]):
        assert subjects(server, *words) == [], words


def check_export_and_deletion(server, users, directory):
    stored = server.cli("message", "show", users[0], listed(server, "message", "list", users[0])[0]["id"]).stdout
    answer = search(server, "--from", "phish.example", "--export", directory, "--delete", "--yes")
    assert (answer["deleted"], answer["held"], answer["missing"]) == (2, [], [])
    rows = manifest(directory)
    assert [(row["user"], row["vault"], row["subject"]) for row in rows] == [
        (user, vault, "Dringend: Paßwort") for user, vault in zip(users, ["no", "yes"], strict=True)]
    assert [(row["file"], row["sha256"]) for row in rows] == [(one["file"], one["sha256"]) for one in answer["matches"]]
    assert (directory / rows[0]["file"]).read_bytes() == stored and (directory / rows[1]["file"]).read_bytes().endswith(PHISH)

    assert subjects(server) == ["lookalike", "results"]
    assert len(listed(server, "message", "list", users[0])) == 2
    for user, match in zip(users, answer["matches"], strict=True):
        assert listed(server, "deleted", "list", user) == []
        found = [one for one in records(server, "--user", user, "--operation", "search") if one["arguments"]["search"] == answer["search"]]
        assert [(one["operation"], one["type"]) for one in found] == [
            ("search delete", "change"), ("search export", "read"), ("search account", "read")]
        assert found[0]["arguments"]["id"] == [match["id"]] and found[2]["arguments"]["from"] == "phish.example"


def import_many(server, user, path, count, mailbox="Bulk"):
    """Imports messages with the subjects "bulk 0" and so on."""
    path.write_text("".join(f"From a@example.net Thu Jan  1 00:00:00 2026\nSubject: bulk {number}\n\nword{number}.\n\n"
                            for number in range(count)))
    server.cli("import", user, path, "--format", "mbox", "--mailbox", mailbox, timeout=600)


def check_journal(server, domain):
    user, journal = f"blind@{domain}", f"journal@{domain}"
    for name in (user, journal):
        server.user_add(name, "correct-horse-battery")
    server.cli("policy", "set", domain, "journal", journal)
    padding = b"X-Padding: " + b"x" * 900 + b"\r\n"  # the fields come after the first read
    server.cli("deliver", "-f", "bounces@list.example", user, stdin=padding * 90 + b"From: doc@clinic.example\r\nTo: list@list.example\r\n"
               b"Message-ID: <7@clinic.example>\r\nSubject: journaled\r\n\r\nCc: body@clinic.example\r\n")
    server.cli("policy", "unset", domain, "journal")

    def found(*words):
        return sorted((one["user"], one.get("journal", False)) for one in search(server, *words)["matches"])

    for words in (["--from", "doc@clinic.example"], ["--to", "list.example"], ["--message-id", "7@clinic.example", "--text", "body@"]):
        assert found(*words) == [(user, False), (journal, True)], words
    assert found("--from", "bounces@list.example", "--to", user) == [(journal, True)]
    assert found("--to", "body@clinic.example") == found("--from", user) == []

    answer = search(server, "--subject", "journaled", "--domain", domain, "--delete", "--yes")
    assert (answer["deleted"], [one["user"] for one in answer["journal"]]) == (1, [journal])
    text = server.cli("search", "--from", "clinic.example", "--delete", "--yes").stderr.decode()
    assert f"{journal}: INBOX: " in text and "Journal copies that stay: 1." in text and "Deleted permanently: 0" in text
    answer = search(server, "--from", "clinic.example", "--user", journal.upper(), "--delete", "--yes")
    assert (answer["deleted"], answer["journal"]) == (1, []) and found("--subject", "journaled") == []
