# SPDX-License-Identifier: Apache-2.0
"""Profile deferred: a mailbox that all datacenters deliver to, look at through IMAP, change and delete from, while nodes and links
fail. look_checker.py says whether what all of them were told can be true.

LOOK_ROUNDS is how many minutes the test lasts in which everything fails at once (it runs where that is said, and with all that
takes minutes); LOOK_SEED repeats what went wrong."""

import concurrent.futures
import contextlib
import dataclasses
import datetime
import functools
import itertools
import json
import os
import random
import re
import signal
import ssl
import time

import look_checker
import mail_load
import pytest
from cassandra import ConsistencyLevel
from cluster_server import PORTS, ClusterServer
from conftest import IS_LONG, KEYSPACES, NODES, REQUEST_TIMEOUT_MS
from lookers import ARCHIVE, MESSAGE, ROUTES, TROUBLE, Crowd, Reader, tokens_of

from support.checkers import verdict
from support.imap import Refused, uids_of
from support.jmap import Jmap
from support.jmap import Refused as JmapRefused

KEYSPACE = KEYSPACES["deferred"]
MORE_PORTS = {("imap", "none"): 143, ("jmap", "implicit"): 443}
DOMAIN = "example.org"
PASSWORD = "correct-horse"
SECONDS = 60 if IS_LONG else 8
REST_SECONDS = 120
MARK_SECONDS = 120  # after which the mark of somebody who died counts
LOST_REPLIES = 40  # one in so many
ROUNDS = int(os.environ.get("LOOK_ROUNDS", "2"))
SEED = os.environ.get("LOOK_SEED") or str(time.time_ns())


class ImapServer(ClusterServer):
    def __init__(self, cluster, datacenter, index):
        super().__init__(cluster, datacenter, index, KEYSPACE, profile="deferred", request_timeout_ms=REQUEST_TIMEOUT_MS)
        self.cluster = cluster

    def standard_listeners(self):
        more = [{"protocol": protocol, "address": f"{self.host}:{port}", "tls": tls} for (protocol, tls), port in MORE_PORTS.items()]
        return super().standard_listeners() + more

    def address(self, protocol, tls="starttls"):
        return self.host, {**PORTS, **MORE_PORTS}[protocol, tls]


@pytest.fixture(scope="module")
def places(running_cluster, keyspaces):
    """Two nodes in each datacenter."""
    made = [ImapServer(running_cluster, datacenter.name, index) for datacenter in running_cluster.datacenters for index in (3, 4)]
    try:
        keyspaces("deferred")
        for place in made:
            place.start()
        yield made
    finally:
        for place in made:
            place.close()


def spread(cluster, *tables):
    """What one datacenter has of them all have."""
    def read():
        with cluster.session(level=ConsistencyLevel.ALL) as session:
            for table in tables:
                list(session.execute(f"SELECT * FROM {KEYSPACE}.{table}"))

    cluster.repeat(read)


def gather(places, name):
    """Clients of a mailbox of their own."""
    places[0].user_add(f"{name}@{DOMAIN}", PASSWORD)
    made = Crowd(places, f"{name}@{DOMAIN}", PASSWORD)
    await_look(made, places[0])
    with made.connect(places[0]) as client:
        client.command(b"CREATE " + ARCHIVE.encode())
    spread(places[0].cluster, "mailboxpathv3", "mailbox")  # or the other datacenter may make the INBOX again, with another UIDVALIDITY
    for place in places:
        await_look(made, place)
    made.looks.clear()
    return made


@pytest.fixture
def crowd(cluster, places, request):
    made = gather(places, request.node.name.replace("_", "-")[5:40].strip("-"))
    yield made
    made.close()
    for place in places:
        if place.process is None:
            place.start()


def persist(work, place):
    deadline = time.monotonic() + REST_SECONDS
    while True:
        try:
            return work(place)
        except (*TROUBLE, JmapRefused) as error:
            if isinstance(error, JmapRefused) and error.args[0] != "serverUnavailable":
                raise
            assert time.monotonic() < deadline, place.log_tail()
            time.sleep(0.5)


def await_look(crowd, place):
    return persist(crowd.look, place)


def await_all(crowd, place):
    """What a look shows, once it shows all that was acknowledged."""
    deadline = time.monotonic() + REST_SECONDS
    while set((look := await_look(crowd, place)).tokens.values()) != crowd.acknowledged:
        assert time.monotonic() < deadline, place.log_tail()
        time.sleep(0.5)
    return look


def assert_true(crowd, places, some_broke_off=False):
    """Once datacenters have told each other all. The marks of what broke off count after two minutes: a node whose clock has come so far
    saves the wait. Returns what all show."""
    with contextlib.ExitStack() as stack:
        if some_broke_off:
            later = stack.enter_context(ImapServer(places[0].cluster, "dc1", 5))
            later.restart_with_clock(MARK_SECONDS)
            places = [later, *places]
        deadline = time.monotonic() + REST_SECONDS
        while True:
            last = [await_look(crowd, place) for place in places] + [persist(crowd.watch, place) for place in list(crowd.readers)]
            is_at_rest = not look_checker.check(last, crowd.acknowledged, crowd.deeds, last, copies=crowd.copies)
            if (is_at_rest and not any(look_checker.check_news(crowd.looks, last))) or time.monotonic() > deadline:
                break
            time.sleep(1)
    crowd.close()
    violations = look_checker.check(crowd.looks, crowd.acknowledged, crowd.deeds, last, crowd.appended, crowd.copies)
    print(f"{len(crowd.looks)} looks, {len(crowd.acknowledged)} messages, {len(crowd.deeds)} deeds, {len(crowd.copies)} copies, "
          f"{len(crowd.troubles)} troubles")
    with verdict():
        assert violations == [], "\n".join(violations[:12])
    return last[0]


def unexcused(crowd, places, since, until):
    """Troubles of that time, but for those about a message of the other datacenter that had its UID before all its rows."""
    early = {place.name for place in places if any("a message has not been fully replicated" in line.get("reason", "") for line in place.events("trouble"))}
    return [(when, name, work, text) for when, name, work, text in crowd.troubles
            if since < when < until and not (name in early and "[UNAVAILABLE]" in text)]  # fmt: skip


def judge(crowd, places, since=None, until=None):
    inbox = assert_true(crowd, places, some_broke_off=bool(crowd.troubles))

    def archive(place):
        with crowd.connect(place) as client:
            return Reader(client, place, ARCHIVE.encode()).look(time.monotonic())

    def violations(_):
        return look_checker.check_archive(ARCHIVE, [archive(places[0]), archive(places[-1])], inbox, crowd.deeds, crowd.copies)

    await_same(violations, places[:1], [])
    assert len(crowd.acknowledged) > 20 and len(crowd.looks) > 10, crowd.troubles[:5]
    if since is not None:
        told = unexcused(crowd, places, since, until)
        logs = [place.log_tail() for place in places if told and place.name == told[0][1]]
        assert told == [], (told[:5], logs)


def test_all_look_at_once(crowd, places):
    def take(route, place):
        """Whether the datacenter has completed a transfer on this route. Tries one if it has not."""
        def is_taken():
            return any((copy.datacenter, copy.source[0], copy.target) == (place.datacenter, *route[1:]) for copy in crowd.copies if copy.uid)

        if not is_taken():
            crowd.transfer(place, ("COPY", "INBOX", ARCHIVE))  # Archive may be empty
            crowd.transfer(place, route)
        return is_taken()

    with crowd:
        time.sleep(SECONDS)
    # On a slow machine the clients do not get through every route. Waiting for them would only grow the mailbox.
    for route in ROUTES:
        await_same(functools.partial(take, route), places, True)
    if not crowd.appended:
        crowd.append(places[0])
    judge(crowd, places, 0, float("inf"))
    assert crowd.appended


@pytest.mark.long
def test_the_link_is_cut(crowd, places, cluster):
    """Mail comes in and out on both sides; IMAP shows what was there; new mail gets its UIDs when the link is back."""
    with crowd:
        time.sleep(SECONDS / 2)
        cluster.cut()
        since = time.monotonic()
        time.sleep(SECONDS)
        until = time.monotonic()
        cluster.heal()
        time.sleep(SECONDS / 2)
    refused = [trouble for trouble in unexcused(crowd, places, since, until) if trouble[2] in ("deliver", "look", "fetch")]
    assert refused == [], refused[:5]
    judge(crowd, places)


def test_a_cassandra_node_is_paused(crowd, places, cluster):
    """For longer than anybody waits for it: it does late what it was asked, and has the rest by hints."""
    victim = cluster.nodes_of("dc2")[-1]
    with crowd:
        time.sleep(SECONDS / 2)
        cluster.pause(victim)
        time.sleep(REQUEST_TIMEOUT_MS / 1000 + 1)
        cluster.resume(victim)
        time.sleep(SECONDS / 2)
    judge(crowd, places)


def use_for(crowd, place, seconds, errors):
    """Delivers, appends, copies, moves, flags, reads and deletes, without retries. Returns the duration of each step."""
    durations = []
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        for work in (crowd.deliver, crowd.append, crowd.transfer, crowd.look, crowd.change):
            started = time.monotonic()
            try:
                work(place)
            except Refused as refusal:  # the other side may have expunged the message
                if not any(words in repr(refusal) for words in ("[EXPUNGEISSUED]", "Message no longer exists")):
                    errors.append((place.name, work.__name__, repr(refusal)))
            durations.append((round(time.monotonic() - started, 2), place.name, work.__name__))
    return durations


@pytest.mark.long
def test_one_paused_node_of_three_causes_no_client_error(crowd, places, cluster):
    """The paused node is a coordinator and a local replica for one server, and a remote replica for the other. Of two nodes, at least
    one is among the replicas that Cassandra chooses for an EACH_QUORUM read. Run it with -s to see the durations."""
    sides = places[0], places[-1]
    timeout = REQUEST_TIMEOUT_MS / 1000
    errors = []

    def use_both(what, seconds):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            steps = sorted(itertools.chain(*pool.map(lambda place: use_for(crowd, place, seconds, errors), sides)))
        print(f"{what}: {len(steps)} steps, median {steps[len(steps) // 2][0]} s, slowest {steps[-3:]}")

    use_both("warm-up", timeout + 5)  # Cassandra updates its speculation thresholds once per read timeout
    use_both("all nodes up", 5)
    errors.clear()
    waits = [len(place.events("numbers-wait")) for place in sides]
    for victim in cluster.nodes_of("dc2")[:2]:
        cluster.pause(victim)
        use_both(f"{victim.address} paused", timeout)
        cluster.resume(victim)
        cluster.settle()
    assert errors == [], [place.log_tail() for place in sides]
    assert [place.events("numbers-wait")[before:] for place, before in zip(sides, waits, strict=True)] == [[], []]
    assert_true(crowd, places)


def await_same(read, places, wanted):
    deadline = time.monotonic() + REST_SECONDS
    for place in places:
        while (found := persist(read, place)) != wanted and time.monotonic() < deadline:
            time.sleep(0.5)
        with verdict():
            assert found == wanted, place.name


def by_imap(crowd, place):
    """[(mailbox, token, keywords)], in order."""
    found = []
    with crowd.connect(place) as client:
        for name in ("INBOX", "one", "other"):
            look = Reader(client, place, name.encode()).look(0)
            found += [(name, look.tokens.get(uid, ""), sorted(flag.decode().lower().replace("\\", "$") for flag in flags))
                      for uid, flags in look.flags.items()]  # fmt: skip
    return sorted(found)


def open_jmap(crowd, place):
    tls = ssl.create_default_context()
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    return Jmap(place.address("jmap", "implicit"), crowd.user, crowd.password, tls)


def transfer(crowd, place, token, command):
    """Do "COPY # name" or "MOVE # name" by JMAP. mailboxIds is a set: unlike IMAP, two such copies leave one message."""
    verb, _, name = command.split()
    with open_jmap(crowd, place) as jmap:
        [box] = [box["id"] for box in jmap.call("Mailbox/get", ids=None)["list"] if box["name"] == name]
        emails = jmap.call("Email/get", ids=jmap.call("Email/query")["ids"], properties=["subject"])["list"]
        [email] = [email["id"] for email in emails if email["subject"] == token]
        patch = {f"mailboxIds/{box}": True} if verb == "COPY" else {"mailboxIds": {box: True}}
        assert list(jmap.call("Email/set", update={email: patch})["updated"]) == [email]


def by_jmap(crowd, place):
    with open_jmap(crowd, place) as jmap:
        names = {box["id"]: box["name"] for box in jmap.call("Mailbox/get", ids=None)["list"]}
        emails = jmap.call("Email/get", ids=jmap.call("Email/query")["ids"], properties=["mailboxIds", "subject", "keywords"])["list"]
    return sorted((names[box], email["subject"], sorted(email["keywords"])) for email in emails for box in email["mailboxIds"])


DELETION = ["STORE # +FLAGS (\\Deleted)", "EXPUNGE #"]
# A message: what is done to it on one side of the cut, what after that on the other, and where it is in the end, with which keywords.
CONFLICTS = {
    "untouched": ([], [], {"INBOX": []}),
    "two-flags": (["STORE # +FLAGS (\\Seen)"], ["STORE # +FLAGS (tea)"], {"INBOX": ["$seen", "tea"]}),
    "one-flag": (["STORE # +FLAGS (\\Seen)"], ["STORE # +FLAGS (\\Seen)", "STORE # -FLAGS (\\Seen)"], {"INBOX": []}),
    "flagged-here": (["STORE # +FLAGS (\\Seen)"], [], {"INBOX": ["$seen"]}),
    "flagged-deleted": (["STORE # +FLAGS (\\Seen)"], DELETION, {}),
    "deleted-flagged": (DELETION, ["STORE # +FLAGS (\\Seen \\Draft tea)"], {}),
    "deleted-twice": (DELETION, DELETION, {}),
    "copied-twice": (["COPY # one"], ["COPY # one"], {"INBOX": [], "one": []}),
    "moved-twice": (["MOVE # one"], ["MOVE # one"], {"one": []}),
    "moved-apart": (["MOVE # one"], ["MOVE # other"], {"one": [], "other": []}),
    "moved-deleted": (["MOVE # one"], DELETION, {"one": []}),
    "deleted-copied": (DELETION, ["COPY # other"], {"other": []}),
}


def put_off(place):
    """Removals of content that wait."""
    return json.loads(place.cli("--json", "status").stdout)["cassandra"]["put_off"]


def content_of(cluster):
    """Its ids. All datacenters have it then."""
    found = set()

    def read():
        with cluster.session(level=ConsistencyLevel.ALL) as session:
            found.update(row.id for row in session.execute(f"SELECT * FROM {KEYSPACE}.content"))

    cluster.repeat(read)
    return found


def append(client, token):
    message = MESSAGE % token.encode()
    return client.command(b"APPEND INBOX {%d+}\r\n%s" % (len(message), message))


def test_what_wins_when_the_link_is_back(crowd, places, cluster):
    sides = places[0], places[-1]
    with crowd.connect(sides[0]) as client:
        client.command(b"CREATE one")
        client.command(b"CREATE other")
        for uid, token in enumerate(CONFLICTS, 1):
            assert re.match(rb"\[APPENDUID \d+ %d\]" % uid, append(client, token))
    spread(cluster, "mailboxpathv3", "messageidtable", "imapuidtable")
    await_same(put_off, places, 0)
    content = content_of(cluster)
    await_same(lambda place: by_imap(crowd, place), places, sorted(("INBOX", token, []) for token in CONFLICTS))
    before = await_look(crowd, sides[0])
    uids = {token: uid for uid, token in before.tokens.items()}
    conditional = b"UID STORE %d (UNCHANGEDSINCE %d) +FLAGS (late)" % (uids["flagged-here"], before.highest_modseq)

    cluster.cut()
    delivered = []
    for side, place in enumerate(sides):
        with crowd.connect(place) as client:
            client.select(b"INBOX")
            for token, conflict in CONFLICTS.items():
                for command in conflict[side]:
                    if command.startswith(("COPY", "MOVE")):
                        transfer(crowd, place, token, command)
                    else:
                        client.command(b"UID " + command.replace("#", str(uids[token])).encode())
            delivered.append(crowd.deliver(place))
            with pytest.raises(Refused, match="UNAVAILABLE"):
                append(client, "refused")
            with pytest.raises(Refused, match="UNAVAILABLE"):
                client.command(b"UID %s %d one" % ((b"COPY", b"MOVE")[side], uids["untouched"]))
            with pytest.raises(Refused, match="UNAVAILABLE"):
                client.command(conditional)
        look = crowd.look(place)
        assert (look.uid_next, look.highest_modseq) == (before.uid_next, before.highest_modseq)
        assert look.flags[uids["two-flags"]] and uids["deleted-twice"] not in look.flags
        at_once = by_jmap(crowd, place)
        assert ("INBOX", delivered[-1], []) in at_once and ("one", "moved-twice", []) in at_once
        assert put_off(place) > 0
    cluster.heal()
    await_same(put_off, places, 0)
    assert len(content - content_of(cluster)) == sum(not end for _, _, end in CONFLICTS.values())

    wanted = [(name, token, keywords) for token, (_, _, end) in CONFLICTS.items() for name, keywords in end.items()]
    wanted = sorted(wanted + [("INBOX", token, []) for token in delivered])
    await_same(lambda place: by_imap(crowd, place), places, wanted)
    await_same(lambda place: by_jmap(crowd, place), sides, wanted)

    def come_back(place):
        """What a client is told that knows the mailbox as it was before."""
        with crowd.connect(place) as client:
            client.command(b"ENABLE QRESYNC")
            client.command(b"STATUS INBOX (MESSAGES UIDNEXT)")
            status = [int(number) for number in client.lines[0].words[3][1::2]]
            client.select(b"INBOX", parameters=b" (QRESYNC (%d %d))" % (before.uid_validity, before.highest_modseq))
            gone = {before.tokens[uid] for line in client.lines if line.words[1] == b"VANISHED" for uid in uids_of(line.words[3])}
            changed = {before.tokens.get(int(items[b"UID"]), "new") for _, items in client.fetched}
            assert client.command(conditional).startswith(b"[MODIFIED")
            for name in (b"one", b"other"):
                client.select(name)
                for uid in tokens_of(client):
                    client.command(b"UID FETCH %d (BODY.PEEK[TEXT])" % uid)
                    assert client.fetched[0][1][b"BODY[TEXT]"] == b"Hello.\r\n"
        return status, gone, changed

    gone = {token for token, (_, _, end) in CONFLICTS.items() if "INBOX" not in end}
    status = [len(CONFLICTS) - len(gone) + 2, before.uid_next + 2]
    await_same(come_back, sides, (status, gone, {"two-flags", "one-flag", "flagged-here", "new"}))


@pytest.mark.long
def test_who_asks_his_own_datacenter_alone_is_found_out(crowd, places, cluster):
    """That the checker sees: with a step of the scheme left out each side of a cut gives the same UID."""
    sides = places[0], places[-1]
    try:
        for place in sides:
            place.restart_with("requests.c", REQUESTS_STAY_LOCAL=1)
        cluster.cut()
        for place in sides:
            token = crowd.deliver(place)
            await_same(lambda place: list(crowd.look(place).tokens.values()), [place], [token])
    finally:
        cluster.heal()
        for place in sides:
            place.restart_with(None)
    assert f"UID 1 was token-1 and is token-2 at {sides[1].name}" in look_checker.check(crowd.looks, crowd.acknowledged, [], [])


@pytest.mark.long
def test_who_leaves_no_mark_is_found_out(crowd, places):
    """Here they live for a second: who had the mailbox open never hears of a deletion."""
    here, neighbour = places[:2]
    try:
        here.restart_with("requests.c", REQUESTS_SAY="TTL 2592000 AND TIMESTAMP|TTL 0000001 AND TIMESTAMP")
        for _ in range(6):
            crowd.deliver(here)
        assert len(persist(crowd.watch, neighbour).tokens) == 6
        neighbour.process.send_signal(signal.SIGSTOP)
        crowd.fetch(here)
        time.sleep(2)
    finally:
        neighbour.process.send_signal(signal.SIGCONT)
        here.restart_with(None)
    last = [persist(crowd.watch, neighbour)]
    assert f"token-1 was deleted, and {neighbour.name} shows it" in look_checker.check(crowd.looks, crowd.acknowledged, crowd.deeds, last)


@pytest.mark.long
def test_who_gives_numbers_behind_the_back_of_others_is_found_out(crowd, places):
    """With a weaker condition, a batch that is held back applies after two later ones, and takes UIDNEXT back."""
    here, neighbour = places[:2]
    gate = here.data_dir / "batch-gate"  # the sandbox allows writes only there
    crowd.deliver(here)
    await_all(crowd, here)
    try:
        here.restart_with("requests.c", REQUESTS_SAY="AND uid = ? IF modSeq = ?|AND uid = ? IF modSeq >=?", REQUESTS_GATE=gate)
        crowd.deliver(neighbour)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            gate.touch()
            try:
                late = pool.submit(await_look, crowd, here)
                await_same(lambda _: gate.stat().st_size, [here], 1)
                await_all(crowd, neighbour)
                crowd.deliver(neighbour)
                assert await_all(crowd, neighbour).uid_next == 4
            finally:
                gate.unlink()
            late.result()
    finally:
        here.restart_with(None)
    await_look(crowd, here)
    found = look_checker.check(crowd.looks, set(), [], [])
    assert any(line.startswith(f"{here.name} told UIDNEXT 3 ") for line in found), found


def test_who_idles_hears_of_the_other_datacenter(crowd, places):
    with crowd.connect(places[0]) as client:
        client.select(b"INBOX")
        tag = client.send(b"IDLE")
        assert client.read_response().octets.startswith(b"+")
        crowd.deliver(places[-1])
        while len(client.mailbox.messages) == 0:
            client.take(client.read_response(), True)
        client.socket.sendall(b"DONE\r\n")
        client.finish(tag)
        assert tokens_of(client) == {1: "token-1"}


def dies_in(victim, client, command, statements):
    """Whether the command takes more statements than that; the node runs again then."""
    left = victim.directory / "requests-left"
    left.write_text(str(statements))
    try:
        with contextlib.suppress(Refused):
            client.command(command)
        return False
    except OSError:
        assert victim.process.wait(60) == -signal.SIGKILL
        return True
    finally:
        victim.kill9()
        left.unlink()
        victim.start()


def test_a_node_is_killed_between_any_two_statements(crowd, places):
    """Of a look that gives a UID, of STORE, of EXPUNGE. The client, which has no answer, says the same to the neighbour."""
    victim, neighbour, far = places[0], places[1], places[-1]
    victim.restart_with("requests.c", REQUESTS_LEFT=victim.directory / "requests-left")
    wanted = {}

    def say(place, command):
        with crowd.connect(place) as client:
            client.select(b"INBOX")
            client.command(command)

    def uid_of(token):
        await_same(lambda place: token in crowd.look(place).tokens.values(), [neighbour], True)
        return next(uid for uid, one in crowd.looks[-1].tokens.items() if one == token)

    try:
        for what in ("look", look_checker.FLAG, look_checker.DELETE):
            for statements in itertools.count():
                token = crowd.deliver(neighbour)
                crowd.deeds += [] if what == "look" else [look_checker.Deed(what, token, victim.datacenter)]
                if what == "look":
                    command, wanted[token] = b"STATUS INBOX (UIDNEXT)", set()
                elif what == look_checker.FLAG:
                    command, wanted[token] = b"UID STORE %d +FLAGS (%s)" % (uid_of(token), what), {what}
                else:
                    uid = uid_of(token)
                    command = b"UID EXPUNGE %d" % uid
                    say(neighbour, b"UID STORE %d +FLAGS (\\Deleted)" % uid)
                with crowd.connect(victim) as client:
                    if what != "look":
                        client.select(b"INBOX")
                    has_died = dies_in(victim, client, command, statements)
                persist(crowd.watch, far)
                await_look(crowd, victim)
                persist(lambda place: say(place, command), neighbour)
                if not has_died:
                    break
            print(f"{command}: {statements} statements")
            assert statements >= 4, "it was not killed"
    finally:
        victim.restart_with(None)
    end = assert_true(crowd, places, some_broke_off=True)
    assert {end.tokens.get(uid): flags for uid, flags in end.flags.items()} == wanted
    assert len(mail_load.read_maildrop(neighbour, mail_load.Account(crowd.user, crowd.password), REST_SECONDS)) == len(wanted)


@pytest.mark.long
def test_nodes_are_killed(crowd, places):
    with crowd:
        for _ in range(10 if IS_LONG else 3):
            for victim in (places[0], places[-1]):
                time.sleep(0.7)
                victim.kill9()
                victim.start()
    judge(crowd, places)


@pytest.mark.long
def test_replies_are_lost(crowd, places):
    """What a node asked of Cassandra was done, or not, and it never hears which: also of numbers that it gave."""
    for place in places[1:]:
        place.restart_with_lost_replies(LOST_REPLIES)
    try:
        with crowd:
            time.sleep(2 * SECONDS)
        reasons = [line.get("reason", "") for place in places[1:] for line in place.events("trouble")]
    finally:
        for place in places[1:]:
            place.restart_with_lost_replies(0)
    assert any("Connection broken" in reason for reason in reasons), "no reply was lost"
    judge(crowd, places)


@pytest.mark.long
def test_clocks_are_ten_seconds_apart(crowd, places):
    for place, offset_s in ((places[0], 5), (places[-1], -5)):
        place.restart_with_clock(offset_s)
    try:
        with crowd:
            time.sleep(SECONDS)
        judge(crowd, places, 0, float("inf"))
    finally:
        for place in (places[0], places[-1]):
            place.restart_with_clock(0)


@(pytest.mark.long if "LOOK_ROUNDS" not in os.environ else lambda test: test)
def test_whatever_happens(places, cluster):
    """A minute at a time, each with a mailbox of its own: clocks apart and replies lost, and now the link is cut, now a server
    killed, now a node of Cassandra paused."""
    chance = random.Random(SEED)
    for number in range(ROUNDS):
        print(f"LOOK_SEED={SEED}, round {number + 1}")
        places[1].restart_with_clock(chance.randint(-30, 30))
        places[2].restart_with_lost_replies(chance.choice([50, 200, 1000]))
        crowd = gather(places, f"whatever{number}")
        with crowd:
            end = time.monotonic() + 60
            while time.monotonic() < end:
                time.sleep(chance.uniform(0, 5))
                fail_for_a_while(chance, places, cluster)
        places[1].restart_with_clock(0)
        places[2].restart_with_lost_replies(0)
        judge(crowd, places)


def fail_for_a_while(chance, places, cluster):
    what = chance.choice(["link", "server", "node"])
    if what == "link":
        cluster.cut()
        time.sleep(chance.uniform(0, 8))
        cluster.heal()
    elif what == "server":
        victim = chance.choice(places)
        victim.kill9()
        victim.start()
    else:
        node = chance.choice(cluster.nodes)
        cluster.pause(node)
        time.sleep(chance.uniform(0, 4))
        cluster.resume(node)


def go_over(places, profile):
    """The command is refused until all have reloaded, and those that were killed before no longer count."""
    for place in places:
        place.config["cassandra"]["profile"] = profile
        place.write_config()
        place.reload()
    deadline = time.monotonic() + 2 * REST_SECONDS
    while (ended := places[0].cli("schema", "upgrade", "--profile", profile, check=False, timeout=1800)).returncode != 0:
        assert b"must first stop or reload" in ended.stderr and time.monotonic() < deadline, ended.stderr
        time.sleep(1)
    await_same(lambda place: [line["profile"] for line in place.events("serving-again")][-1:], places, [profile])


def served_again(place):
    """When it did the last two times, by the monotonic clock."""
    ahead = time.time() - time.monotonic()
    return [datetime.datetime.fromisoformat(line["time"]).timestamp() - ahead for line in place.events("serving-again")[-2:]]


@pytest.mark.long
def test_the_profile_changes_under_load(crowd, places):
    """The earlier tests leave more than 16,000 messages, which take too long to convert. Removing them leaves their tombstones."""
    for user in set(places[0].cli("user", "list", DOMAIN).stdout.decode().split()) - {crowd.user}:
        places[0].cli("user", "remove", user, "--yes", timeout=600)
    with crowd:
        for profile in ("lwt", "deferred"):
            time.sleep(SECONDS / 2)
            go_over(places, profile)
        time.sleep(SECONDS / 2)
    lwt = {place.name: served_again(place) for place in places}
    crowd.looks[:] = [dataclasses.replace(look, is_of_lwt=lwt[look.node][0] < look.ended < lwt[look.node][1]) for look in crowd.looks]
    judge(crowd, places)


@pytest.mark.long
def test_a_datacenter_is_lost_for_good(crowd, places, cluster):
    """Mail comes all the time; it gets its UIDs once the keyspace no longer names the datacenter, as docs/cluster/procedures.md has it."""
    here = next(place for place in places if place.datacenter == "dc1")
    crowd.deliver(here)
    seen = await_all(crowd, here).tokens
    cluster.stop_datacenter("dc2")
    try:
        for _ in range(3):
            crowd.deliver(here)
        assert len(crowd.acknowledged) == 4 and await_look(crowd, here).tokens == seen
        left = [place for place in places if place.datacenter == "dc1"]
        for place in left:
            place.stop()
        with cluster.session("dc1") as session:
            session.execute(f"ALTER KEYSPACE {KEYSPACE} WITH replication = "
                            f"{{'class': 'NetworkTopologyStrategy', 'dc1': {min(3, NODES)}}}")  # fmt: skip
        here.cli("schema", "restored", timeout=300)
        for place in left:
            place.start()
        now = await_all(crowd, here).tokens
        # The other may have shown UIDs of which nobody here has heard.
        assert seen.items() <= now.items() and min(now.keys() - seen.keys()) > max(seen) + 1000
        crowd.append(here)
        while not any(copy.uid for copy in crowd.copies):
            crowd.transfer(here)
        last = [crowd.look(here)]
        assert crowd.appended
        with verdict():
            assert look_checker.check(crowd.looks, crowd.acknowledged, crowd.deeds, last, crowd.appended, crowd.copies) == []
    finally:
        cluster.start_datacenter("dc2")
