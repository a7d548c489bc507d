# SPDX-License-Identifier: Apache-2.0
"""Only commands that set up a site create a store. All others fail, name the directory and leave no file."""

import json
import shutil

import pytest

from conftest import PASSWORD, SETTINGS, USER, Store
from support.command_help import listed_commands
from support.dns import NameServer

# With the arguments that a new site accepts. `serve`, `init` and `restore` have their own tests.
SETS_UP = {
    "domain add": ["example.org"], "user add": [USER, "--password-stdin"], "token create": ["name"],
    "sender block": ["a@example.net"], "sender allow": ["a@example.net"], "forwarding allow": ["example.net"],
    "policy set": ["all", "spam", "tag"], "route add": ["example.net", "example.com"], "relay-recipient add": ["a@example.net"],
    "quota set": ["all", "--messages", "5"], "certificate renew": [], "import": [USER, "{files}/mbox", "--format", "mbox"],
    "user import": ["{files}/passwd"], "alias import": ["{files}/aliases"], "apply": ["{files}/site.yaml"],
}  # fmt: skip
NOT_WALKED = {"serve", "init", "restore", "key generate"}
# `sendmail` leaves the mail in its spool, and `schema upgrade` has nothing to do.
NEEDS_NO_STORE = {"version", "help", "check-config", "schema statements", "schema upgrade", "sendmail"}
# For commands that would refuse the name of each argument as its value.
ARGUMENTS = {
    "backup": ["{files}/backup"], "export": [USER, "{files}/maildir", "--format", "maildir"], "task submit": ["retention", "apply"],
    "store migrate": ["--to", "{files}/target.yaml"], "dkim import": ["example.org", "one", "{files}/passwd"],
    "sendmail": [USER], "key rotate": ["{files}/passwd"], "expire": [USER, "--age", "30d"],
    "hold add": [USER, "--reason", "a case"],
}  # fmt: skip
READERS = [
    ["backup", "{files}/backup"], ["check"], ["check", "--repair"], ["recompute-quotas"], ["user", "list"], ["user", "export"],
    ["export", *ARGUMENTS["export"]], ["schema", "check"], ["status"], ["task", "list"], ["dns", "example.org"],
    ["store", "migrate", *ARGUMENTS["store migrate"]], ["store", "migrate", *ARGUMENTS["store migrate"], "--accept-incomplete"],
    *([*name.split(), *SETS_UP[name], "--dry-run"] for name in ("import", "user import", "alias import", "apply")),
]  # fmt: skip


@pytest.fixture(scope="module")
def resolver():
    with NameServer({}, "127.77.45.53") as names:
        yield names.address


class Site(Store):
    def __init__(self, resolver):
        super().__init__(SETTINGS | {"dns": {"resolvers": [resolver], "dnssec": "off"}})
        self.files = self.directory / "files"
        self.files.mkdir()
        (self.files / "mbox").write_text("From a@example.net Thu Jan  1 00:00:00 2026\nSubject: x\n\ntext\n")
        (self.files / "passwd").write_text(f"{USER}:{{PLAIN}}{PASSWORD}\n")
        (self.files / "aliases").write_text(f"info@example.org {USER}\n")
        (self.files / "site.yaml").write_text("domains: [example.org]\n")
        (self.files / "target.yaml").write_text(json.dumps(self.config | {"data_dir": str(self.files / "target")}))

    def run(self, *words):
        """Returns the exit code, and all that the command printed."""
        result = self.cli(*(word.format(files=self.files) for word in words), stdin=PASSWORD.encode() + b"\n", check=False)
        return result.returncode, (result.stdout + result.stderr).decode()

    def contents(self):
        paths = [self.data_dir, *self.data_dir.rglob("*"), *self.files.rglob("*")]
        return {path: path.stat().st_size for path in paths if path.exists()}

    def commands(self):
        """Yields the name and the words of each command in --help."""
        for name, arguments in listed_commands(self.cli("--help").stdout.decode()).items():
            text = self.cli(*name.split(), "--help").stdout.decode()
            options = [option for option in ("--yes", "--password-stdin") if option in text.split("Options:")[1]]
            required = [USER if word == "USER" else word.lower() for word in arguments.replace(".", "").split() if word[0] != "["]
            yield name, [*name.split(), *ARGUMENTS.get(name, required), *options]


@pytest.fixture
def site(resolver):
    made = Site(resolver)
    yield made
    made.close()


def lose_database(site):
    site.add_alice().deliver(b"Subject: x\r\n\r\ntext\r\n", USER)
    for path in site.data_dir.glob("posthouse.db*"):
        path.unlink()


def empty_database(site):
    lose_database(site)
    (site.data_dir / "posthouse.db").touch()


LOSSES = {
    "the directory is missing": lambda site: site.data_dir.rmdir(),
    "an empty mount point": lambda site: None,
    "posthouse.db is missing": lose_database,
    "posthouse.db is empty": empty_database,
}


@pytest.mark.parametrize("loss", LOSSES)
def test_readers_fail_and_leave_no_file(site, loss):
    LOSSES[loss](site)
    before = site.contents()
    message = f"there is no store in {site.data_dir}: {loss.replace('an empty mount point', 'posthouse.db is missing')}"
    for words, expected in [*((words, 69) for words in READERS), (["doctor"], 65), (["deliver", USER], 75)]:
        code, text = site.run(*words)
        assert code == expected and message in text, (words, text)
        assert site.contents() == before, words


def test_every_command_that_sets_up_no_site_needs_a_store(site):
    site.data_dir.rmdir()
    before = site.contents()
    commands = dict(site.commands())
    assert len(commands) > 140 and commands.keys() >= SETS_UP.keys() | NOT_WALKED | NEEDS_NO_STORE
    other_failures = []
    for name in commands.keys() - SETS_UP.keys() - NOT_WALKED:
        code, text = site.run(*commands[name])
        assert site.contents() == before, name
        assert code != 64, (name, text)
        assert code != 0 or name in NEEDS_NO_STORE, name
        if code != 0 and str(site.data_dir) not in text:
            other_failures.append((name, code))
    # A command that does not name the directory must fail for a reason that a store does not remove, such as a stopped server.
    site.add_alice()
    assert [(name, site.run(*commands[name])[0]) for name, _ in other_failures] == other_failures


def test_commands_that_set_up_a_site_create_the_store(site):
    for name, arguments in SETS_UP.items():
        shutil.rmtree(site.data_dir)
        _, text = site.run(*name.split(), *arguments)
        assert (site.data_dir / "posthouse.db").exists(), (name, text)
        assert site.run("check")[0] == 0, name


def test_restore_of_a_user_creates_the_store_unless_it_is_a_dry_run(site):
    site.add_alice().cli("backup", site.files / "backup")
    shutil.rmtree(site.data_dir)
    code, text = site.run("restore", "{files}/backup", "--user", USER, "--dry-run")
    assert code == 69 and f"there is no store in {site.data_dir}" in text and not site.data_dir.exists()
    site.run("restore", "{files}/backup", "--user", USER)
    assert (site.data_dir / "posthouse.db").exists()
