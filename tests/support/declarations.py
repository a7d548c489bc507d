# SPDX-License-Identifier: Apache-2.0
"""Reads the declarations of the administrative operations, and finds in the sources which arguments each function reads."""

import dataclasses
import re

from support.posthouse import ROOT

TABLE = ROOT / "src/admin/core/table"
KEY = re.compile(r'(?:WORD\(|MEMBER\(|OPTION\(\w+, )"([\w-]+)", \w+, ([\w |]+)')
DEFINITION = re.compile(r"^(?:static |const |struct |\w+ )[^;{}]*\{$.*?^\}(?: (\w+)\[\w*\] = \{.*?\})?;?$", re.MULTILINE | re.DOTALL)
# These run other operations, which have declarations of their own.
NESTED = {"ph_admin_run", "ph_admin_rehearse"}


@dataclasses.dataclass
class Operation:
    function: str
    scopes: set
    flags: set
    arguments: dict  # the traits by key


def operations():
    shared = dict(re.findall(r"^#define (\w+)\(\.\.\.\)(.*)", (TABLE / "rows.def").read_text().replace("\\\n", ""), re.MULTILINE))

    def rows(text):
        found = {key: set(re.findall(r"\w+", traits)) for key, traits in KEY.findall(text)}
        for name in set(re.findall(r"\b([A-Z_]+)\(", text)) & set(shared):
            found |= rows(shared[name])
        return found

    text = "".join(path.read_text() for path in sorted(TABLE.glob("*.def")))
    found = re.findall(r'^OP\("([^"]+)", (\w+), ([\w |]+), ([\w |]+)(.*(?:\n .*)*)', text, re.MULTILINE)
    assert len(found) == text.count('\nOP("')
    return {name: Operation(function, set(re.findall(r"[A-Z_]+", scopes)), set(re.findall(r"[A-Z_]+", flags)), rows(rest))
            for name, function, scopes, flags, rest in found}


class Sources:
    """The functions and tables of the operations, by (file, name). A key that comes from a table is not found."""

    def __init__(self):
        self.texts, self.public = {}, {}
        for path in (path for folder in ("core", "operations") for path in (ROOT / "src/admin" / folder).rglob("*.c")):
            for match in DEFINITION.finditer(path.read_text()):
                name = match[1] or re.search(r"(\w+) ?(?:[(\[{]|=)", match[0])[1]
                self.texts[path, name] = match[0]
                if name.startswith("ph_") and not match[0].startswith("static "):
                    self.public[name] = path, name
        self.getters = {}  # the position of the parameter that is a key
        for _ in range(4):
            for place, text in self.texts.items():
                parameters = [one.rpartition("*")[2] for one in text.partition("(")[2].partition(")")[0].split(",")]
                for key in set(self.key_expressions(place)) & set(parameters):
                    self.getters[place] = parameters.index(key)

    def find(self, path, name):
        return (path, name) if (path, name) in self.texts else self.public.get(name)

    def key_expressions(self, place):
        body = self.texts[place].partition("{")[2]
        yield from re.findall(r"json_object_get\((?:[\w>.-]+->)?arguments,\s+([^()]+)\)", body)
        for name, rest in re.findall(r"(\w+)\((?=([^()]*))", body):
            if (position := self.getters.get(self.find(place[0], name))) is not None:
                yield from (one.strip() for one in rest.split(",")[position:position + 1])

    def keys_read_by(self, function):
        """Returns (file name, key) for each literal key that the function, or one that it can reach, reads."""
        seen, waiting = set(), {self.public[function]}
        while waiting:
            place = waiting.pop()
            seen.add(place)
            names = set(re.findall(r"(?<![\w.>])\w+", re.sub(r'"(?:[^"\\]|\\.)*"|/\*.*?\*/', "", self.texts[place], flags=re.DOTALL)))
            waiting |= {self.find(place[0], name) for name in names - NESTED} - seen - {None}
        return {(place[0].name, key.strip('"')) for place in seen for key in self.key_expressions(place) if key.startswith('"')}
