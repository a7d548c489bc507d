# SPDX-License-Identifier: Apache-2.0
"""A site restore keeps the revocations of the replaced stores, or names the access that it gives back."""

import contextlib
import fcntl
import itertools
import json
import os
import re
import shlex
import shutil
import signal
import subprocess

import pytest
from conftest import Store

from support import logins, preload, sign_in
from support.backups import tree
from support.holds import place
from support.imap import Client
from support.site import DOMAIN, PASSWORD, Site

ANN, BOB, CY, DEE, EVE, FAY, GUS = (f"{name}@{DOMAIN}" for name in ("ann", "bob", "cy", "dee", "eve", "fay", "gus"))
NEW_PASSWORD = "another long password"
KEEP = "--keep-revocations"
UNDO = "--no-keep-revocations"
MAIL = "--keep-newer-mail"
ROLLBACK = "--rollback", "--yes"


@pytest.fixture
def stack():
    with contextlib.ExitStack() as one:
        yield one


@pytest.fixture
def site(stack):
    return Site(stack)


def backup(site):
    return site.json("backup", site.backups / "all", "--keep", "9")["generation"]


def attempt(site, *options):
    if site.server.process is not None:
        site.server.stop()
    result = site.server.cli("--json", "restore", site.backups / "all", "--force", *options, check=False)
    return result.returncode, json.loads(result.stdout or "null"), result.stderr.decode()


def restore(site, *options):
    code, report, errors = attempt(site, *options)
    assert code == 0, (report, errors)
    if "--dry-run" not in options:
        site.server.start()
    return report


def entries(report, kept=False):
    assert all(entry["kept"] == kept for entry in report["access"]), report["access"]
    return sorted(f"{entry['kind']} {entry['name']}: {entry['text']}" for entry in report["access"])


def works(site, user, password=PASSWORD):
    return site.login(user, password) == logins.OK


def tokens(site):
    return sorted(token["name"] for token in site.json("token", "list"))


def users(site):
    return sorted(item["user"] for item in site.json("user", "list"))


def grant_and_revoke(site):
    """Returns the revoked app password, and what a restore must report."""
    site.add(ANN, BOB, CY, DEE, EVE, FAY)
    site.run("domain", "add", "gone.example")
    site.run("domain", "add", "late.example")
    phone = site.app_password(ANN)
    site.app_password(ANN, "laptop")
    for words in (
        ("token", "create", "ci", "--scope", "all"),
        ("token", "create", "kept", "--scope", "read"),
        ("admin", "add", ANN, "--role", "administrator"),
        ("admin", "add", FAY, "--role", "administrator"),
        ("support", "grant", FAY, "--to", ANN, "--for", "1h", "--reason", "ticket"),
        ("send-as", "grant", FAY, ANN),
        ("mailbox", "create", FAY, "Plans"),
        ("mailbox", "grant", FAY, "Plans", ANN, "lrw"),
        ("mailbox", "grant", FAY, "Plans", EVE, "lr"),
        ("alias", "add", FAY, "spy@example.net", "--type", "forward"),
        ("alias", "add", f"sales@{DOMAIN}", ANN),
        ("alias", "add", f"info@{DOMAIN}", ANN),
    ):
        site.run(*words)
    site.put_script(DEE, 'redirect "thief@example.net";')
    assert site.receive(BOB, "for bob") == 250
    backup(site)
    for words in (
        ("token", "revoke", "ci"),
        ("app-password", "revoke", ANN, "phone"),
        ("admin", "remove", ANN),
        ("admin", "add", FAY, "--role", "auditor"),
        ("send-as", "revoke", FAY, ANN),
        ("mailbox", "revoke", FAY, "Plans", ANN, "rw"),
        ("mailbox", "grant", FAY, "Plans", "--", f"-{EVE}", "r"),
        ("alias", "remove", FAY, "spy@example.net", "--type", "forward"),
        ("alias", "remove", f"sales@{DOMAIN}", ANN),
        ("user", "remove", BOB, "--yes"),
        ("user", "leave", CY),
        ("user", "lockdown", DEE),
        ("second-factor", "oidc", FAY),
        ("user", "set", EVE, "--protocols", "imap"),
        ("domain", "remove", "gone.example"),
        ("domain", "suspend", "late.example"),
    ):
        site.run(*words)
    site.server.user_passwd(EVE, NEW_PASSWORD)
    place(site, EVE)
    return phone, sorted(
        [
            "token ci: revoked",
            f"app password phone of {ANN}: revoked",
            f"role {ANN}: revoked",
            f"role {FAY}: changed",
            f"support grant {FAY} for {ANN}: revoked",
            f"send-as {FAY} for {ANN}: revoked",
            f"share Plans of {FAY} with {ANN}: revoked",
            f"share Plans of {FAY} with -{EVE}: added",
            f"forward {FAY} to spy@example.net: revoked",
            f"alias sales@{DOMAIN} to {ANN}: revoked",
            f"user {BOB}: removed",
            f"suspension {CY}: added",
            f"closed mailbox {CY}: added",
            f"suspension {DEE}: added",
            f"second factor {FAY}: added",
            f"login limits {EVE}: added",
            "domain gone.example: removed",
            "domain suspension late.example: added",
            f"password {EVE}: changed",
            f"legal hold {EVE}: added",
            f"lockdown {DEE}: added",
        ]
    )


def test_a_restore_names_all_access_that_it_gives_back(site):
    phone, expected = grant_and_revoke(site)
    site.server.stop()
    before = tree(site.server.data_dir)
    assert entries(restore(site, "--dry-run", UNDO)) == expected
    result = site.server.cli("restore", site.backups / "all", "--force", "--dry-run", UNDO)
    assert b"undoes        token ci: revoked\n" in result.stdout
    assert b"undoes 18 changes of access" in result.stderr and f"to keep       lockdown {DEE}".encode() in result.stdout
    assert entries(restore(site, "--dry-run", KEEP, MAIL)) == expected
    assert tree(site.server.data_dir) == before
    report = restore(site, UNDO)
    assert sorted((one["kind"], one["name"]) for one in report["access"] if one["kept"]) == [("lockdown", DEE), ("suspension", DEE)]
    assert entries({"access": [one | {"kept": False} for one in report["access"]]}) == expected
    assert report["access_is_complete"]
    assert not works(site, DEE)
    site.receive(DEE, "for the thief")
    assert site.relay.received == site.queue() == []
    assert works(site, ANN, phone)
    assert works(site, BOB)
    [record] = [record for record in site.json("audit") if record["operation"] == "restore"]
    assert record["arguments"]["directory"].endswith(report["generation"])
    assert (record["result"], record["arguments"]["keep-revocations"]) == ("ok", False)
    # The store that knows them is now the one before the last.
    assert entries(restore(site, KEEP), kept=True) == expected
    assert not works(site, ANN, phone)


@pytest.mark.asan
@pytest.mark.parametrize("is_encrypted", [False, True])
def test_revocations_are_kept_by_default(stack, tmp_path, is_encrypted):
    with contextlib.closing(Store()) as other:
        other.cli("key", "generate", tmp_path / "key")
    site = Site(stack, {"store": {"encryption_key_file": str(tmp_path / "key")}} if is_encrypted else {})
    phone, expected = grant_and_revoke(site)
    members = (
        "administrator",
        "suspended",
        "closed",
        "login_limits",
        "second_factor",
        "app_passwords",
        "support_grants",
        "forwards",
        "aliases",
        "shares",
        "send_as",
        "holds",
        "redirects",
    )

    def accounts():
        return [{name: shown[name] for name in members} for shown in (site.json("user", "show", one) for one in (ANN, CY, DEE, EVE, FAY))]

    before = accounts()
    assert len(restore(site, "--dry-run", UNDO)["dropped_holds"]) == 1
    report = restore(site)
    assert entries(report, kept=True) == expected
    assert report["dropped_holds"] == []
    assert accounts() == before
    assert tokens(site) == ["kept"]
    assert [works(site, *login) for login in ((ANN, phone), (BOB,), (CY,), (DEE,), (EVE,), (FAY,))] == [False] * 6
    assert works(site, ANN)
    assert works(site, EVE, NEW_PASSWORD)
    assert site.receive(BOB) == site.receive(CY) == site.receive(f"sales@{DOMAIN}") == 550
    assert report["removed_users"] == [BOB]
    site.run("restore", site.backups / "all", "--user", BOB)
    assert site.inbox(BOB) == ["for bob"]


def test_a_replaced_second_factor_and_an_ended_session_stay_useless(stack):
    site = Site(stack, protocols=("smtp", "admin"))
    user = sign_in.new_user(site.server, "administrator")
    console = sign_in.Console(site.server).sign_in(user, password=sign_in.PASSWORD)
    _, old_codes = sign_in.enrol(console, "/session/second-factor")
    backup(site)
    site.run("second-factor", "reset", user)
    _, new_codes = sign_in.enrol(sign_in.Console(site.server).sign_in(user), "/session/second-factor")
    assert {entry["kind"] for entry in restore(site, KEEP)["access"]} == {"second-factor codes", "web session"}
    assert not console.is_signed_in()
    assert [console.attempt(user, code=code)[0] for code in (old_codes[0], new_codes[0])] == [401, 200]


def pass_names_on(site):
    """Ann and Bob swap their addresses, and a new person gets that of Cy."""
    site.add(ANN, BOB, CY)
    site.server.user_passwd(ANN, NEW_PASSWORD)
    phone = site.app_password(CY)
    site.run("token", "create", "ci", "--scope", "all")
    for user in (ANN, BOB, CY):
        assert site.receive(user, f"first {user}") == 250
    backup(site)
    for old, new in ((ANN, GUS), (BOB, ANN), (GUS, BOB)):
        site.run("user", "rename", old, new, "--no-alias")
    site.run("user", "remove", CY, "--yes")
    site.run("token", "revoke", "ci")
    site.server.user_add(CY, NEW_PASSWORD)
    for user in (ANN, BOB, CY):
        assert site.receive(user, f"second {user}") == 250
    return phone


PASSED_ON = {ANN: [f"first {BOB}", f"second {ANN}"], BOB: [f"first {ANN}", f"second {BOB}"], CY: [f"second {CY}"]}


def test_a_name_that_changed_hands_opens_no_other_mail(site):
    phone = pass_names_on(site)
    assert f"user {CY}: removed" in entries(restore(site, KEEP), kept=True)
    [previous] = site.server.data_dir.glob("before-restore-*")
    assert site.json("mirror", "recover", previous)["messages"] == 0
    assert {user: site.inbox(user) for user in users(site)} == PASSED_ON
    assert [works(site, *login) for login in ((ANN,), (BOB, NEW_PASSWORD), (CY, NEW_PASSWORD))] == [True] * 3
    assert [works(site, *login) for login in ((BOB,), (CY,), (CY, phone))] == [False] * 3


def test_newer_mail_of_another_person_is_reported_without_the_revocations(site):
    pass_names_on(site)
    code, report, _ = attempt(site, UNDO, MAIL)
    assert (code, [problem["where"] for problem in report["newer_mail"]["problems"]]) == (65, [CY])
    assert site.inbox(CY) == [f"first {CY}"]
    assert site.inbox(ANN) == PASSED_ON[BOB]


def test_newer_mail_and_users_survive_a_series_of_restores(site):
    site.add(ANN)
    assert site.receive(ANN, "one") == 250
    backup(site)
    late = "late@new.example"
    site.run("domain", "add", "new.example")
    site.add(BOB, late)
    assert site.receive(ANN, "two") == site.receive(late, "hello") == 250
    assert restore(site, MAIL, "--dry-run")["newer_mail"]["messages"] == 2
    report = restore(site, MAIL)["newer_mail"]
    assert (report["messages"], sorted(report["users"])) == (2, [BOB, late])
    assert site.receive(ANN, "three") == 250
    replaced = restore(site, *ROLLBACK)["previous_store"]
    assert site.receive(ANN, "four") == 250
    assert site.inbox(ANN) == ["four", "one"]
    site.run("mirror", "recover", replaced)
    restore(site, MAIL)
    assert (site.inbox(ANN), site.inbox(late)) == (["four", "one", "three", "two"], ["hello"])
    assert works(site, BOB)


def test_what_an_older_backup_lacked_is_no_revocation(site):
    site.add(ANN, BOB)
    older = backup(site)
    site.server.user_passwd(ANN, NEW_PASSWORD)
    for name in ("stays", "goes"):
        site.run("token", "create", name, "--scope", "read")
    newer = backup(site)
    site.run("token", "revoke", "goes")
    site.run("user", "suspend", ANN)
    restore(site, "--generation", older, UNDO)
    site.run("user", "suspend", BOB)
    expected = [f"suspension {ANN}: added", f"suspension {BOB}: added", "token goes: revoked"]
    assert entries(restore(site, "--generation", newer, "--dry-run")) == expected
    first = min(site.server.data_dir.glob("before-restore-*"))
    shutil.move(first, site.backups / "away")
    _, report, errors = attempt(site, "--generation", newer, "--dry-run")
    assert (entries(report), report["access_is_complete"], "cannot tell" in errors) == (expected[1:2], False, True)
    shutil.move(site.backups / "away", first)
    assert entries(restore(site, "--generation", newer, KEEP), kept=True) == expected
    site.run("user", "resume", ANN)
    assert entries(restore(site, "--generation", newer, KEEP), kept=True) == expected[1:]
    assert (works(site, ANN, NEW_PASSWORD), tokens(site)) == (True, ["stays"])


@pytest.mark.parametrize("replaced", ["none", "damaged", "another site"])
def test_without_the_replaced_store_the_restore_says_that_it_cannot_know(site, replaced):
    site.add(ANN)
    site.run("token", "create", "ci", "--scope", "all")
    backup(site)
    site.server.stop()
    shutil.rmtree(site.server.data_dir)
    site.server.data_dir.mkdir()
    if replaced == "damaged":
        (site.server.data_dir / "posthouse.db").write_bytes(b"damaged" * 1000)
    elif replaced == "another site":
        (site.server.directory / "posthouse.yaml.store-id").unlink()
        site.server.start().domain_add(DOMAIN)
        site.server.user_add(ANN, NEW_PASSWORD)
    assert [attempt(site, option, "--dry-run")[0] for option in (KEEP, MAIL)] == [65 if replaced == "damaged" else 0, 65]
    code, report, errors = attempt(site)
    assert (code, report["access"], report["access_is_complete"]) == (65 if replaced == "damaged" else 0, None, False)
    assert "gives back access that was revoked" in errors
    site.server.start()
    assert (works(site, ANN), tokens(site)) == (True, ["ci"])


@pytest.mark.peer
def test_no_server_starts_until_the_revocations_are_kept(site):
    site.run("token", "create", "ci", "--scope", "all")
    backup(site)
    site.run("token", "revoke", "ci")
    site.server.prefix = [
        "strace",
        "-E",
        "LSAN_OPTIONS=detect_leaks=0",
        "-f",
        "-o",
        "/dev/null",
        "-e",
        "trace=sendfile",
        "-e",
        "inject=sendfile:error=ENOSPC",
    ]  # TMPDIR fills up after the check
    code, _, _ = attempt(site, KEEP)
    site.server.prefix = []
    assert code == 75
    assert "a restore was interrupted" in site.refusal("serve")
    assert entries(restore(site, KEEP), kept=True) == ["token ci: revoked"]
    assert (tokens(site), len(list(site.server.data_dir.glob("before-restore-*")))) == ([], 1)


@pytest.mark.parametrize(
    "words", [(KEEP, UNDO), (KEEP, "--user", ANN), (MAIL, "--domain", DOMAIN), (MAIL, *ROLLBACK), (*ROLLBACK, "--user", ANN)]
)
def test_options_that_exclude_each_other(words, tmp_path):
    with contextlib.closing(Store()) as store:
        assert store.cli("restore", tmp_path, *words, check=False).returncode == 64


@pytest.mark.long
@pytest.mark.parametrize(("call", "step"), [("renameat", 1), ("fdatasync", 7)])
def test_a_killed_restore_gives_no_access_back(site, call, step):
    pass_names_on(site)
    site.server.kill9()
    data_dir, saved = site.server.data_dir, site.backups / "saved"
    shutil.copytree(data_dir, saved, ignore=shutil.ignore_patterns("*.sock"))
    record = site.server.directory / "posthouse.yaml.store-id"
    recorded = record.read_bytes()
    words = ("restore", site.backups / "all", "--force", KEEP, MAIL)
    # LeakSanitizer fails at the exit of a traced process.
    strace = ["strace", "-E", "LSAN_OPTIONS=detect_leaks=0", "-f", "-o", "/dev/null"]
    for number in itertools.count(1, step):
        site.server.prefix = [*strace, "-e", f"trace={call}", "-e", f"inject={call}:signal=KILL:when={number}"]
        code = site.server.cli(*words, check=False).returncode
        site.server.prefix = []
        if code == 0:
            break
        assert code == -signal.SIGKILL, number
        listed = site.server.cli("--json", "token", "list", check=False)
        assert listed.returncode != 0 or json.loads(listed.stdout) == [], number
        assert "token ci: revoked" in entries(site.json(*words), kept=True), number
        assert ({user: site.inbox(user) for user in users(site)}, tokens(site)) == (PASSED_ON, []), number
        shutil.rmtree(data_dir)
        shutil.copytree(saved, data_dir)
        record.write_bytes(recorded)
    assert number > 3 * step


def test_a_name_that_is_given_again_after_a_restore_is_another_person(site):
    site.add(ANN)
    first = backup(site)
    site.add(BOB)
    assert site.receive(BOB, "private") == 250
    second = backup(site)
    restore(site, "--generation", first, *ROLLBACK)
    site.run("user", "add", BOB, "--password-stdin", stdin=NEW_PASSWORD.encode())
    assert site.receive(BOB, "for the second") == 250
    site.server.stop()
    before = tree(site.server.directory)
    for options in ["--dry-run"], [KEEP, MAIL]:
        code, report, errors = attempt(site, "--generation", second, *options)
        assert (code, tree(site.server.directory)) == (73, before)
        assert f"have each added an account {BOB}" in json.dumps(report) + errors
    site.server.start()
    assert (site.inbox(BOB), works(site, BOB), works(site, BOB, NEW_PASSWORD)) == (["for the second"], False, True)
    restore(site, "--generation", second, *ROLLBACK)
    assert (site.inbox(BOB), works(site, BOB), works(site, BOB, NEW_PASSWORD)) == (["private"], True, False)


def test_the_advice_for_another_holder_of_an_address_works_as_printed(site):
    site.add(ANN)
    assert site.receive(ANN, "secret") == 250
    backup(site)
    site.run("user", "rename", ANN, BOB, "--no-alias")
    site.add(ANN)
    assert site.receive(ANN, "for the second") == 250
    site.server.stop()
    result = site.server.cli("restore", site.backups / "all", "--force", UNDO, check=False)
    [advice] = re.findall("`posthouse (.* --into) NAME`", result.stderr.decode())
    assert (result.returncode, b"to keep  " in result.stdout) == (65, False)
    site.add(CY)
    subprocess.run([site.server.binary, *shlex.split(advice), CY], capture_output=True, timeout=60, check=True)
    assert (site.inbox(BOB), site.inbox(CY)) == (["secret"], ["for the second"])


def test_the_store_of_another_site_with_mail_needs_a_rollback(stack, site):
    site.add(ANN)
    backup(site)
    other = Site(stack)
    other.add(BOB)
    assert other.receive(BOB, "in use") == 250
    other.server.stop()
    before = tree(other.server.directory)
    words = "restore", site.backups / "all", "--force", "--to", other.server.data_dir
    for options in [], ["--dry-run"], [UNDO]:
        result = other.server.cli(*words, *options, check=False)
        assert (result.returncode, b"add --rollback" in result.stderr, tree(other.server.directory)) == (73, True, before)
    other.server.cli(*words, *ROLLBACK)
    assert users(other) == [ANN]


def test_newer_mail_does_not_go_into_a_shared_folder_of_the_same_name(site):
    site.add(ANN, BOB)
    site.run("mailbox", "create", BOB, "Plans")
    site.run("mailbox", "grant", BOB, "Plans", ANN, "lr")
    backup(site)
    with Client(site.server.address("imap", "none"), BOB, PASSWORD) as client:
        client.command(b"RENAME Plans Old")
        client.command(b"CREATE Plans")
        for folder in b"Plans", b"Old":
            client.append(folder, b"Subject: in %s\r\n\r\ntext\r\n" % folder)
    moved = {one["mailbox"] for one in restore(site, UNDO, MAIL)["newer_mail"]["mailboxes"]} - {"Plans"}
    assert site.inbox(BOB, "Plans") == ["in Old"]
    assert [(name[:10], site.inbox(BOB, name)) for name in moved] == [("Recovered-", ["in Plans"])]


def test_the_isolation_of_a_domain_is_kept(site):
    site.add(ANN)
    backup(site)
    site.run("domain", "set", DOMAIN, "--isolation", "on", "--user-limit", "5")
    assert entries(restore(site, KEEP), kept=True) == [f"setting {DOMAIN} for isolation: added"]
    assert site.json("domain", "show", DOMAIN)["isolation"] in (True, "on")


def test_a_generation_from_the_future_does_not_hide_a_replaced_store(site):
    site.add(ANN)
    first = backup(site)
    site.add(BOB)
    site.server.stop()
    site.server.prefix = preload.prefix(preload.CLOCK_OFFSET, site.server.directory, CLOCK_OFFSET_SECONDS=366 * 86400)
    future = backup(site)
    site.server.prefix = []
    site.server.start()
    assert site.receive(ANN, "newer") == 250
    site.run("user", "suspend", BOB)
    restore(site, "--generation", first, *ROLLBACK)
    restore(site, "--generation", future, KEEP, MAIL)
    assert site.inbox(ANN) == []
    assert BOB in users(site) and not works(site, BOB)


def test_recovered_mail_is_not_recovered_a_second_time(site):
    site.add(ANN)
    first = backup(site)
    assert site.receive(ANN, "once") == 250
    second = backup(site)
    restore(site, "--generation", first, MAIL)
    third = backup(site)
    for generation in second, third:
        restore(site, "--generation", generation, MAIL)
        assert site.inbox(ANN) == ["once"]


def test_mail_that_was_restored_for_its_user_is_not_recovered_too(site):
    site.add(ANN, BOB)
    first = backup(site)
    assert site.receive(ANN, "backed up") == site.receive(BOB, "only a copy") == 250
    backup(site)
    assert site.receive(ANN, "newer") == 250
    replaced = restore(site, "--generation", first, *ROLLBACK)["previous_store"]
    site.run("restore", site.backups / "all", "--user", ANN)
    site.run("restore", site.backups / "all", "--user", BOB, "--into", ANN)
    assert site.json("mirror", "recover", replaced, "--dry-run")["messages"] == 2
    site.run("mirror", "recover", replaced)
    assert (site.inbox(ANN), site.inbox(BOB)) == (["backed up", "newer", "only a copy"], ["only a copy"])


def move_and_delete(site):
    with Client(site.server.address("imap", "none"), ANN, PASSWORD) as client:
        for command in b"CREATE Work", b"SELECT INBOX", b"MOVE 1 Work", b"STORE 1 +FLAGS (\\Deleted)", b"EXPUNGE":
            client.command(command)


@pytest.mark.parametrize("scope", [("--user", ANN), ("--domain", DOMAIN)], ids=["user", "domain"])
def test_restored_mail_is_not_recovered_after_it_was_moved_or_deleted(site, scope):
    site.add(ANN)
    first = backup(site)
    assert site.receive(ANN, "moved") == site.receive(ANN, "deleted") == 250
    backup(site)
    assert site.receive(ANN, "newer") == 250
    replaced = restore(site, "--generation", first, *ROLLBACK)["previous_store"]
    site.run("restore", site.backups / "all", *scope)
    move_and_delete(site)
    site.run("mirror", "recover", replaced)
    assert (site.inbox(ANN), site.inbox(ANN, "Work")) == (["newer"], ["moved"])


@pytest.mark.parametrize("backup_has_it", [True, False])
def test_a_message_that_was_deleted_and_restored_is_there_once(stack, backup_has_it):
    site = Site(stack, {"vault": {"days": 30}})
    site.add(ANN)
    assert site.receive(ANN, "once") == 250
    first = backup(site)
    site.run("mailbox", "clear", ANN, "INBOX", "--yes")
    assert len(site.json("deleted", "list", ANN)) == 1
    if not backup_has_it:
        backup(site)
    site.run("restore", site.backups / "all", "--user", ANN, "--generation", first)
    restore(site, MAIL)
    assert site.inbox(ANN) == ["once"]


@pytest.mark.parametrize("is_whole", [True, False])
def test_a_repeated_import_recognizes_restored_mail(site, tmp_path, is_whole):
    for name in "cur", "new", "tmp":
        (tmp_path / name).mkdir()
    (tmp_path / "cur" / "1700000000.a:2,S").write_bytes(b"Subject: imported\r\n\r\ntext\r\n")
    site.add(ANN)
    backup(site)
    site.run("import", ANN, tmp_path)
    if is_whole:
        restore(site, MAIL)
    else:
        backup(site)
        site.run("user", "remove", ANN, "--yes")
        site.run("restore", site.backups / "all", "--user", ANN)
    site.run("import", ANN, tmp_path)
    assert site.inbox(ANN) == ["imported"]


def run_together(site, *commands):
    """Holds the lock of restores until each command waits for it."""
    server = site.server
    with contextlib.ExitStack() as running:
        lock = os.open(server.data_dir, os.O_RDONLY)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX)
            processes = [
                running.enter_context(
                    subprocess.Popen(
                        [*server.prefix, server.binary, "--config", server.config_path, *words],
                        stdout=subprocess.DEVNULL,
                        stderr=subprocess.PIPE,
                    )
                )
                for words in commands
            ]
            assert all(b"waiting for another restore" in process.stderr.readline() for process in processes)
        finally:
            os.close(lock)
        for process in processes:
            errors = process.communicate(timeout=60)[1]
            assert process.returncode == 0, errors


def test_restores_and_recoveries_that_start_together_add_mail_once(site):
    site.add(ANN)
    first = backup(site)
    subjects = [f"message {number}" for number in range(10)]
    assert {site.receive(ANN, subject) for subject in subjects} == {250}
    backup(site)
    site.server.stop()
    whole = "restore", site.backups / "all", "--force", "--generation", first, *ROLLBACK
    replaced = site.json(*whole)["previous_store"]
    run_together(site, whole, whole)
    site.server.start()
    run_together(
        site,
        ("restore", site.backups / "all", "--user", ANN),
        ("restore", site.backups / "all", "--domain", DOMAIN),
        ("mirror", "recover", replaced),
    )
    assert site.inbox(ANN) == subjects


def test_a_store_of_a_recovered_series_adds_nothing_later(site):
    site.add(ANN)
    backup(site)
    assert site.receive(ANN, "moved") == site.receive(ANN, "deleted") == 250
    oldest = restore(site, UNDO)["previous_store"]
    move_and_delete(site)
    restore(site, UNDO)
    assert site.json("mirror", "recover", oldest)["messages"] == 0
    assert (site.inbox(ANN), site.inbox(ANN, "Work")) == ([], ["moved"])


def test_newer_mail_does_not_inherit_the_share_of_a_restored_parent(site):
    site.add(ANN, BOB)
    site.run("mailbox", "create", BOB, "Plans")
    site.run("mailbox", "grant", BOB, "Plans", ANN, "lr")
    backup(site)
    site.run("mailbox", "revoke", BOB, "Plans", ANN)
    with Client(site.server.address("imap", "none"), BOB, PASSWORD) as client:
        for folder in b"Plans.Private", b"Plans2":
            client.command(b"CREATE " + folder)
            client.append(folder, b"Subject: in %s\r\n\r\ntext\r\n" % folder)
    names = sorted(one["mailbox"] for one in restore(site, UNDO, MAIL)["newer_mail"]["mailboxes"])
    assert [(name[:10], site.inbox(BOB, name)) for name in names] == [("Plans2", ["in Plans2"]), ("Recovered-", ["in Plans.Private"])]


def test_an_import_with_the_uidl_of_an_older_message_is_newer_mail(site):
    site.add(ANN, BOB)
    assert site.receive(ANN, "older") == 250
    backup(site)
    [older] = site.json("message", "list", ANN)
    maildir = site.backups / "maildir"
    (maildir / "cur").mkdir(parents=True)
    (maildir / "cur/1.host:2,").write_text("Subject: imported\n\ntext\n")
    (maildir / "dovecot-uidlist").write_text(f"3 V777 N2\n1 P{older['id']} :1.host\n")
    site.run("import", BOB, maildir)
    restore(site, MAIL)
    assert (site.inbox(ANN), site.inbox(BOB)) == (["older"], ["imported"])
