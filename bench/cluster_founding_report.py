# SPDX-License-Identifier: Apache-2.0
"""Formats the results of the experiment of JAMES-3623."""

from typing import Any

from report import markdown, number

Figures = dict[str, Any]
TITLES = {
    "james-default": "James, default", "james-weak": "James, weak", "james-random": "James, random",
    "lwt": "Posthouse, `lwt`", "lwt-free": "Posthouse, `lwt-free`", "deferred": "Posthouse, `deferred`",
}  # fmt: skip


def rows_of(results: Figures) -> dict[str, Figures]:
    return {name: results["founding"][name] for name in TITLES if name in results["founding"]}


def cpu_ms(row: Figures, *steps: str) -> float:
    """Returns the CPU time of the servers and Cassandra for each stored message."""
    return float(sum(sum(row["cpu_s"][step].values()) for step in steps or row["cpu_s"]) * 1000 / max(1, row["stat"]["messages"]))


def table(results: Figures) -> str:
    rows = rows_of(results)
    fastest = min((cpu_ms(row) for name, row in rows.items() if name.startswith("james-")), default=None)
    head = ["server", "accepted/s", "refused", "SERIAL timeouts", "Paxos writes/mail", "delivery p50 / p99 ms", "login and STAT p50 ms",
            "QUIT p50 s", "CPU ms/mail: delivery + STAT + deletion", "cycle CPU relative to the fastest James",
            "best warm-up round, mails/s"]  # fmt: skip
    lines = []
    for name, row in rows.items():
        sent, listing = row["deliver"], row["stat"]["steps"]
        times = sent["steps"]["deliver"]
        lines.append([
            TITLES[name], number(sent["done"] / sent["seconds"], 1), f"{sent['refused']:,}", f"{row['serial_timeouts']:,}",
            number(row["paxos_writes"] / max(1, row["stat"]["messages"]), 1), f"{times['p50_ms']:,.0f} / {times['p99_ms']:,.0f}",
            number(listing["login"]["p50_ms"] + listing["stat"]["p50_ms"], 0), number(row["delete"]["steps"]["quit"]["p50_ms"] / 1000, 1),
            " + ".join(number(cpu_ms(row, step), 2) for step in row["cpu_s"]), number(cpu_ms(row) / fastest, 2) if fastest else "-",
            number(max(row["warm_up"]), 0),
        ])  # fmt: skip
    return str(markdown(head, lines))


def describe(results: Figures) -> str:
    options = results["options"]
    idle = [row["idle_cores"] for row in rows_of(results).values()]
    return (f"Each of two datacenters has {options['nodes']} Cassandra 4.1 nodes with {options['heap']} MiB heaps, and one mail server. "
            f"The link takes 1 ms. {options['rate']} mails of 2 KB per second were offered for {options['seconds']} s, "
            f"on {options['offering']} connections. "
            f"The idle site used {min(idle):.2f} to {max(idle):.2f} cores, which is not subtracted.")  # fmt: skip


def faults_of(row: Figures) -> list[str]:
    found = {"accepted messages were not listed": row["deliver"]["done"] - row["stat"]["messages"],
             "of the POP3 sessions failed": row["stat"]["refused"] + row["delete"]["refused"],
             "messages were left after QUIT": row["left"]}  # fmt: skip
    return [f"{count:,} {what}" for what, count in found.items() if count > 0]


def counts(results: Figures) -> str:
    faults = [f"{TITLES[name]}: {' and '.join(faults_of(row))}." for name, row in rows_of(results).items() if faults_of(row)]
    rest = f"In every {'other ' if faults else ''}row, STAT counted at least the accepted mail, and QUIT deleted all of it."
    return " ".join([*faults, rest])


def failures(rows: dict[str, Figures]) -> list[str]:
    """Returns Posthouse's faults. Profile lwt is expected to refuse mail."""
    ours = {name: row for name, row in rows.items() if not name.startswith("james-")}
    refused = [f"{name}: {row['deliver']['refused']} deliveries refused"
               for name, row in ours.items() if name != "lwt" and row["deliver"]["refused"]]
    return refused + [f"{name}: {fault}" for name, row in ours.items() for fault in faults_of(row)]
