# SPDX-License-Identifier: Apache-2.0
"""Lists public names: those that a release's manual shows, and those that a binary has.

A name is a string such as "command user add --yes", "key smtp postmaster", "route /users GET", "metric posthouse_up" or "event ready".
"""

import collections
import http.client
import json
import re
import textwrap

from support.command_help import listed_commands
from support.releases import release_file

# Routes that the OpenAPI document does not describe: (listener, method, path).
OTHER_ROUTES = [
    ("admin", "GET", "/"), ("admin", "GET", "/console/console.css"),
    ("jmap", "GET", "/.well-known/jmap"), ("jmap", "GET", "/jmap/session"), ("jmap", "POST", "/jmap/api"),
    ("jmap", "POST", "/jmap/upload/account/"), ("jmap", "GET", "/jmap/download/account/blob/name"),
    ("jmap", "GET", "/jmap/events"), ("jmap", "GET", "/jmap/ws"),
]  # fmt: skip
LISTS = {
    "milters": [{"address": "unix:/nonexistent/milter.sock"}],
    "outbound": {"mode": "direct", "routes": [{"relay_host": "relay.example"}],
                 "tls_policies": [{"domain": "example.net", "policy": "may"}]},
}  # fmt: skip
C_STRING = r'"(?:[^"\\]|\\.)*"'


def request(server, listener, method, path, token=None):
    """Returns (status, content)."""
    connection = http.client.HTTPConnection(*server.address(listener, "none"), timeout=60)
    try:
        connection.request(method, path, headers={"Authorization": f"Bearer {token}"} if token else {})
        response = connection.getresponse()
        return response.status, response.read()
    finally:
        connection.close()


def routes(server):
    """Lists each method and query parameter. The manual refers to the OpenAPI document for those of the admin API."""
    found = {f"route {listener}:{path} {method}" for listener, method, path in OTHER_ROUTES
             if request(server, listener, method, path)[0] not in (404, 405)}  # fmt: skip
    for path, operations in json.loads(request(server, "admin", "GET", "/openapi.json")[1])["paths"].items():
        for method, operation in operations.items():
            queries = [f"?{one['name']}" for one in operation.get("parameters", []) if one["in"] == "query"]
            found |= {f"route admin:{re.sub(r'{[^}]*}', '{}', path)} {method.upper()}{query}" for query in ("", *queries)}
    return found


def options(command, spellings):
    """SPELLINGS are texts such as "-y, --yes"."""
    return {f"command {command} {name}" for names in ("--help", *spellings) for name in names.split(", ")}


def of_manual(release, server):
    """SERVER runs the release."""

    def sections(page, marker):
        text = release_file(release, f"docs/reference/{page}.md").decode()
        return re.findall(rf"(?ms)^{marker} ([^\n]+)\n(.*?)(?=^##|\Z)", text)

    def first_cells(text):
        return re.findall(r"(?m)^\| (`.*?`) \|", text)

    found = routes(server)
    for command, text in sections("cli", "###"):
        found |= options(command, [", ".join(re.findall(r"`(-[\w-]+)", cell)) for cell in first_cells(text) if cell.startswith("`-")])
    for title, text in sections("configuration", "##"):
        if "| key | value | default |" in text:
            section = title if title.islower() else "."
            found |= {f"key {section} {cell.strip('`')}" for cell in first_cells(text)}
    for _, text in sections("metrics", "##"):
        found |= {f"metric {name}" for name in re.findall(r"(?m)^\| `(\w+)` \| (?:counter|gauge|histogram) ", text)}
    for _, text in sections("log-events", "##"):
        if "| event | level |" in text:
            found |= {f"event {name}" for cell in first_cells(text) for name in re.findall(r"`([a-z0-9-]+)`", cell)}
    return found


def commands(server):
    found = set()
    for command in listed_commands(server.cli("--help").stdout.decode()):
        text = server.cli(*command.split(), "--help").stdout.decode().split("\nOptions:\n")[1].split("\n\n")[0]
        found |= options(command, re.findall(r"(?m)^ {2,6}((?:--?[\w-]+, )*--[\w-]+)", text))
    return found


def keys(server):
    """Each list of sections gets an item, because `check-config` prints only the keys of items."""
    path = server.directory / "lists.yaml"
    path.write_text(json.dumps(server.config | LISTS))
    found = set()
    for key in json.loads(server.cli("--json", "--config", path, "check-config").stdout):
        parts = re.sub(r"\.\d+\.", "[].", key).split(".")
        found |= {f"key {'.'.join(parts[:end]) or '.'} {parts[end].removesuffix('[]')}" for end in range(len(parts))}
    return found


def call_arguments(code, start):
    """Splits the arguments of the C call whose opening parenthesis ends at START."""
    arguments, depth = [""], 0
    for token in re.compile(rf"{C_STRING}|'(?:[^'\\]|\\.)+'|.", re.DOTALL).finditer(code, start):
        text = token.group()
        depth += (text in ("(", "{")) - (text in (")", "}"))
        if depth < 0:
            break
        if text == "," and depth == 0:
            arguments.append("")
        else:
            arguments[-1] += text
    return arguments


def log_events(source):
    """Lists the literals passed for a parameter `const char *event`, and the names of history events."""
    files = [path.read_text(encoding="utf-8") for path in sorted((source / "src").rglob("*.[ch]"))
             if not re.search(r"^(test|fuzz)_|_(test|fixture)\.", path.name)]  # fmt: skip
    everything = "\n".join(files)
    expressions = re.findall(r"struct ph_history_event \w+ = \{[^;]*?\.name = ([^,]*)", everything)
    for code in files:
        for is_static, function, before in re.findall(r"(?m)^(static )?\w[\w *]*?\b(\w+)\(([^()]*)const char \*event\b", code):
            scope = code if is_static else everything
            for call in re.finditer(rf"{function}\(", scope):
                expressions += call_arguments(scope, call.end())[before.count(","):][:1]
    return sorted({name for expression in expressions for name in re.findall(r'"([a-z0-9-]+)"', expression)})


def of_binary(server, source):
    """SERVER is running, and was built from the tree SOURCE. No run causes all metrics and log events, so they are searched for."""
    metrics = {f"metric {name.decode()}" for name in re.findall(rb"\b(?:posthouse|process)_\w+(?=\0)", server.binary.read_bytes())}
    return commands(server) | keys(server) | routes(server) | metrics | {f"event {name}" for name in log_events(source)}


def format_names(names):
    """Names that differ only in their last word share lines: "GROUP: WORD WORD"."""
    groups = collections.defaultdict(list)
    for name in sorted(names):
        group, word = name.rsplit(" ", 1)
        groups[group].append(word)
    return "".join(f"{group}: {line}\n" for group, words in groups.items()
                   for line in textwrap.wrap(" ".join(words), 130, break_on_hyphens=False, break_long_words=False))  # fmt: skip


def parse_names(text):
    return {f"{group} {word}" for group, words in (line.split(": ") for line in text.splitlines()) for word in words.split()}
