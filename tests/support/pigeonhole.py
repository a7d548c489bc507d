# SPDX-License-Identifier: Apache-2.0
"""Generates Sieve scripts and messages from a seed, and runs them in Pigeonhole's sieve-test.

Every generated rule that matches files into a mailbox whose name has the rule's number and its match variables. The list of
actions therefore shows the result of each test. The generator avoids the differences that docs/reference/sieve-language.md lists,
and the faults of Pigeonhole 0.5.19: `body :raw` and the text of an empty group after a header edit, `:index` together with a zone
or `:count`, and `?` next to a letter in a pattern.
"""

import base64
import os
import pathlib
import quopri
import re
import subprocess
import tempfile

SENDER = "sender+s@example.net"
RECIPIENT = "alice+lists@example.org"
NOBODY = 65534
REQUIRE = """require ["fileinto", "variables", "regex", "relational", "comparator-i;ascii-numeric", "subaddress", "envelope",
"body", "date", "index", "imap4flags", "editheader", "enotify", "mime", "foreverypart", "copy", "encoded-character", "ihave"];
"""
WORDS = ["tea", "Tea", "green", "TEAPOT", "a", "007", "7", "42x", "Grüße", "a*b", "what?"]
ADDRESSES = ["bob@example.net", "Bob <Bob+tea@Example.NET>", '"Tea, Green" <tea+@example.org>', "a+b+c@tea.example (a comment)",
             "team: x@example.org, green@example.net;"]  # fmt: skip
EMPTY_GROUPS = ["undisclosed-recipients:;", "Tea drinkers: ;", "green:;, tea:;", "tea:;, bob@example.net"]
KEYS = [*WORDS, "", "bob", "example.net", "bob@example.net", "b+c", "lists", "text", "html", "text/plain", "utf-8"]
GLOBS = ["*", "*a*", "?*", "* *", "*e*", "*@*.*", "a\\\\*b", "*\\\\?", "**a", "t*a", "?", "*e*e*", "*?"]
REGEXES = ["^t(ea|eapot)", "([a-z]+) ([a-z]+)", "[[:digit:]]{2,}", "(e+)n?$", "^$", "(gre|te)(.)", "^[^ ]*$", "(x)?a(.*)",
           "\\\\.(net|org)$"]  # fmt: skip
DATES = ["Mon, 5 Jan 2026 23:30:05 -0800", "29 Feb 2024 00:00:00 +0530", "Thu, 31 Dec 1998 12:01 GMT (noon)", "never"]
DATE_PARTS = ["year", "month", "day", "date", "julian", "hour", "minute", "second", "time", "iso8601", "zone", "weekday"]


def text(rng):
    return " ".join(rng.choices(WORDS, k=rng.randint(1, 4)))


def field_text(rng):
    value = text(rng)
    if not value.isascii() or rng.random() < 0.2:
        return f"=?utf-8?b?{base64.b64encode(value.encode()).decode()}?="
    return value.replace(" ", rng.choice([" ", "\r\n ", "\r\n\t"]), 1) + rng.choice(["", " "])


def entity(rng, depth=0):
    if depth < 2 and rng.random() < 0.5:
        parts = b"".join(b"--b%d\r\n%s\r\n" % (depth, entity(rng, depth + 1)) for _ in range(rng.randint(1, 3)))
        return b"Content-Type: multipart/mixed; boundary=b%d\r\n\r\n%s--b%d--\r\n" % (depth, parts, depth)
    charset = rng.choice(["utf-8", "iso-8859-1"])
    content = text(rng).encode(charset)
    encoding, encode = rng.choice([("8bit", bytes), ("base64", base64.b64encode), ("quoted-printable", quopri.encodestring)])
    header = f"Content-Type: text/{rng.choice(['plain', 'csv'])}; charset={charset}\r\nContent-Transfer-Encoding: {encoding}\r\n\r\n"
    return header.encode() + encode(content)


def message(rng):
    fields = [f"Subject: {field_text(rng)}", f"From: {rng.choice(ADDRESSES[:4])}", f"Date: {rng.choice(DATES)}"]
    fields += [f"X-Tag: {field_text(rng)}" for _ in range(rng.randint(0, 3))]
    fields += [f"Received: by a.example; {rng.choice(DATES)}" for _ in range(rng.randint(0, 2))]
    fields += [f"{name}: {', '.join(rng.sample(ADDRESSES[:4], rng.randint(1, 3)))}" for name in ("To", "Cc") if rng.random() < 0.8]
    fields += [f"Reply-To: {ADDRESSES[4]}", f"Bcc: {rng.choice(EMPTY_GROUPS)}", "MIME-Version: 1.0"]
    rng.shuffle(fields)
    return "".join(field + "\r\n" for field in fields).encode() + entity(rng)


def strings(rng, choices):
    return "[" + ", ".join(f'"{item}"' for item in rng.sample(choices, rng.randint(1, 2))) + "]"


def matching(rng, kinds=("is", "contains", "matches", "matches", "regex", "value", "count"), default=""):
    """Returns the match type with its comparator, and the keys."""
    kind = rng.choice(kinds)
    comparator = rng.choice([default, ':comparator "i;octet"'])
    relation = rng.choice(["gt", "ge", "lt", "le", "eq", "ne"])
    if kind == "count":
        return f':count "{relation}" :comparator "i;ascii-numeric"', f'"{rng.randint(0, 3)}"'
    if kind == "value":
        return f':value "{relation}" :comparator "i;ascii-numeric"', strings(rng, ["7", "42", "0", "tea"])
    return f":{kind} {comparator}", strings(rng, {"matches": GLOBS, "regex": REGEXES}.get(kind, KEYS))


def condition(rng, depth=0):
    if depth < 2 and rng.random() < 0.2:
        first, second = condition(rng, depth + 1), condition(rng, depth + 1)
        return rng.choice([f"not {first}", f"allof({first}, {second})", f"anyof({first}, {second})"])
    how, keys = matching(rng)
    part = rng.choice(["", ":all", ":localpart", ":domain", ":user", ":detail"])
    index = rng.choice(["", "", ":index 1", ":index 2", ":index 1 :last"])
    zone = rng.choice([":originalzone", ':zone "+0000"', ':zone "-0930"'])
    option = rng.choice([":type", ":subtype", ":contenttype"])
    string_how, string_keys = matching(rng, default=':comparator "i;ascii-casemap"')
    group_how, group_keys = matching(rng, ["contains", "matches", "regex"])  # :count differs for an empty group
    body_how, body_keys = matching(rng, ["contains"])
    return rng.choice([
        f"header {how} {strings(rng, ['subject', 'X-TAG', 'x-none'])} {keys}",
        f'header {"" if ":count" in how else index} {how} "x-tag" {keys}',
        f"address {part} {how} {strings(rng, ['from', 'to', 'cc', 'reply-to'])} {keys}",
        f'address {part} {group_how} "bcc" {group_keys}',
        f"envelope {part} {how} {strings(rng, ['from', 'to'])} {keys}",
        f'string {string_how} ["${{v}}", "${{hex:74 65}}${{unicode:61}}"] {string_keys}',
        f'date {zone} :matches "{rng.choice(["date", "received"])}" "{rng.choice(DATE_PARTS)}" "*"',
        f'date {index} :matches "received" "second" "*"',
        'header :mime :anychild :param "charset" :matches "content-type" "*-*"',
        f'header :mime {rng.choice(["", ":anychild"])} {option} {how} "content-type" {keys}',
        f"body {rng.choice([':raw', ':text', ':content ' + strings(rng, ['text/plain', 'text', 'image'])])} {body_how} {body_keys}",
        f"exists {strings(rng, ['to', 'cc', 'x-tag', 'x-none'])}",
        f"size {rng.choice([':over', ':under'])} {rng.choice(['400', '600', '1K'])}",
        f"hasflag {strings(rng, ['a', 'B', 'c'])}",
    ])  # fmt: skip


def command(rng, may_edit):
    how, keys = matching(rng, ["is", "contains"])
    groups = [[":lower", ":upper"], [":upperfirst", ":lowerfirst"], [":quotewildcard", ":length"]]
    modifiers = " ".join(rng.choice(["", *group]) for group in groups)
    edits = [
        f'addheader {rng.choice(["", ":last"])} "X-Tag" "{text(rng)}";',
        f'deleteheader {rng.choice(["", ":index 1", ":index 1 :last"])} {how} "x-tag" {keys};',
    ]
    return rng.choice([
        f'set {modifiers} "v" "{text(rng)}";',
        f"{rng.choice(['addflag', 'setflag', 'removeflag'])} {strings(rng, ['a', 'b', 'a c'])};",
        f'foreverypart {{ if header :mime :subtype "content-type" "{rng.choice(["csv", "none"])}" {{ break; }} set "v" "${{v}}p"; }}',
        *(edits if may_edit else []),
    ])  # fmt: skip


def script(rng, rules=30):
    lines = []
    may_edit = rng.random() < 0.5
    for number in range(rules):
        result = f'set :encodeurl "r" "${{0}}-${{1}}-${{2}}"; fileinto :copy "r{number}-${{r}}";'
        before = command(rng, may_edit) if rng.random() < 0.4 else ""
        lines.append(f'{before} if string :matches "" "*" {{}} if {condition(rng)} {{ {result} }}\n')
    source = REQUIRE + "".join(lines)
    return (source.replace("body :raw", "body :text").replace('"bcc"', '"cc"') if may_edit else source).encode()


def mailboxes(source, mail):
    """Returns the mailboxes that sieve-test files MAIL into, without the implicit keep."""
    with tempfile.TemporaryDirectory() as name:
        home = pathlib.Path(name)
        (home / "test.sieve").write_bytes(source)
        (home / "test.eml").write_bytes(mail)
        (home / "dovecot.conf").write_text(
            f"mail_location = maildir:{home}/mail\nbase_dir = {home}/run\nssl = no\npostmaster_address = postmaster@example.org\n"
            "plugin {\n  sieve_extensions = +editheader\n}\n"
        )
        account = {}
        if os.geteuid() == 0:  # Dovecot refuses to open mail as root
            os.chown(home, NOBODY, NOBODY)
            account = {"user": NOBODY, "group": NOBODY, "extra_groups": []}
        done = subprocess.run(
            ["/usr/bin/sieve-test", "-c", "dovecot.conf", "-f", SENDER, "-a", RECIPIENT, "-r", RECIPIENT, "test.sieve", "test.eml"],
            cwd=home, env={"HOME": name, "USER": "nobody", "TZ": "UTC"}, capture_output=True, timeout=120, check=False, **account,
        )  # fmt: skip
    assert done.returncode == 0, done.stderr
    return re.findall(r"store message in folder: (.*)", done.stdout.decode().split("Implicit keep:")[0])
