# SPDX-License-Identifier: Apache-2.0
"""The admin API by HTTP: what an operator's scripts do, who may, and what is told of mistakes."""

import concurrent.futures
import http.client
import json
import poplib
import socket
import ssl
import urllib.parse

import pytest

from conftest import PASSWORD, SETTINGS, USER, Store
from support.certificates import Authority
from support.damage import change, database
from support.posthouse import HOSTNAME
from support.process import until

pytestmark = pytest.mark.asan

BOB = "bob@example.org"
MESSAGE = b"Subject: tea\r\n\r\nEarl Grey.\r\n"


class Api:
    """Requests with one token."""

    def __init__(self, store, token=None, tls=None):
        self.address = store.address("admin", "implicit" if tls else "none")
        self.token = token
        self.tls = tls

    def raw(self, method, path, body=None, headers=None):
        connection = (http.client.HTTPSConnection(*self.address, timeout=60, context=self.tls) if self.tls
                      else http.client.HTTPConnection(*self.address, timeout=60))
        headers = {**({"Authorization": f"Bearer {self.token}"} if self.token else {}), **(headers or {})}
        connection.request(method, path, body=body, headers=headers)
        response = connection.getresponse()
        content = response.read()
        connection.close()
        return response, content

    def ask(self, method, path, body=None):
        """(status, what the JSON says)"""
        response, content = self.raw(method, path, None if body is None else json.dumps(body))
        if response.status >= 400 and method != "HEAD":
            assert response.headers["Content-Type"] == "application/problem+json"
            problem = json.loads(content)
            assert problem["status"] == problem["statusCode"] == response.status
            assert problem["detail"] == problem["message"] != ""
        return response.status, json.loads(content) if content else None

    def status(self, method, path, body=None):
        return self.ask(method, path, body)[0]


@pytest.fixture
def server():
    listeners = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": "none"} for protocol in ("admin", "pop3")]
    with Store(settings=SETTINGS, listeners=listeners) as one:
        yield one


def token(store, name="test", scope="all", **options):
    words = [word for key, value in options.items() for word in (f"--{key}", value)]
    return store.json("token", "create", name, "--scope", scope, *words)["token"]


@pytest.fixture
def api(server):
    return Api(server, token(server))


def quote(text):
    return urllib.parse.quote(text, safe="")


def test_domains_and_users(server, api):
    assert api.ask("GET", "/domains") == (200, [])
    assert api.status("PUT", "/domains/example.org") == 204
    assert api.status("PUT", "/domains/example.org") == 204
    assert api.status("GET", "/domains/example.org") == 204
    assert api.status("GET", "/domains/example.net") == 404
    assert api.status("PUT", "/domains/a%40b") == 400
    assert api.status("PUT", f"/users/{USER}", {"password": PASSWORD}) == 204
    assert api.status("PUT", f"/users/{USER}", {"password": PASSWORD}) == 409
    assert api.status("PUT", f"/users/{BOB}", {"password": ""}) == 400
    assert api.status("PUT", f"/users/{BOB}", {"password": "first"}) == 204
    assert api.status("POST", f"/users/{BOB}/verify", {"password": "first"}) == 204
    assert api.status("PUT", f"/users/{BOB}?force", {"password": "second"}) == 204
    assert api.status("POST", f"/users/{BOB}/verify", {"password": "first"}) == 401
    assert api.status("POST", f"/users/{BOB}/verify", {"password": "second"}) == 204
    assert api.status("POST", "/users/nobody%40example.org/verify", {"password": "second"}) == 401
    assert api.ask("GET", "/users") == (200, [{"username": USER}, {"username": BOB}])
    assert api.ask("GET", "/users?limit=1&offset=1") == (200, [{"username": BOB}])
    assert api.ask("GET", "/users?limit=0") == (200, [])
    assert api.ask("GET", "/domains/example.org/users") == (200, [USER, BOB])
    assert api.status("HEAD", f"/users/{USER}") == 200
    assert api.status("HEAD", "/users/nobody%40example.org") == 404
    assert api.status("DELETE", "/domains/example.org") == 409
    assert api.status("DELETE", f"/users/{BOB}") == 204
    assert api.status("DELETE", f"/users/{BOB}") == 204
    assert server.json("user", "list") == [{"user": USER}]


def test_addresses(server, api):
    server.add_alice()
    server.user_add(BOB, PASSWORD)
    assert api.status("PUT", f"/address/groups/team%40example.org/{USER}") == 204
    assert api.status("PUT", f"/address/groups/team%40example.org/{BOB}") == 204
    assert api.ask("GET", "/address/groups") == (200, ["team@example.org"])
    assert sorted(api.ask("GET", "/address/groups/team%40example.org")[1]) == [USER, BOB]
    assert api.status("DELETE", f"/address/groups/team%40example.org/{BOB}") == 204
    assert api.status("DELETE", f"/address/groups/team%40example.org/{BOB}") == 204
    assert api.status("GET", "/address/groups/nobody%40example.org") == 404
    assert api.status("PUT", f"/address/forwards/{USER}/targets/{BOB}") == 204
    assert api.ask("GET", f"/address/forwards/{USER}") == (200, [{"mailAddress": BOB}])
    assert api.status("PUT", f"/address/aliases/{USER}/sources/al%40example.org") == 204
    assert api.ask("GET", "/address/aliases") == (200, [USER])
    assert api.ask("GET", f"/address/aliases/{USER}") == (200, [{"source": "al@example.org"}])
    assert {(item["address"], item["type"]) for item in server.json("alias", "list")} == {
        ("team@example.org", "group"), (USER, "forward"), ("al@example.org", "alias")}
    assert api.status("DELETE", f"/address/aliases/{USER}/sources/al%40example.org") == 204
    assert api.ask("GET", f"/address/aliases/{USER}") == (200, [])
    assert api.status("PUT", "/domains/example.com") == 204
    assert api.status("PUT", "/domains/example.org/aliases/example.com") == 204
    assert api.ask("GET", "/domains/example.org/aliases") == (200, [{"source": "example.com"}])
    assert api.ask("GET", "/address/aliases") == (200, [])
    server.deliver(MESSAGE, USER.replace("example.org", "example.com"))
    assert api.status("DELETE", "/domains/example.org/aliases/example.com") == 204
    assert api.ask("GET", "/domains/example.org/aliases") == (200, [])
    assert api.status("PUT", "/domains/example.org/aliases/example.edu") == 404


def test_mail(server, api):
    server.add_alice()
    mailboxes = f"/users/{USER}/mailboxes"
    work = f"{mailboxes}/{quote('Work/2026 é')}"
    assert api.status("PUT", work) == 204
    assert api.status("PUT", work) == 204
    assert api.status("GET", work) == 204
    assert api.status("GET", f"{mailboxes}/Play") == 404
    assert "Work/2026 é" in [item["mailboxName"] for item in api.ask("GET", mailboxes)[1]]
    server.deliver(MESSAGE, USER)
    assert api.ask("GET", f"{mailboxes}/INBOX/messageCount") == (200, 1)
    assert api.ask("GET", f"{mailboxes}/INBOX/unseenMessageCount") == (200, 1)
    [message] = api.ask("GET", f"{mailboxes}/INBOX/messages")[1]
    response, content = api.raw("GET", f"{mailboxes}/INBOX/messages/{message['messageId']}")
    assert response.status == 200 and response.headers["Content-Type"] == "message/rfc822"
    assert response.headers["Content-Disposition"].startswith("attachment")
    assert content.endswith(MESSAGE) and len(content) == message["size"]
    assert api.status("DELETE", f"{mailboxes}/INBOX/messages/{message['messageId']}") == 204
    assert api.status("DELETE", f"{mailboxes}/INBOX/messages/{message['messageId']}") == 404
    assert api.ask("GET", f"{mailboxes}/INBOX/messageCount") == (200, 0)
    assert api.status("DELETE", work) == 204
    assert api.status("DELETE", work) == 204
    assert api.status("DELETE", "/users/nobody%40example.org/mailboxes/Work") == 404


def test_quotas(server, api):
    server.add_alice()
    assert api.ask("GET", "/quota") == (200, {"count": None, "size": None})
    assert api.status("PUT", "/quota", {"count": 1000, "size": -1}) == 204
    assert api.ask("GET", "/quota") == (200, {"count": 1000, "size": -1})
    assert api.status("PUT", "/quota/domains/example.org", {"size": 2048}) == 204
    assert api.status("PUT", f"/quota/users/{USER}/count", 10) == 204
    server.deliver(MESSAGE, USER)
    status, quota = api.ask("GET", f"/quota/users/{USER}")
    assert status == 200
    assert quota["user"] == {"count": 10, "size": None} and quota["domain"] == {"count": None, "size": 2048}
    assert quota["computed"] == {"count": 10, "size": 2048}
    assert quota["occupation"]["count"] == 1 and quota["occupation"]["ratio"]["count"] == pytest.approx(0.1)
    assert api.ask("GET", f"/quota/users/{USER}/count") == (200, 10)
    assert api.status("GET", f"/quota/users/{USER}/size") == 204
    assert api.ask("GET", "/quota/domains/example.org")[1]["computed"] == {"count": 1000, "size": 2048}
    assert [item["username"] for item in api.ask("GET", "/quota/users?minOccupationRatio=0.05")[1]] == [USER]
    assert api.ask("GET", "/quota/users") == (200, [{"username": USER, "detail": quota}])
    assert api.ask("GET", "/quota/users?minOccupationRatio=0.9") == (200, [])
    assert api.status("DELETE", f"/quota/users/{USER}/count") == 204
    assert api.status("GET", f"/quota/users/{USER}/count") == 204
    for wrong in ({"count": "many"}, {"count": -2}, {"octets": 1}, {}, [], 3):
        assert api.status("PUT", "/quota", wrong) == 400, wrong
    assert api.status("GET", "/quota/users/example.org") == 404
    assert api.status("GET", "/quota/octets") == 404


def test_connections(server, api):
    server.add_alice()
    server.user_add(BOB, PASSWORD)
    sessions = {}
    for user in (USER, USER, BOB):
        session = poplib.POP3(*server.address("pop3", "none"), timeout=60)
        session.user(user)
        if user not in sessions:
            session.pass_(PASSWORD)
        sessions.setdefault(user, []).append(session)
    status, channels = api.ask("GET", "/servers/channels")
    assert status == 200 and [channel["username"] for channel in channels] == [BOB, "", USER]
    assert (channels[0]["protocol"], channels[0]["isEncrypted"]) == ("pop3", False)
    assert channels[0]["remoteAddress"] == "{}:{}".format(*sessions[BOB][0].sock.getsockname())
    assert [item["username"] for item in api.ask("GET", f"/servers/channels/{USER}")[1]] == [USER]
    assert sorted(api.ask("GET", "/servers/connectedUsers")[1]) == [USER, BOB]
    assert api.status("DELETE", f"/servers/channels/{BOB}") == 204
    assert sessions[BOB][0].file.readline().startswith(b"-ERR")
    assert sessions[USER][0].noop().startswith(b"+OK")
    assert api.status("DELETE", "/servers/channels", [USER]) == 204
    assert sessions[USER][0].file.readline().startswith(b"-ERR")


def test_nobody_without_a_token(server):
    stranger = Api(server)
    response, _ = stranger.raw("GET", "/domains")
    assert response.status == 401 and response.headers["WWW-Authenticate"] == "Bearer"
    for wrong in ("x", "posthouse_", "posthouse_" + "A" * 43):
        assert Api(server, wrong).status("GET", "/domains") == 401
    assert stranger.status("PUT", "/domains/example.org") == 401
    assert server.json("domain", "list") == []
    # The header that James's scripts send.
    given = token(server)
    assert stranger.raw("GET", "/domains", headers={"Password": given})[0].status == 200
    server.cli("token", "revoke", "test")
    assert Api(server, given).status("GET", "/domains") == 401
    assert given.encode() not in b"".join(path.read_bytes() for path in server.data_dir.glob("*.db*"))


def test_scopes(server):
    server.add_alice()
    reader = Api(server, token(server, "reader", "read"))
    accounts = Api(server, token(server, "accounts", "accounts"))
    mail = Api(server, token(server, "mail", "mail,metrics"))
    message = f"/users/{USER}/mailboxes/INBOX/messages/{'0' * 8}-0000-1000-8000-{'0' * 12}"
    assert [one.status("GET", "/users") for one in (reader, accounts, mail)] == [200, 200, 403]
    assert [one.status("PUT", "/domains/example.net") for one in (reader, accounts, mail)] == [403, 204, 403]
    assert [one.status("GET", message) for one in (reader, accounts, mail)] == [403, 403, 404]
    assert [one.status("POST", "/servers?reload-certificate") for one in (reader, accounts, mail)] == [403] * 3
    assert [item["name"] for item in server.json("token", "list")] == ["accounts", "mail", "reader"]
    assert server.error("token", "create", "reader") == (73, "conflict")
    [alone] = server.lines("token", "create", "file", "--scope", "read")
    assert Api(server, alone).status("GET", "/users") == 200
    assert server.error("token", "create", "other", "--scope", "everything") == (65, "invalid")
    assert server.error("token", "revoke", "other") == (67, "not found")


def test_mistakes_are_explained_and_do_nothing(server, api):
    server.add_alice()
    assert api.status("GET", "/nothing") == 404
    assert api.status("DELETE", "/users/") == 404
    response, _ = api.raw("POST", "/domains/example.org")
    assert response.status == 405 and response.headers["Allow"] == "GET, PUT, DELETE"
    assert api.status("DELETE", f"/users/{USER}?dryrun") == 400
    assert api.status("GET", "/users?limit=many") == 400
    assert api.raw("PUT", f"/users/{BOB}", "{")[0].status == 400
    assert api.raw("PUT", f"/users/{BOB}", '{"password": "a", "password": "b"}')[0].status == 400
    assert api.raw("PUT", f"/users/{BOB}", "x" * 100000)[0].status == 413
    assert api.status("GET", "/users/%zz") == 400
    assert server.json("user", "list") == [{"user": USER}]


def test_many_at_once(server, api):
    server.domain_add("example.org")
    names = [f"user{number}@example.org" for number in range(40)]
    with concurrent.futures.ThreadPoolExecutor(20) as pool:
        assert set(pool.map(lambda name: api.status("PUT", f"/users/{name}", {"password": PASSWORD}), names)) == {204}
    assert len(api.ask("GET", "/users")[1]) == len(names)


def test_tls_and_new_certificates(tmp_path):
    listeners = [{"protocol": "admin", "address": "127.0.0.1:0", "tls": "implicit"}]
    with Store(settings=SETTINGS, listeners=listeners) as server:
        given = token(server)

        def connect(authority):
            return Api(server, given, tls=ssl.create_default_context(cafile=str(authority.certificate)))

        assert connect(server.authority).status("GET", "/domains") == 200
        other = Authority(tmp_path / "other")
        certificate, key = other.issue(HOSTNAME)
        [files] = server.config["tls"]["certificates"]
        for new, old in ((certificate, files["certificate"]), (key, files["key"])):
            with open(old, "wb") as target:
                target.write(new.read_bytes())
        assert connect(server.authority).status("POST", "/servers?reload-certificate") == 204
        assert connect(other).status("GET", "/domains") == 200
        with pytest.raises(ssl.SSLCertVerificationError):
            connect(server.authority).status("GET", "/domains")
        server.config["limits"] = {"recipients": 200}
        server.write_config()
        assert connect(other).ask("POST", "/servers/reload") == (200, {"needsRestart": ["limits.recipients"]})
        server.config["tls"]["certificates"] = []
        server.config_path.write_text("tls: nonsense\n")
        assert connect(other).status("POST", "/servers?reload-certificate") == 400


def test_a_network_needs_tls(offline):
    offline.config["listeners"] = [{"protocol": "admin", "address": "0.0.0.0:8000", "tls": "none"}]
    offline.write_config()
    result = offline.cli("check-config", check=False)
    assert result.returncode == 78 and b"expected implicit for an HTTP listener" in result.stderr


def test_tasks(server, api):
    server.add_alice()
    server.deliver(MESSAGE, USER)

    def begin(method, path):
        response, content = api.raw(method, path)
        assert response.status == 201, content
        task = json.loads(content)["taskId"]
        assert response.headers["Location"] == f"/tasks/{task}"
        return api.ask("GET", f"/tasks/{task}/await?timeout=60s")[1]

    change(server, "DELETE FROM pop3metadata")
    looked = begin("POST", "/tasks?task=check&repair&dryRun")
    assert looked["additionalInformation"]["result"]["repaired"] == 0 and looked["additionalInformation"]["findingCount"] == 1
    begin("POST", "/tasks?task=check&repair")
    checked = begin("POST", "/tasks?task=check")
    assert checked["status"] == "completed" and checked["additionalInformation"]["result"]["messages"] == 1
    expired = begin("DELETE", f"/messages?olderThan=30d&user={quote(USER)}&dryRun")
    assert expired["additionalInformation"]["arguments"] == {"name": USER, "mailbox": "INBOX", "age": "30", "dry-run": True}
    assert expired["additionalInformation"]["result"]["messages"] == 1
    counted = begin("POST", "/quota/users?task=RecomputeCurrentQuotas&messagesPerSecond=100&quotaComponent=MAILBOX&quotaComponent=JMAP_UPLOADS")
    assert counted["additionalInformation"]["result"]["users"] == 1
    assert counted["additionalInformation"]["arguments"] == {"rate": "100"}
    assert api.status("POST", "/mailboxes?task=RecomputeCurrentQuotas") == 400
    solved = begin("POST", "/mailboxes?task=SolveInconsistencies&usersPerSecond=10")
    assert (solved["type"], solved["status"]) == ("check", "completed")
    assert solved["additionalInformation"]["arguments"] == {"repair": True, "scrub": True}
    assert api.status("POST", "/mailboxes?task=reIndex&mode=fast") == 400
    assert api.status("POST", "/quota/users?task=RecomputeCurrentQuotas&quotaComponent=SIEVE") == 400
    reindexed = begin("POST", "/mailboxes?task=reIndex&messagesPerSecond=50&mode=fixOutdated")
    assert reindexed["status"] == "completed" and reindexed["additionalInformation"]["arguments"] == {}

    everything = [reindexed, solved, counted, expired, checked]
    listed = api.ask("GET", "/tasks")
    assert (listed[0], listed[1][:5]) == (200, everything)
    assert api.ask("GET", "/tasks?status=failed") == (200, [])
    assert api.ask("GET", "/tasks?type=check")[1][:2] == [solved, checked]
    assert api.ask("GET", f"/tasks/{checked['taskId']}") == (200, checked)
    submitted = checked["submitDate"]
    assert api.ask("GET", f"/tasks?submittedAfter={submitted}")[1][:4] == everything[:4]
    assert api.ask("GET", f"/tasks?type=check&submittedAfter={submitted}&completedBefore=2000-01-01T00%3A00%3A00%2B07%3A00") == (200, [])
    assert api.ask("GET", "/tasks?failedAfter=2000-01-01T00:00:00Z") == (200, [])
    assert api.status("GET", "/tasks?startedBefore=yesterday") == 400
    assert api.status("DELETE", f"/tasks/{checked['taskId']}") == 204
    assert api.status("GET", "/tasks/1") == 404
    assert api.status("POST", "/tasks?task=status") == 400
    assert api.status("DELETE", "/messages?olderThan=5s") == 400

    # What could not even begin is no task.
    for method, path, status, why in [
        ("POST", "/mailboxes?task=reIndex&dryRun", 400, "dry-run"),
        ("POST", "/tasks?task=check&messagesPerSecond=5", 400, "rate"),
        ("POST", "/tasks?task=expire", 400, "name"),
        ("POST", "/tasks?task=denormalize-metadata&full", 400, "full"),
        ("POST", "/tasks?task=denormalize-metadata&messagesPerSecond=many", 400, "messagesPerSecond"),
        ("POST", "/tasks?task=fix-pop3-inconsistencies", 400, "check --repair"),
        ("DELETE", "/blobs?scope=unreferenced", 400, "embedded store"),
        ("DELETE", "/messages?olderThan=30d&user=nobody%40example.org", 404, "nobody@example.org"),
        ("POST", f"/users/{quote(USER)}/mailboxes?action=import&from=none", 404, "transfer/none"),
    ]:  # fmt: skip
        answer = api.ask(method, path)
        assert answer[0] == status and why in answer[1]["detail"], (path, answer)
    assert len(api.ask("GET", "/tasks")[1]) == len(listed[1])


def test_users_a_second_are_not_rows_a_second(server, api):
    """James's scripts say usersPerSecond=1: a user with much mail would take hours."""
    server.add_alice()
    for method, path in [("POST", "/quota/users?task=RecomputeCurrentQuotas"), ("DELETE", "/messages?olderThan=30d")]:
        for rate, arguments in [("usersPerSecond=1", {}), ("messagesPerSecond=50&usersPerSecond=1", {"rate": "50"})]:
            status, begun = api.ask(method, f"{path}&{rate}")
            assert status == 201, begun
            given = api.ask("GET", f"/tasks/{begun['taskId']}")[1]["additionalInformation"]["arguments"]
            assert {key: value for key, value in given.items() if key == "rate"} == arguments
        assert api.status(method, f"{path}&usersPerSecond=few") == 400


def test_an_account_by_http(server, api):
    server.add_alice()
    server.deliver(b"Subject: tea\r\n\r\n", USER)
    server.user_add("bob@example.org", PASSWORD)

    def transfer(user, query):
        status, submitted = api.ask("POST", f"/users/{quote(user)}/mailboxes?{query}")
        assert status == 201, submitted
        status, task = api.ask("GET", f"/tasks/{submitted['taskId']}/await")
        assert (status, task["status"]) == (200, "completed"), task
        return task["additionalInformation"]["result"]

    name = transfer(USER, "action=export")["name"]
    assert transfer("bob@example.org", f"action=import&from={quote(name)}")["imported"] == 1
    assert api.status("POST", f"/users/{quote(USER)}/mailboxes?action=import") == 400
    assert api.status("POST", "/users/nobody%40example.org/mailboxes?action=export") == 404


def test_all_mappings(server, api):
    server.add_alice()
    server.cli("alias", "add", "info@example.org", USER)
    server.cli("alias", "add", "all@example.org", USER, "--type", "group")
    assert api.ask("GET", "/mappings") == (200, {
        "info@example.org": [{"type": "Alias", "mapping": USER}], "all@example.org": [{"type": "Group", "mapping": USER}]})
    assert api.ask("GET", "/mappings/user/info%40example.org") == (200, [{"type": "Alias", "mapping": USER}])
    assert api.ask("GET", f"/mappings/user/{quote(USER)}") == (200, [])


def test_what_goes_to_one_address(server, api):
    server.add_alice()
    server.user_add(BOB, PASSWORD)
    server.cli("alias", "add", "info@example.org", USER)
    server.cli("alias", "add", BOB, USER, "--type", "forward")
    server.cli("alias", "add", "all@example.org", USER, "--type", "group")
    path = f"/mappings/sources/{quote(USER)}"
    assert api.ask("GET", f"{path}?type=alias") == (200, ["info@example.org"])
    assert api.ask("GET", f"{path}?type=group") == (200, ["all@example.org"])
    assert sorted(api.ask("GET", f"{path}?type=address")[1]) == [BOB, "info@example.org"]
    assert api.status("GET", path) == api.status("DELETE", f"{path}?type=regex") == 400
    assert api.status("DELETE", f"{path}?type=forward") == 204
    assert sorted(api.ask("GET", "/mappings")[1]) == ["all@example.org", "info@example.org"]


def test_mappings_whose_kind_nobody_says(server, api):
    server.add_alice()
    server.user_add(BOB, PASSWORD)
    for source in (BOB, "info@example.org"):
        path = f"/mappings/address/{quote(source)}/targets/{quote(USER)}"
        assert api.status("POST", path) == 204
        assert api.status("POST", path) == 204
    assert api.ask("GET", "/mappings") == (200, {
        BOB: [{"type": "Forward", "mapping": USER}], "info@example.org": [{"type": "Alias", "mapping": USER}]})
    assert api.status("PUT", f"/address/groups/{quote('all@example.org')}/{USER}") == 204
    for source in (BOB, "info@example.org", "all@example.org", "none@example.org"):
        assert api.status("DELETE", f"/mappings/address/{quote(source)}/targets/{quote(USER)}") == 204
    assert api.ask("GET", "/mappings") == (200, {"all@example.org": [{"type": "Group", "mapping": USER}]})
    assert api.status("POST", f"/mappings/address/{quote('info@example.net')}/targets/{USER}") == 404
    assert api.status("POST", "/mappings/regex/info%40example.org/targets/.*") == 404


def test_domain_mappings(server, api):
    server.add_alice()
    server.cli("domain", "add", "example.com")
    assert api.raw("PUT", "/domainMappings/example.com", "example.org\n")[0].status == 204
    assert api.ask("GET", "/domainMappings") == (200, {"example.com": ["example.org"]})
    assert api.ask("GET", "/domainMappings/example.com") == (200, ["example.org"])
    assert api.ask("GET", "/mappings") == (200, {"example.com": [{"type": "DomainAlias", "mapping": "example.org"}]})
    assert api.ask("GET", "/domains/example.org/aliases") == (200, [{"source": "example.com"}])
    assert api.raw("PUT", "/domainMappings/example.com", b"\xff")[0].status == 400
    assert api.raw("PUT", "/domainMappings/example.com", "")[0].status == 400
    assert api.raw("DELETE", "/domainMappings/example.com", "example.org")[0].status == 204
    assert api.status("GET", "/domainMappings/example.com") == 404


def test_mail_goes_at_once():
    """Messages of a mailbox, all mailboxes, what was deleted: each by the route that James has for it."""
    listeners = [{"protocol": "admin", "address": "127.0.0.1:0", "tls": "none"}]
    with Store(settings={**SETTINGS, "vault": {"days": 30}}, listeners=listeners) as server:
        api = Api(server, token(server))
        server.add_alice()
        mailboxes = f"/users/{quote(USER)}/mailboxes"

        def done(method, path):
            status, begun = api.ask(method, path)
            assert status == 201, begun
            task = api.ask("GET", f"/tasks/{begun['taskId']}/await")[1]
            assert task["status"] == "completed", task
            return task["additionalInformation"]["result"]

        for _ in range(3):
            server.deliver(MESSAGE, USER)
        assert done("DELETE", f"{mailboxes}/INBOX/messages?dryRun")["expired"] == 3
        assert done("DELETE", f"{mailboxes}/INBOX/messages")["expired"] == 3
        assert api.ask("GET", f"{mailboxes}/INBOX/messageCount") == (200, 0)
        assert api.status("DELETE", f"{mailboxes}/None/messages") == 404

        server.deliver(MESSAGE, USER)
        assert api.status("PUT", f"{mailboxes}/Work") == api.status("PUT", f"{mailboxes}/Work%2F2026") == 204
        assert api.status("DELETE", mailboxes) == 204
        assert [one["mailboxName"] for one in api.ask("GET", mailboxes)[1]] == ["INBOX"]
        assert api.ask("GET", f"{mailboxes}/INBOX/messageCount") == (200, 0)
        assert api.status("DELETE", "/users/nobody%40example.org/mailboxes") == 404

        deleted = f"/deletedMessages/users/{quote(USER)}"
        ids = [one["messageId"] for one in api.ask("GET", deleted)[1]]
        assert len(ids) == 4
        assert done("DELETE", f"{deleted}/messages/{ids[0]}") == {"deleted": 1}
        assert sorted(one["messageId"] for one in api.ask("GET", deleted)[1]) == sorted(ids[1:])
        assert done("DELETE", deleted) == {"deleted": 3}
        assert api.ask("GET", deleted) == (200, [])

        assert done("POST", f"{mailboxes}?task=reIndex&messagesPerSecond=10")["state"] == "ready"
        assert done("DELETE", "/tasks?olderThan=15days") == {"forgotten": 0}
        assert api.status("DELETE", "/tasks?olderThan=15moons") == api.status("DELETE", "/tasks") == 400


def test_what_was_deleted_is_found_as_james_asks_for_it():
    listeners = [{"protocol": "admin", "address": "127.0.0.1:0", "tls": "none"}]
    with Store(settings={**SETTINGS, "vault": {"days": 30}}, listeners=listeners) as server:
        api = Api(server, token(server))
        server.add_alice()
        server.deliver(b"From: Bob <bob@example.net>\r\nTo: Al <al@example.org>, x@example.org\r\nSubject: tea\r\n\r\nEarl Grey.\r\n", USER)
        server.deliver(MESSAGE, USER)
        messages = server.json("message", "list", USER)
        server.cli("message", "delete", USER, *[one["id"] for one in messages])
        deleted = f"/deletedMessages/users/{quote(USER)}"
        [inbox] = [one["mailboxId"] for one in api.ask("GET", f"/users/{quote(USER)}/mailboxes")[1]]

        def find(*criteria):
            criteria = [dict(zip(("fieldName", "operator", "value"), one)) for one in criteria]
            status, found = api.ask("POST", f"{deleted}/messages", {"combinator": "and", "criteria": criteria})
            assert status == 200, found
            return found

        [tea] = find(("recipients", "contains", "AL@example.org"), ("originMailboxes", "contains", inbox))
        assert (tea["messageId"], tea["originMailboxes"], tea["owner"]) == (messages[0]["id"], [inbox], USER)
        assert (tea["sender"], tea["recipients"]) == ("bob@example.net", ["al@example.org", "x@example.org"])
        assert len(find()) == len(find(("originMailboxes", "contains", "INBOX"))) == 2
        assert find(("originMailboxes", "contains", tea["messageId"])) == []
        assert find(("deliveryDate", "beforeOrEquals", "2000-01-01T00:00:00Z")) == []
        assert len(find(("deliveryDate", "afterOrEquals", "2000-01-01T00:00:00Z"))) == 2
        assert api.status("POST", f"{deleted}/messages", {"criteria": [{"fieldName": "hasAttachment", "operator": "equals", "value": "true"}]}) == 400
        alone = {"fieldName": "messageId", "operator": "equals", "value": tea["messageId"]}
        status, begun = api.ask("POST", f"{deleted}?action=restore", alone)
        assert status == 201 and api.ask("GET", f"/tasks/{begun['taskId']}/await")[1]["status"] == "completed"
        assert [one["id"] for one in server.json("message", "list", USER)] == [tea["messageId"]]


def test_who_is_away(server, api):
    server.add_alice()
    path = f"/vacation/{USER}"
    nothing = {"enabled": False, "fromDate": None, "toDate": None, "subject": None, "textBody": None, "htmlBody": None}
    assert api.ask("GET", path) == (200, nothing)
    away = {"enabled": True, "fromDate": "2026-12-24T12:00:00Z", "toDate": "2027-01-06T00:00:00Z", "subject": "Away", "textBody": "Bis bald ü",
            "htmlBody": None}  # fmt: skip
    assert api.ask("POST", path, {**away, "toDate": "2027-01-06T01:00:00+01:00"}) == (204, None)
    assert api.ask("GET", path) == (200, away)
    assert api.ask("POST", path, {"subject": "Gone", "fromDate": None}) == (204, None)
    assert api.ask("GET", path) == (200, {**away, "subject": "Gone", "fromDate": None})
    assert api.ask("DELETE", path) == (204, None)
    assert api.ask("GET", path) == (200, nothing)
    for wrong in ({"subject": "two\r\nlines"}, {"fromDate": "tomorrow"}, {"enabled": "yes"}, {"textBody": 1},
                  {"textbody": "x"}, {"fromDate": "2027-01-06T00:00:00Z", "toDate": "2027-01-06T00:00:00Z"}):
        assert api.status("POST", path, wrong) == 400, wrong
    assert api.status("GET", "/vacation/nobody@example.org") == api.status("POST", "/vacation/nobody@example.org", {}) == 404

    server.cli("vacation", "set", USER, "--subject", "Skiing", "--until", "2027-02-01", stdin="Snöw\n".encode())
    (shown,) = json.loads(server.cli("--json", "vacation", "show", USER).stdout)
    assert shown == {"user": USER, "away": True, "from": None, "until": "2027-02-01T23:59:59Z", "subject": "Skiing", "text": "Snöw\n", "html": None}
    assert b"Skiing" in server.cli("vacation", "show", USER).stdout
    server.cli("vacation", "end", USER)
    assert not json.loads(server.cli("--json", "vacation", "show", USER).stdout)[0]["away"]


def test_pages_of_what_is_made_here(server, api):
    server.add_alice()
    for name in "abc":
        assert api.status("PUT", f"/address/aliases/{USER}/sources/{name}@example.org") == 204
    everything = api.ask("GET", "/mappings")[1]
    assert len(everything) == 3 and api.ask("GET", "/mappings?limit=1&offset=1") == (200, dict(list(everything.items())[1:2]))
    assert api.ask("GET", "/servers/connectedUsers?limit=1") == (200, [])
    assert api.status("GET", "/mappings?limit=x") == 400


def test_whether_the_tables_are_complete(server, api):
    assert api.ask("GET", "/schema") == (200, [])
    with database(server) as connection:
        connection.execute("ALTER TABLE quotaLimit RENAME TO other")
    [lack] = api.ask("GET", "/schema")[1]
    assert lack == {"text": "the store has lost the TABLE quotaLimit: restore a backup", "statement": None}


def test_several_parts_of_health(server, api):
    names = [one["componentName"] for one in api.ask("GET", "/healthcheck/checks")[1]]
    status, health = api.ask("GET", f"/healthcheck?check={quote(names[0])}&check={quote(names[-1])}&check=none")
    assert status in (200, 503) and [one["componentName"] for one in health["checks"]] == [names[0], names[-1]]
    assert api.status("GET", "/healthcheck?check=none&check=nothing") == 404


def test_a_token_that_has_expired_is_none(server):
    given = token(server)
    assert Api(server, given).status("GET", "/domains") == 200
    change(server, "UPDATE admintoken SET expires = created + 1")
    response, content = Api(server, given).raw("GET", "/domains")
    assert response.status == 401 and b"expired" in content


def test_alive_without_a_token(server):
    assert Api(server).raw("GET", "/healthcheck/alive")[0].status == 204


def test_the_newest_of_a_history(server, api):
    server.add_alice()
    for _ in range(3):
        server.deliver(MESSAGE, USER)
    path = f"/users/{quote(USER)}/history"
    events = api.ask("GET", path)[1]
    assert len(events) == 3 and api.ask("GET", f"{path}?newest")[1] == events[::-1]
    assert api.ask("GET", f"{path}?newest&limit=1&offset=1")[1] == [events[1]]


def test_who_waits_for_a_task_and_goes_away_keeps_nothing(server, api):
    """A listener takes 64 connections, half of them of one address."""
    server.add_alice()
    for _ in range(20):
        server.deliver(MESSAGE, USER)
    task = api.ask("POST", "/tasks?task=denormalize-metadata&messagesPerSecond=1")[1]["taskId"]
    looks = token(server, "looks", "read")
    for _ in range(40):
        client = socket.create_connection(server.address("admin", "none"), timeout=60)
        client.sendall(f"GET /tasks/{task}/await HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {looks}\r\n\r\n".encode())
        client.close()

    def is_served():
        try:
            return api.status("GET", f"/tasks/{task}") == 200
        except (OSError, http.client.HTTPException):
            return False

    until(is_served, 30)
    assert api.ask("GET", f"/tasks/{task}")[1]["status"] == "inProgress"
    assert api.status("DELETE", f"/tasks/{task}") == 204
