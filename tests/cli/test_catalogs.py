# SPDX-License-Identifier: Apache-2.0
"""The shipped catalogs have exactly the texts that the source uses."""

import json
import pathlib
import re

import pytest

SOURCE = pathlib.Path(__file__).parents[2] / "src"
CATALOGS = {path.stem: json.loads(path.read_text()) for path in (SOURCE / "delivery/language").glob("*.json")}
STRING = r'"(?:[^"\\\n]|\\.)*"'
STRINGS = rf"(?:{STRING}\s*)+"
ERROR = "error: "
PAGE_HANDLERS = [*(SOURCE / "api/account").glob("*.c"), SOURCE / "api/sign_in.c", SOURCE / "api/sso.c", SOURCE / "api/second_factor.c"]
# They stay in the log, or only the console or another program than the page gets them.
NEVER_SHOWN = re.compile(r"expected |no session token|the session |the user was removed|is a mirror|needs HTTPS|not configured|^%s$")


def joined(literals):
    return "".join(json.loads(one) for one in re.findall(STRING, literals))


def used_texts():
    found = []
    for path in sorted(SOURCE.rglob("*.c")):
        found += map(joined, re.findall(rf"PH_TEXT\(\s*({STRINGS})\)", path.read_text()))
    for path in sorted((SOURCE / "api").rglob("*.js")):
        text = path.read_text()
        found += map(joined, re.findall(rf"\b(?:t|tNodes)\(({STRING})", text))
        found += [joined(form) for forms in re.findall(rf"\btCount\([^,]+, ({STRING}), ({STRING})", text) for form in forms]
    return list(dict.fromkeys(found))


def placeholders(text):
    return sorted(re.findall(r"\{\{(.*?)\}\}", text))


def shape(text):
    """Makes a format of C, a template of JavaScript and the key of an error comparable."""
    return re.sub(r"\{\{\w+\}\}|\$\{[\w.]+\}|%(?:\.\*|\.\d+)?(?:ll|z)?[sdu]", "%", text)


def test_english_lists_every_text_and_no_other():
    english = {key: value for key, value in CATALOGS["en"].items() if not key.startswith("_")}
    assert {key for key in english if not key.startswith(ERROR)} == set(used_texts())
    assert [key for key, value in english.items() if value != key.removeprefix(ERROR)] == []


def test_the_errors_are_those_that_the_server_sends():
    errors = {shape(key.removeprefix(ERROR)) for key in CATALOGS["en"] if key.startswith(ERROR)}
    literals = set()
    for path in [*(SOURCE / "api").rglob("*.c"), *(SOURCE / "auth").rglob("*.c"), SOURCE / "account/authors.c"]:
        found = re.findall(rf"(?<=[(,?:=])\s*({STRINGS})", path.read_text())
        literals |= {shape(joined(one)) for one in found if not re.search(r"\\[0-9x]", one)}
    for path in (SOURCE / "api").rglob("*.js"):
        literals |= set(map(shape, re.findall(r"`([^`]*)`", path.read_text())))
    assert errors - literals == {"expected an email address or a domain, found %"}  # rule_types.c composes it
    sent = {joined(one) for path in PAGE_HANDLERS for one in re.findall(rf"ph_fail\(\s*call->err,\s*\w+,\s*({STRINGS})", path.read_text())}
    assert len(sent) > 20 and {one for one in sent if shape(one) not in errors and not NEVER_SHOWN.search(one)} == set()


def test_the_page_has_no_text_outside_the_catalogs():
    shared = [SOURCE / "api/console" / name for name in ("password_form.js", "second_factor.js", "sso.js")]
    for path in [*(SOURCE / "api/account").glob("*.js"), *shared]:
        code = re.sub(r"(?m)(^|\s)//.*", "", path.read_text())
        literals = re.findall(STRING, re.sub(r"\(/.*/[a-z]*[,)]", "", code))
        sentences = [one for one in map(joined, literals) if re.match(r"[A-Z][a-z]+(?: |\.|$)", one)]
        assert set(sentences) - set(CATALOGS["en"]) == set(), path


@pytest.mark.parametrize("language", ["de", "fr"])
def test_a_translation_is_complete_and_keeps_the_placeholders(language):
    catalog = CATALOGS[language]
    assert set(catalog) == {*CATALOGS["en"], "_note"} and "Machine-translated" in catalog["_note"]
    assert [key for key, value in catalog.items() if not value or placeholders(value) != placeholders(key)] == []
    assert [key for key, value in catalog.items() if key.startswith(ERROR) and value.endswith(".")] == []
