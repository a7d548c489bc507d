# SPDX-License-Identifier: Apache-2.0
"""Formats the results of the headline benchmark, and writes them between the markers in the documentation."""

import pathlib
from typing import Any

import report
from mail_run import Results
from mail_works import IN_CLEAR, MIX, WORKS, Work

SERVERS = (report.OURS, *report.PEERS)


def measured(results: Results, is_tls: bool) -> list[Work]:
    return [work for work in WORKS if work.is_tls == is_tls and work.name in results[report.OURS]["works"]]


def full_title(work: Work) -> str:
    return f"{work.title}, {'TLS' if work.is_tls else 'in clear'}"


def cpu_table(results: Results, is_tls: bool) -> str:
    head = [f"per message, {'over TLS' if is_tls else 'in clear'}", *(f"{title} CPU ms" for title in report.TITLES), "limit CPU ms",
            "CPU relative to Dovecot", *(f"{title} bytes on disk" for title in report.TITLES)]  # fmt: skip
    rows = []
    for work in measured(results, is_tls):
        cpu = [report.number(report.median(results, server, work.name, "cpu_ms"), 3) for server in (*SERVERS, "limit")]
        disk = [report.number(results.get(server, {}).get("disk", {}).get(work.kind.name), 0) for server in SERVERS]
        rows.append([work.title, *cpu, report.spread(report.ratios(results, work.name, "cpu_ms"), 2), *disk])
    return str(report.markdown(head, rows)) if rows else ""


def rates_table(results: Results) -> str:
    rows = []
    for work in (*measured(results, is_tls=True), *measured(results, is_tls=False)):
        rates = [report.number(report.median(results, server, work.name, "rate"), 0) for server in (*SERVERS, "limit")]
        rows.append([full_title(work), *rates, report.number(report.median(results, report.OURS, work.name, "bytes"), 0)])
    return str(report.markdown(["messages per second", *report.TITLES, "limit", "mean bytes per message"], rows))


def logins_table(results: Results) -> str:
    rows = []
    for name in ("first", "repeated"):
        cpu = [report.number(results.get(server, {}).get("logins", {}).get(name)) for server in (report.OURS, "dovecot")]
        rows.append([f"{name} login", *cpu])
    return str(report.markdown(["IMAP session over TLS with Argon2id", "Posthouse CPU ms", "Dovecot CPU ms"], rows))


def readme_table(results: Results) -> str:
    rows = []
    for work in measured(results, is_tls=True):
        if work.kind == MIX or (work.kind, work.operation) in IN_CLEAR:
            cpu = report.medians(results, work.name, "cpu_ms", 3 if work.kind == MIX else 1)[:2]
            rows.append([work.title, *cpu])
    rows.append(["bytes on disk, mix", *(report.number(results[server]["disk"][MIX.name], 0) for server in (report.OURS, "dovecot"))])
    return str(report.markdown(["CPU ms per message", "Posthouse", "Dovecot"], rows))


def cpu_tables(results: Results) -> list[str]:
    return [cpu_table(results, is_tls=True), cpu_table(results, is_tls=False), logins_table(results)]


def as_text(results: Results) -> str:
    return str(report.paragraphs([*cpu_tables(results), rates_table(results)]))


def record(results: Results, machine: dict[str, Any], root: pathlib.Path) -> None:
    docs = root / "docs"
    about = f"{report.describe_machine(machine)} Medians of {machine['rounds']} rounds."
    chart = "![CPU per message relative to Dovecot](performance-sqlite.svg)"
    report.write_section(docs / report.SUMMARY_PAGE, "mail", [about, *cpu_tables(results), chart])
    report.write_section(docs / report.DETAILS_PAGE, "mail", [about, rates_table(results)])
    introduction = (f"Medians from `make bench` on {machine['processors']} shared processors, with the SQLite engine, over TLS. "
                    "The mix has real mail text and attachments, in messages of 3 to 350 KB.")  # fmt: skip
    report.write_section(root / "README.md", "mail", [introduction, readme_table(results)])
    bars = {full_title(work): report.ratios(results, work.name, "cpu_ms") for work in WORKS}
    report.plot({title: values for title, values in bars.items() if values}, docs / "reference/performance-sqlite.svg")
