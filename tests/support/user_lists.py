# SPDX-License-Identifier: Apache-2.0
"""Checks of `user import`, `user export` and `alias import` that every engine must pass."""

import csv
import io
import json
import subprocess

PASSWORD = "pässword 1"
SCHEMES = [
    "PLAIN", "PLAIN.B64", "CRYPT", "DES-CRYPT", "MD5", "MD5-CRYPT", "SHA256-CRYPT", "SHA512-CRYPT", "SHA512-CRYPT.B64",
    "BLF-CRYPT", "SHA", "SHA256", "SHA512.HEX", "SSHA", "SSHA.HEX", "SSHA256", "SSHA512.B64", "SMD5", "PLAIN-MD5",
    "LDAP-MD5", "PBKDF2", "SCRAM-SHA-1", "SCRAM-SHA-256", "ARGON2I", "ARGON2ID",
]  # fmt: skip


def dovecot_hash(scheme, password=PASSWORD):
    command = ["doveadm", "-O", "pw", "-s", scheme, "-p", password]
    return subprocess.run(command, capture_output=True, check=True, timeout=60).stdout.decode().strip()


def run_import(server, what, text, *options):
    """Returns the non-zero totals, and the messages by line number."""
    data = text if isinstance(text, bytes) else text.encode()
    result = server.cli("--json", what, "import", "-", *options, stdin=data, check=False, timeout=600)
    assert result.stderr == b""
    answer = json.loads(result.stdout)
    assert result.returncode == (65 if answer["failed"] else 0)
    messages = {one["line"]: one["message"] for one in answer.pop("lines")}
    assert answer.pop("dry_run") == ("--dry-run" in options)
    return {name: count for name, count in answer.items() if count}, messages


def exported(server):
    return {one["user"]: one for one in json.loads(server.cli("--json", "user", "export", timeout=600).stdout)}


def accepts(server, user, password):
    code = server.cli("user", "verify", user, "--password-stdin", stdin=password.encode(), check=False).returncode
    assert code in (0, 77)
    return code == 0


def check_upgrade_and_repeat(server):
    """The server has the domain example.org and no users."""
    text = f"ida@example.org:{dovecot_hash('SSHA')}\njon@example.org:{dovecot_hash('SHA512-CRYPT')}\n"
    text += "kim@example.org:{PLAIN}kim's password:::Kim:::userdb_quota_rule=*:storage=2M\n"
    assert run_import(server, "user", text, "--dry-run") == ({"added": 3}, {})
    assert exported(server) == {}
    assert run_import(server, "user", text) == ({"added": 3}, {})
    assert run_import(server, "user", text) == ({"unchanged": 3}, {})

    assert accepts(server, "ida@example.org", PASSWORD)
    assert exported(server)["ida@example.org"]["password"].startswith("{ARGON2ID}")
    server.user_passwd("jon@example.org", "changed since")
    server.cli("quota", "set", "kim@example.org", "--bytes", "3M")
    before = exported(server)
    totals, messages = run_import(server, "user", text)
    assert totals == {"kept": 3}
    assert "--update" in messages[1] and "user passwd" in messages[2] and "quota_bytes" in messages[3]
    assert run_import(server, "user", text, "--update", "--dry-run")[0] == {"updated": 2, "kept": 1}
    assert exported(server) == before

    text = text.replace("kim's password", "kim's next password")
    assert run_import(server, "user", text, "--update")[0] == {"updated": 2, "kept": 1}
    assert accepts(server, "jon@example.org", "changed since")
    assert not accepts(server, "jon@example.org", PASSWORD)
    assert accepts(server, "kim@example.org", "kim's next password")
    assert not accepts(server, "kim@example.org", "kim's password")
    assert exported(server)["kim@example.org"]["quota_bytes"] == 2 << 20


def check_round_trip(server):
    """The server has the domain example.org and no users."""
    names = ["=1+1", "+49 30", "-x", "@home", "007", "1/2", "TRUE", "March 3", "'t Hooft", 'Zoë "Z", M.; D.']
    text = "user,password,name,suspended,quota,quota_messages\n-a@example.org,{NONE},,yes,zero,none\n"
    text += f"b@example.org,{dovecot_hash('SSHA')},,no,1.5 GB,10\n"
    for number, name in enumerate(names):
        quoted = name.replace('"', '""')
        text += f'u{number}@example.org,password {number},"{quoted}"\n'
    assert run_import(server, "user", text)[0] == {"added": 12}
    before = exported(server)
    assert [before[f"u{number}@example.org"]["display_name"] for number in range(10)] == names
    assert before["-a@example.org"]["suspended"] and before["-a@example.org"]["quota_bytes"] == 0
    assert before["b@example.org"]["quota_bytes"] == 3 << 29

    data = server.cli("user", "export").stdout
    assert data.startswith(b"\xef\xbb\xbf")
    rows = {row["user"]: row for row in csv.DictReader(io.StringIO(data.decode("utf-8-sig")))}
    assert "'-a@example.org" in rows
    assert [rows[f"u{number}@example.org"]["display_name"] for number in range(9)] == ["'" + one for one in names[:9]]
    assert run_import(server, "user", data)[0] == {"unchanged": 12}
    server.cli("user", "remove", "u3@example.org")
    assert run_import(server, "user", data)[0] == {"unchanged": 11, "skipped": 1}
    server.domain_add("example.net")
    assert run_import(server, "user", data.replace(b"@example.org", b"@example.net"))[0] == {"added": 12}
    after = exported(server)
    assert {user: after[user.replace(".org", ".net")] | {"user": user} for user in before} == before
    assert accepts(server, "u3@example.net", "password 3")


def check_aliases(server):
    """The server has the domain example.org and no users."""
    server.domain_add("example.net")
    run_import(server, "user", "".join(f"{name}@example.org:{{PLAIN}}long enough\n" for name in ["ida", "jon", "kim"]))
    text = """\
example.org anything
all@example.org   team@example.org
Team@Example.org  ida@example.org,
# a comment does not end the entry
\tjon@example.org kim+team@example.org
ida@example.org   ida@example.org
jon@example.org   jon@example.org, kim@example.org
@example.net      ida@example.org
old@example.org   gone@example.org
all@example.org   ida@example.org
/^x@/             ida@example.org
postmaster: ida  # the administrator
"help": \\jon, Kim Lee <kim@example.org>
tickets: "|/usr/bin/tickets --new, --open", ida
archive: /var/mail/archive
list: :include:/etc/list
lonely:
x@example.com ida
"""
    dry = run_import(server, "alias", text, "--domain", "example.org", "--dry-run")
    assert server.cli("alias", "list").stdout == b""
    totals, messages = run_import(server, "alias", text, "--domain", "example.org")
    assert (totals, messages) == dry, (dry, messages)
    assert totals == {"added": 6, "unchanged": 1, "skipped": 1, "failed": 8}
    expected = {1: "domain add", 9: "gone@example.org does not exist", 10: "duplicate of line 2", 11: "regular",
                14: "command", 15: "file", 16: ":include:", 17: "target", 18: "example.com"}  # fmt: skip
    assert set(messages) == set(expected)
    assert all(expected[line] in messages[line] for line in expected), messages
    listed = server.cli("alias", "list").stdout.decode().replace("@example.org", "").replace("\t", " ")
    assert sorted(listed.splitlines()) == [
        "@example.net ida alias", "all team alias", "help jon group", "help kim group", "jon jon forward",
        "jon kim forward", "postmaster ida alias", "team ida group", "team jon group",
        "team kim+team group", "tickets ida alias",
    ]  # fmt: skip
    totals, _ = run_import(server, "alias", text, "--domain", "example.org")
    assert totals == {"unchanged": 7, "skipped": 1, "failed": 8}


def mailboxes_of(server, address):
    outcomes = json.loads(server.cli("--json", "route", "test", "--from", "zed@example.test", "--to", address).stdout)
    return sorted(one["user"].split("@")[0] for one in outcomes if one["event"] == "stored")


def check_missing_targets(server):
    """The server has the domain example.org and no users."""
    for domain in ("example.net", "example.com"):
        server.domain_add(domain)
    run_import(server, "user", "".join(f"{name}@example.org:{{PLAIN}}long enough\n" for name in ["ida", "jon", "kim", "max"]))
    server.alias_add("@example.net", "@example.org")
    server.alias_add("@example.com", "/dev/null")
    text = """\
ida@example.org    web1-ida
jon@example.org    jonn@example.net
kim@example.org    kim@example.com
sales@example.org  web1-ida
near@example.org   ida, web1-ida
far@example.org    ida, farther
farther@example.org last@example.net
last@example.org   jon, far
@example.org       max
"""
    dry = run_import(server, "alias", text, "--domain", "example.org", "--dry-run")
    assert run_import(server, "alias", text, "--domain", "example.org") == dry
    missing = {1: "web1-ida@example.org", 2: "jonn@example.net", 3: "kim@example.com", 4: "web1-ida@example.org", 5: "web1-ida@example.org"}
    assert {line: message.partition(" does not exist")[0] for line, message in dry[1].items()} == missing
    expected = {"ida": ["ida"], "ida+tag": ["ida"], "jon": ["jon"], "kim": ["kim"], "unknown": ["max"], "near": ["ida"],
                "far": ["ida", "jon"], "last": ["ida", "jon"]}
    assert {name: mailboxes_of(server, f"{name}@example.org") for name in expected} == expected

    before = server.cli("alias", "list").stdout
    for target in ("b@example.org", "b@example.net", "b@example.com"):  # a catch-all would take each
        refusal = server.cli("alias", "add", "a@example.org", target, check=False)
        assert refusal.returncode == 67 and f"{target} does not exist".encode() in refusal.stderr
    assert server.cli("alias", "list").stdout == before and b"sales@" not in before
    assert b"does not exist" not in server.cli("check", check=False, timeout=600).stdout
