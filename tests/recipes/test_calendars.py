# SPDX-License-Identifier: Apache-2.0
"""The recipe for Radicale in docs/tasks/webmail.md."""

import re

import pytest
from drill import eventually
from machines import ROUTER
from manual import Procedure, commands
from recipe_site import FAILURES, OTHER_CLIENT, PASSWORD

PAGE = "tasks/webmail.md"
URL = "https://dav.example.org"
EVENT = ("BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:test\r\nBEGIN:VEVENT\r\nUID:tea\r\nDTSTAMP:20260105T100000Z\r\n"
         "DTSTART:20260105T170000Z\r\nSUMMARY:Tea at five\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n")  # fmt: skip
CARD = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:pat\r\nFN:Pat Müller\r\nN:Müller;Pat;;;\r\nEND:VCARD\r\n"
ADDRESS_BOOK = ('<mkcol xmlns="DAV:"><set><prop><resourcetype><collection/><addressbook xmlns="urn:ietf:params:xml:ns:carddav"/>'
                "</resourcetype></prop></set></mkcol>")  # fmt: skip
PRINCIPAL = '<propfind xmlns="DAV:"><prop><current-user-principal/></prop></propfind>'


@pytest.fixture(scope="module")
def site(new_site):
    new_site.set_up_web_server()
    with Procedure(PAGE, "Setting up Radicale") as steps:
        new_site.follow(steps)
    eventually(lambda: "Radicale" in new_site.http(f"{URL}/.web/").text)
    return new_site


@pytest.fixture(autouse=True)
def _no_lockouts(site):
    site.shell("posthouse lockout clear --all")


class Client:
    def __init__(self, site, user, password=PASSWORD, source=ROUTER):
        self.site, self.login, self.source = site, f"{user}:{password}", source

    def request(self, method, path, body="", *options):
        return self.site.http(URL + path, "-u", self.login, "-X", method, "--data-binary", body, *options, source=self.source)

    def status(self):
        return self.request("PROPFIND", "/", PRINCIPAL).status

    def home(self):
        """Discovers the user's collection, as a calendar program does."""
        response = self.request("PROPFIND", "/.well-known/caldav", PRINCIPAL, "-L", "--post301")
        assert response.status == 207, response
        return re.search("<current-user-principal><href>(.*?)<", response.text)[1]

    def add_event(self):
        """Returns the event's path."""
        calendar = self.home() + "work/"
        assert self.request("MKCALENDAR", calendar).status == 201
        assert self.request("PUT", calendar + "tea.ics", EVENT).status == 201
        return calendar + "tea.ics"

    def reads(self, path):
        return "Tea at five" in self.request("GET", path).text


def test_a_password_and_an_app_password_open_the_same_data(site):
    user = site.user("owner")
    event = Client(site, user).add_event()
    phone = Client(site, user, site.shell(f"posthouse app-password create {user} phone --protocols jmap").strip())
    assert phone.reads(event)
    book = phone.home() + "friends/"
    assert phone.request("MKCOL", book, ADDRESS_BOOK).status == 201
    assert phone.request("PUT", book + "pat.vcf", CARD).status == 201
    assert "Pat Müller" in Client(site, user).request("GET", book + "pat.vcf").text
    site.shell(f"posthouse app-password revoke {user} phone")
    assert phone.status() == 401
    assert Client(site, user, site.shell(f"posthouse app-password create {user} mail --protocols imap").strip()).status() == 401


def test_spellings_of_a_login(site):
    user = site.user("müller")
    site.shell(f"posthouse alias add sales@example.org {user}; echo 'Grüße: 1 2 3' | posthouse user passwd {user} --password-stdin")
    event = Client(site, user, "Grüße: 1 2 3").add_event()
    assert Client(site, "Müller@Example.ORG", "Grüße: 1 2 3").reads(event)
    assert Client(site, "sales@example.org", "Grüße: 1 2 3").status() == 401


def test_others_cannot_read_or_write_a_calendar(site):
    owner, other = Client(site, site.user("private")), Client(site, site.user("curious"))
    event, home = owner.add_event(), owner.home()
    for method, path, body in (("GET", event, ""), ("PUT", event, EVENT), ("DELETE", event, ""), ("PROPFIND", home, "")):
        assert other.request(method, path, body).status == 403, method
    assert home not in other.request("PROPFIND", "/", "", "-H", "Depth: 1").text
    assert site.http(URL + event).status == 401
    for password in ("", PASSWORD):
        assert Client(site, home.strip("/"), password).request("GET", event).status == 401


def test_wrong_passwords_lock_out_only_their_client(site):
    for number in range(FAILURES):
        assert Client(site, f"nobody{number}@example.org", source=OTHER_CLIENT).status() == 401
    user = site.user("bystander")
    assert Client(site, user, source=OTHER_CLIENT).status() == 500
    assert Client(site, user, "wrong").status() == 401
    assert Client(site, user).status() == 207


def test_a_suspended_or_removed_user_is_refused_and_the_next_holder_gets_nothing(site):
    user = site.user("leaver")
    client = Client(site, user)
    event = client.add_event()
    site.shell(f"posthouse user suspend {user}")
    assert client.status() == 401
    site.shell(f"posthouse user resume {user}")
    assert client.reads(event)
    site.shell(f"posthouse user remove {user} --yes")
    assert client.status() == 401
    site.user("leaver")
    assert client.request("GET", event).status == 403
    assert client.request("GET", client.home() + "work/tea.ics").status == 404


def test_calendars_follow_a_rename(site):
    event = Client(site, site.user("bob")).add_event()
    site.shell("posthouse user rename bob@example.org bob.smith@example.org --no-alias")
    assert Client(site, "bob.smith@example.org").reads(event)
    assert Client(site, site.user("bob")).request("GET", event).status == 403


def test_removing_the_data_of_one_user(site):
    alice, other = Client(site, site.user("alice")), Client(site, site.user("stays"))
    removed, kept = alice.add_event(), other.add_event()
    site.shell("\n".join(commands(PAGE, "Removing a user's calendars")))
    assert alice.request("GET", removed).status == 404
    assert other.reads(kept)


def test_an_outage_does_not_look_like_a_wrong_password(site):
    client = Client(site, site.user("patient"))
    site.shell("systemctl stop posthouse")
    assert client.status() == 500
    site.shell("systemctl start posthouse")
    assert client.status() == 207
