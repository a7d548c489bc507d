# SPDX-License-Identifier: Apache-2.0
"""Accounts follow their directory entries by id. tests/directory has the same for a real Active Directory."""

import contextlib

import pytest

from support import preload
from support.certificates import Authority
from support.imap import Plain
from support.logins import DENIED, OK, TEMPORARY, with_token
from support.organisation import LOCKED, Organisation
from support.problems import assert_reported, repairing
from support.process import until
from support.provisioning import apply
from support.remedies import repairing_after_restart
from support.site import PASSWORD, Site, is_closed, is_open
from support.slapd import BASE, Slapd
from support.staff import ANN, BOARD, BOB, CY, PAYROLL

pytestmark = pytest.mark.peer


@pytest.fixture
def slapd(tmp_path):
    server = Slapd(tmp_path / "slapd", *Authority(tmp_path / "authority").issue())
    server.start()
    try:
        server.add(BASE, "organization", o="Example", dc="example")
        server.add_bystander()
        yield server
    finally:
        server.stop()


@pytest.fixture
def site(slapd):
    ldap = {"urls": [slapd.url], "starttls": False, "base_dn": BASE, "cache_seconds": 0, "negative_cache_seconds": 0, "timeout_seconds": 60}
    with contextlib.ExitStack() as stack:
        yield Site(stack, {"ldap": ldap})


def person(slapd, uid, mail, **attributes):
    return slapd.add(f"uid={uid},{BASE}", "inetOrgPerson", cn=uid, sn=uid, mail=mail, userPassword=PASSWORD, **attributes)


@pytest.mark.parametrize(("seed", "steps"), [(1, 100), *(pytest.param(seed, 300, marks=pytest.mark.long) for seed in range(2, 12))])
def test_the_organisation_model(site, slapd, seed, steps):
    Organisation(site, seed, slapd).run(steps)


@pytest.mark.parametrize("way", ["script", "forward"])
def test_a_disabled_user_keeps_what_they_would_send_outside(site, slapd, way):
    ann = person(slapd, "ann", ANN)
    assert site.login(ANN) == OK
    if way == "script":
        site.put_script(ANN, 'redirect "home@example.net";')
    else:
        site.server.alias_add(ANN, "home@example.net", "forward")
    for subject, locked in (("before", []), ("disabled", [LOCKED]), ("enabled", [])):
        slapd.replace(ann, pwdAccountLockedTime=locked)
        assert site.receive(ANN, subject) == 250
        site.settle()
    slapd.replace(ann, pwdAccountLockedTime=[LOCKED])
    site.run("user", "leave", ANN, "--forward", "heir@example.net")
    assert site.receive(ANN, "left") == 250
    site.settle()
    assert site.relay.received == [("home@example.net", "before"), ("home@example.net", "enabled"), ("heir@example.net", "left")]
    assert site.inbox(ANN) == ["disabled"]


def test_mappings_find_a_renamed_entry(site, slapd):
    ann = person(slapd, "ann", ANN)
    site.add(BOB)
    for mapping in [(BOARD, ANN, "group"), (BOARD, BOB, "group"), (PAYROLL, ANN)]:
        site.server.alias_add(*mapping)
    for address, source in [("ann2@example.org", BOARD), ("ann3@example.org", PAYROLL)]:
        slapd.replace(ann, mail=address)
        assert site.receive(source, source) == 250
    assert site.inbox("ann3@example.org") == [BOARD, PAYROLL]


def test_an_entry_waits_while_its_domain_is_full(site, slapd):
    person(slapd, "ann", ANN)
    site.add(BOB)
    site.run("domain", "set", "example.org", "--user-limit", "1")
    assert (site.receive(ANN), site.login(ANN)) == (451, TEMPORARY)
    site.run("domain", "set", "example.org", "--user-limit", "2")
    assert (site.receive(ANN), site.login(ANN)) == (250, OK)


def test_a_reused_address_is_settled_first(site, slapd):
    leaver = person(slapd, "leaver", ANN)
    site.server.alias_add(PAYROLL, ANN)
    slapd.delete(leaver)
    newcomer = person(slapd, "newcomer", ANN)
    assert site.receive(PAYROLL) == 550
    slapd.delete(newcomer)
    person(slapd, "third", ANN)
    assert site.login(ANN, site.app_password(ANN)) == OK


def test_the_mail_of_a_deleted_entry_can_be_passed_on(site, slapd):
    ann = person(slapd, "ann", ANN)
    site.add(BOB)
    assert site.receive(ANN, "before") == 250
    slapd.delete(ann)
    site.run("user", "leave", ANN, "--forward", BOB)
    assert site.receive(ANN, "after") == 250 and site.inbox(BOB) == ["after"]
    site.run("user", "rename", ANN, CY)
    assert site.inbox(CY) == ["before"] and site.receive(ANN) == 550


@pytest.mark.parametrize("change", ["lock", "delete"])
def test_access_ends_with_the_entry(site, slapd, change):
    ann = person(slapd, "ann", ANN)
    phone = site.app_password(ANN)
    sessions = [site.session(ANN, protocol=protocol) for protocol in ("imap", "pop3", "submission", "managesieve")]
    site.schedule(ANN, "friend@example.net", "later", 3)
    slapd.delete(ann) if change == "delete" else slapd.replace(ann, pwdAccountLockedTime=LOCKED)
    assert all(is_closed(one) for one in sessions) and site.login(ANN, phone) == DENIED
    until(lambda: site.queue("--state", "held"))
    assert site.relay.received == []


@pytest.mark.parametrize(("attribute", "valid", "invalid"), [
    ("pwdEndTime", "29990101000000Z", "202001010000+0100"),
    ("pwdStartTime", "20200101000000Z", "29990101000000Z"),
    ("krbPrincipalExpiration", "29990101000000Z", "20200101000000Z"),
    ("krbPrincipalExpiration", "19700101000000Z", "20200101000000Z"),
])
def test_access_ends_with_the_validity_of_the_entry(site, slapd, attribute, valid, invalid):
    slapd.enforce_password_policy()
    ann = person(slapd, "ann", ANN, **{attribute: valid})
    phone, token = site.app_password(ANN), site.provider.token(ANN, sub="ann")
    session = site.session(ANN)
    assert site.login(ANN, phone) == with_token(site.server, "imap", token) == OK
    slapd.replace(ann, **{attribute: invalid})
    assert site.login(ANN, phone) == with_token(site.server, "imap", token) == DENIED
    assert is_closed(session) and site.receive(ANN) == 250


def test_access_ends_after_the_clock_is_set_back(site, slapd):
    """The server's wall clock is a day ahead of the kernel's, so a deadline on it is as far away as after a step back."""
    site.server.prefix = preload.prefix(preload.CLOCK_OFFSET, site.server.directory, CLOCK_OFFSET_SECONDS=86400)
    site.server.restart()
    ann = person(slapd, "ann", ANN)
    session = site.session(ANN)
    slapd.delete(ann)
    assert is_closed(session)


def test_removal_warns_of_an_entry_that_can_log_in(site, slapd):
    person(slapd, "ann", ANN)
    site.run("user", "suspend", ANN)
    assert "can still log in" in site.json("user", "remove", ANN)["warning"]


@pytest.mark.parametrize("is_removed", [False, True])
def test_a_locked_down_entry_stays_barred_until_it_is_resumed(site, slapd, is_removed):
    person(slapd, "ann", ANN)
    assert site.login(ANN) == OK
    site.run("user", "lockdown", ANN)
    if is_removed:
        assert "can still log in" not in site.json("user", "remove", ANN).get("warning", "")
        site.server.restart()
    assert [site.login(ANN), site.login(ANN, protocol="submission")] == [DENIED] * 2
    assert with_token(site.server, "imap", site.provider.token(ANN)) == DENIED
    site.run("user", "resume", ANN)
    assert site.login(ANN) == OK


def test_a_second_entry_does_not_take_the_address(site, slapd):
    person(slapd, "old", ANN, pwdAccountLockedTime=LOCKED)
    person(slapd, "ann", ANN)
    session = site.session(ANN)
    person(slapd, "admin", ANN)
    for name in ("old", "admin"):
        assert site.login(name, "wrong") == site.login(name) == DENIED
    assert is_open(session) and site.receive(ANN) == 250 and site.run("user", "list").split() == [ANN]


@pytest.mark.parametrize("kind", ["member", "memberUid", "not a user", "address as an alias"])
def test_a_successor_does_not_inherit_the_groups_of_a_disabled_entry(site, slapd, kind):
    if kind in ("member", "memberUid"):
        leaver = person(slapd, "leaver", ANN, pwdAccountLockedTime=LOCKED)
    else:  # outside ldap.user_filter
        leaver = slapd.add(f"uid=leaver,{BASE}", "account", mail=ANN, pwdAccountLockedTime=LOCKED)
    successor = CY if kind == "address as an alias" else ANN
    person(slapd, "successor", [successor, ANN] if successor == CY else ANN)
    members = {"member": [person(slapd, "bob", BOB)]}
    members |= {"memberUid": "leaver"} if kind == "memberUid" else {"member": [*members["member"], leaver]}
    slapd.add(f"cn=board,{BASE}", "groupOfNames", mail=BOARD, **members)
    site.run("shared-mailbox", "create", PAYROLL, BOARD)
    assert site.receive(BOARD) == 250 and site.login(successor) == OK
    assert (site.inbox(BOB), site.inbox(successor)) == (["hello"], [])
    for user in (BOB, successor):
        with Plain(site.server.address("imap", "none"), user, PASSWORD) as imap:
            assert (b"payroll" in imap.command(b'LSUB "" *')) == (user == BOB)
    assert leaver in str(site.server.events("ldap-ambiguous"))


def test_a_successor_does_not_inherit_the_groups_of_a_former_user(site, slapd):
    leaver = person(slapd, "leaver", ANN)
    other_entry = slapd.add(f"uid=admin-bob,{BASE}", "account", mail=BOB)  # it never had an account, so it stands for its address
    person(slapd, "bob", BOB)
    slapd.add(f"cn=board,{BASE}", "groupOfNames", mail=BOARD, member=[leaver, other_entry])
    assert site.receive(BOARD, "before") == 250 and site.inbox(ANN) == ["before"]
    former_id = slapd.id_of(leaver)
    slapd.delete(leaver)
    slapd.add(leaver, "account", mail=ANN, entryUUID=former_id)  # enabled, but outside ldap.user_filter
    person(slapd, "successor", ANN)
    assert site.receive(BOARD, "first") == 250 and site.login(ANN) == OK and site.receive(BOARD, "second") == 250
    assert (site.inbox(ANN), site.inbox(BOB)) == ([], ["before", "first", "second"])
    assert leaver in str(site.server.events("ldap-ambiguous"))


def test_the_groups_and_aliases_of_a_disabled_entry_reach_only_its_own_account(site, slapd):
    leaver = person(slapd, "leaver", ANN, pwdAccountLockedTime=LOCKED, mailAlternateAddress=PAYROLL)
    slapd.add(f"cn=board,{BASE}", "groupOfNames", mail=BOARD, member=leaver)
    person(slapd, "bob", BOB, mailAlternateAddress=ANN)
    assert site.receive(BOARD) == site.receive(PAYROLL) == 250 and site.inbox(ANN) == ["hello"] * 2
    person(slapd, "successor", ANN)
    assert site.receive(BOARD) == site.receive(PAYROLL) == 451
    site.run("user", "remove", ANN)
    assert site.receive(BOARD) == site.receive(PAYROLL) == 550 and site.receive(ANN, "new") == 250
    assert site.submit(ANN, BOB, "as the leaver", sender=PAYROLL) // 100 == 5 and site.inbox(ANN) == ["new"]


@pytest.mark.parametrize("has_entry", [True, False])
def test_a_leavers_forward_gets_no_mail_of_a_group(site, slapd, has_entry):
    ann = person(slapd, "ann", ANN, mailAlternateAddress=PAYROLL)
    slapd.add(f"cn=board,{BASE}", "groupOfNames", mail=BOARD, member=ann)
    site.add(BOB, CY)
    for mapping in [("@example.org", CY), ("union@example.org", ANN, "group")]:
        site.server.alias_add(*mapping)
    assert site.server.cli("user", "leave", ANN, "--forward", BOB).stderr == b""
    assert site.receive(BOARD) == 550 and site.receive(PAYROLL, "alias") == 250
    if not has_entry:
        slapd.delete(ann)
    assert site.receive("union@example.org") == 550 and site.receive(ANN, "own") == 250
    assert (site.inbox(BOB), site.inbox(CY)) == (["alias", "own"], [])


@pytest.mark.parametrize("heir", ["user", "alias"])
def test_a_local_name_does_not_inherit_the_groups_of_a_removed_account(slapd, heir):
    ldap = {"urls": [slapd.url], "starttls": False, "base_dn": BASE, "cache_seconds": 3600, "timeout_seconds": 60}
    with contextlib.ExitStack() as stack:
        site = Site(stack, {"ldap": ldap})
        site.add(BOB, CY)  # Bob's entry never had an account, so it stands for the local user
        members = [person(slapd, "ann", ANN, mailAlternateAddress=PAYROLL), person(slapd, "bob", BOB)]
        slapd.add(f"cn=board,{BASE}", "groupOfNames", mail=BOARD, member=members)
        assert site.receive(BOARD, "before") == site.receive(PAYROLL, "before") == 250
        site.run("user", "remove", ANN, "--yes")
        site.add(ANN) if heir == "user" else site.server.alias_add(ANN, CY)
        assert [site.receive(BOARD, "after"), site.receive(PAYROLL), site.receive(ANN, "direct")] == [250, 550, 250]
        assert (site.inbox(ANN if heir == "user" else CY), site.inbox(BOB)) == (["direct"], ["after", "before"])


def test_a_catch_all_does_not_get_the_mail_of_a_group(site, slapd):
    site.add(CY)
    site.server.alias_add("@example.org", CY)
    not_a_user = slapd.add(f"uid=leaver,{BASE}", "account", mail=BOB)
    empty = slapd.add(f"cn=empty,{BASE}", "group", mail=PAYROLL)
    board = slapd.add(f"cn=board,{BASE}", "groupOfNames", mail=BOARD, member=[person(slapd, "ann", ANN), not_a_user, empty])
    assert site.receive(BOARD, "minutes") == site.receive(BOB, "direct") == 250
    assert (site.inbox(ANN), site.inbox(CY)) == (["minutes"], ["direct"])
    slapd.replace(board, member=not_a_user)
    assert site.receive(BOARD) == 550


def test_a_copied_id_opens_no_other_account(site, slapd):
    ann = person(slapd, "ann", ANN)
    assert site.receive(ANN, "for Ann") == 250
    bob = person(slapd, "bob", BOB, entryUUID=slapd.id_of(ann))
    slapd.add(f"cn=board,{BASE}", "groupOfNames", mail=BOARD, member=[bob, ann])
    assert [site.login(BOB), site.receive(BOB), site.receive(BOARD), site.login(ANN)] == [TEMPORARY, 451, 250, OK]
    with repairing_after_restart(site.server, "ldap-ambiguous", BOB):
        slapd.delete(bob)
        person(slapd, "bob", BOB)
        assert site.login(BOB) == OK
    assert (site.inbox(ANN), site.inbox(BOB)) == (["for Ann", "hello"], [])


def test_a_unique_member_may_have_an_identifier(site, slapd):
    members = [person(slapd, "ann", ANN) + "#'0101'B", person(slapd, "bob", BOB)]
    slapd.add(f"cn=board,{BASE}", "groupOfUniqueNames", mail=BOARD, uniqueMember=members)
    assert site.receive(BOARD) == 250 and site.inbox(ANN) == site.inbox(BOB) == ["hello"]


@pytest.mark.problem("LDAP_AMBIGUOUS", "LDAP_REFERRAL")
def test_an_ambiguous_member_does_not_stop_a_group(site, slapd):
    members = [person(slapd, "one", ANN), person(slapd, "two", ANN), person(slapd, "bob", BOB)]
    elsewhere = slapd.add(f"uid=far,{BASE}", "referral", ref=f"ldap://127.0.0.1:1/uid=far,{BASE}", uid="far")
    slapd.add(f"cn=board,{BASE}", "groupOfNames", mail=BOARD, member=[*members, elsewhere])
    assert [site.receive(ANN), site.receive(BOARD)] == [451, 250] and site.inbox(BOB) == ["hello"]
    assert ANN in str(site.server.events("ldap-ambiguous")) and elsewhere in str(site.server.events("ldap-referral"))
    assert_reported(site.server, "ldap-referral", elsewhere)
    with repairing_after_restart(site.server, "ldap-ambiguous", ANN):
        slapd.delete(members[1])
        assert site.receive(ANN) == 250
    with repairing(site.server, "ldap-referral", elsewhere):  # the server now has the entry, as a global catalog would
        slapd.delete(elsewhere)
        person(slapd, "far", CY)
        assert site.receive(BOARD) == 250 and site.inbox(CY) == ["hello"]


@pytest.mark.problem("LDAP_ATTRIBUTE")
def test_an_invalid_attribute_is_a_problem_until_it_is_corrected(site, slapd):
    site.server.config["ldap"]["quota_attribute"] = "mailQuota"
    site.server.write_config()
    site.server.restart()
    ann, _ = person(slapd, "ann", ANN, mailQuota="much"), person(slapd, "bob", BOB, mailQuota="more")
    assert [site.receive(ANN), site.receive(BOB)] == [250, 250]
    with repairing_after_restart(site.server, "ldap-attribute", ANN):
        slapd.replace(ann, mailQuota="1 MB")
        assert site.receive(ANN) == 250
    assert_reported(site.server, "ldap-attribute", BOB)


@pytest.mark.problem("LDAP_LIMIT")
def test_a_size_limit_is_a_problem_until_that_search_succeeds(site, slapd):
    def set_limit(limit):
        slapd.stop()
        with open(slapd.directory / "slapd.conf", "a") as file:
            file.write(f"sizelimit {limit}\n")
        slapd.start()

    person(slapd, "bob", BOB)
    for name in ("one", "two"):
        slapd.add(f"cn={name},{BASE}", "groupOfNames", mail=BOARD, member=f"uid=bob,{BASE}")
    set_limit(1)
    assert [site.receive(BOARD), site.receive(BOB)] == [451, 250]
    with repairing_after_restart(site.server, "ldap-limit"):
        set_limit(500)
        site.receive(BOARD)


def test_posters_hold_for_every_address_of_a_group_and_when_it_is_nested(site, slapd):
    second, everyone = "directors@example.org", "everyone@example.org"
    board = slapd.add(f"cn=board,{BASE}", "groupOfNames", mail=[BOARD, second], member=person(slapd, "ann", ANN))
    slapd.add(f"cn=everyone,{BASE}", "groupOfNames", mail=everyone, member=[board, person(slapd, "bob", BOB)])
    site.run("poster", "add", BOARD, BOB)
    assert [site.receive(address) for address in (BOARD, second, everyone)] == [550, 550, 250]
    assert site.submit(BOB, everyone, "news") == 250
    assert (site.inbox(ANN), site.inbox(BOB)) == (["news"], ["hello", "news"])


def test_the_order_of_addresses_does_not_matter(site, slapd):
    ann = person(slapd, "ann", [ANN, PAYROLL])
    person(slapd, "bob", [BOB, PAYROLL])
    slapd.add(f"cn=board,{BASE}", "groupOfNames", mail=BOARD, member=ann)
    assert site.login(ANN) == OK
    slapd.replace(ann, mail=[PAYROLL, ANN])
    assert site.receive(PAYROLL, PAYROLL) == site.receive(BOARD, BOARD) == 250
    assert site.inbox(ANN) == [BOARD, PAYROLL] and site.inbox(BOB) == [PAYROLL]


def test_a_command_does_not_hit_the_next_holder(site, slapd):
    ann, bob = person(slapd, "ann", ANN), person(slapd, "bob", BOB)
    assert site.receive(ANN) == site.receive(BOB, "for Bob") == 250
    slapd.delete(ann)
    slapd.replace(bob, mail=ANN)
    assert "is now ann.former-" in site.refusal("user", "remove", ANN) and site.inbox(ANN) == ["for Bob"]


@pytest.mark.parametrize("words", [["hold", "add", ANN, "--reason", "leaver"], ["search", "--user", ANN]])
def test_a_hold_or_search_does_not_miss_the_leaver(site, slapd, words):
    ann = person(slapd, "ann", ANN)
    assert site.receive(ANN) == 250
    slapd.delete(ann)
    newcomer = person(slapd, "newcomer", ANN)
    refusal = site.refusal(*words)
    [leaver] = set(site.run("user", "list").split()) - {ANN}
    assert f"is now {leaver}, while {ANN} is another account" in refusal and site.json("hold", "list") == []
    assert f"{leaver} had the address {ANN} earlier" in site.server.cli(*words).stderr.decode()
    site.run("user", "remove", leaver)
    assert b"had the address" not in site.server.cli(*words).stderr
    slapd.replace(newcomer, mail=CY)
    assert f"is now {CY}: repeat" in site.refusal(*words)


def test_a_search_of_all_accounts_includes_the_leaver(site, slapd):
    ann = person(slapd, "ann", ANN)
    assert site.receive(ANN, "evidence") == 250
    slapd.delete(ann)
    person(slapd, "newcomer", ANN)
    assert "evidence" in site.run("search", "--subject", "evidence")


def test_the_directory_overrides_the_forward_of_a_deleted_entry(site, slapd):
    ann = person(slapd, "ann", ANN)
    site.server.alias_add(ANN, "home@example.net", "forward")
    slapd.delete(ann)
    person(slapd, "bob", BOB, mailAlternateAddress=ANN)
    assert site.receive(ANN) == 250 and site.inbox(BOB) == ["hello"] and site.queue() == site.relay.received == []


def test_a_successor_does_not_keep_a_locked_user_logged_in(site, slapd):
    ann = person(slapd, "ann", ANN)
    session = site.session(ANN)
    person(slapd, "successor", ANN)
    slapd.replace(ann, pwdAccountLockedTime=LOCKED)
    assert is_closed(session) and site.receive(ANN) == 451


def test_a_removed_account_is_restored_to_its_entry(site, slapd):
    person(slapd, "ann", ANN)
    assert site.receive(ANN) == 250
    site.put_script(ANN, "keep;")
    site.run("backup", site.backups / "backup")
    site.run("user", "remove", ANN)
    assert site.json("restore", site.backups / "backup", "--user", ANN)["scripts"] == ["rules"] and site.inbox(ANN) == ["hello"]


def test_a_backup_keeps_the_names_of_its_time(site, slapd):
    ann = person(slapd, "ann", ANN)
    assert site.receive(ANN) == 250
    site.run("backup", site.backups / "backup")
    slapd.replace(ann, mail=CY)
    person(slapd, "newcomer", ANN)
    site.run("mailbox", "clear", CY, "INBOX", "--yes")
    site.run("restore", site.backups / "backup", "--user", ANN)
    assert (site.inbox(CY), site.inbox(ANN)) == (["hello"], [])


def test_a_shared_mailbox_follows_a_group_of_the_directory(site, slapd):
    ann, bob = person(slapd, "ann", ANN), person(slapd, "bob", BOB)
    board = slapd.add(f"cn=board,{BASE}", "groupOfNames", mail=BOARD, member=ann)
    site.add(CY)
    for taken, cause in [(BOB, b"ordinary user"), (BOARD, b"alias or a group")]:
        assert cause in site.server.cli("shared-mailbox", "create", taken, CY, check=False).stderr
    site.run("shared-mailbox", "create", PAYROLL, BOARD)
    assert site.receive(PAYROLL) == 250

    def session(user):
        return Plain(site.server.address("imap", "none"), user, PASSWORD)

    def has_access(imap):
        return b"payroll" in imap.command(b'LSUB "" *')

    with session(ANN) as first, session(BOB) as second, session(CY) as local:
        assert has_access(first) and not has_access(second)
        slapd.replace(board, member=bob)
        until(lambda: has_access(second) and not has_access(first))
        slapd.replace(bob, mail="robert@example.org")
        with session("robert@example.org") as renamed:
            assert has_access(renamed)
            slapd.stop()
            until(lambda: not has_access(renamed))
            renamed.command(b'SELECT "Other Users.payroll@example_org.INBOX"', b"NO [UNAVAILABLE]")
            assert b"INBOX" in local.command(b'LIST "" *')


def test_apply_gives_no_local_password_to_a_user_who_has_not_logged_in(site, slapd):
    person(slapd, "ann", ANN)
    result = apply(site.server, f"users: {{{ANN}: {{password: a-local-password}}}}", code=65)
    assert "LDAP directory" in result["errors"][0]["message"]
    assert (site.login(ANN, "a-local-password"), site.login(ANN)) == (DENIED, OK)
