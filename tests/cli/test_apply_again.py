# SPDX-License-Identifier: Apache-2.0
"""`apply` of a file that commands have overtaken, and `dump` onto an empty site."""

import contextlib
import json
import re

import pytest

from support import domain_reuse
from support.admin_socket import Admin
from support.domain_rename import run_all
from support.imap import Plain
from support.provisioning import apply, commands, dump
from support.self_service import Page, sign_in_status
from support.site import PASSWORD
from support.tenures import AL, AMY, BEA, OUTSIDE, SAM, access, make_site

pytestmark = pytest.mark.asan


@pytest.fixture
def site():
    with contextlib.ExitStack() as stack:
        yield make_site(stack)


def warnings(site, text, *words):
    return "\n".join(one["message"] for one in apply(site.server, text, *words)["warnings"])


def test_a_dump_gives_an_empty_site_the_same_authors_and_closed_groups(site):
    for request, body in [("PUT /policy/settings/acme.test/journal", {"value": "none"}), (f"PUT /quota/users/{AL}", {"size": 5000}),
                          ("PUT /policy/senders/192.0.2.0%2F24?domain=acme.test", {"action": "allow"}),
                          (f"PUT /users/{AL}/login", {"protocols": "imap", "oidcSubject": "al"}), (f"PUT /users/{SAM}/suspended", None)]:
        assert site.acme.status(*request.split(), body) in (200, 204), request
    site.add("gone@acme.test")
    run_all(site, f"""
        policy set all journal {BEA}
        alias add board@acme.test {AL} --type group
        poster add board@acme.test gone@acme.test
        alias add empty@acme.test gone@acme.test --type group
        poster add empty@acme.test {AMY}
        user remove gone@acme.test --yes
        forwarding allow acme.test --domain bank.test
    """)
    text = dump(site.server, "--with-passwords")
    copy = domain_reuse.make_site(site.stack)
    apply(copy.server, text)
    assert dump(copy.server).replace("\n", " ") == dump(site.server).replace("\n", " ")
    for words in (["policy", "list"], ["poster", "list"], ["sender", "list", "--all"]):
        assert copy.json(*words) == site.json(*words)
    assert [copy.json("user", "show", user)["authors"] for user in (AL, SAM)] == [
        {"login_limits_protocols": "customer", "quota_bytes": "customer"}, {"suspended": "customer"}]
    assert copy.receive("board@acme.test") == 550 and copy.receive(AL, "hello") == 250 and copy.inbox(BEA) == ["hello"]
    assert commands(copy.server, text) == []

    run_all(site, f"policy set acme.test journal {BEA}\nquota set {AL} --bytes 1K")
    result = apply(site.server, text)
    assert result["changes"] == [] and sum("because the site has set it" in one["message"] for one in result["warnings"]) == 2


def test_a_removed_user_does_not_return(site):
    run_all(site, f"deputy add {AMY} {AL}\nalias add info@acme.test {AL}\npolicy set shop.test journal {AL}")
    text = dump(site.server, "--with-passwords")
    site.run("user", "remove", AL, "--yes", "--force")
    assert f"{AL} is skipped, because it was removed" in warnings(site, text)
    assert sign_in_status(site.server, AL) == 403
    assert ("deputy", AL) not in access(site, AMY)
    site.add(AL)
    assert f"deputy {AMY} {AL} is skipped, because it was removed" in warnings(site, text)
    assert ("deputy", AL) not in access(site, AMY) and site.receive("info@acme.test") == 550


def test_an_old_file_gives_the_next_holder_no_rule_of_the_last(site):
    run_all(site, f"""
        deputy add {AL} {AMY} --send-as
        policy set {AL} outside-forwarding deny
        sender block spam.example --user {AL}
        alias add al+shop@acme.test {OUTSIDE}
    """)
    text = dump(site.server)
    site.run("user", "remove", AL, "--yes", "--force")
    site.add(AL)
    assert apply(site.server, text)["changes"] == []


def test_a_renamed_user_stays_removed_and_a_leaver_gets_no_mail_of_a_group(site):
    text = dump(site.server, "--with-passwords")
    run_all(site, f"user rename {AL} alan@acme.test\nuser remove alan@acme.test --yes")
    assert f"{AL} is skipped, because it was removed" in warnings(site, text) and sign_in_status(site.server, AL) == 403
    run_all(site, f"user rename {AMY} amelia@acme.test\nuser leave amelia@acme.test --forward {OUTSIDE}")
    apply(site.server, f"groups: {{hr@acme.test: [{AMY}, amelia+hr@acme.test]}}")
    assert site.receive("hr@acme.test") == 550 and site.receive(AMY) == 250


def test_a_restore_does_not_let_an_old_file_take_a_domain_back(site):
    run_all(site, f"alias add info@acme.test {SAM}\nalias add {SAM} {AL} --type forward\nbackup {site.backups}/all")
    text = dump(site.server)
    run_all(site, "domain set shop.test --customer bank --force")
    site.server.stop()
    site.run("restore", site.backups / "all", "--force")
    site.server.start()
    assert apply(site.server, text)["changes"] == []


@pytest.mark.parametrize("customer", ["bank", "none"])
def test_the_file_of_an_earlier_customer_leaves_the_next_one_alone(site, customer):
    run_all(site, "domain add lone.test")
    site.add("same@lone.test", "gone@lone.test")
    run_all(site, f"alias add same@lone.test {OUTSIDE} --type forward" + "\ndomain set lone.test --user-limit 2" * (customer == "bank"))
    text = dump(site.server, "lone.test")
    run_all(site, f"domain remove lone.test --with-users --yes\ndomain add lone.test\ndomain set lone.test --customer {customer}")
    site.add("same@lone.test", "new@lone.test")
    assert apply(site.server, text, "--prune", "--yes")["changes"] == []


def test_a_dump_names_what_it_lacks_and_closed_shared_mailboxes_return(site):
    run_all(site, f"""
        alias add team@acme.test {AMY} --type group
        shared-mailbox create desk@acme.test team@acme.test
        shared-mailbox create old@acme.test {AL}
        user remove {AMY} --yes
        user leave old@acme.test
        second-factor oidc {AL}
    """)
    result = site.server.cli("dump", "--with-passwords")
    assert b"desk@acme.test has no members" in result.stderr
    copy = domain_reuse.make_site(site.stack)
    apply(copy.server, result.stdout.decode())
    assert copy.json("user", "show", "old@acme.test")["closed"]
    assert "second_factor: oidc" in dump(copy.server, "--with-passwords")


@pytest.mark.parametrize("change", ["domain remove shop.test --with-users --yes", "domain set shop.test --customer bank --force"])
def test_a_domain_does_not_return_to_its_former_customer(site, change):
    run_all(site, f"alias add info@shop.test {AL}\nalias add sales@acme.test {SAM}")
    text = dump(site.server, "--with-passwords")
    run_all(site, change)
    result = apply(site.server, text)
    assert result["changes"] == [] and "shop.test is skipped" in json.dumps(result["warnings"])


def test_a_dump_has_a_customer_that_is_named_after_a_former_domain(site):
    run_all(site, "domain set bank.test --customer none\ndomain rename bank.test a.test\ndomain set a.test --customer none --force")
    copy = domain_reuse.make_site(site.stack)
    apply(copy.server, dump(site.server))
    assert copy.json("dump")["domains"] == site.json("dump")["domains"]


def test_the_only_domain_of_a_customer_does_not_return_to_it(site):
    text = dump(site.server)
    site.run("domain", "set", "bank.test", "--customer", "none")
    assert "bank.test is skipped, because it has left the customer bank" in warnings(site, text)


def test_the_aliases_of_an_earlier_tenure_do_not_return(site):
    run_all(site, f"domain add lone.test\nalias add info@lone.test {OUTSIDE}")
    text = dump(site.server)
    run_all(site, "domain remove lone.test --yes\ndomain add lone.test")
    assert "because it was removed" in warnings(site, text) and site.receive("info@lone.test") == 550


REVOCATIONS = [
    (f"deputy add {AL} {AMY}", f"deputy remove {AL} {AMY}", "deputy add"),
    (f"deputy add {AMY} {AL}", f"deputy add {AMY} {AL} --read-only", "deputy add"),
    (f"send-as grant {AL} {AMY}", f"send-as revoke {AL} {AMY}", "send-as grant"),
    (f"alias add {AL} {OUTSIDE} --type forward", f"alias remove {AL} {OUTSIDE} --type forward", "alias add --type forward"),
    (f"alias add team@acme.test {AL} --type group", f"alias remove team@acme.test {AL} --type group", "alias add --type group"),
    ("alias add info@acme.test al+x@acme.test", "alias remove info@acme.test al+x@acme.test", "alias add"),
    (f"alias add @acme.test {AL}", f"alias remove @acme.test {AL}", "alias add"),
    (f"shared-mailbox create desk@acme.test {AL}", f"mailbox revoke desk@acme.test INBOX {AL}", "shared-mailbox create"),
    (f"policy set {AL} outside-forwarding allow", f"policy set {AL} outside-forwarding deny", "policy set"),
    (f"policy set acme.test journal {AL}", "policy set acme.test journal none", "policy set"),
    ("retention set acme.test 1 --yes", "retention remove acme.test --yes", "retention set"),
    (f"retention set {AL} 1 --mailbox Lists --yes", f"retention set {AL} never --mailbox Lists --yes", "retention set"),
    (f"sender allow spam.example --user {AL}", f"sender remove spam.example --user {AL}", "sender allow"),
    ("forwarding allow example.net --domain acme.test", "forwarding remove example.net --domain acme.test", "forwarding allow"),
    ("route add old@acme.test smtp:old.example.net:25", "route remove old@acme.test", "route add"),
    ("relay-recipient add pat@example.net", "relay-recipient remove pat@example.net", "relay-recipient add"),
    ("destination pause example.net", "destination resume example.net", "destination pause"),
    (f"user set {AL} --oidc-subject al-1", f"user set {AL} --oidc-subject al-2", "user set --oidc-subject"),
]


@pytest.mark.parametrize("rename, old, new", [("user list", "", ""), (f"user rename {AL} alan@acme.test --no-alias", "al", "alan"),
                                              ("domain rename acme.test next.test", r"acme\.test", "next.test")],
                         ids=["no rename", "user", "domain"])
def test_no_revocation_is_undone_under_any_name(site, rename, old, new):
    run_all(site, "\n".join(grant for grant, _, _ in REVOCATIONS))
    text = dump(site.server, "--json")
    assert warnings(site, text) == ""
    run_all(site, "\n".join(revocation for _, revocation, _ in REVOCATIONS) + f"\n{rename}")
    result = apply(site.server, re.sub(rf"\b{old}(?=[@+\"])", new, text), "--yes")
    assert result["changes"] == []
    assert sorted(one["message"].split("`")[1] for one in result["warnings"]) == sorted(f"posthouse {one}" for _, _, one in REVOCATIONS)


def test_plain_values_are_the_files_word(site):
    run_all(site, f"policy set {AL} limit-per-day 100\nquota set {AL} --bytes 1M\nuser set {AL} --protocols imap,pop3")
    text = dump(site.server)
    run_all(site, f"policy set {AL} limit-per-day 5\nquota set {AL} --bytes 2M\nuser set {AL} --protocols imap")
    assert f"protocols of {AL} was imap" in warnings(site, text) and dump(site.server) == text


def test_an_old_dump_gives_a_deputy_and_a_thief_nothing(site):
    run_all(site, f"deputy add {AMY} {SAM}\nalias add {AL} {OUTSIDE} --type forward\nalias add {AL} {AL} --type forward")
    text = dump(site.server, "--with-passwords")
    run_all(site, f"deputy remove {AMY} {SAM}\nuser lockdown {AL}")
    site.server.end_lockdown(AL, "a new password")
    assert commands(site.server, text) == [] and sign_in_status(site.server, AL) == 403
    assert len(commands(site.server, f"forwards: {{{AL}: [{AL}, {AMY}]}}")) == 2


def test_the_next_holder_gets_new_items_but_no_forward_from_before_a_lockdown(site):
    bob = "bob@acme.test"
    run_all(site, f"user rename {AL} {bob} --no-alias\nalias add {bob} {OUTSIDE} --type forward")
    text = dump(site.server)
    run_all(site, f"user rename {bob} robert@acme.test --no-alias\nuser lockdown robert@acme.test")
    site.add(bob)
    assert commands(site.server, text) == []
    assert len(commands(site.server, f"forwards: {{{bob}: {AMY}}}\naliases: {{info@acme.test: {bob}}}")) == 2
    site.run("alias", "remove", "info@acme.test", bob)
    assert len(commands(site.server, "aliases: {info@acme.test: robert@acme.test}")) == 1


def test_a_user_stays_removed_after_an_alias_and_a_rename_of_the_domain(site):
    run_all(site, f"user remove {AL} --yes\nalias add {AL} {AMY}\nalias remove {AL} {AMY}\ndomain rename acme.test next.test")
    site.add("new@next.test")
    assert warnings(site, f"users: [{AL}, al@next.test]").count("because it was removed") == 2
    for old in (AMY, "new@acme.test"):
        assert "was renamed" in apply(site.server, f"users: [{old}]", code=65)["errors"][0]["message"]
    assert site.run("user", "list", "--domain", "acme.test") == ""


def test_a_note_tells_what_ended_only_with_its_owner(site):
    def is_objected(kind, subject, key="", **more):
        with Admin(site.server.data_dir / "admin.sock") as admin:
            return "reason" in json.dumps(admin.ask("removals check", {"kind": kind, "subject": subject, "key": key, **more}))

    run_all(site, f"""
        alias add info@acme.test {AL}
        alias add sales@acme.test {AL}
        alias add info@acme.test {AMY}
        mailbox grant {AMY} INBOX {AL} lr
        mailbox revoke {AMY} INBOX {AL}
        mailbox grant {AMY} INBOX {AL} l
        alias remove sales@acme.test {AL}
        user remove {AL} --yes
        domain remove acme.test --with-users --yes --force
    """)
    items = [("user", AL), ("aliases", "info@acme.test", AL), ("user", AMY), ("aliases", "info@acme.test", AMY), ("domains", "acme.test"),
             ("aliases", "sales@acme.test", AL), ("shares", AMY, AL)]
    assert all(is_objected(*one) for one in items) and not any(is_objected(*one, as_of=1 << 52) for one in items)
    assert [one for one in items if not is_objected(*one, returning=AL, as_of=1)] == items[:2]
    assert [one for one in items if not is_objected(*one, returning="acme.test", as_of=1)] == items[2:5]


def test_pruning_keeps_the_target_of_an_alias_whose_replacement_is_skipped(site):
    text = "domains: [acme.test]\naliases: {info@acme.test: WHO}"
    for who in (AL, AMY):
        apply(site.server, text.replace("WHO", who), "--prune")
    assert f"{AMY} still gets the mail" in warnings(site, text.replace("WHO", AL), "--prune")
    assert [one["target"] for one in site.json("alias", "list", "info@acme.test")] == [AMY]


def test_a_group_whose_poster_is_skipped_stays_closed(site):
    text = f"groups: {{board@acme.test: WHO}}\nrules: {{poster: [{{group: board@acme.test, who: {SAM}}}]}}"
    apply(site.server, text.replace("WHO", AL))
    site.run("alias", "remove", "board@acme.test", AL, "--type", "group")
    assert commands(site.server, text.replace("WHO", AL)) == []
    apply(site.server, text.replace("WHO", AMY))
    assert site.receive("board@acme.test") == 550 and [one["state"] for one in site.json("poster", "list")] == ["removed"]


def test_only_an_option_lets_a_file_resume(site):
    text = f"domains: {{bank.test: {{suspended: false}}}}\nusers: {{{AL}: {{suspended: false}}}}"
    run_all(site, f"user suspend {AL}\ndomain suspend bank.test")
    assert warnings(site, text).count("stays suspended") == 2 and sign_in_status(site.server, AL) == 403
    assert commands(site.server, text, "--update") == ["domain resume bank.test", f"user resume {AL}"]


def test_the_forward_of_a_leaver_stays(site):
    text = f"domains: [acme.test]\nforwards: {{{AL}: {OUTSIDE}}}"
    apply(site.server, text)
    site.run("user", "leave", AL, "--forward", AMY)
    result = apply(site.server, text, "--prune", "--yes")
    assert result["changes"] == [] and "has left" in result["warnings"][0]["message"]
    assert site.json("user", "show", AL)["forwards"] == [AMY]


def test_a_replaced_grantee_or_target_is_named_or_ended(site):
    users = f"{{{AL}: {{}}, {AMY}: {{}}, desk@acme.test: {{shared_with: WHO}}}}"
    text = f"domains: [acme.test]\nusers: {users}\naliases: {{info@acme.test: WHO}}"
    apply(site.server, text.replace("WHO", AL))
    found = warnings(site, text.replace("WHO", AMY))
    assert f"{AL} still has access to desk@acme.test" in found and f"{AL} still gets the mail for info@acme.test" in found
    assert "still has access" not in warnings(site, text.replace("WHO", AMY), "--prune", "--yes")
    assert {who for _, who in access(site, "desk@acme.test")} == {AMY}


def test_a_right_that_was_removed_by_imap_and_a_cleared_subject_do_not_return(site):
    text = f"users: {{{AL}: {{oidc_subject: al-1}}, {AMY}: {{}}, desk@acme.test: {{shared_with: [{AL}, {AMY}]}}}}"
    apply(site.server, text)
    site.run("mailbox", "grant", "desk@acme.test", "INBOX", AL, "a")
    with Plain(site.server.address("imap", "none"), AL, PASSWORD) as imap:
        imap.command(f'DELETEACL "Other Users.desk@acme_test.INBOX" {AMY}'.encode())
    site.run("user", "set", AL, "--oidc-subject", "")
    found = warnings(site, text)
    assert f"the share of desk@acme.test with {AMY} is skipped" in found and f"the OIDC subject of {AL} is skipped" in found
    assert commands(site.server, text) == []


def test_passwords_are_read_as_by_user_import(site):
    locked = "!$6$saltsalt$" + "a" * 86
    users = {"a@acme.test": {"password": "!"}, "c@acme.test": {"password": locked},
             "b@acme.test": {"password": "*", "display_name": "B \N{HOT BEVERAGE}\N{TEACUP WITHOUT HANDLE}"}}
    apply(site.server, json.dumps({"users": users}, indent="\t"))
    assert [sign_in_status(site.server, user, one["password"]) for user, one in users.items()] == [403] * 3
    assert site.json("user", "show", "b@acme.test")["display_name"] == users["b@acme.test"]["display_name"]
    assert site.json("user", "show", "c@acme.test")["suspended"]
    assert [one["operation"] for one in site.json("audit", "--user", "a@acme.test")] == ["user add"]
    result = apply(site.server, f"users: {{d@acme.test: {{password: {'5f4dcc3b' * 4}}}}}", code=65)
    assert "looks like a hash" in result["errors"][0]["message"]


def test_a_restored_forward_is_still_the_users_own(site):
    Page(site.server).sign_in(AL).call("PUT", "forwarding", {"targets": [AMY], "keep_copy": False})
    run_all(site, f"backup {site.backups}/all\ndomain remove acme.test --with-users --yes")
    site.run("restore", site.backups / "all", "--domain", "acme.test")
    assert site.json("user", "show", AL)["forwards"] == [AMY] and site.json("dump")["forwards"] == {}


@pytest.mark.parametrize("words", [[], ["bank.test"]], ids=["site", "domain"])
def test_an_old_file_gives_no_alias_to_the_group_of_a_later_customer(site, words):
    run_all(site, f"alias add team@acme.test {AL} --type group\nalias add info@bank.test team@acme.test")
    text = dump(site.server, *words)
    run_all(site, f"""
        domain remove acme.test --with-users --yes --force
        domain add acme.test
        domain set acme.test --customer next
        alias add team@acme.test {OUTSIDE} --type group
    """)
    assert "the alias info@bank.test to team@acme.test is skipped" in warnings(site, text)
    assert site.json("alias", "list", "info@bank.test") == []


def test_an_old_file_gives_the_next_holder_no_route_or_alias_for_a_subaddress(site):
    routed, mapped = (AMY.replace("@", f"+{tag}@") for tag in ("routed", "mapped"))
    run_all(site, f"route add {routed} smtp:old.example.net:25\nalias add {mapped} {AL}")
    text = dump(site.server)
    site.run("user", "remove", AMY, "--yes")
    assert warnings(site, text).count(f"is skipped, because {AMY} is skipped") == 2
    assert site.json("route", "list") == site.json("alias", "list", mapped) == []


def test_no_file_turns_on_what_a_change_of_customer_has_turned_off(site):
    run_all(site, f"""
        alias add {BEA} {OUTSIDE} --type forward
        alias add {BEA} {BEA} --type forward
        alias add info@bank.test {OUTSIDE}
        alias add team@bank.test {BEA} --type group
        shared-mailbox create desk@bank.test team@bank.test
    """)
    run_all(site, "domain add next.test\ndomain set next.test --customer next")
    text = dump(site.server, "bank.test").replace("customer: bank", "customer: next")
    assert [one["command"] for one in apply(site.server, text)["changes"]] == ["domain set bank.test --customer next"]
    assert apply(site.server, text)["changes"] == []
    site.run("alias", "import", "-", stdin=f"{BEA} {OUTSIDE}\ninfo@bank.test {OUTSIDE}\n".encode())
    assert OUTSIDE not in site.run("alias", "list")
    site.run("user", "review", BEA, "--keep", "all")
    assert OUTSIDE in site.json("user", "show", BEA)["forwards"]


def test_an_old_file_gives_the_next_holder_nothing_of_a_renamed_user(site):
    run_all(site, f"""
        deputy add {AL} {AMY} --send-as
        send-as grant {AMY} {AL}
        alias add info@acme.test {AL}
        alias add hr@acme.test {AL} --type group
        alias add {AL} {OUTSIDE} --type forward
        shared-mailbox create desk@acme.test {AL}
    """)
    text = dump(site.server)
    site.run("user", "rename", AL, "alan@acme.test", "--no-alias")
    site.add(AL)
    assert commands(site.server, text) == []
    assert "it belongs to a renamed user" in warnings(site, text)
    both = f"users: {{{AL}: {{}}, alan@acme.test: {{}}}}\ngroups: {{hr@acme.test: [{AL}, alan@acme.test]}}"
    assert len(commands(site.server, both)) == 1


def test_a_shared_mailbox_stays_one_after_a_change_of_customer(site):
    run_all(site, f"shared-mailbox create desk@bank.test {BEA}\nalias add info@bank.test desk@bank.test")
    site.run("domain", "set", "bank.test", "--customer", "next", "--force")
    text = dump(site.server, "--with-passwords")
    assert commands(site.server, text) == []
    copy = domain_reuse.make_site(site.stack)
    apply(copy.server, text)
    assert copy.json("dump")["users"]["desk@bank.test"]["shared_with"] == [] and copy.receive("info@bank.test") == 250
    assert commands(copy.server, text) == []


def test_a_rename_is_not_taken_for_another_holder(site):
    text = f"users: [{AL}]\naliases: {{info@acme.test: {AL}}}"
    site.run("user", "rename", AL, "alan@acme.test")
    result = apply(site.server, text, code=65)
    assert "the user was renamed" in result["errors"][0]["message"] and result["warnings"] == []
    site.run("user", "rename", "alan@acme.test", AL)
    assert warnings(site, text) == ""


def test_a_users_forward_to_a_subaddress_stays_their_own_after_a_rename(site):
    Page(site.server).sign_in(AL).call("PUT", "forwarding", {"targets": ["amy+x@acme.test"], "keep_copy": False})
    site.run("user", "rename", AMY, "amelia@acme.test", "--no-alias")
    assert site.json("dump")["forwards"] == {} and commands(site.server, dump(site.server), "--prune", "--yes") == []
    assert site.json("user", "show", AL)["forwards"] == ["amelia+x@acme.test"]
