# SPDX-License-Identifier: Apache-2.0
"""Formats the results of tools/run-bench for the terminal, and writes them between the markers in the documentation."""

import pathlib
import platform
import re
import statistics

import measure
import works

ROOT = pathlib.Path(__file__).resolve().parent.parent
OURS, NOTHING = "posthouse", "nothing"
PEERS = {"dovecot": "Dovecot", "cyrus": "Cyrus"}
TITLES = ["Posthouse", *PEERS.values()]
# What a held session may take, in KiB. That of IMAP is in IDLE, on an empty INBOX.
HELD = (("pop3-plain", "POP3, plaintext", 2), ("pop3-tls", "POP3, TLS", 16), ("imap-plain", "IMAP, plaintext", 4),
        ("imap-tls", "IMAP, TLS", 18))  # fmt: skip


def ratios(results, name, key, peer="dovecot"):
    """(min, median, max) of ours to the peer's, round by round; None without it."""
    pairs = zip(results[OURS]["works"].get(name, []), results.get(peer, {}).get("works", {}).get(name, []))
    found = [ours[key] / theirs[key] for ours, theirs in pairs if theirs[key] > 0]
    return (min(found), statistics.median(found), max(found)) if found else None


def median(results, server, name, key):
    found = [one[key] for one in results.get(server, {}).get("works", {}).get(name, [])]
    return statistics.median(found) if found else None


def number(value, digits=2):
    return "-" if value is None else f"{value:,.{digits}f}"


def spread(values, digits=3):
    return "-" if values is None else f"{values[1]:.{digits}f} ({values[0]:.{digits}f} to {values[2]:.{digits}f})"


def markdown(head, rows):
    lines = ["| " + " | ".join(head) + " |", "|" + "---|" * len(head)]
    return "\n".join(lines + ["| " + " | ".join(row) + " |" for row in rows])


def without_targets(table: str) -> str:
    """Removes the columns whose heading starts with "target". Only the terminal shows them."""
    head, _, *rows = (line[2:-2].split(" | ") for line in table.splitlines())
    kept = [index for index, title in enumerate(head) if not title.startswith("target")]
    return markdown([head[index] for index in kept], [[row[index] for index in kept] for row in rows])


def medians(results, name, key, digits=2):
    """Cells: ours, and each peer's."""
    return [number(median(results, server, name, key), digits) for server in (OURS, *PEERS)]


def measured(results, is_timed):
    return [work for work in works.WORKS if work.is_timed == is_timed and work.name in results[OURS]["works"]]


def cpu_table(results):
    head = ["CPU ms per operation", *TITLES, "null server", "relative to Dovecot (min to max)", "target", "relative to Cyrus"]
    rows = []
    for work in measured(results, False):
        floor = number(median(results, NOTHING, work.name, "cpu_ms"), 3)
        target = f"{work.target:.3f}" if work.target else "-"
        dovecot, cyrus = (spread(ratios(results, work.name, "cpu_ms", peer)) for peer in PEERS)
        rows.append([work.title, *medians(results, work.name, "cpu_ms", 3), floor, dovecot, target, cyrus])
    return markdown(head, rows)


def rates_table(results):
    head = ["operations/s", *TITLES, "relative to Dovecot (min to max)", "relative to Cyrus", *(f"p50 ms: {title}" for title in TITLES)]
    rows = []
    for work in measured(results, False):
        times = [spread(ratios(results, work.name, "rate", peer), 1) for peer in PEERS]
        rows.append([work.title, *medians(results, work.name, "rate", 0), *times, *medians(results, work.name, "p50_ms")])
    return markdown(head, rows)


def summary_table(results: dict) -> str:
    head = ["operation", *(f"{title} {unit}" for unit in ("ops/s", "CPU ms") for title in TITLES), "CPU relative to Dovecot"]
    rows = [[work.title, *medians(results, work.name, "rate", 0), *medians(results, work.name, "cpu_ms", 3),
             spread(ratios(results, work.name, "cpu_ms"))] for work in measured(results, False)]  # fmt: skip
    return markdown(head, rows)


def latency_table(results: dict) -> str:
    head = ["operation", *(f"{title} p50 ms" for title in TITLES)]
    return markdown(head, [[work.title, *medians(results, work.name, "p50_ms")] for work in measured(results, False)])


def times_table(results):
    """Of what has a limit by the clock."""
    head = ["latency, p50 / p99 ms", *TITLES, "target", "p50 relative to Dovecot", "p50 relative to Cyrus"]
    rows = []
    for work in measured(results, True):
        cells = [" / ".join(pair) for pair in zip(medians(results, work.name, "p50_ms"), medians(results, work.name, "p99_ms"))]
        target = f"{work.target_ms:g} ms" if work.target_ms else f"{work.target:.3f} of Dovecot's"
        parts = [spread(ratios(results, work.name, "p50_ms", peer)) for peer in PEERS]
        rows.append([work.title, *cells, target, *parts])
    return markdown(head, rows)


def cold_line(results: dict) -> str:
    has_cold = any(work.is_cold for work in measured(results, True))
    return "" if has_cold or measure.can_drop_caches() else "The cold measurements were skipped: dropping the page cache requires root."


def traces_table(results):
    head = ["operation", *(f"{title} {what}" for what in ("system calls", "syncs") for title in TITLES)]
    rows = []
    for work in works.WORKS:
        traces = [results.get(server, {}).get("traces", {}).get(work.name, {}) for server in (OURS, *PEERS)]
        if traces[0]:
            rows.append([work.title, *(number(one.get("calls"), 0) for one in traces), *(number(one.get("syncs")) for one in traces)])
    return markdown(head, rows)


def held_table(results):
    head = ["KiB per idle session: PSS + page tables (sessions)", *TITLES, "target"]
    rows = []
    for kind, title, target in HELD:
        held = [results.get(server, {}).get("held", {}).get(kind) for server in (OURS, *PEERS)]
        cells = [f"{one['pss_kib']:,.1f} + {one['tables_kib']:z.2f} ({one['held']:,})" if one else "-" for one in held]
        rows.append([title, *cells, str(target)])
    return markdown(head, rows)


def index_line(results):
    index = results[OURS]["index"]
    if not index or not index["made"]:
        return ""
    return (f"Building the full-text index takes {index['cpu_ms'] * 1000 / index['made']:.0f} µs of CPU and "
            f"{index['bytes'] / index['messages']:,.0f} bytes of disk per 2 KB message.")  # fmt: skip


def indexed_line(results):
    if "indexed" not in results:
        return ""
    cpu, p50 = (f"{number(median(results, 'indexed', works.SEARCH, key))} ms" for key in ("cpu_ms", "p50_ms"))
    parts = [spread(ratios(results, works.SEARCH, key, "indexed"), 2) for key in ("cpu_ms", "p50_ms")]
    return (f"With a Xapian index, Dovecot's indexed search takes {cpu} of CPU, with a median latency of {p50}. "
            f"Posthouse takes {parts[0]} of that CPU and {parts[1]} of that latency.")  # fmt: skip


def syncing_line(results):
    if "syncing" not in results:
        return ""
    cpu, rate = (spread(ratios(results, works.STORE, key, "syncing"), digits) for key, digits in (("cpu_ms", 3), ("rate", 1)))
    theirs = number(median(results, "syncing", works.STORE, "cpu_ms"))
    return (f"With `mail_fsync = always`, Dovecot takes {theirs} ms of CPU for 40 STOREs. "
            f"Posthouse takes {cpu} of that CPU, at {rate} times the rate.")  # fmt: skip


def million_table(results):
    one = results["million"]
    head = ["deliveries of 2 KB, 32 connections", "per second", "CPU ms"]
    rows = [[title, spread(sorted_spread([r["rate"] for r in one[key]]), 0), number(statistics.median(r["cpu_ms"] for r in one[key]), 3)]
            for key, title in (("empty", "empty store"), ("full", f"store with {one['messages']:,} messages"))]  # fmt: skip
    rows.append(["ratio", spread(sorted_spread(one["ratios"]), 2), "-"])
    return markdown(head, rows)


def million_line(results: dict) -> str:
    one = results["million"]
    cpu = [full["cpu_ms"] / empty["cpu_ms"] for full, empty in zip(one["full"], one["empty"])]
    return (f"The full store accepts mail at {spread(sorted_spread(one['ratios']), 2)} times the rate of the empty one, "
            f"for {spread(sorted_spread(cpu), 2)} times the CPU.")  # fmt: skip


def sorted_spread(values):
    return min(values), statistics.median(values), max(values)


def as_text(results):
    if "million" in results:
        return million_table(results)
    tables = (cpu_table, rates_table, times_table, cold_line, index_line, indexed_line, syncing_line, traces_table, held_table)
    return paragraphs([table(results) for table in tables])


def paragraphs(texts: list[str]) -> str:
    return "\n\n".join(text for text in texts if text)


# ---- Documentation ----


def plot(bars: dict[str, tuple[float, float, float]], path: pathlib.Path) -> None:
    """Draws each operation's CPU relative to the faster peer, from its (min, median, max) over the rounds."""
    import matplotlib

    matplotlib.use("Agg")
    matplotlib.rcParams["svg.hashsalt"] = "posthouse"
    from matplotlib import pyplot

    figure, axes = pyplot.subplots(figsize=(9, 4.2))
    places = range(len(bars), 0, -1)
    for place, (low, middle, high) in zip(places, bars.values()):
        axes.barh(place, middle, color="#4477aa", height=0.6)
        axes.plot([low, high], [place, place], color="black", linewidth=1.2)
    axes.set_yticks(list(places), list(bars))
    axes.set_xlabel("CPU per message relative to the faster peer (bar: median; line: min to max)")
    axes.set_xlim(left=0)
    figure.tight_layout()
    figure.savefig(path, metadata={"Date": None})
    pyplot.close(figure)


def write_section(name: str, texts: list[str]) -> pathlib.Path:
    """Replaces the text between the markers NAME, and returns the page that has them."""
    pattern = re.compile(rf"(<!-- {name}: begin -->\n).*?(<!-- {name}: end -->)", re.S)
    for page in [ROOT / "README.md", *(ROOT / "docs").rglob("*.md")]:
        text, count = pattern.subn(lambda match: f"{match[1]}{paragraphs(texts)}\n{match[2]}", page.read_text(encoding="utf-8"))
        if count:
            page.write_text(text, encoding="utf-8")
            return page
    raise SystemExit(f"no page has the marker {name}")


def describe_machine(machine: dict) -> str:
    name = re.search(r"^model name\s*: (.+)", pathlib.Path("/proc/cpuinfo").read_text(encoding="utf-8"), re.MULTILINE)
    return f"Measured on {machine['processors']} cores of {name[1] if name else platform.machine()}."


def record(results: dict, is_million: bool) -> None:
    about = f"{describe_machine(results['machine'])} Medians of {results['machine']['rounds']} rounds."
    if is_million:
        write_section("million", [about, million_line(results)])
        return
    write_section("operations", [
        about, summary_table(results), latency_table(results), without_targets(times_table(results)), cold_line(results),
        traces_table(results), without_targets(held_table(results)), index_line(results), indexed_line(results), syncing_line(results),
    ])  # fmt: skip
