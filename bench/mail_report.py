# SPDX-License-Identifier: Apache-2.0
"""Formats the results of the headline benchmark, and writes them between the markers in the documentation."""

from typing import Any

import report
from mail_run import Results
from mail_works import IN_CLEAR, LARGE, MIX, WORKS, Work

SERVERS = {report.OURS: "Posthouse", **report.PEERS}


def measured(results: Results, is_tls: bool) -> list[Work]:
    return [work for work in WORKS if work.is_tls == is_tls and work.name in results[report.OURS]["works"]]


def full_title(work: Work) -> str:
    return f"{work.title}, {'TLS' if work.is_tls else 'in clear'}"


def cheaper_peer(results: Results, work: Work) -> str | None:
    """Returns the peer that takes less CPU for WORK."""
    cpu = {peer: report.median(results, peer, work.name, "cpu_ms") for peer in report.PEERS}
    return min((peer for peer in cpu if cpu[peer] is not None), key=lambda peer: cpu[peer], default=None)


def ratios(results: Results, work: Work) -> Any:
    return report.ratios(results, work.name, "cpu_ms", cheaper_peer(results, work))


def cpu_table(results: Results, is_tls: bool, servers: dict[str, str]) -> str:
    head = [f"CPU ms per message, {'over TLS' if is_tls else 'in clear'}", *servers.values(), "relative to the faster peer"]
    rows = []
    for work in measured(results, is_tls):
        cpu = [report.number(report.median(results, server, work.name, "cpu_ms"), 3) for server in servers]
        rows.append([work.title, *cpu, report.spread(ratios(results, work), 2)])
    return str(report.markdown(head, rows)) if rows else ""


def disk_cells(results: Results, kind: str) -> list[str]:
    return [report.number(results.get(server, {}).get("disk", {}).get(kind), 0) for server in SERVERS]


def disk_table(results: Results) -> str:
    kinds = {work.kind.name: work.kind.title for work in WORKS}
    rows = [[title, *disk_cells(results, kind)] for kind, title in kinds.items()]
    return str(report.markdown(["bytes on disk per message", *SERVERS.values()], rows))


def rates_table(results: Results, servers: dict[str, str]) -> str:
    rows = []
    for work in (*measured(results, is_tls=True), *measured(results, is_tls=False)):
        rates = [report.number(report.median(results, server, work.name, "rate"), 0) for server in servers]
        rows.append([full_title(work), *rates, report.number(report.median(results, report.OURS, work.name, "bytes"), 0)])
    return str(report.markdown(["messages per second", *servers.values(), "mean bytes per message"], rows))


def logins_table(results: Results) -> str:
    rows = []
    for name in ("first", "repeated"):
        cpu = [report.number(results.get(server, {}).get("logins", {}).get(name)) for server in (report.OURS, "dovecot")]
        rows.append([f"{name} login", *cpu])
    return str(report.markdown(["IMAP session over TLS with Argon2id", "Posthouse CPU ms", "Dovecot CPU ms"], rows))


def readme_table(results: Results) -> str:
    works = [work for work in measured(results, is_tls=True) if work.kind == MIX or (work.kind, work.operation) in IN_CLEAR]
    rows = [[work.title, *report.medians(results, work.name, "cpu_ms", 1 if work.kind == LARGE else 3)] for work in works]
    rows.append(["bytes on disk, mix", *disk_cells(results, MIX.name)])
    return str(report.markdown(["CPU ms per message, over TLS", *SERVERS.values()], rows))


def as_text(results: Results) -> str:
    servers = SERVERS | {"limit": "bench/copy.c"}
    tables = [cpu_table(results, is_tls, servers) for is_tls in (True, False)]
    return str(report.paragraphs([*tables, disk_table(results), logins_table(results), rates_table(results, servers)]))


def record(results: Results, machine: dict[str, Any]) -> None:
    about = f"{report.describe_machine(machine)} Medians of {machine['rounds']} rounds."
    chart = "![CPU per message relative to the faster peer](performance-sqlite.svg)"
    page = report.write_section("mail", [about, cpu_table(results, True, SERVERS), disk_table(results), logins_table(results), chart])
    report.write_section("mail-details", [cpu_table(results, False, SERVERS), rates_table(results, SERVERS)])
    report.write_section("mail-headline", [readme_table(results)])
    report.plot({work.title: ratios(results, work) for work in measured(results, is_tls=True)}, page.with_name("performance-sqlite.svg"))
