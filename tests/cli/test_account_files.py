# SPDX-License-Identifier: Apache-2.0
"""The exports of other products, as `user import`, `alias import` and `import` get them."""

import contextlib
import hashlib

import pytest

from support.logins import DENIED, OK
from support.posthouse import HOSTNAME
from support.site import Site
from support.staff import ANN, BOB

SECRET = "Tulip-4711"
CRYPT = "$6$saltsalt$Oc1flGkxggPjtmjcyRzPtFQP/WicmZ0UXpiuS8gDSFTTEG9Tq2AsXNQbe5XSBK09iwS5nC30wsgcnLEpRBEC//"
MD5 = hashlib.md5(SECRET.encode()).hexdigest()
EXPORTS = {  # Ann Miller is active, and Bob is blocked
    "google": "First Name [Required],Last Name [Required],Email Address [Required],Password [Required],"
              f"Password Hash Function [UPLOAD ONLY],Status [READ ONLY]\nAnn,Miller,{ANN},{MD5},MD5,Active\nB,S,{BOB},{SECRET},,Suspended",
    "microsoft": f"\ufeffBlock credential,Display name,User principal name,Password\nFalse,Ann Miller,{ANN},{SECRET}\n"
                 f"True,B,{BOB},{SECRET}",
    "entra": "version:v1.0\nName [displayName] Required,User name [userPrincipalName] Required,Initial password [passwordProfile] Required,"
             f"Block sign in (Yes/No) [accountEnabled] Required\nAnn Miller,{ANN},{SECRET},No\nB,{BOB},{SECRET},Yes",
    "csvde": "DN,sn,givenName,name,userAccountControl,sAMAccountName,mail,password\n"
             f'"CN=A,DC=corp",Miller,Ann,Ann Miller,512,amiller,{ANN},{SECRET}\n"CN=B,DC=corp",S,B,B S,66050,bs,{BOB},{SECRET}',
    "powershell": '#TYPE Selected.Microsoft.ActiveDirectory.Management.ADUser\n"Enabled","mail","Name","UserPrincipalName","Password"\n'
                  f'"True","{ANN}","Ann Miller","a@corp.local","{SECRET}"\n"False","{BOB}","B","b@corp.local","{SECRET}"',
    "postfixadmin": f"username,password,name,local_part,domain,active\n{ANN},{CRYPT},Ann Miller,ann,example.org,1\n"
                    f"{BOB},{CRYPT},B,bob,example.org,0",
}


@pytest.fixture
def site():
    with contextlib.ExitStack() as stack:
        yield Site(stack)


def run_import(site, kind, text, *options):
    return site.server.cli(kind, "import", "-", "--domain", "example.org", *options, stdin=text.encode(), check=False)


@pytest.mark.parametrize("product", EXPORTS)
def test_blocked_staff_are_suspended(site, product):
    result = run_import(site, "user", EXPORTS[product])
    assert result.returncode == 0, result.stderr
    assert site.login(ANN, SECRET) == OK and site.json("user", "show", ANN)["display_name"] == "Ann Miller"
    assert site.login(BOB, SECRET) == DENIED and site.json("user", "show", BOB)["suspended"]


def test_no_hash_or_marker_becomes_a_password(site):
    values = ["pbkdf2_sha256$260000$salt$wT2//1+axifT8CtrMQokoJoz8PehQeaosg0FEC3VjRs=", f"bcrypt:{CRYPT}", f"[MD5]{MD5}", f"{MD5}:salt",
              f"md5({MD5})", "wT2//1+axifT8CtrMQokoJoz8PehQeaosg0FEC3VjRs=", "NULL", '"NULL"', "\\N", "****"]
    rows = "".join(f"user{number}@example.org,{value},NULL\n" for number, value in enumerate(values))
    result = run_import(site, "user", f"email,password,name\n{rows}{ANN},correct-horse: battery staple of $5,NULL")
    assert result.returncode == 65 and site.run("user", "list").split() == [ANN] and site.json("user", "show", ANN)["display_name"] == ""


def test_proxy_addresses_become_aliases_of_users_without_passwords(site):
    text = f"User principal name,Proxy addresses\n{ANN},SMTP:a+b@example.org+smtp:sales@example.org+SIP:x@example.org+smtp:a@corp.local\n"
    assert b"--no-passwords" in run_import(site, "user", text).stderr
    for outcome in (b"1 added", b"1 unchanged"):
        result = run_import(site, "user", text, "--no-passwords")
        assert result.returncode == 0 and outcome in result.stdout and b"no alias a@corp.local" in result.stderr
    assert site.json("user", "show", ANN)["aliases"] == ["a+b@example.org", "sales@example.org"] and site.login(ANN, "") != OK


def test_docker_mailserver(site):
    text = f"{BOB}|{{SHA512-CRYPT}}{CRYPT}|userdb_mail=maildir:~/mail\n{ANN}|{{SHA512-CRYPT}}{CRYPT}\n"
    assert run_import(site, "user", text).returncode == 0 and site.login(ANN, SECRET) == site.login(BOB, SECRET) == OK


def test_special_targets_of_aliases(site):
    site.add(ANN)
    result = run_import(site, "alias", "info: ann@localhost\nnoreply: /dev/null\nold@example.org error:nouser No such user\n")
    assert result.returncode == 65
    assert {item["address"]: item["target"] for item in site.json("alias", "list")} == {
        "info@example.org": ANN, "noreply@example.org": "/dev/null"}


@pytest.mark.parametrize("is_domain", [False, True])
def test_alias_targets_on_this_host(site, is_domain):
    site.add(ANN)
    hosts = ["LocalHost.", "localhost.localdomain", "localhost.example.org", "[127.0.0.1]", HOSTNAME]
    if is_domain:
        site.server.domain_add(HOSTNAME)
        site.add(f"ann@{HOSTNAME}")
    assert run_import(site, "alias", "".join(f"a{number}: ann@{host}\n" for number, host in enumerate(hosts))).returncode == 0
    assert [item["target"] for item in site.json("alias", "list")] == [ANN] * 4 + [f"ann@{HOSTNAME}" if is_domain else ANN]


def test_reply_texts_become_no_alias_targets(site):
    site.add(ANN)
    lines = ["a: ann, error:550 No such user, sorry", "b :fail: Gone, ann", "c: :defer: Try later", 'd: "error:550 No such user"',
             "e@example.org ERROR:5.7.0:550 Invalid", "f: :unknown:", "g@example.org procmail:local rules"]
    result = run_import(site, "alias", "\n".join([*lines, "h :blackhole:", "i:ann"]))
    assert result.returncode == 65 and result.stderr.count(b"not supported") == len(lines)
    assert [item["address"] for item in site.json("alias", "list")] == ["h@example.org", "i@example.org"]


def test_mbox_files(site, tmp_path):
    site.add(ANN)
    takeout = "From 1@xxx Mon Mar 02 10:00:00 +0000 2020\nX-Gmail-Labels: {}\nSubject: labeled\n\nText\n\n"
    files = {"dashes": "".join(f"From - \nFrom: zed@example.net\nSubject: {number}\n\nText\n" for number in range(3)),
             "norwegian": takeout.format("=?UTF-8?Q?Innboks,=C3=85pnet,Kategori:_Reklame?="), "unknown": takeout.format("Saapuneet"),
             "swedish": takeout.format("Inkorgen,Kategori: Kampanjer") + takeout.format("Utkast") + takeout.format("Spam"),
             "sent": takeout.format("Sent")}
    results = {}
    for name, text in files.items():
        (tmp_path / name).write_text(text)
        results[name] = site.server.cli("import", ANN, tmp_path / name, *(["--mailbox", "INBOX"] * (name == "dashes")), check=False)
    assert site.inbox(ANN) == ["0", "1", "2", "labeled"]
    assert [name for name, result in results.items() if b"known language" in result.stderr] == ["unknown", "swedish"]
