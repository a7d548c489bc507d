# SPDX-License-Identifier: Apache-2.0
"""A file for `apply` that has every section and every type of rule."""

import json

EVERYTHING = """
site: {isolation: on, quota_messages: 90000}
domains:
  example.org: {customer: acme, user_limit: 9, bytes_limit: 50G, messages_limit: 7000, quota_bytes: 1536M}
  bücher.example: {customer: acme}
  other.example: {suspended: yes, isolation: off}
users:
  alice@example.org: {password: correct-horse-battery, display_name: "No", oidc_subject: "007", quota_bytes: none}
  bob@example.org: {suspended: yes, protocols: "imap, pop3", networks: [192.0.2.0/24], quota_messages: 0}
  gone@example.org: {closed: yes}
  jörg@bücher.example: {display_name: "Jörg: #1"}
  help@example.org: {shared_with: [all@example.org]}
aliases:
  "@bücher.example": "@example.org"
  noreply@example.org: /dev/null
  desk@example.org: help@example.org
groups:
  all@example.org: [team@example.org]
  everyone@example.org: "@example.org"
  team@example.org: alice@example.org, bob@example.org
forwards:
  alice@example.org: [alice@example.org, out@example.net]
  gone@example.org: bob@example.org
rules:
  send-as: [{address: desk@example.org, user: team@example.org}]
  sender:
    - {pattern: 198.51.100.0/24, action: block}
    - {pattern: example.net, action: not-spam, scope: alice@example.org}
    - {pattern: pat@example.net, action: allow, scope: example.org}
  poster: [{group: all@example.org, who: example.org}]
  policy:
    - {name: example.org, key: journal, value: alice@example.org}
    - {name: all, key: hold-notice, value: true}
    - {name: bob@example.org, key: limit-per-day, value: 100}
  retention: [{name: all, mailbox: '\\trash', days: 2w}, {name: bob@example.org, days: never}]
  forwarding: [{target: example.net, scope: example.org}]
  route: [{pattern: old@example.org, hop: "smtp:old.example.net"}]
  relay-recipient: [ann@example.net]
  deputy: [{user: bob@example.org, deputy: alice@example.org, access: "send-as, write until 2030-08-15"}]
  destination: [{destination: example.net, action: pause}, {destination: all, action: soft-bounce}]
"""


def apply(store, text, *words, code=0):
    """Confirms, unless `code` is 77, the refusal for lack of --yes."""
    data = text if isinstance(text, bytes) else text.encode()
    result = store.cli("--json", "apply", "-", *words, stdin=data, check=False, confirms=code != 77)
    assert result.returncode == code, result.stdout.decode() + result.stderr.decode()
    return json.loads(result.stdout)


def commands(store, text, *words):
    return [change["command"] for change in apply(store, text, *words)["changes"]]


def dump(store, *words):
    return store.cli("dump", *words).stdout.decode()
