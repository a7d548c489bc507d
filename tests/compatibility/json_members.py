# SPDX-License-Identifier: Apache-2.0
"""Lists the JSON members that commands and the admin API return for a recorded store, with their types."""

import contextlib
import json
import shlex

import features
import records
import stores
from features import DAVE
from interface import request
from records import DOMAIN, Activity, Authors, Deputies, Holds, Policy, Roles, SecondFactors, SenderRules, SendingRights
from scenario import ALICE, BOB, message

USERS = [ALICE, DAVE, Holds.HELD, Policy.FORWARDER, Policy.JOURNAL, Roles.HELPDESK, Roles.CUSTOMER, SecondFactors.OIDC, SenderRules.PICKY,
         SendingRights.BOSS, Activity.USER, records.Retention.PARTLY, records.Access.ELSEWHERE, records.PushSubscription.USER]  # fmt: skip
# None of these asks the DNS. Those that change the store come last.
COMMANDS = f"""
    version; status; index status; statistics; audit --operation 'hold add'; mirror status
    domain list; domain list --totals; domain show tenant.example; dkim list; user list; user list --long; user logins {Activity.USER}
    alias list; quota list; quota show {ALICE}; vacation show {BOB}; app-password list {DAVE}; token list; admin list; support list
    send-as list; sender list --all; poster list; policy list; forwarding list --all; route list; relay-recipient list
    route test --from {records.STRANGER} --to {Policy.FORWARDER}; sieve list {DAVE}; mailbox list {ALICE}; mailbox rights {ALICE} Shared
    message list {ALICE}; history {ALICE}; trace --to {ALICE}; search --user {ALICE} --subject team; deleted list {Holds.HELD}
    hold list; retention list; queue list --state held; backup --list BACKUP; backup --verify BACKUP
    user remove {BOB} --dry-run; user leave {BOB} --dry-run; user lockdown {DAVE} --dry-run; domain remove tenant.example --with-users -n
    mailbox clear {ALICE} INBOX --dry-run; expire {ALICE} --age 1d --dry-run; deleted purge --days 0 --dry-run; erase --dry-run
    restore BACKUP --user {ALICE} --dry-run; retention set {ALICE} 30 --dry-run
    token create new; app-password create {ALICE} new; dkim generate {DOMAIN} --algorithm ed25519; hold add {BOB} --reason new
    support grant {Roles.CUSTOMER} --to {Roles.HELPDESK} --reason new
"""
# The commands of 0.3.0. They need its records.
LATER_COMMANDS = f"""
    deputy list; destination list; clock show; domain show acme.example; user show {Deputies.OWNER}; user show {Deputies.WRITER}
    user show {Authors.USER}; user show {Authors.BY_CUSTOMER}; user list --largest 3; message list {ALICE} --long
    domain set authors.example --customer acme --dry-run --force; domain rename authors.example renamed.example --dry-run
    user rename {Deputies.OWNER} renamed@{DOMAIN} --dry-run; user invite {ALICE}
"""
ROUTES = f"""
    /domains/tenant.example/details /domainDetails /domains/example.org/dkim /users /userDetails /users/{Roles.CUSTOMER}/support
    /users/{Policy.FORWARDER}/account /users/{DAVE}/app-passwords /users/{Activity.USER}/logins /mappings
    /addresses?type=group /address/forwards/{Policy.FORWARDER} /address/aliases/{ALICE} /policy/send-as /policy/senders /policy/posters
    /policy/settings /policy/retention /policy/routes /policy/relay-recipients /users/{ALICE}/mailboxes
    /users/{ALICE}/mailboxes/INBOX/messages
    /users/{ALICE}/history /vacation/{BOB} /sieve/{DAVE}/scripts /deletedMessages/users/{Holds.HELD} /holds /quota /quota/users
    /quota/users/{ALICE} /mailQueues /audit?user={DAVE} /statistics /status /session /tokens /administrators
"""
TYPES = {dict: "object", list: "array", str: "string", int: "number", float: "number", bool: "boolean"}


def members(value, path):
    """Yields "PATH" for each member, and "PATH: TYPE" unless it is null."""
    yield path
    if value is not None:
        yield f"{path}: {TYPES[type(value)]}"
    if isinstance(value, dict):
        for name, item in value.items():
            # The names of statements are internal, and only those that have run are listed.
            yield from members(item, f"{path}.{'*' if path.endswith('.statements') else name}")
    elif isinstance(value, list):
        for item in value:
            yield from members(item, f"{path}[]")


def answers(server, backup, commands):
    server.deliver(message("now"), ALICE)
    token = features.ask(server, "token", "create", "all", "--scope", "all")["token"]
    for route in ROUTES.split():
        status, content = request(server, "admin", "GET", route, token)
        assert status == 200, (route, content)
        yield f"GET {route}", json.loads(content)
    for user in USERS:
        yield "user show", features.ask(server, "user", "show", user)
    for command in filter(None, map(str.strip, commands.replace("\n", ";").split(";"))):
        yield command, features.ask(server, *(backup if word == "BACKUP" else word for word in shlex.split(command)))


def describe(recorded, binary):
    """Runs BINARY on a copy of the SQLite store in the folder RECORDED, at the time of its recording."""
    recording = stores.read_recording(recorded)
    commands = COMMANDS + (LATER_COMMANDS if "Deputies" in recording["records"] else "")
    with features.refusing_relay() as relay:
        settings = features.settings(relay) | records.settings() | {"sandbox": {"directories": [str(recorded / "backup")]}}
        with contextlib.closing(stores.server_on_copy(recorded, None, settings, binary)) as server:
            stores.set_clock(server, recording["time"])
            found = answers(server.start(), recorded / "backup", commands)
            return sorted({one for name, answer in found for one in members(answer, f"{name} $")})
