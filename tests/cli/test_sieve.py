# SPDX-License-Identifier: Apache-2.0
"""`posthouse sieve`: storing and testing scripts, the same through the admin API, and importing a Dovecot user's scripts."""

import contextlib
import json
import re
import shutil

import pytest

from conftest import PASSWORD, SETTINGS, USER, Store
from test_api import Api, token

SCRIPT = 'require ["fileinto", "imap4flags"];\nif header :contains "subject" "Grüße" {\n  fileinto :flags "\\\\Seen" "Tea";\n}\n'.encode()
BROKEN = b'require "fileinto";\n\n  filein "Tea";\n'
MESSAGE = "From: Bob <bob@example.net>\nTo: alice@example.org\nSubject: Grüße\n\nGreen tea.\n".encode()


def names(store, user=USER):
    return {script["name"]: script["active"] for script in store.json("sieve", "list", user)}


def actions(result):
    return [(action["action"], action.get("mailbox")) for action in result["actions"]]


@pytest.mark.asan
def test_life_of_a_script(store, tmp_path):
    store.add_alice()
    assert store.error("sieve", "get", USER) == (67, "not found")
    (tmp_path / "tea.sieve").write_bytes(SCRIPT)
    store.cli("sieve", "put", USER, "tea", tmp_path / "tea.sieve")
    assert store.json("sieve", "put", USER, "other one", "--activate", stdin=b"keep;") == {"name": "other one", "active": True, "bytes": 5}
    store.cli("sieve", "activate", USER, "tea")
    assert store.lines("sieve", "list", USER) == ["other one\tno\t5", f"tea\tyes\t{len(SCRIPT)}"]
    assert store.cli("sieve", "get", USER).stdout == SCRIPT
    assert store.json("sieve", "get", USER, "other one")["script"] == "keep;"
    assert store.error("sieve", "delete", USER, "tea") == (73, "conflict")
    assert store.error("sieve", "activate", USER, "") == (67, "not found")
    store.cli("sieve", "deactivate", USER)
    store.cli("sieve", "delete", USER, "tea")
    assert names(store) == {"other one": False}


def test_bad_input_leaves_the_stored_script(online, tmp_path):
    online.add_alice().cli("sieve", "put", USER, "tea", stdin=SCRIPT)
    refused = online.cli("sieve", "put", USER, "tea", stdin=BROKEN, check=False)
    assert refused.returncode == 65 and b"tea: line 3, column 3: " in refused.stderr and b"filein" in refused.stderr
    assert online.error("sieve", "put", USER, "tea") == (65, "invalid")
    assert online.error("sieve", "put", USER, "tea", tmp_path / "none") == (65, "invalid")
    assert online.error("sieve", "put", USER, "tea", stdin=b"#" * (2 << 20)) == (65, "limit")
    assert online.error("sieve", "put", USER, "a\nb", stdin=b"keep;") == (65, "invalid")
    assert online.error("sieve", "put", "nobody@example.org", "tea", stdin=SCRIPT) == (67, "not found")
    online.cli("sieve", "put", USER, "tea", "--dry-run", "--activate", stdin=b"discard;")
    assert online.cli("sieve", "get", USER, "tea").stdout == SCRIPT and names(online) == {"tea": False}


def test_files_of_other_editors(online):
    online.add_alice()
    text = SCRIPT.decode()
    files = [text.encode(encoding) for encoding in ("utf-8-sig", "utf-16", "utf-16-le", "utf-16-be")]
    files += [SCRIPT.replace(b"\n", end) for end in (b"\r\n", b"\r", b"\r\r\n")] + [SCRIPT + b"\x1a"]
    for file in files:
        online.cli("sieve", "put", USER, "tea", stdin=file)
        assert online.cli("sieve", "get", USER, "tea").stdout.replace(b"\r\n", b"\n") == SCRIPT, file
    refused = online.cli("sieve", "put", USER, "tea", stdin=text.encode("cp1252"), check=False)
    assert refused.returncode == 65 and b"line 2" in refused.stderr and b"UTF-8" in refused.stderr


@pytest.mark.asan
def test_trace_shows_steps_and_actions_and_changes_nothing(store):
    store.add_alice().cli("sieve", "put", USER, "tea", "--activate", stdin=SCRIPT)
    before = store.lines("mailbox", "list", USER)
    result = store.json("sieve", "test", USER, stdin=MESSAGE)
    assert actions(result) == [("fileinto", "Tea")] and result["error"] is None
    assert result["actions"][0]["flags"] == ["\\Seen"] and "does not exist" in result["actions"][0]["warning"]
    assert {2, 3} <= {step["line"] for step in result["trace"]}
    text = store.cli("sieve", "test", USER, "tea", stdin=b"Subject: coffee\n\n").stdout.decode()
    assert "tea:2" in text and "keep" in text.split("Actions:")[1]
    assert store.lines("mailbox", "list", USER) == before


@pytest.mark.asan
def test_trace_shows_bytes_that_json_cannot_hold(store):
    store.add_alice().cli("sieve", "put", USER, "edit", "--activate", stdin=b'require "editheader"; deleteheader "X-Old";')
    message = "X-Old: 1\nSubject: tea\0café".encode() + b"\xff\n\nText\n"
    [action] = store.json("sieve", "test", USER, stdin=message)["actions"]
    assert "Subject: tea?café?\r\n" in action["header"] and "X-Old" not in action["header"]
    assert "keep" in store.cli("sieve", "test", USER, stdin=message).stdout.decode()


def test_trace_of_a_file_with_an_envelope(online, tmp_path):
    online.add_alice()
    script = tmp_path / "draft.sieve"

    def run(text, *words, message=MESSAGE):
        script.write_text(text)
        done = online.cli("--json", "sieve", "test", USER, "--script", script, *words, stdin=message, check=False)
        return done.returncode, json.loads(done.stdout)

    envelope = 'require ["envelope", "fileinto", "variables"]; if envelope :matches "%s" "*" { fileinto "<${1}>"; }'
    assert actions(run(envelope % "from")[1]) == [("fileinto", "<bob@example.net>")]
    assert actions(run(envelope % "from", message=b"Return-Path: <x@example.net>\n" + MESSAGE)[1]) == [("fileinto", "<x@example.net>")]
    assert actions(run(envelope % "from", "--sender", "<>")[1]) == [("fileinto", "<>")]
    assert actions(run(envelope % "to", "--recipient", "alice+a@example.org")[1]) == [("fileinto", "<alice+a@example.org>")]
    assert actions(run('require "body"; if body :contains "green" { discard; }')[1]) == [("discard", None)]
    for _ in range(2):
        duplicate = run('require "duplicate"; if duplicate { discard; }', message=b"Message-ID: <1@example.net>\n\n")[1]
        assert actions(duplicate)[-1] == ("keep", "INBOX")
    code, result = run('require "include";\ninclude "missing";')
    assert (code, actions(result)) == (65, [("keep", "INBOX")]) and "line 2" in result["error"]
    assert names(online) == {}


@pytest.mark.asan
def test_admin_api():
    listeners = [{"protocol": "admin", "address": "127.0.0.1:0", "tls": "none"}]
    with Store(settings=SETTINGS, listeners=listeners) as server:
        server.add_alice().deliver(MESSAGE, USER)
        server.cli("mailbox", "create", USER, "Tea")
        api = Api(server, token(server))
        path = f"/sieve/{USER}/scripts"
        large = SCRIPT + b"# a comment\n" * 20000
        assert api.raw("PUT", f"{path}/tea?activate=true", large)[0].status == 204
        assert api.raw("PUT", f"{path}/b?activate=False", b"keep;")[0].status == 204
        assert api.raw("PUT", f"{path}/b?activate=maybe", b"keep;")[0].status == 400
        assert api.raw("PUT", "/sieve/nobody@example.org/scripts/b", b"keep;")[0].status == 404
        response, problem = api.raw("PUT", f"{path}/b", BROKEN)
        assert response.status == 400 and b"line 3, column 3" in problem
        assert [(one["name"], one["active"]) for one in api.ask("GET", path)[1]] == [("b", False), ("tea", True)]
        assert api.raw("GET", f"{path}/tea")[1] == large
        trace = api.raw("POST", f"{path}/tea/test?mailFrom=a@example.net", MESSAGE)[1]
        assert actions(json.loads(trace)) == [("fileinto", "Tea")]
        task = api.ask("POST", f"{path}/tea/apply")[1]["taskId"]
        assert api.ask("GET", f"/tasks/{task}/await")[1]["status"] == "completed"
        assert len(server.lines("message", "list", USER, "--mailbox", "Tea")) == 1
        assert api.status("DELETE", f"{path}/tea") == 409
        assert api.status("POST", f"{path}/b/activate") == api.status("DELETE", f"{path}/tea") == 204
        assert api.status("DELETE", f"/sieve/{USER}/active") == 204
        assert names(server) == {"b": False}


# ---- Import ----


def imported(store, *words, code=0):
    done = store.cli("--json", "import", *words, check=False)
    assert done.returncode == code, done.stderr
    account = json.loads(done.stdout)["accounts"][0]
    return {script["name"]: script["state"] for script in account["scripts"]}, [one["where"] for one in account["problems"]]


@pytest.fixture
def home(tmp_path):
    for directory in ("Maildir/cur", "Maildir/new", "Maildir/.Tea/cur", "sieve/tmp"):
        (tmp_path / directory).mkdir(parents=True)
    (tmp_path / "sieve/roundcube.sieve").write_bytes(SCRIPT)
    (tmp_path / "sieve/old.sieve").write_bytes(b"keep;")
    (tmp_path / "sieve/old.svbin").write_bytes(b"\xca\xfe")
    (tmp_path / ".dovecot.sieve").symlink_to("/home/elsewhere/sieve/roundcube.sieve")
    return tmp_path


@pytest.mark.asan
def test_import_from_a_dovecot_home(store, home):
    store.add_alice()
    maildir = home / "Maildir"
    assert imported(store, USER, maildir, "--dry-run") == ({"roundcube": "imported", "old": "imported"}, [])
    store.cli("import", USER, maildir, "--mailbox", "Archive")
    assert names(store) == {}
    imported(store, USER, maildir)
    assert names(store) == {"roundcube": True, "old": False}
    store.cli("sieve", "put", USER, "old", "--activate", stdin=b"stop;")
    assert imported(store, USER, maildir) == ({"roundcube": "present", "old": "kept"}, [])
    assert store.cli("sieve", "get", USER).stdout == b"stop;"
    assert imported(store, USER, maildir, "--delete") == ({"roundcube": "present", "old": "imported"}, [])
    assert store.cli("sieve", "get", USER).stdout == SCRIPT


def script_differences(store, *words):
    account = json.loads(store.cli("--json", "import", "--compare", *words, check=False).stdout)["accounts"][0]
    return [one["text"] for one in account["differences"] if one["kind"] == "script"]


@pytest.mark.parametrize("removed", [[], ["roundcube", "old"]], ids=["deactivated", "deleted"])
def test_import_follows_a_script_that_is_turned_off(store, home, removed):
    store.add_alice()
    imported(store, USER, home)
    (home / ".dovecot.sieve").unlink()
    for name in removed:
        (home / f"sieve/{name}.sieve").unlink()
    imported(store, USER, home)
    imported(store, USER, home, "--delete", "--dry-run")
    assert script_differences(store, USER, home) == ["roundcube, active only here"]
    assert names(store) == {"roundcube": True, "old": False}
    assert imported(store, USER, home, "--delete")[0]["roundcube"] == "deactivated"
    assert names(store) == {"roundcube": False, "old": False} and script_differences(store, USER, home) == []


def test_a_source_without_script_storage_deactivates_nothing(store, home):
    store.add_alice()
    imported(store, USER, home)
    store.cli("sieve", "deactivate", USER)
    assert script_differences(store, USER, home) == ["roundcube, active only at the source"]
    store.cli("sieve", "activate", USER, "old")
    (home / ".dovecot.sieve").unlink()
    (home / "sieve").rename(home / "elsewhere")
    imported(store, USER, home, "--delete")
    assert names(store) == {"roundcube": False, "old": True}


@pytest.mark.parametrize("command", ["lockdown", "leave"])
def test_import_does_not_bring_back_a_redirect_that_a_command_stopped(store, home, command):
    store.add_alice()
    (home / "sieve/roundcube.sieve").write_bytes(b'redirect "thief@example.net";')
    imported(store, USER, home)
    store.cli("user", command, USER)
    imported(store, USER, home, "--delete")
    assert names(store) == {"roundcube": False, "old": False}
    (home / "sieve/roundcube.sieve").rename(home / "sieve/new.sieve")
    (home / ".dovecot.sieve").unlink()
    (home / ".dovecot.sieve").symlink_to("sieve/new.sieve")
    imported(store, USER, home)
    assert names(store) == {"roundcube": False, "old": False, "new": False}


def test_import_names_the_scripts_that_it_leaves_out(online, home):
    online.add_alice()
    (home / "sieve/pipe.sieve").write_bytes(b'require "vnd.dovecot.pipe";')
    (home / "sieve/link.sieve").symlink_to("old.sieve")
    (home / ".dovecot.sieve").unlink()
    (home / ".dovecot.sieve").write_bytes(b"stop;")
    scripts, problems = imported(online, USER, home / "Maildir", code=65)
    assert sorted(problems) == ["Sieve script link.sieve", "Sieve script pipe"] and len(scripts) == 3
    assert names(online) == {"roundcube": False, "old": False, "dovecot.orig": True}


@contextlib.contextmanager
def store_with(separator):
    with Store(settings=SETTINGS | {"mailboxes": {"separator": separator}}) as store:
        yield store.add_alice()


def add_folders(home, *folders):
    for folder in folders:
        (home / folder / "cur").mkdir(parents=True, exist_ok=True)
        (home / folder / "cur/1.host:2,S").write_bytes(MESSAGE + folder.encode())


def counts(store):
    return {one["name"]: one["messages"] for one in store.json("mailbox", "list", USER) if one["messages"]}


RULES = """require ["fileinto", "mailbox"]; # Work.2026 stays in a comment
if allof(mailboxexists ["Tea", "{0}Work{1}2026"], not header :is "subject" "Work.2026") {{
  fileinto "{0}Work{1}2026"; fileinto :create "{0}New{1}\\"Grüße\\""; fileinto "inbox";
}}
"""


@pytest.mark.asan
@pytest.mark.parametrize("separator", "./")
def test_import_converts_mailbox_names_in_scripts(home, separator):
    add_folders(home, "Maildir/.Work.2026")
    notations = {"roundcube": ("", "."), "slash": ("", "/"), "courier": ("INBOX.", "."), "both": ("INBOX/", "/")}
    for name, notation in notations.items():
        (home / f"sieve/{name}.sieve").write_text(RULES.format(*notation))
    with store_with(separator) as store:
        assert imported(store, USER, home / "Maildir", "--dry-run")[1] == []
        assert imported(store, USER, home / "Maildir")[1] == []
        for name in notations:
            assert store.cli("sieve", "get", USER, name).stdout.decode() == RULES.format("", separator), name
        store.deliver(MESSAGE, USER)
        assert counts(store) == {"INBOX": 1, f"Work{separator}2026": 2, f'New{separator}"Grüße"': 1}
        assert set(imported(store, USER, home / "Maildir")[0].values()) == {"present"}


def test_an_import_by_the_server_converts_them_too(home):
    add_folders(home, "Maildir/.Work.2026")
    (home / "sieve/roundcube.sieve").write_text(RULES.format("", "."))
    with store_with("/") as store:
        shutil.copytree(home, store.data_dir / "transfer/home", symlinks=True)
        store.cli("account", "import", USER, "home")
        assert store.cli("sieve", "get", USER).stdout.decode() == RULES.format("", "/")


@pytest.mark.asan
def test_import_names_the_targets_that_it_cannot_resolve(home):
    add_folders(home, "Maildir/.Work.2026")
    require = 'require ["fileinto", "mailbox", "variables", "include"];\n'
    rules = require + 'fileinto "Gone{0}old";\nfileinto "Work{0}${{global.year}}";\nif mailboxexists "No" {{}}'
    (home / "sieve/roundcube.sieve").write_text(rules.format("."))
    (home / "sieve/old.sieve").write_text(require + 'fileinto :create "Plain";\nfileinto :create "a.b";')
    with store_with("/") as store:
        done = store.cli("import", USER, home / "Maildir", check=False)
        reported = re.findall(r'Sieve script (\w+): line (\d): check fileinto "(.*)"', done.stderr.decode())
        assert sorted(reported) == [("old", "3", "a.b"), ("roundcube", "2", "Gone/old"), ("roundcube", "3", "Work/${global.year}")]
        assert done.returncode == 65 and store.cli("sieve", "get", USER).stdout.decode() == rules.format("/")


@pytest.mark.asan
def test_import_accepts_the_default_mailboxes_that_delivery_creates(home):
    add_folders(home, "Maildir/.Spam")  # it has the special use of Junk, which is therefore not created
    (home / "sieve/roundcube.sieve").write_text('require "fileinto";\nfileinto "INBOX.Archive";\nfileinto "Junk";')
    with Store(settings=SETTINGS | {"mailboxes": {"defaults": ["Archive", "Junk"]}}) as store:
        store.add_alice()
        done = store.cli("import", USER, home / "Maildir", check=False)
        assert re.findall(r'check fileinto "(.*)"', done.stderr.decode()) == ["Junk"]
        store.deliver(MESSAGE, USER)
        assert counts(store)["Archive"] == 1 and "Junk" not in counts(store)


@pytest.mark.asan
@pytest.mark.parametrize("name", ["Maildir", ".maildir", "mail"])
def test_import_finds_the_maildir_in_a_home_directory(home, name):
    add_folders(home, "Maildir", "Maildir/.Work.2026")
    (home / "Maildir").rename(home / name)
    with store_with("/") as store:
        assert imported(store, USER, home) == ({"roundcube": "imported", "old": "imported"}, [])
        assert counts(store) == {"INBOX": 1, "Work/2026": 1}
        assert store.json("import", USER, home / name)["accounts"][0]["total"]["imported"] == 0
        add_folders(home, "backup/Maildir")
        assert imported(store, USER, home, code=65)[1] == ["backup/Maildir"]
        assert counts(store) == {"INBOX": 1, "Work/2026": 1}


def test_a_folder_called_mail_does_not_make_a_home_directory(online, tmp_path):
    add_folders(tmp_path, "INBOX", "mail")
    online.add_alice().cli("import", USER, tmp_path)
    assert counts(online) == {"INBOX": 1, "mail": 1}


def test_import_through_managesieve(online, tmp_path):
    online.add_alice()
    listeners = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": "starttls"} for protocol in ("imap", "managesieve")]
    with Store(settings=SETTINGS, listeners=listeners) as source:
        source.add_alice().cli("sieve", "put", USER, 'tée "1"', "--activate", stdin=SCRIPT)
        source.cli("sieve", "put", USER, "old", stdin=b"keep;")
        source.cli("mailbox", "create", USER, "Tea")
        (tmp_path / "password").write_text(PASSWORD)
        (tmp_path / "password").chmod(0o600)
        url = f"imap://127.0.0.1:{source.port('imap')}/"
        words = [USER, url, "--password-file", tmp_path / "password", "--ca", source.authority.certificate]
        assert b"Sieve scripts were not copied" in online.cli("import", *words).stdout
        assert imported(online, *words, "--sieve-port", str(source.port("managesieve")))[0] == {'tée "1"': "imported", "old": "imported"}
        wrong = online.cli("import", *words, "--sieve-port", str(source.port("imap")), check=False)
        assert wrong.returncode == 65 and b"not ManageSieve" in wrong.stderr
        assert online.cli("sieve", "get", USER).stdout == SCRIPT
        source.cli("sieve", "deactivate", USER)
        assert imported(online, *words, "--delete", "--sieve-port", str(source.port("managesieve")))[0]['tée "1"'] == "deactivated"
    assert not any(names(online).values())
