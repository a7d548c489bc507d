# SPDX-License-Identifier: Apache-2.0
"""`user import`, `user export` and `alias import`, with hashes from the real doveadm."""

import ctypes
import imaplib
import stat

import pytest

from support import user_lists
from support.posthouse import Server
from support.user_lists import PASSWORD, SCHEMES, accepts, dovecot_hash, exported, run_import


@pytest.fixture
def site(store):
    store.domain_add("example.org")
    return store


@pytest.fixture
def server(online):
    online.domain_add("example.org")
    return online


def crypt(setting):
    library = ctypes.CDLL("libcrypt.so.1")
    library.crypt.restype = ctypes.c_char_p
    return library.crypt(PASSWORD.encode(), setting.encode()).decode()


def logs_in(server, user, password):
    with imaplib.IMAP4(*server.address("imap"), timeout=60) as client:
        try:
            client.authenticate("PLAIN", lambda _: f"\0{user}\0{password}".encode())
        except imaplib.IMAP4.error:
            return False
        return True


@pytest.mark.asan
@pytest.mark.peer
def test_every_scheme_logs_in_and_is_upgraded(server):
    hashes = [dovecot_hash(scheme) for scheme in SCHEMES]
    hashes += [crypt(setting) for setting in ["$y$j75$saltsalt", "$gy$j75$saltsalt", "$7$6U..../....salt", "_J9..salt"]]
    users = [f"u{number}@example.org" for number in range(len(hashes))]
    text = "".join(f"{user}:{one}::::::\n" for user, one in zip(users, hashes, strict=True))
    assert run_import(server, "user", text) == ({"added": len(users)}, {})
    for user, one in zip(users, hashes, strict=True):
        assert not logs_in(server, user, "another password"), one
        assert logs_in(server, user, PASSWORD), one
    assert all(one["password"].startswith("{ARGON2ID}") and one["scram"] for one in exported(server).values())


@pytest.mark.peer
def test_lock_markers_in_a_csv_are_not_passwords(server):
    markers = ["*", "!", "!!", "*LK*", "!" + dovecot_hash("SSHA"), "*LK*" + crypt("$6$salt")]
    users = {f"u{number}@example.org": marker for number, marker in enumerate(markers)}
    text = "user,password\nplain@example.org,!a *plain password\n" + "".join(f"{user},{one}\n" for user, one in users.items())
    assert run_import(server, "user", text)[0] == {"added": len(users) + 1}
    assert logs_in(server, "plain@example.org", "!a *plain password")
    assert not [marker for user, marker in users.items() if logs_in(server, user, marker) or logs_in(server, user, PASSWORD)]
    for user in list(users)[-2:]:
        server.cli("user", "resume", user)
        assert logs_in(server, user, PASSWORD)


def test_argon2_with_several_lanes(server):
    """The hash is the example in the README of the Argon2 reference implementation."""
    text = "ida@example.org:$argon2i$v=19$m=65536,t=2,p=4$c29tZXNhbHQ$RdescudvJCsgt3ub+b+dWRWJTmaaJObG"
    assert run_import(server, "user", text) == ({"added": 1}, {})
    assert logs_in(server, "ida@example.org", "password")


@pytest.mark.asan
@pytest.mark.tsan
@pytest.mark.peer
def test_upgrade_and_repeat(site):
    user_lists.check_upgrade_and_repeat(site)


@pytest.mark.asan
@pytest.mark.peer
def test_round_trip(server):
    user_lists.check_round_trip(server)


@pytest.mark.asan
def test_aliases(site):
    user_lists.check_aliases(site)


@pytest.mark.asan
def test_missing_targets_and_catch_alls(server):
    user_lists.check_missing_targets(server)


@pytest.mark.asan
@pytest.mark.peer
def test_every_bad_line_is_named(server, tmp_path):
    good = dovecot_hash("SHA512-CRYPT")
    server.cli("alias", "add", "alias@example.org", "/dev/null")
    bad = {
        f"IDA@example.org:{good}": "duplicate of line 1",
        "b@example.org hidden-secret": "expected user:password",
        "c@example.org:hidden-secret!": "not a crypt(3) hash",
        f"d@example.org:{good[:-1]}": "truncated",
        "e@example.org:{SSHA}AAAA": "truncated",
        "f@example.org:{CRAM-MD5}00": "{CRAM-MD5} is not supported",
        "g@example.org:$apr1$salt$" + "a" * 22: "$apr1$",
        "h@example.org:$2y$15$" + "a" * 53: "too expensive",
        "i@example.org:$6$rounds=1000001$salt$" + "a" * 86: "too expensive",
        "j@example.org:$y$jET$salt$" + "a" * 43: "too expensive",
        "k@example.org:$argon2id$v=19$m=1048576,t=4,p=1$" + "A" * 22 + "$" + "A" * 43: "too expensive",
        "l@example.org:{PBKDF2}$1$salt$1000001$" + "0" * 40: "too expensive",
        "m@example.org:": "empty",
        "n@example.org:x:1000:1000::/home/n:/bin/sh": "/etc/shadow",
        f"o@example.com:{good}": "posthouse domain add example.com",
        f"p:{good}": "--domain",
        f"alias@example.org:{good}": "already an alias",
        f"q@example.org:{good}::::::userdb_quota_rule=*:storage=lots": "lots",
    }
    path = tmp_path / "users"
    path.write_text("\n".join([f"ida@example.org:{good}", *bad, f"jon@example.org:{good}"]))
    result = server.cli("user", "import", path, check=False)
    assert result.returncode == 65
    assert result.stdout.decode() == f"2 added, 0 updated, 0 unchanged, 0 kept, 0 skipped, {len(bad)} failed\n"
    for number, (line, cause) in enumerate(zip(result.stderr.decode().splitlines(), bad.values(), strict=True), 2):
        assert line.startswith(f"{path}:{number}: error: ") and cause in line
    assert b"hidden-secret" not in result.stderr
    assert sorted(exported(server)) == ["ida@example.org", "jon@example.org"]


def test_shadow(server):
    hashed = crypt("$6$salt")
    lines = [f"root:{hashed}", "daemon:*", "sshd:!", "nobody:!*", f"ida:{hashed}", f"jon:!{hashed}"]
    text = "".join(f"{line}:19000:0:99999:7:::\n" for line in lines) + f"kim:{hashed}:19000:0:99999:7::1:\n"
    totals, messages = run_import(server, "user", text, "--set", "auth.default_domain=example.org")
    assert totals == {"added": 3, "skipped": 4} and list(messages) == [1, 2, 3, 4]
    assert [logs_in(server, f"{name}@example.org", PASSWORD) for name in ["ida", "jon", "kim"]] == [True, False, False]
    assert run_import(server, "user", "user,suspended\njon@example.org,no\n", "--update") == ({"updated": 1}, {})
    assert logs_in(server, "jon@example.org", PASSWORD)


def test_shadow_inactivity_period(server):
    ages = {"over": "15000:0:30:7:5", "unset": "15000:0:30:7:", "unlimited": "15000:0::7:5", "new": "0:0:30:7:5",
            "long": "15000:0:99999:7:5"}
    text = "".join(f"{name}@example.org:{crypt('$6$salt')}:{age}::\n" for name, age in ages.items())
    run_import(server, "user", text)
    assert [name for name in ages if not logs_in(server, f"{name}@example.org", PASSWORD)] == ["over"]


def test_allowed_networks_limit_the_login(server):
    lists = {"near": "local,127.0.0.0/8", "far": "192.0.2.0/24,::2", "none": "local", "bad": "nowhere", "wide": "all"}
    text = "".join(f"{name}@example.org:{{PLAIN}}{PASSWORD}::::::allow_nets={value}\n" for name, value in lists.items())
    assert run_import(server, "user", text)[0] == {"added": 3, "failed": 2}
    assert [name for name in lists if logs_in(server, f"{name}@example.org", PASSWORD)] == ["near"]
    assert exported(server)["far@example.org"]["networks"] == "192.0.2.0/24 ::2"


@pytest.mark.parametrize("text", [
    f"user,password,status\nida@example.org,{PASSWORD},Pending deletion\n",
    f"user,password,second_factor\nida@example.org,{PASSWORD},sms\n",
    f"ida@example.org:{{PLAIN}}{PASSWORD}:19000:0:99999:7::99999:\n",
])  # fmt: skip
def test_a_restriction_that_cannot_be_kept_is_a_bad_line(site, text):
    assert run_import(site, "user", text)[0] == {"failed": 1} and exported(site) == {}


@pytest.mark.parametrize(("write", "read"), [("user export", "user import -"), ("dump --with-passwords", "apply - --yes")])
def test_restrictions_travel_with_the_password(server, write, read):
    rows = {"free": ",,", "far": "192.0.2.1,,", "pop": ",pop3,", "code": ",,totp", "sso": ",,oidc"}
    text = "".join(f"{name}@example.org,{PASSWORD},{cells}\n" for name, cells in rows.items())
    assert run_import(server, "user", f"user,password,networks,protocols,second_factor\n{text}") == ({"added": 5}, {})
    with Server() as other:
        other.domain_add("example.org")
        other.cli(*read.split(), stdin=server.cli(*write.split()).stdout)
        assert exported(other) == exported(server)
        assert [name for name in rows if logs_in(other, f"{name}@example.org", PASSWORD)] == ["free"]
        other.cli("second-factor", "reset", "code@example.org")
        other.cli(*read.split(), stdin=server.cli(*write.split()).stdout, check=False)
        assert logs_in(other, "code@example.org", PASSWORD)


def test_extra_fields(server):
    text = (
        "ida@example.org:{PLAIN}long enough:1:1:Ida Berg,,,:/home/ida::userdb_quota_rule=*:storage=1024:messages=7 "
        "userdb_quota_rule2=Trash:storage=+1M allow_nets=::1 userdb_mail=maildir:~/Mail\n"
        "jon@example.org:{PLAIN}long enough::::::nologin=y userdb_quota_rule=*:bytes=0\nkim@example.org:*\n"
    )
    assert server.json("quota", "list") == []
    totals, messages = run_import(server, "user", text)
    assert totals == {"added": 3}
    assert messages[1] == "not imported: quota rule Trash:storage=+1M" and "cannot log in" in messages[3]
    users = exported(server)
    assert users["ida@example.org"]["display_name"] == "Ida Berg"
    assert users["jon@example.org"]["suspended"] and users["jon@example.org"]["quota_bytes"] == "none"
    [quota] = server.json("quota", "show", "ida@example.org")
    assert (quota["bytes_max"], quota["messages_max"]) == (1 << 20, 7)
    assert not logs_in(server, "kim@example.org", "*")


def test_csv_as_spreadsheets_save_it(server):
    rows = [["Staff: 2026", "", ""], ["", "", ""], ["E-Mail", "PASSWORD", "Display Name"],
            ["ida@example.org", '"é;,""€ x yz"', "Ida Müller"], ["", "", ""]]  # fmt: skip
    outcome = "added"
    for encoding in ["utf-8", "utf-8-sig", "utf-16", "utf-16-be", "cp1252"]:
        for delimiter, end in [(",", "\n"), (";", "\r\n"), ("\t", "\r")]:
            text = "".join(delimiter.join(row) + end for row in rows)
            assert run_import(server, "user", text.encode(encoding)) == ({outcome: 1}, {}), (encoding, delimiter)
            outcome = "unchanged"
    assert accepts(server, "ida@example.org", 'é;,"€ x yz')
    assert exported(server)["ida@example.org"]["display_name"] == "Ida Müller"


@pytest.mark.peer
def test_ambiguous_csv_is_refused(server):
    digest = dovecot_hash("PLAIN-MD5").split("}")[1]
    text = f'user,password,quota,room\na@example.org,{digest}\nb@example.org,long enough,500\n'
    text += 'c@example.org,"not closed\nd@example.org,one,1G,two,three\ne@example.org,long enough,,"two\nlines"\nf@example.org\n'
    totals, messages = run_import(server, "user", text)
    assert totals == {"added": 1, "failed": 5}
    expected = {1: "room", 2: "--scheme", 3: "unit", 4: "not closed", 5: "4 cells", 8: "empty"}
    assert set(messages) == set(expected) and all(expected[line] in messages[line] for line in expected), messages
    assert run_import(server, "user", f"a@example.org,{digest}\n", "--scheme", "PLAIN-MD5") == ({"added": 1}, {})
    assert accepts(server, "a@example.org", PASSWORD)
    for data in [b"PK\x03\x04", b"one,two\n1,2\n", b"user,password,pass\ng@example.org,long enough,another one\n"]:
        assert server.error("user", "import", "-", stdin=data) == (65, "invalid")


@pytest.mark.peer
def test_several_batches_and_a_private_export(site, tmp_path):
    hashed = dovecot_hash("SSHA")
    text = "".join(f"u{number}@example.org:{hashed}\n" for number in [*range(1200), 0])
    assert run_import(site, "user", text) == ({"added": 1200, "failed": 1}, {1201: "duplicate of line 1"})
    path = tmp_path / "users.csv"
    path.write_text("longer than the export\n" * 10000)
    site.cli("user", "export", path)
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert run_import(site, "user", path.read_bytes()) == ({"unchanged": 1200}, {})


def test_warnings(site):
    for command in ["add", "passwd"]:
        result = site.cli("user", command, "ida@example.org", "--password-stdin", stdin="ä".encode() * 7)
        assert b"warning: the password is shorter than 8 characters" in result.stderr
    assert site.cli("user", "verify", "ida@example.org", "--password-stdin", stdin="ä".encode() * 7).stderr == b""
    assert site.cli("user", "passwd", "ida@example.org", "--password-stdin", stdin=b"12345678").stderr == b""
    assert b"nothing to import" in site.cli("user", "import", "-").stderr
    assert "shorter" in run_import(site, "user", "jon@example.org:{PLAIN}a")[1][1]
    result = site.cli("alias", "add", "a@example.org", "typo@example.org", check=False)
    assert result.returncode == 67 and b"typo@example.org does not exist" in result.stderr
    assert site.cli("alias", "add", "b@example.org", "Ida+tag@example.org").stderr == b""
    assert site.cli("alias", "add", "c@example.org", "b@example.org").stderr == b""
