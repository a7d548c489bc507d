# SPDX-License-Identifier: Apache-2.0
"""The commands, options and configuration keys that the manual names exist."""

import functools
import re
import subprocess
import textwrap

import pytest
import yaml

from support.command_help import listed_commands
from support.posthouse import BINARY, ROOT

PAGES = sorted(path for folder in ("start", "tasks", "cluster", "reference") for path in (ROOT / "docs" / folder).glob("*.md"))
GLOBAL_OPTIONS = re.compile(r"^(?:(?:-c|--config|-s|--set) \S+ ?|(?:-j|--json) ?)*")
FILE_OR_HOST = re.compile(r"\.example\b|\.(?:yaml|xml|jsonl?|log|sock|properties|conf|php)$")
KEYS_OF_JAMES = {"quota.compatibility.mode"}
FENCED = re.compile(r"(?ms)^ *```(\w*)\n(.*?)^ *```$")


def posthouse(*words):
    return subprocess.run([BINARY, *words], capture_output=True, text=True, timeout=60, check=False)


@functools.cache
def help_text(command):
    return posthouse("help", *command.split()).stdout


@functools.cache
def commands():
    return listed_commands(help_text(""))


def options(command):
    lines = re.findall(r"(?m)^ +(-\w, |)(--[\w-]+(?:, --[\w-]+)*)", help_text(command).split("\nOptions:\n")[1])
    return set(re.findall(r"-[\w-]+", " ".join(map("".join, lines))))


def code_blocks(text):
    """Returns (language, text) of each fenced or indented block."""
    indented = re.findall(r"(?m)(?<=\n\n)(?: {4,}\S.*\n)+", FENCED.sub("", text))
    return [(language, textwrap.dedent(block)) for language, block in FENCED.findall(text) + [("", block) for block in indented]]


def code_spans(text):
    return [" ".join(span.split()) for span in re.findall(r"`([^`]+)`", FENCED.sub("", text))]


def command_lines(text):
    """Yields the arguments of each call of posthouse, without quoted text."""
    blocks = [block.replace("\\\n", "") for language, block in code_blocks(text) if language in ("", "sh")]
    for line in [*code_spans(text), *"\n".join(blocks).splitlines()]:
        unquoted = re.sub(r"'[^']*'|\"[^\"]*\"", "TEXT", line)
        for call in re.findall(r"(?:^|[|;&(] *|sudo |xargs -I \w+ )posthouse ([^|;&#)]*)", unquoted):
            yield " ".join(call.split())


def command_problem(line):
    words = GLOBAL_OPTIONS.sub("", line).split()
    if words[:2] == ["task", "submit"] and words[2:]:
        words = words[2:]
    if not words or not words[0][0].islower():
        return None  # a placeholder, or an option such as --help
    name = next((name for name in (" ".join(words[:2]), words[0]) if name in commands()), None)
    if name is None:
        is_group = any(known.startswith(f"{words[0]} ") for known in commands()) and not (words[1:] and words[1][0].islower())
        return None if is_group else "no such command"
    words = words[: words.index("--")] if "--" in words else words
    used = {word.split("=")[0] for word in words if re.match(r"--?[a-z]", word)}
    unknown = set() if name == "sendmail" else used - options(name)
    return f"no option {', '.join(sorted(unknown))}" if unknown else None


@functools.cache
def keys():
    """Returns the full name of every key, from the generated reference."""
    found, prefix = set(), ""
    for heading, key in re.findall(r"(?m)^## (.*)|^\| `(\w+)` \|", (ROOT / "docs/reference/configuration.md").read_text()):
        if heading:
            prefix = "" if heading == "Top level" else heading.replace("[]", "") + "."
        else:
            found.add(prefix + key)
    return found


def names_in(value, prefix=""):
    if isinstance(value, list):
        return {name for item in value for name in names_in(item, prefix)}
    if isinstance(value, dict):
        return {name for key, item in value.items() for name in (f"{prefix}{key}", *names_in(item, f"{prefix}{key}."))}
    return set()


def named_keys(text):
    """Yields the keys of each YAML example that has a key of the top level, and each span of the form `section.key`."""
    sections = {key.split(".")[0] for key in keys() if "." in key}
    for span in code_spans(text):
        found = re.match(r"([a-z0-9_]+)((?:\[\])?(?:\.[a-z0-9_]+(?:\[\])?)+)(?:$|[:=])", span)
        if found and found[1] in sections and not FILE_OR_HOST.search(found[2]):
            yield re.sub(r"\[\]|\.\d+", "", found[1] + found[2])
    examples = [block for _, block in code_blocks(text)] + [span for span in code_spans(text) if re.fullmatch(r"\w+: \{.*\}", span)]
    for example in examples:
        if keys() & set(re.findall(r"(?m)^(\w+):(?: |$)", example)[:1]):
            yield from names_in(yaml.safe_load(example))


@pytest.mark.parametrize("page", PAGES, ids=lambda page: f"{page.parent.name}/{page.name}")
def test_commands_and_keys_exist(page):
    text = page.read_text()
    problems = [f"posthouse {line}: {problem}" for line in command_lines(text) if (problem := command_problem(line))]
    problems += [f"{key}: no such key" for key in sorted(set(named_keys(text)) - keys() - KEYS_OF_JAMES)]
    assert not problems, "\n".join(problems)


def test_mistakes_are_found():
    text = "Run `posthouse user delete` or set `vault.day`.\n\n    posthouse -c FILE queue list --held\n\n```yaml\nsmtp: {size: 1}\n```\n"
    assert [command_problem(line) for line in command_lines(text)] == ["no such command", "no option --held"]
    assert set(named_keys(text)) - keys() == {"vault.day", "smtp.size"}


def test_the_tables_for_postfix_and_dovecot_name_only_commands_and_keys():
    tables = (ROOT / "docs/start/from-postfix-dovecot.md").read_text().split("\n## No equivalent")[0]
    names = {span for cell in re.findall(r"(?m)^\|[^|]*\|([^|]*)\|", tables) for span in code_spans(cell)}
    named = {name for name in names if not name.startswith("posthouse ")}
    assert len(named) > 20 and named <= keys()
