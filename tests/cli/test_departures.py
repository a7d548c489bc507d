# SPDX-License-Identifier: Apache-2.0
"""The mail of groups and colleagues passes neither to a leaver's forward nor to the next holder of an address."""

import contextlib
import hashlib

import pytest

from support import logins
from support.domain_rename import run_all
from support.domain_reuse import make_site
from support.site import STRANGER, letter
from support.tenures import warning

pytestmark = pytest.mark.asan
AL, BO, CY, BOSS, HR = (f"{name}@example.org" for name in ("al", "bo", "cy", "boss", "hr"))
INBOX_OF_AL = "Other Users.al@example_org.INBOX"
HOME = "home@example.net"
SPELLINGS = [AL, "al+x@example.org", "ali@example.org", "ali+x@example.org", "al@second.test", "ali+x@third.test", "tagged@example.org"]


@pytest.fixture
def site():
    with contextlib.ExitStack() as stack:
        made = make_site(stack)
        made.add(AL, BO, CY, BOSS)
        run_all(made, f"""
            domain add second.test
            domain add third.test
            alias add @second.test @example.org
            alias add @third.test @second.test
            alias add ali@example.org {AL}
            alias add tagged@example.org ali+y@second.test
        """)
        yield made


@pytest.mark.parametrize("command", [f"user leave {AL} --forward {BOSS}", f"user remove {AL} --yes",
                                     f"user rename {AL} al2@example.org --no-alias"],
                         ids=["leave", "remove", "rename"])
def test_groups_and_forwards_end_or_follow_under_every_spelling(site, command):
    for target in SPELLINGS:
        run_all(site, f"alias add --type group {HR} {target}\nalias add --type forward {CY} {target}")
    run_all(site, f"alias add --type group {HR} {BO}\n{command}")
    heirs = {"leave": [], "remove": [AL, "ali@example.org", "tagged@example.org"], "rename": [AL]}[command.split()[1]]
    site.add(*heirs)
    assert site.receive(HR, "group") == site.receive(CY, "forward") == 250
    assert [site.inbox(user) for user in (BOSS, *heirs)] == [[]] * (1 + len(heirs))
    assert site.inbox(BO) == ["group"]
    assert site.inbox(CY) == ([] if "rename" in command else ["forward"])


@pytest.mark.parametrize("command", [f"user remove {AL} --yes", f"user rename {AL} al2@example.org --no-alias"], ids=["remove", "rename"])
def test_a_user_in_the_alias_domain_keeps_their_groups(site, command):
    site.add("al@second.test")
    run_all(site, f"alias add --type group {HR} al@second.test\nalias add --type group {HR} al@third.test\n{command}")
    assert sorted(one["target"] for one in site.json("alias", "list", HR)) == ["al@second.test", "al@third.test"]


@pytest.mark.parametrize("action", ['redirect "{}";', 'notify "mailto:{}";'], ids=["redirect", "notify"])
def test_a_script_sends_nothing_to_the_forward_of_a_leaver(site, action):
    site.run("user", "leave", AL, "--forward", BOSS)
    for target in SPELLINGS:
        site.put_script(BO, 'require "enotify"; ' + action.format(target))
        assert site.receive(BO, target) == 250
    site.flush()
    assert site.inbox(BOSS) == [] and site.inbox(BO) == sorted(SPELLINGS)
    site.put_script(BO, f'redirect "{CY}";')
    assert site.receive(BO, "redirected") == site.receive("ali@example.org", "own") == 250
    assert (site.inbox(CY), site.inbox(BOSS)) == (["redirected"], ["own"])


def test_a_leave_names_an_alias_through_which_a_group_reaches_the_forward(site):
    run_all(site, f"alias add pair@example.org {AL}\nalias add pair@example.org {BO}")
    assert warning(site, "user", "leave", AL, "--forward", BOSS, "--dry-run") == ""
    site.run("alias", "add", "--type", "group", HR, "pair@example.org")
    remedy = f"alias remove pair@example.org {AL}"
    assert f"`{remedy}`" in warning(site, "user", "leave", AL, "--forward", BOSS)
    site.run(*remedy.split())
    assert site.receive(HR, "group") == 250 and (site.inbox(BO), site.inbox(BOSS)) == (["group"], [])


@pytest.mark.parametrize("command", [f"user leave {BO} --forward {CY}", f"user remove {BO} --yes", f"user lockdown {AL}"],
                         ids=["leave", "remove", "lockdown"])
def test_a_command_that_ends_the_forward_of_a_leaver_warns(site, command):
    site.run("user", "leave", AL, "--forward", BO)
    assert f"`user leave {AL} --forward ADDRESS`" in warning(site, *command.split())
    assert site.receive(AL) == 550


def import_aliases(site, text):
    return site.server.cli("alias", "import", "-", stdin=text.encode()).stderr.decode()


def test_an_alias_import_undoes_no_leave(site):
    text = f"{HR} {AL}, ali@example.org, {BO}\n{CY} {AL}\n{AL} {AL}, {HOME}\n"
    assert import_aliases(site, text) == ""
    site.run("user", "leave", AL, "--forward", BOSS)
    before = site.json("alias", "list")
    assert import_aliases(site, text).count("is not added") == 5
    assert site.json("alias", "list") == before


def test_an_alias_import_undoes_no_lockdown(site):
    text = f"{AL} {BO}\n"
    assert import_aliases(site, text) == ""
    site.run("user", "lockdown", AL)
    assert "locked down" in import_aliases(site, text) and site.json("alias", "list", AL) == []
    site.server.end_lockdown(AL, "a new password")
    assert "was removed earlier" in import_aliases(site, text) and len(site.json("alias", "list", AL)) == 1


def test_a_user_import_names_a_removed_user_whom_it_adds(site):
    text = site.server.cli("user", "export").stdout
    site.run("user", "remove", AL, "--yes")
    assert site.server.cli("user", "import", "-", stdin=text).stderr.count(b"was removed or renamed") == 1


@pytest.mark.parametrize("form", ["{PLAIN}stolen-password", "{SHA256.HEX}" + hashlib.sha256(b"stolen-password").hexdigest()],
                         ids=["plain", "hash"])
def test_a_user_import_does_not_bring_back_a_stolen_password(site, form):
    def update(password):
        return site.server.cli("user", "import", "-", "--update", stdin=f"user,password,suspended\n{AL},{password},no\n".encode()).stderr

    update(form)
    assert site.login(AL, "stolen-password") == logins.OK  # replaces the hash
    site.run("user", "lockdown", AL)
    assert b"stays suspended" in update(form)
    assert update("{PLAIN}second-password") == b"" and site.login(AL, "second-password") == logins.OK
    site.run("user", "passwd", AL, "--password-stdin", stdin=b"third-password")
    assert b"from before the lockdown" in update(form)
    assert [site.login(AL, one) for one in ("stolen-password", "third-password")] == [logins.DENIED, logins.OK]


def test_apply_returns_no_spelling_of_a_leaver_to_a_group(site, tmp_path):
    for target in [*SPELLINGS, BO]:
        site.run("alias", "add", "--type", "group", HR, target)
    (tmp_path / "site.yaml").write_text(site.run("dump"))
    site.run("user", "leave", AL, "--forward", BOSS)
    site.run("apply", tmp_path / "site.yaml")
    assert [one["target"] for one in site.json("alias", "list", HR)] == [BO]


def test_a_leave_names_a_journal_that_reaches_the_user_through_an_alias(site):
    site.run("policy", "set", CY, "journal", "ali@example.org")
    assert "the forward gets it too" in warning(site, "user", "leave", AL, "--forward", BOSS)


@pytest.mark.parametrize("command", [f"user remove {AL} --yes", f"user rename {AL} al2@example.org --no-alias"], ids=["remove", "rename"])
@pytest.mark.parametrize("target", [pytest.param(one, marks=() if "third" in one else pytest.mark.extended) for one in SPELLINGS])
def test_scripts_and_delayed_mail_reach_no_next_holder(site, command, target):
    site.put_script(BO, f'redirect "{target}";')
    assert site.send(STRANGER, [target], letter("delayed", STRANGER), protocol="lmtp").startswith("250")  # quarantined
    run_all(site, command)
    is_removed = "remove" in command
    heirs = [AL, "ali@example.org", "tagged@example.org"] if is_removed else [AL]
    site.add(*heirs)
    assert site.receive(BO, "redirected") == 250
    [queued] = site.queue()
    site.run("queue", "release", queued["id"])
    site.flush()
    assert [site.inbox(user) for user in heirs] == [[]] * len(heirs)
    assert site.inbox(BO if is_removed else "al2@example.org") == (["redirected"] if is_removed else ["delayed", "redirected"])
    site.put_script(BO, f'redirect "{target}";')
    assert site.receive(BO, "confirmed") == 250
    assert "confirmed" not in site.inbox(BO)


def test_a_script_follows_an_alias_that_is_given_to_a_successor(site):
    site.put_script(BO, 'redirect "ali@example.org";')
    run_all(site, f"user remove {AL} --yes\nalias add ali@example.org {CY}")
    assert site.receive(BO, "redirected") == 250
    assert site.inbox(CY) == ["redirected"]


@pytest.mark.parametrize("command", [f"user remove {AL} --yes", f"user rename {AL} al2@example.org --no-alias"], ids=["remove", "rename"])
def test_a_deputy_files_into_a_new_inbox_but_not_into_the_next_holders(site, command):
    script = f'require "fileinto"; fileinto "{INBOX_OF_AL}";'
    site.run("deputy", "add", AL, BO)
    site.put_script(BO, script)
    assert site.receive(BO, "first") == 250
    assert site.inbox(AL) == ["first"]
    run_all(site, command)
    site.add(AL)
    site.run("deputy", "add", AL, BO)
    assert site.receive(BO, "kept") == 250
    assert b"save the script again" in site.server.cli("sieve", "apply", BO, check=False).stdout
    site.put_script(BO, script)
    assert site.receive(BO, "confirmed") == 250
    assert (site.inbox(AL), site.inbox(BO)) == (["confirmed"], ["kept"])


def test_the_rules_of_a_users_other_addresses_are_shown_and_end_or_warn(site):
    run_all(site, f"""
        alias add al+hr@example.org {CY}
        alias add al+own@example.org {AL}
        alias add ali@example.org {BOSS}
        alias add al+hr@second.test {BO}
        alias add alf@example.org {BO}
        send-as grant al+x@example.org {BO}
        send-as grant al@third.test {CY}
        send-as grant al+hr@example.org {BOSS}
        route add al+old@example.org smtp:old.example.net
    """)
    shown = sorted(tuple(one.values()) for one in site.json("user", "show", AL)["access"] if one["detail"])
    assert shown == [("alias", BOSS, "ali@example.org"), ("alias", CY, "al+hr@example.org"),
                     ("route", "", "al+old@example.org"), ("send-as", BO, "al+x@example.org"), ("send-as", CY, "al@third.test")]
    site.run("user", "remove", AL, "--dry-run")
    assert len(site.json("send-as", "list")) == 3
    removed = warning(site, "user", "remove", AL, "--yes")
    assert [one["address"] for one in site.json("send-as", "list")] == ["al+hr@example.org"]
    added = warning(site, "user", "add", AL, "--invite")
    for text in (removed, added):
        assert "alias for al+hr@example.org stays" in text and "route for al+old@example.org stays" in text


@pytest.mark.parametrize("commands, heir", [
    ("user add ali@example.org --invite\nuser rename ali@example.org heir@example.org", "heir@example.org"),
    pytest.param(f"user rename {CY} ali@example.org\nuser rename ali@example.org {CY}", CY, marks=pytest.mark.extended),
    pytest.param("user add ali@example.org --invite\ndomain rename example.org new.test --yes", "ali@new.test", marks=pytest.mark.extended),
    pytest.param("domain rename example.org new.test --yes\nuser add ali@new.test --invite", "ali@new.test", marks=pytest.mark.extended),
], ids=["user", "back", "domain", "domain first"])
@pytest.mark.parametrize("target", ["ali@example.org", pytest.param("ali+x@example.org", marks=pytest.mark.extended)])
def test_a_removed_alias_leads_to_no_next_holder_who_is_renamed(site, commands, heir, target):
    site.put_script(BO, f'redirect "{target}";')
    run_all(site, f"user remove {AL} --yes\n{commands}")
    assert site.receive(BO, "kept") == 250
    assert (site.inbox(heir), site.inbox(f"bo@{heir.split('@')[1]}")) == ([], ["kept"])


@pytest.mark.parametrize("command", [f"user leave {AL}", pytest.param(f"user leave {AL} --forward {BOSS}", marks=pytest.mark.extended),
                                     f"user rename {AL} al2@example.org"], ids=["leave", "forward", "rename"])
def test_grants_for_the_subaddresses_of_a_leaver_or_an_alias_end_with_the_user(site, command):
    addresses = ["al+x@example.org", "al@second.test", "ali+x@example.org"]
    run_all(site, "\n".join([*(f"send-as grant {one} {BO}" for one in addresses), f"send-as grant cy+x@example.org {BO}", command]))
    user = "al2@example.org" if "rename" in command else AL
    assert sorted(one["detail"] for one in site.json("user", "show", user)["access"] if one["kind"] == "send-as") == addresses
    site.run("user", "remove", user, "--yes")
    assert [one["address"] for one in site.json("send-as", "list")] == ["cy+x@example.org"]


def test_revoking_by_an_alias_warns_that_the_share_remains(site):
    site.run("mailbox", "grant", BO, "INBOX", AL, "lr")
    for spelling in SPELLINGS[1:]:
        assert f"this access remains: share {AL}" in warning(site, "mailbox", "revoke", BO, "INBOX", spelling)
    assert warning(site, "mailbox", "revoke", BO, "INBOX", AL) == ""
