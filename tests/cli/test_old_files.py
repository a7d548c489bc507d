# SPDX-License-Identifier: Apache-2.0
"""A file that names a former address, or has a former password, sends no mail elsewhere and opens no account."""

import contextlib

import pytest

from support.domain_rename import run_all
from support.domain_reuse import make_site
from support.provisioning import apply
from support.site import PASSWORD
from support.user_lists import accepts, exported, run_import

pytestmark = pytest.mark.asan
AL, BO, CY, SALES, TEAM = (f"{name}@example.org" for name in ("al", "bo", "cy", "sales", "team"))
ALAN, HOME = "alan@example.org", "home@example.net"
RENAME, RENAME_DOMAIN, REMOVE = f"user rename {AL} {ALAN}", "domain rename example.org next.test", f"user remove {AL} --yes"
UNFORWARD = f"alias remove {AL} {HOME} --type forward"


@pytest.fixture
def site():
    with contextlib.ExitStack() as stack:
        made = make_site(stack)
        made.add(AL, BO, CY)
        yield made


@pytest.mark.parametrize("changes", [
    [RENAME], [f"{RENAME} --no-alias"], [RENAME_DOMAIN], [REMOVE], [UNFORWARD, RENAME], [UNFORWARD, RENAME_DOMAIN],
    [f"user lockdown {AL}", REMOVE], [REMOVE, f"alias add {AL} {CY}"], [RENAME, RENAME_DOMAIN],
], ids=lambda changes: ", ".join(changes))
def test_a_line_about_a_former_address_adds_nothing(site, changes):
    text = f"{AL} {HOME}\n{SALES} {AL}\n{TEAM} al+x@example.org, {BO}\n@example.org {AL}\n"
    assert run_import(site.server, "alias", text) == ({"added": 4}, {})
    run_all(site, "\n".join(changes))
    before = site.json("alias", "list")
    totals, messages = run_import(site.server, "alias", text)
    assert totals == {"skipped": 4}, messages
    text = f"forwards: {{{AL}: {HOME}}}\naliases: {{{SALES}: {AL}}}\ngroups: {{{TEAM}: [al+x@example.org, {BO}]}}"
    assert apply(site.server, text)["changes"] == [] and site.json("alias", "list") == before


def test_a_removed_users_address_gets_only_an_alias_that_is_written_as_one(site):
    run_all(site, REMOVE)
    assert f"the user {AL} was removed" in run_import(site.server, "alias", f"{AL} {BO}\n")[1][1]
    assert len(apply(site.server, f"aliases: {{{AL}: {BO}}}")["changes"]) == 1


def test_a_former_address_can_lead_to_the_new_one(site):
    run_all(site, f"{RENAME} --no-alias")
    assert run_import(site.server, "alias", f"{AL} {ALAN}\n{SALES} {ALAN}\n") == ({"added": 2}, {})


def test_a_mapping_is_the_same_item_under_each_type(site):
    run_all(site, f"alias add {SALES} {HOME}\nalias remove {SALES} {HOME}\nalias add {TEAM} {AL}\n{RENAME} --no-alias")
    site.add(SALES, AL)
    totals, messages = run_import(site.server, "alias", f"{SALES} {HOME}\n{TEAM} {AL}, {ALAN}\n")
    assert totals == {"skipped": 2} and "it was removed" in messages[1]
    assert "it belongs to a renamed user" in messages[2] and "posthouse" not in messages[2]


def test_no_warning_advises_a_forward_from_before_a_lockdown(site):
    run_all(site, f"alias add {AL} {HOME} --type forward\nuser lockdown {AL}")
    totals, messages = run_import(site.server, "alias", f"{AL} {HOME}\n")
    assert totals == {"skipped": 1} and "posthouse" not in messages[1]


@pytest.mark.parametrize("changes, address", [
    (REMOVE, AL), (f"{RENAME} --no-alias", AL), (f"{REMOVE}\n{RENAME_DOMAIN}", "al@next.test"),
], ids=["remove", "rename", "remove, rename the domain"])
def test_a_line_does_not_open_the_account_of_the_next_holder(site, changes, address):
    run_all(site, changes)
    site.server.user_add(address, "the next holder's")
    before = exported(site.server)
    for options in ([], ["--update"]):
        totals, messages = run_import(site.server, "user", f"user,password,name\n{address},{PASSWORD},Al\n", *options)
        assert totals == {"skipped": 1} and "earlier user" in messages[2] and "--update" not in messages[2]
    assert exported(site.server) == before and not accepts(site.server, address, PASSWORD)
    assert run_import(site.server, "user", f"user,password,name\n{address},the next holder's,Al\n") == ({"updated": 1}, {})


def test_a_rename_is_not_taken_for_an_earlier_holder(site):
    run_all(site, f"{RENAME}\nuser rename {BO} bob@example.org\nuser rename bob@example.org {BO}")
    text = f"user,password\n{ALAN},a new password\n{BO},a new password\n"
    assert run_import(site.server, "user", text, "--update") == ({"updated": 2}, {})
    run_all(site, RENAME_DOMAIN)
    assert run_import(site.server, "user", "user,password\ncy@next.test,a new password\n", "--update") == ({"updated": 1}, {})


def test_apply_reuses_an_address_without_the_password_of_the_file(site):
    run_all(site, f"{RENAME} --no-alias")
    result = apply(site.server, f"users: {{{AL}: {{password: {PASSWORD}}}, {ALAN}: {{}}}}")
    assert "the password is not set" in result["warnings"][0]["message"]
    assert exported(site.server)[AL]["password"] == "{NONE}"


def test_a_changed_password_does_not_return(site):
    export = site.run("user", "export")
    site.server.user_passwd(AL, "a new password")
    assert run_import(site.server, "user", f"user,password\n{BO},a new password\n", "--update") == ({"updated": 1}, {})
    before = exported(site.server)
    for options in ([], ["--update"]):
        totals, messages = run_import(site.server, "user", export, *options)
        assert totals["kept"] == 2 and "--update" not in str(messages)
    assert exported(site.server) == before
    run_all(site, RENAME)
    assert run_import(site.server, "user", f"user,password\n{ALAN},{PASSWORD}\n", "--update")[0] == {"kept": 1}
    assert accepts(site.server, ALAN, "a new password")
