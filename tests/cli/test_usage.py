# SPDX-License-Identifier: Apache-2.0
"""Help, usage, the configuration's errors, terminals, secrets."""

import json
import os
import pty
import re
import subprocess
import termios
import time

import pytest

from support.command_help import listed_commands
from support.posthouse import BINARY, ROOT

from conftest import PASSWORD, USER


def posthouse(*words, stdin=b"", env=None):
    return subprocess.run([BINARY, *words], input=stdin, capture_output=True, timeout=60, env=env)


def test_version():
    assert re.fullmatch(rb"posthouse \d+\.\d+\.\d+\n", posthouse("version").stdout)
    assert posthouse("--version").stdout == posthouse("-V").stdout == posthouse("version").stdout
    assert list(json.loads(posthouse("--json", "version").stdout)) == ["version"]


@pytest.mark.parametrize("words", [[], ["fly"], ["user"], ["user", "add"], ["serve", "x"], ["--frob", "status"]])
def test_wrong_usage_is_64(words):
    result = posthouse(*words)
    assert result.returncode == 64
    assert result.stdout == b""
    assert result.stderr.startswith(b"posthouse: ")


def commands():
    return list(listed_commands(posthouse("--help").stdout.decode().split("\nSetup:")[1]))


def test_help_of_every_command():
    assert {"serve", "check", "backup", "restore", "check-config", "user add", "deliver", "status", "version"} <= set(commands())
    for command in commands():
        for words in ([*command.split(), "--help"], ["help", *command.split()]):
            result = posthouse(*words)
            assert result.returncode == 0, words
            assert f"posthouse [OPTION]... {command}" in result.stdout.decode()
            assert "--config FILE" in result.stdout.decode() and "\nExample:\n  posthouse " in result.stdout.decode()
            assert max(map(len, result.stdout.splitlines())) <= 80, words


def test_help_has_headings_and_fits_the_terminal():
    text = posthouse("help").stdout.decode()
    assert text == posthouse("--help").stdout.decode() and max(map(len, text.splitlines())) <= 80
    assert "\nOutbound queue:\n  queue list " in text
    for columns in (50, 100):
        shown = on_terminal(["help", "check"], [], columns)[1]
        assert columns - 10 < max(map(len, shown.splitlines())) <= columns


def test_help_starts_with_everyday_commands_and_searches():
    everyday = list(listed_commands(posthouse("help").stdout.decode().split("\nSetup:")[0]))
    assert len(everyday) == 20 and everyday[0] == "attention"
    for word, command in [("password", "user passwd"), ("group", "alias add"), ("customer", "domain set"), ("quarantine", "queue release"),
                          ("problems", "attention"), ("config", "check-config"), ("forward", "alias add"),
                          ("quarantine", "queue list"), ("mailq", "queue list"), ("transport", "route add"), ("whitelist", "sender allow"),
                          ("ssl", "certificate list"), ("autoreply", "vacation set"), ("du", "quota show")]:
        found, mistake = posthouse("help", word), posthouse(word)
        assert (found.returncode, mistake.returncode) == (0, 64)
        assert command in listed_commands(found.stdout.decode()) and command in listed_commands(mistake.stderr.decode()), word
    assert posthouse("help", "zebra").returncode == 64


def test_guessed_names_get_the_right_hint():
    for typed, meant in {"forward": "alias", "forward list": "alias list", "group add": "alias add", "quarantine release": "queue release",
                         "customer list": "domain list", "folder list": "mailbox list",
                         "problems": "attention", "restart": "reload"}.items():
        assert f"did you mean `{meant}`?" in posthouse(*typed.split()).stderr.decode(), typed


def test_a_usage_error_points_to_the_nearest_help():
    listed = listed_commands(posthouse("user").stderr.decode())
    assert list(listed) == [command for command in commands() if command.startswith("user ")]
    for words, place in ((["user", "add"], "user add "), (["--frob", "user", "add"], "user add "), (["user", "fly"], "user "), (["fly"], "")):
        assert f"\n`posthouse {place}--help` " in posthouse(*words).stderr.decode()


# ---- Configuration ----


def test_no_configuration(tmp_path):
    result = posthouse("--config", tmp_path / "none.yaml", "status")
    assert result.returncode == 78
    assert b"none.yaml: No such file or directory" in result.stderr


def test_config_errors_have_their_lines(tmp_path):
    config = tmp_path / "posthouse.yaml"
    config.write_text("hostname: mx.example.org\nlimits:\n  recipients: many\n  colour: red\n")
    for words in (["check-config"], ["serve"], ["status"], ["user", "list"]):
        result = posthouse("--config", config, *words)
        assert result.returncode == 78
        lines = result.stderr.decode().splitlines()
        assert lines[0].startswith(f"{config}:3: limits.recipients: expected a number of recipients from 1 to ")
        assert lines[0].endswith(', found "many"')
        assert lines[1].startswith(f"{config}:4: limits.colour: no such key; expected one of ")
        assert len(lines) == 2
    result = posthouse("--json", "--config", config, "check-config")
    assert [line.split(":")[1] for line in json.loads(result.stderr)["error"]["problems"]] == ["3", "4"]


def test_check_config(offline):
    result = offline.cli("check-config")
    assert result.stdout.decode() == f"{offline.config_path}: ok\n"
    settings = offline.json("check-config", "--set", "log.level=debug")
    assert settings["log.level"] == "debug"
    assert settings["hostname"] == "mx.example.org"
    assert settings["listeners.0.protocol"] == "smtp"
    assert offline.code("check-config", "--set", "log.level=loud") == 78


def test_sizes_and_times_take_units(tmp_path):
    config = tmp_path / "posthouse.yaml"
    config.write_text("listeners: [{protocol: smtp, address: '127.0.0.1:0', tls: none}]\nlimits: {message_bytes: 25M}\n"
                      "quota: {bytes: 5G}\noutbound: {lifetime_seconds: &week 1w}\nvault: {days: *week}\n")
    settings = json.loads(posthouse("--config", config, "--json", "check-config", "--set", "mirror.interval_ms=2s").stdout)
    keys = ("limits.message_bytes", "quota.bytes", "outbound.lifetime_seconds", "vault.days", "mirror.interval_ms")
    assert [int(settings[key]) for key in keys] == [25 << 20, 5 << 30, 7 * 86400, 7, 2000]


@pytest.mark.parametrize(("setting", "complaint"), [
    ("limits.message_bytes=5d", "that is a time"), ("vault.days=5G", "that is a size"), ("limits.hops=1K", "takes no unit"),
    ("vault.days=36h", 'days from 0 to 3650, found "36h": that is not a whole number'), ("quota.bytes=1,5G", "write a whole number"),
    ("quota.bytes=99999999999T", "too large"), ("vault.days=11y", 'from 0 to 3650, found "11y"'),
    ("vault.day=7", "did you mean `vault.days`?"), ("valut.days=7", "did you mean `vault.days`?"),
    ("listeners.0.adress=x", "did you mean `address`?"), ("message_bytes=1M", "did you mean `limits.message_bytes`?"),
    ("smtp.message_size_limit=1M", "did you mean `limits.message_bytes`?"), ("relayhost=x", "did you mean `outbound.relay_host`?"),
])  # fmt: skip
def test_a_wrong_setting_is_explained(tmp_path, setting, complaint):
    config = tmp_path / "posthouse.yaml"
    config.write_text("listeners: [{protocol: smtp, address: '127.0.0.1:0', tls: none}]\n")
    result = posthouse("--config", config, "check-config", "--set", setting)
    assert result.returncode == 78 and complaint in result.stderr.decode()


@pytest.mark.parametrize(("text", "complaint"), [
    ("vault.days: 7\n", "on its own line, indented"), ("vault:\n\tdays: 7\n", ":2: the line is indented with a tab"),
    ("user:\u00a0mail\nvault: {}\n", ":1: the line has a no-break space"), ("```yaml\nvault: {}\n```\n", ":1: the line is a Markdown fence"),
])  # fmt: skip
def test_a_miswritten_file_is_explained(tmp_path, text, complaint):
    config = tmp_path / "posthouse.yaml"
    config.write_text(text, encoding="utf-8")
    assert complaint in posthouse("--config", config, "check-config").stderr.decode()


def test_check_config_reads_certificates(offline):
    wrong = ["--set", "tls.certificates.0.certificate=/nonexistent.pem"]
    result = offline.cli("check-config", *wrong, check=False)
    assert result.returncode == 78
    assert b"/nonexistent.pem" in result.stderr
    _, other_key = offline.authority.issue("other.example.org")
    result = offline.cli("check-config", "--set", f"tls.certificates.0.key={other_key}", check=False)
    assert result.returncode == 78
    assert str(other_key).encode() in result.stderr


def test_the_example_configuration_is_good(offline):
    example = ROOT / "packaging/posthouse.yaml"
    certificate, key = offline.authority.issue("example.example.org")
    result = posthouse("--config", example, "check-config", "--set", f"tls.certificates.0.certificate={certificate}",
                       "--set", f"tls.certificates.0.key={key}")
    assert result.returncode == 0, result.stderr


# ---- Terminals and secrets ----


def on_terminal(words, dialogue, columns=0):
    """Runs a command on a terminal: each (wait for, type) of DIALOGUE in turn. (exit code, all that was shown)."""
    pid, fd = pty.fork()
    if pid == 0:
        termios.tcsetwinsize(1, (24, columns))
        os.execv(BINARY, [str(BINARY), *map(str, words)])
    seen = b""
    for expected, answer in dialogue:
        while expected not in seen:
            piece = os.read(fd, 4096)
            assert piece, seen
            seen += piece
        seen = seen[seen.index(expected) + len(expected):]
        os.write(fd, answer)
    shown = seen
    while True:
        try:
            piece = os.read(fd, 4096)
        except OSError:
            break
        if not piece:
            break
        shown += piece
    os.close(fd)
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]), shown


def test_password_prompt_without_echo(offline):
    offline.domain_add("example.org")
    code, shown = on_terminal(["--config", offline.config_path, "user", "add", USER],
                              [(b"Password: ", b"secret-1\n"), (b"Repeat password: ", b"secret-1\n")])
    assert code == 0
    assert b"secret" not in shown
    assert offline.code("user", "verify", USER, "--password-stdin", stdin=b"secret-1\n") == 0
    code, shown = on_terminal(["--config", offline.config_path, "user", "passwd", USER],
                              [(b"Password: ", b"secret-2\n"), (b"Repeat password: ", b"secret-3\n")])
    assert code == 65
    assert b"the passwords do not match" in shown
    code, _ = on_terminal(["--config", offline.config_path, "user", "verify", USER], [(b"Password: ", b"secret-1\n")])
    assert code == 0


def test_no_terminal_and_no_password(offline):
    offline.domain_add("example.org")
    result = offline.cli("user", "add", USER, stdin=b"secret\n", check=False)
    assert result.returncode == 65
    assert b"--password-stdin" in result.stderr


def test_a_password_is_never_on_a_command_line(online):
    """Both commands and the server, while a password is on its way."""
    online.domain_add("example.org")
    process = subprocess.Popen([BINARY, "--config", online.config_path, "user", "add", USER, "--password-stdin"],
                               stdin=subprocess.PIPE)
    process.stdin.write(PASSWORD.encode())
    process.stdin.flush()
    while not os.path.exists(f"/proc/{process.pid}/cmdline") or b"user" not in read(process.pid, "cmdline"):
        time.sleep(0.01)
    for pid in (process.pid, online.process.pid):
        assert PASSWORD.encode() not in read(pid, "cmdline")
        assert PASSWORD.encode() not in read(pid, "environ")
    process.stdin.close()
    assert process.wait(60) == 0
    assert PASSWORD not in online.log_text()


def read(pid, name):
    with open(f"/proc/{pid}/{name}", "rb") as file:
        return file.read()


def test_removing_asks_on_a_terminal(offline):
    offline.add_alice()
    words = ["--config", offline.config_path, "user", "remove", USER]
    code, shown = on_terminal(words, [(b"[y/N] ", b"n\n")])
    assert code == 77
    assert b"nothing was changed" in shown
    assert offline.lines("user", "list") == [USER]
    code, _ = on_terminal([*words, "--yes"], [])
    assert code == 0
    offline.user_add(USER, PASSWORD)
    code, _ = on_terminal(words, [(b"[y/N] ", b"y\n")])
    assert code == 0
    assert offline.lines("user", "list") == []


def test_pruning_shows_its_changes_and_asks_on_a_terminal(offline, tmp_path):
    offline.add_alice().alias_add("info@example.org", USER)
    (tmp_path / "site.yaml").write_text("domains: [example.org]\naliases:\n")
    words = ["--config", offline.config_path, "apply", tmp_path / "site.yaml", "--prune"]
    question = b"--type alias\r\nThis makes the 1 change above.\r\nContinue? [y/N] "
    assert on_terminal(words, [(question, b"n\n")])[0] == 77 and offline.lines("alias", "list") != []
    assert on_terminal(words, [(b"[y/N] ", b"y\n")])[0] == 0 and offline.lines("alias", "list") == []


def test_a_destructive_command_without_a_terminal_needs_yes(online):
    online.add_alice().deliver(b"Subject: tea\r\n\r\n", USER)
    for command in (f"user remove {USER}", "domain remove example.org --with-users", "expire all --age 30", "retention set all 30",
                    f"mailbox clear {USER} INBOX", "task submit domain remove example.org --with-users", "apply - --prune"):
        refused = online.cli(*command.split(), stdin=b"y\n", check=False, confirms=False)
        assert refused.returncode == 77 and b"needs a terminal to ask for confirmation, or --yes" in refused.stderr, command
    assert len(online.lines("message", "list", USER)) == 1 and online.lines("retention", "list") == []
    online.cli("user", "remove", USER, "--dry-run")
    online.cli("user", "remove", USER, "--yes")
    online.cli("domain", "remove", "example.org")
    assert online.lines("domain", "list") == []


def test_lists_are_tables_on_a_terminal(offline):
    offline.add_alice()
    offline.alias_add("a@example.org", USER)
    offline.alias_add("a-long-address@example.org", USER, "group")
    _, shown = on_terminal(["--config", offline.config_path, "alias", "list"], [])
    assert shown.decode().replace("\r\n", "\n") == (
        "ADDRESS                     TARGET             TYPE\n"
        "a@example.org               alice@example.org  alias\n"
        "a-long-address@example.org  alice@example.org  group\n")


# ---- Completion ----


def complete(*words):
    """What bash offers for the last of WORDS."""
    script = f"""
        source {ROOT}/completion/posthouse.bash
        COMP_WORDS=({' '.join(f"'{word}'" for word in words)})
        COMP_CWORD={len(words) - 1}
        _posthouse
        printf '%s\\n' "${{COMPREPLY[@]}}"
    """
    return subprocess.run(["/bin/bash", "-c", script], capture_output=True, check=True).stdout.decode().split()


def test_bash_completion():
    groups = {command.split()[0] for command in commands()}
    assert set(complete("posthouse", "")) == groups
    assert complete("posthouse", "statu") == ["status"]
    of_user = {command.split()[1] for command in commands() if command.startswith("user ")}
    assert set(complete("posthouse", "--json", "user", "")) == of_user >= {"add", "remove", "list", "passwd", "verify"}
    assert complete("posthouse", "--config", "x.yaml", "user", "pa") == ["passwd"]
    assert complete("posthouse", "user", "add", "--pass") == ["--password-stdin"]
    assert "--yes" in complete("posthouse", "user", "remove", "--")
    assert "--yes" not in complete("posthouse", "user", "add", "--")
    assert complete("posthouse", "alias", "add", "--type", "gr") == ["group"]
