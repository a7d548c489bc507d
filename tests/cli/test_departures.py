# SPDX-License-Identifier: Apache-2.0
"""The mail of groups and colleagues passes neither to a leaver's forward nor to the next holder of an address."""

import contextlib
import hashlib

import pytest

from support import logins
from support.domain_rename import run_all
from support.domain_reuse import POSTMASTER, make_site
from support.imap import Plain
from support.site import PASSWORD, STRANGER, letter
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


def test_the_forward_gets_the_mail_for_the_leavers_own_addresses(site):
    run_all(site, f"alias add @example.org {AL}\nuser leave {AL} --forward {BOSS}")
    addresses = sorted([*SPELLINGS, "unknown@example.org"])
    assert [site.receive(address, address) for address in addresses] == [250] * len(addresses)
    assert (site.inbox(BOSS), site.inbox(AL)) == (addresses, [])


@pytest.mark.parametrize("is_renamed", [False, pytest.param(True, marks=pytest.mark.extended)])
def test_the_forward_gets_no_mail_that_others_share(site, is_renamed):
    links = f"""
        alias add pair@example.org {AL}
        alias add pair@example.org {BO}
        alias add --type group {HR} pair@example.org
        alias add @example.org ali@example.org
        alias add @example.org {BO}
    """
    run_all(site, links)
    user = "al2@example.org" if is_renamed else AL
    if is_renamed:
        site.run("user", "rename", AL, user)
    assert warning(site, "user", "leave", user, "--forward", BOSS) == ""
    run_all(site, f"alias add --type group late@example.org {user}\nalias add --type forward {CY} {user}")
    shared = [HR, "pair@example.org", "unknown@example.org"]
    assert [site.receive(address, address) for address in (*shared, CY, "late@example.org")] == [250, 250, 250, 250, 550]
    assert [site.inbox(one) for one in (BO, CY, BOSS, user)] == [shared, [CY], [], []]


@pytest.mark.parametrize("journal", [AL, "ali@example.org"])
def test_a_journal_does_not_follow_the_forward(site, journal):
    site.run("policy", "set", CY, "journal", journal)
    for options in ([], ["--forward", HOME]):
        assert "journal" in site.refusal("user", "leave", AL, *options)
    assert site.login(AL) == logins.OK
    site.run("user", "leave", AL, "--forward", HOME, "--force")
    assert site.receive(CY, "journaled") == site.receive(AL, "own") == 250
    site.settle("held")
    [copy] = site.queue()
    site.run("queue", "release", copy["id"])
    site.flush()
    assert site.relay.received == [(HOME, "own")]


def test_the_forward_comes_before_the_route(site):
    run_all(site, f"route add {AL} default\nalias add --type group {HR} {AL}\nalias add --type group {HR} {BO}")
    assert warning(site, "user", "leave", AL, "--forward", BOSS) == ""
    assert site.receive(AL, "forwarded") == site.receive("al+x@example.org", "tagged") == 250
    assert "follows the user's route" in site.run("user", "leave", AL)
    assert site.receive(AL, "routed") == site.receive(HR, "group") == 250
    site.settle()
    assert (site.inbox(BOSS), site.inbox(BO), site.relay.received) == (["forwarded", "tagged"], ["group"], [(AL, "routed")])


def test_a_leavers_mail_follows_the_next_leavers_forward(site):
    run_all(site, f"user leave {AL} --forward {BO}\nuser leave {BO} --forward {CY}")
    assert site.receive(AL, "passed on") == 250 and site.inbox(CY) == ["passed on"]
    for target in (AL, "ali@example.org", "bo+x@example.org"):
        assert "--forward" in site.refusal("user", "leave", BO, "--forward", target)
    site.run("user", "leave", BO)
    assert site.receive(AL) == 550
    site.run("user", "resume", BO)
    assert site.receive(AL, "returned") == 250 and site.inbox(BO) == ["returned"]


def test_a_resume_ends_the_forward_and_gives_back_no_shared_mail(site):
    run_all(site, f"""
        alias add --type group {HR} ali@example.org
        alias add --type group {HR} {BO}
        alias add --type group desk@example.org {AL}
        alias add --type group desk@example.org al+x@example.org
        alias add --type forward {CY} {AL}
        user leave {AL} --forward {BOSS}
    """)
    taken, _, kept = site.run("user", "resume", AL).partition("only member")
    assert HR in taken and CY in taken and "desk@example.org" in kept
    addresses = [AL, "desk@example.org", HR, CY]
    assert [site.receive(address, address) for address in addresses] == [250] * 4
    assert [site.inbox(user) for user in (AL, BO, CY, BOSS)] == [addresses[:2], [HR], [CY], []]
    run_all(site, f"alias add --type forward {AL} {BO}\nuser suspend {AL}\nuser resume {AL}")
    assert site.json("user", "show", AL)["forwards"] == [BO]


def test_a_resume_opens_no_share_that_a_group_was_denied(site):
    run_all(site, f"""
        alias add --type group {HR} ali@example.org
        alias add --type group {HR} {BO}
        alias add --type group all@example.org {HR}
        alias add --type group desk@example.org {AL}
        mailbox grant {BOSS} INBOX {AL} lr
        mailbox grant -- {BOSS} INBOX -group=all@example.org lr
        mailbox grant {CY} INBOX {AL} lrs
        mailbox grant -- {CY} INBOX -group={HR} s
        mailbox grant -- {CY} INBOX -group=desk@example.org w
        user leave {AL}
        user resume {AL}
    """)
    assert site.json("user", "show", AL)["access_to"] == [{"mailbox": "INBOX", "owner": CY, "rights": "lr"}]
    assert {"identifier": f"-{AL}", "rights": "s"} in site.json("mailbox", "rights", CY, "INBOX")


def test_a_group_outlasts_the_leaving_of_its_only_member(site):
    run_all(site, f"""
        alias add @example.org {CY}
        alias add --type group {HR} {AL}
        mailbox grant {BOSS} INBOX group={HR} lr
        user leave {AL} --forward {BOSS}
    """)
    assert site.receive(HR) == 550 and site.inbox(CY) == site.inbox(BOSS) == []
    run_all(site, f"poster add {HR} {BOSS}\nuser leave {AL}\nalias add --type group {HR} {BO}")
    assert site.receive(HR) == 550 and site.submit(BOSS, HR, "posted") == 250 and site.inbox(BO) == ["posted"]
    assert any(HR in one["identifier"] for one in site.json("mailbox", "rights", BOSS, "INBOX"))


def import_aliases(site, text):
    return site.server.cli("alias", "import", "-", stdin=text.encode()).stderr.decode()


def test_an_alias_import_undoes_no_leave(site):
    text = f"{HR} {AL}, ali@example.org, {BO}\n{CY} {AL}\n{AL} {AL}, {HOME}\n"
    assert import_aliases(site, text) == ""
    site.run("user", "leave", AL, "--forward", BOSS)
    before = site.json("alias", "list")
    assert import_aliases(site, text).count("is skipped") == 2
    assert site.json("alias", "list") == before


def test_an_alias_import_undoes_no_lockdown(site):
    text = f"{AL} {BO}\n"
    assert import_aliases(site, text) == ""
    site.run("user", "lockdown", AL)
    assert "locked down" in import_aliases(site, text) and site.json("alias", "list", AL) == []
    site.server.end_lockdown(AL, "a new password")
    assert "it was removed" in import_aliases(site, text) and site.json("alias", "list", AL) == []


def test_an_import_skips_a_removed_user_and_a_removed_target(site):
    users, aliases = site.server.cli("user", "export").stdout, f"{HR} {BO}, {CY}\n"
    assert import_aliases(site, aliases) == ""
    run_all(site, f"user remove {AL} --yes\nuser rename {BOSS} chief@example.org --no-alias\nalias remove {HR} {BO} --type group")
    for options in ([], ["--update"]):
        result = site.server.cli("user", "import", "-", *options, stdin=users)
        assert b"2 skipped" in result.stdout and result.stderr.count(b"`posthouse user add`") == 2
    assert site.login(AL) == site.login(BOSS) == logins.DENIED
    assert all("`posthouse alias add" in import_aliases(site, text) for text in (aliases, f"{HR} {BO}\n"))
    assert [one["target"] for one in site.json("alias", "list", HR)] == [CY]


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


def test_apply_gives_a_leavers_forward_no_mail_of_a_group(site, tmp_path):
    for target in [*SPELLINGS, BO]:
        site.run("alias", "add", "--type", "group", HR, target)
    (tmp_path / "site.yaml").write_text(site.run("dump"))
    site.run("user", "leave", AL, "--forward", BOSS)
    site.run("apply", tmp_path / "site.yaml")
    assert site.receive(HR, "group") == 250 and (site.inbox(BO), site.inbox(BOSS)) == (["group"], [])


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


def test_a_script_follows_an_alias_to_a_successor_once_it_is_saved_again(site):
    script = 'redirect "ali@example.org";'
    site.put_script(BO, script)
    run_all(site, f"user remove {AL} --yes\nalias add ali@example.org {CY}")
    assert site.receive(BO, "kept") == 250
    site.put_script(BO, script)
    assert site.receive(BO, "redirected") == 250
    assert (site.inbox(BO), site.inbox(CY)) == (["kept"], ["redirected"])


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


def test_the_rules_of_a_users_other_addresses_are_shown_and_end(site):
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
    site.run("user", "remove", AL, "--yes")
    assert site.json("send-as", "list") == site.json("route", "list") == []


TAGGED = ["al+bank@example.org", "al+bank@second.test", "al+crm@example.org"]


def give_away_subaddresses(site):
    run_all(site, f"alias add {TAGGED[0]} {BO}\nalias add {TAGGED[1]} {BO}\nroute add {TAGGED[2]} default")


@pytest.mark.parametrize("commands", [
    f"user remove {AL} --yes",
    f"user rename {AL} al2@example.org --no-alias",
    f"user rename {AL} al2@example.org\nalias remove {AL} al2@example.org",
    f"user rename {AL} al2@example.org\nuser remove al2@example.org --yes",
    f"user rename {AL} al2@example.org\nuser rename al2@example.org {AL}\nuser remove {AL} --yes",
    f"domain add new.test\nuser rename {AL} al@new.test --no-alias",
], ids=["remove", "no alias", "alias removed", "rename and remove", "back", "other domain"])
def test_the_next_holder_meets_no_alias_or_route_of_a_subaddress(site, commands):
    give_away_subaddresses(site)
    run_all(site, commands)
    site.add(AL)
    assert [site.receive(address, address) for address in TAGGED] == [250] * 3
    site.settle()
    assert (site.inbox(AL), site.inbox(BO), site.relay.received) == (TAGGED, [], [])


@pytest.mark.parametrize("kind", ["alias", "group"])
def test_the_next_holder_meets_no_route_of_an_alias(site, kind):
    run_all(site, f"alias add {HR} {BO} -t {kind}\nalias add {HR} {CY} -t {kind}\nroute add {HR} default\nalias remove {HR} {CY} -t {kind}")
    assert "route remove" in site.refusal("alias", "remove", HR, BO, "-t", kind)
    assert site.receive(HR, "routed") == 250
    site.settle()
    site.run("user", "remove", BO, "--yes")
    site.add(HR)
    assert site.receive(HR, "own") == 250
    site.settle()
    assert (site.inbox(HR), site.relay.received, site.json("route", "list")) == (["own"], [(HR, "routed")], [])


def test_the_address_of_the_postmaster_is_not_given_up(site):
    run_all(site, f"user rename {POSTMASTER} {HR}\nalias add {HR} {HOME} --type forward")
    assert "smtp.postmaster" in site.refusal("alias", "remove", POSTMASTER, HR)
    assert "smtp.postmaster" in site.refusal("user", "remove", HR, "--yes")
    run_all(site, f"alias add {POSTMASTER} ali@example.org\nalias remove {POSTMASTER} {HR}")
    assert "smtp.postmaster" in site.refusal("alias", "remove", "ali@example.org", AL)
    assert site.receive("postmaster", "kept") == 250 and site.inbox(AL) == ["kept"]


def test_the_subaddresses_of_a_renamed_user_last_as_long_as_the_old_address(site):
    give_away_subaddresses(site)
    ending = str(site.json("user", "rename", AL, "al2@example.org", "--no-alias", "--dry-run")["ending"])
    assert all(address in ending for address in TAGGED)
    for old, new in [(AL, "al2@example.org"), ("al2@example.org", AL)]:
        site.run("user", "rename", old, new)
        assert [site.receive(address, new) for address in TAGGED] == [250] * 3
    site.settle()
    assert (len(site.inbox(BO)), len(site.relay.received), site.inbox(AL)) == (4, 2, [])


def test_a_subaddress_ends_with_its_user_after_a_domain_rename(site):
    run_all(site, f"alias add al+bank@example.org {BO}\ndomain rename example.org new.test --yes")
    assert site.receive("al+bank@example.org", "old") == site.receive("al+bank@new.test", "new") == 250
    site.run("user", "remove", "al@new.test", "--yes")
    site.add("al@new.test")
    assert (site.receive("al+bank@example.org"), site.receive("al+bank@new.test", "next")) == (550, 250)
    site.run("alias", "add", "al+bank@new.test", "cy@new.test")
    assert site.receive("al+bank@new.test", "again") == 250
    assert [site.inbox(f"{name}@new.test") for name in ("bo", "cy")] == [["new", "old"], ["again"]]
    assert site.inbox("al@new.test") == ["next"]


def test_the_rights_of_a_group_end_with_its_last_member(site):
    def sees_share(user):
        with Plain(site.server.address("imap", "none"), user, PASSWORD) as imap:
            return b"boss" in imap.command(b'LIST "" *')

    run_all(site, f"alias add --type group {HR} {AL}\nmailbox grant {BOSS} INBOX group={HR} lr")
    assert sees_share(AL)
    run_all(site, f"user remove {AL} --yes\nalias add --type group {HR} {BO}")
    assert not sees_share(BO)


def test_a_member_ends_with_its_domain(site):
    site.run("domain", "add", "branch.test")
    site.add("dee@branch.test")
    run_all(site, f"alias add --type group {HR} dee@branch.test\nalias add --type group {HR} {BO}")
    site.run("domain", "remove", "branch.test", "--with-users", "--yes")
    assert site.receive(HR, "group") == 250
    site.settle()
    assert (site.inbox(BO), site.relay.received) == (["group"], [])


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
