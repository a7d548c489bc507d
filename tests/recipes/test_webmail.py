# SPDX-License-Identifier: Apache-2.0
"""The recipes for nginx and Roundcube in docs/tasks/webmail.md. tests/clients uses the same Roundcube settings in a browser."""

import json
import re
import tempfile

import pytest
from drill import eventually
from manual import Procedure, commands
from recipe_site import FAILURES, HOSTNAME, OTHER_CLIENT, PASSWORD

from support.documents import fenced_blocks, section
from support.posthouse import ROOT
from support.roundcube import create_database
from support.sign_in import totp

PAGE = "tasks/webmail.md"
URL = "https://webmail.example.org/"
DATABASE = "/var/lib/dbconfig-common/sqlite3/roundcube"
CONFIG = "/etc/roundcube/config.inc.php"


@pytest.fixture(scope="module")
def site(new_site):
    new_site.set_up_web_server()
    # What dbconfig-common does.
    new_site.shell(f"mkdir -p {DATABASE}")
    create_database(new_site.host.path(f"{DATABASE}/roundcube"))
    new_site.shell(f"chown -R www-data: {DATABASE}")
    new_site.write("/etc/roundcube/debian-db.php", f"<?php\n$dbtype='sqlite3'; $basepath='{DATABASE}'; $dbname='roundcube';\n")
    with Procedure(PAGE, "Setting up Roundcube") as steps:
        new_site.follow(steps)
    eventually(lambda: "rcmloginuser" in new_site.http(URL).text)
    return new_site


class Browser:
    """Submits Roundcube's forms. `page` is the last page."""

    def __init__(self, site, user, password=PASSWORD):
        self.site = site
        self.cookies = tempfile.mkstemp(dir=site.directory)[1]
        self.open("")
        self.open("_task=login", _action="login", _user=user, _pass=password)
        self.is_logged_in = self.env("task") == "mail"

    def open(self, query, *options, **fields):
        fields |= {"_token": self.token} if fields else {}
        form = [word for name, value in fields.items() for word in ("--form-string", f"{name}={value}")]
        self.page = self.site.http(f"{URL}?{query}", "-L", "-b", self.cookies, "-c", self.cookies, *form, *options).text
        self.token = self.env("request_token") or self.token
        return self.page

    def env(self, name):
        found = re.search(rf'"{name}":"(\w+)"', self.page)
        return found and found[1]

    def has_contact(self):
        return "friend@example.net" in self.open("_task=addressbook&_action=export&_source=0&_token=" + self.token)

    def add_contact(self):
        self.open("_task=mail&_action=addcontact&_remote=1", "-H", f"X-Roundcube-Request: {self.token}", _address="friend@example.net")
        assert self.has_contact()


def account_api(site, path, token="", body=None):
    data = ["--json", json.dumps(body)] if body else []
    response = site.http(f"https://{HOSTNAME}/account/api/{path}", "-H", f"Authorization: Bearer {token}", *data)
    assert response.status == 200, response
    return json.loads(response.text)


def test_nginx_passes_on_jmap_and_client_set_up(site):
    user = site.user("jmap")
    login = ["-u", f"{user}:{PASSWORD}"]
    session = site.http(f"https://{HOSTNAME}/.well-known/jmap", *login, "-H", "X-Forwarded-For: 198.51.100.1", source=OTHER_CLIENT)
    assert json.loads(session.text)["apiUrl"] == f"https://{HOSTNAME}/jmap/api"
    assert [one["address"] for one in site.host.json(f"user logins {user}")] == [OTHER_CLIENT]
    fields = ["Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13", "Sec-WebSocket-Protocol: jmap",
              f"Sec-WebSocket-Key: {'A' * 22}=="]  # fmt: skip
    upgrade = [word for field in fields for word in ("-H", field)]
    assert site.http(f"https://{HOSTNAME}/jmap/ws", *login, *upgrade, "--max-time", "3").status == 101
    assert f"<hostname>{HOSTNAME}<" in site.http("http://autoconfig.example.org/mail/config-v1.1.xml", "-L").text
    assert f"mx: {HOSTNAME}" in site.http("https://mta-sts.example.org/.well-known/mta-sts.txt").text


def test_posthouse_renews_its_certificate_through_nginx(site):
    before = site.served_certificate()
    site.shell(f"posthouse certificate renew {HOSTNAME}")
    eventually(lambda: site.served_certificate() not in (before, None))


def test_a_user_sends_a_large_attachment_with_their_login(site, tmp_path):
    sender, recipient = site.user("sender"), site.user("recipient")
    (tmp_path / "large.bin").write_bytes(bytes(24 << 20))
    browser = Browser(site, sender)
    browser.open("_task=mail&_action=compose")
    draft = browser.env("compose_id")
    upload = f"_task=mail&_action=upload&_remote=1&_id={draft}&_uploadid=1"
    assert "add2attachment_list" in browser.open(upload, "-F", f"_attachments[]=@{tmp_path}/large.bin", _id=draft)
    send = {"_id": draft, "_to": recipient, "_subject": "Large", "_message": "Hello"}
    assert "sent_successfully" not in browser.open("_task=mail&_action=send&_framed=1", _from="admin@example.org", **send)
    assert "sent_successfully" in browser.open("_task=mail&_action=send&_framed=1", _from=sender, **send)
    assert (site.count(recipient, "INBOX"), site.count(sender, "Sent")) == (1, 1)
    with site.imap(recipient) as client:
        client.select()
        assert client.search(None, f"LARGER {32 << 20}")[1] == [b"1"]


def test_nginx_serves_no_private_file(site):
    assert site.http(f"{URL}skins/elastic/images/logo.svg").status == 200
    for path in ("config/config.inc.php", "logs/errors.log", "plugins/managesieve/config.inc.php", "plugins/managesieve/managesieve.php"):
        assert site.http(URL + path).status == 404, path


def test_roundcube_refuses_a_certificate_for_another_name(site):
    user = site.user("careful")
    site.shell(f"sed -i s/{HOSTNAME}/other.example.org/ {CONFIG}; systemctl restart php8.2-fpm")
    try:
        eventually(lambda: site.http(URL).status == 200)
        assert not Browser(site, user).is_logged_in
    finally:
        site.shell(f"sed -i s/other.example.org/{HOSTNAME}/ {CONFIG}; systemctl restart php8.2-fpm")
    eventually(lambda: site.http(URL).status == 200)
    assert Browser(site, user).is_logged_in


def test_wrong_passwords_lock_out_only_their_user(site):
    forgetful, colleague = site.user("forgetful"), site.user("colleague")
    names = [forgetful] * FAILURES + [f"nobody{number}@example.org" for number in range(FAILURES + 1)]
    for name in names:
        assert not Browser(site, name, "wrong").is_logged_in
    assert not Browser(site, forgetful).is_logged_in
    assert Browser(site, colleague).is_logged_in

    [jail] = fenced_blocks(section(ROOT / "docs" / PAGE, "Failed logins"), "ini")
    site.write("/etc/fail2ban/jail.d/roundcube.conf", jail)
    site.shell("touch /var/log/auth.log")  # for Debian's default jail
    assert "['set', 'roundcube-auth', 'addlogpath', '/var/log/roundcube/errors.log'" in site.shell("fail2ban-client -d")
    found = site.shell("fail2ban-regex -o ip /var/log/roundcube/errors.log roundcube-auth").split()
    assert len(found) >= len(names) and set(found) == {site.ca.address}


def test_a_user_with_a_second_factor_needs_an_app_password(site):
    user = site.user("guarded")
    token = account_api(site, "session", body={"user": user, "password": PASSWORD})["token"]
    secret = account_api(site, "second-factor", token)["setup"]["secret"]
    account_api(site, "second-factor", token, {"secret": secret, "code": totp(secret), "password": PASSWORD})
    assert not Browser(site, user).is_logged_in
    password = site.shell(f"posthouse app-password create {user} webmail --protocols imap,submission,managesieve").strip()
    browser = Browser(site, user, password)
    assert browser.is_logged_in
    assert "vacation_reason" in browser.open("_task=settings&_action=plugin.managesieve-vacation")
    assert "managesieve" in {one["protocol"] for one in site.host.json(f"user logins {user}")}


def test_contacts_follow_a_rename_and_do_not_reach_the_next_holder(site):
    for name in ("alice", "bob"):
        Browser(site, site.user(name)).add_contact()
    site.shell("posthouse user remove alice@example.org --yes; posthouse user rename bob@example.org bob.smith@example.org --no-alias")
    site.shell("\n".join(commands(PAGE, "Renaming and removing users")))
    assert Browser(site, "bob.smith@example.org").has_contact()
    for name in ("alice", "bob"):
        browser = Browser(site, site.user(name))
        assert browser.is_logged_in and not browser.has_contact()
