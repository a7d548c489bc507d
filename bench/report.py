# SPDX-License-Identifier: Apache-2.0
"""The results of tools/run-bench as text, and as tables and plots in docs/performance.md between its markers."""

import re
import statistics

import works

OURS, NOTHING = "posthouse", "nothing"
PEERS = {"dovecot": "Dovecot", "cyrus": "Cyrus"}
TITLES = ["Posthouse", *PEERS.values()]
# What a held session may take, in KiB. That of IMAP is in IDLE, on an empty INBOX.
HELD = (("pop3-plain", "POP3, in clear", 2), ("pop3-tls", "POP3, TLS", 16), ("imap-plain", "IMAP, in clear", 4),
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


def medians(results, name, key, digits=2):
    """Cells: ours, and each peer's."""
    return [number(median(results, server, name, key), digits) for server in (OURS, *PEERS)]


def measured(results, is_timed):
    return [work for work in works.WORKS if work.is_timed == is_timed and work.name in results[OURS]["works"]]


def cpu_table(results):
    head = ["CPU ms an operation", *TITLES, "the kernel alone", "part of Dovecot's (min to max)", "wanted at most", "part of Cyrus's"]
    rows = []
    for work in measured(results, False):
        floor = number(median(results, NOTHING, work.name, "cpu_ms"), 3)
        target = f"{work.target:.3f}" if work.target else "-"
        dovecot, cyrus = (spread(ratios(results, work.name, "cpu_ms", peer)) for peer in PEERS)
        rows.append([work.title, *medians(results, work.name, "cpu_ms", 3), floor, dovecot, target, cyrus])
    return markdown(head, rows)


def rates_table(results):
    head = ["operations a second", *TITLES, "times Dovecot's (min to max)", "times Cyrus's", *(f"p50 ms: {title}" for title in TITLES)]
    rows = []
    for work in measured(results, False):
        times = [spread(ratios(results, work.name, "rate", peer), 1) for peer in PEERS]
        rows.append([work.title, *medians(results, work.name, "rate", 0), *times, *medians(results, work.name, "p50_ms")])
    return markdown(head, rows)


def times_table(results):
    """Of what has a limit by the clock."""
    head = ["ms an operation, p50 / p99", *TITLES, "wanted at most", "p50 as part of Dovecot's (min to max)", "part of Cyrus's"]
    rows = []
    for work in measured(results, True):
        cells = [" / ".join(pair) for pair in zip(medians(results, work.name, "p50_ms"), medians(results, work.name, "p99_ms"))]
        target = f"{work.target_ms:g} ms" if work.target_ms else f"{work.target:.3f} of Dovecot's"
        parts = [spread(ratios(results, work.name, "p50_ms", peer)) for peer in PEERS]
        rows.append([work.title, *cells, target, *parts])
    has_cold = any(work.is_cold for work in measured(results, True))
    return markdown(head, rows) + ("" if has_cold else "\n\nCold works were left out: only root may drop the page cache.")


def traces_table(results):
    head = ["work", *(f"{what}: {title}" for what in ("system calls", "syncs") for title in TITLES)]
    rows = []
    for work in works.WORKS:
        traces = [results.get(server, {}).get("traces", {}).get(work.name, {}) for server in (OURS, *PEERS)]
        if traces[0]:
            rows.append([work.title, *(number(one.get("calls"), 0) for one in traces), *(number(one.get("syncs")) for one in traces)])
    return markdown(head, rows)


def held_table(results):
    head = ["idle logged-in session: KiB each (PSS + page tables), of how many", *TITLES, "wanted at most"]
    rows = []
    for kind, title, target in HELD:
        held = [results.get(server, {}).get("held", {}).get(kind) for server in (OURS, *PEERS)]
        cells = [f"{one['pss_kib']:,.1f} + {one['tables_kib']:.2f}, of {one['held']:,}" if one else "-" for one in held]
        rows.append([title, *cells, str(target)])
    return markdown(head, rows)


def index_line(results):
    index = results[OURS]["index"]
    if not index or not index["made"]:
        return ""
    return (f"The index of texts, made behind the first search: {index['cpu_ms'] * 1000 / index['made']:.0f} us of CPU and "
            f"{index['octets'] / index['messages']:,.0f} octets on disk a message of 2 KB.")  # fmt: skip


def indexed_line(results):
    if "indexed" not in results:
        return ""
    cpu, p50 = (f"{number(median(results, 'indexed', works.SEARCH, key))} ms" for key in ("cpu_ms", "p50_ms"))
    parts = [spread(ratios(results, works.SEARCH, key, "indexed"), 2) for key in ("cpu_ms", "p50_ms")]
    return (f"With an index of its own (Xapian) Dovecot takes {cpu} of CPU for the search of four letters, and {p50} at the median. "
            f"Ours are {parts[0]} and {parts[1]} of that; 1 at most is wanted.")  # fmt: skip


def syncing_line(results):
    if "syncing" not in results:
        return ""
    cpu, rate = (spread(ratios(results, works.STORE, key, "syncing"), digits) for key, digits in (("cpu_ms", 3), ("rate", 1)))
    return (f"Where Dovecot syncs a STORE too (`mail_fsync = always`) it takes {number(median(results, 'syncing', works.STORE, 'cpu_ms'))} ms "
            f"of CPU for the 40. Ours is {cpu} of that, at {rate} times its rate; 0.2 at most is wanted.")  # fmt: skip


def million_table(results):
    one = results["million"]
    head = ["deliveries of 2 KB, 32 connections", "a second: median (min to max)", "CPU ms"]
    rows = [[title, spread(sorted_spread([r["rate"] for r in one[key]]), 0), number(statistics.median(r["cpu_ms"] for r in one[key]), 3)]
            for key, title in (("empty", "into the empty store"), ("full", f"into the store of {one['messages']:,} messages"))]  # fmt: skip
    rows.append(["ratio, round by round; 0.7 or more is wanted", spread(sorted_spread(one["ratios"]), 2), "-"])
    return markdown(head, rows)


def sorted_spread(values):
    return min(values), statistics.median(values), max(values)


def as_text(results):
    if "million" in results:
        return million_table(results)
    return "\n\n".join([cpu_table(results), *tables_behind(results)])


def tables_behind(results):
    tables = (rates_table, times_table, index_line, indexed_line, syncing_line, traces_table, held_table)
    return [text for text in (table(results) for table in tables) if text]


# ---- Into the documentation ----


def plot(results, path):
    """Each kind of work: CPU as a part of the peer's, with the spread of the rounds, and what is wanted."""
    import matplotlib

    matplotlib.use("Agg")
    matplotlib.rcParams["svg.hashsalt"] = "posthouse"
    from matplotlib import pyplot

    shown = [work for work in measured(results, False) if ratios(results, work.name, "cpu_ms")]
    figure, axes = pyplot.subplots(figsize=(9, 4.2))
    places = range(len(shown), 0, -1)
    for place, work in zip(places, shown):
        low, middle, high = ratios(results, work.name, "cpu_ms")
        axes.barh(place, middle, color="#4477aa", height=0.6)
        axes.plot([low, high], [place, place], color="black", linewidth=1.2)
        if work.target:
            axes.plot([work.target] * 2, [place - 0.4, place + 0.4], color="#cc3311", linewidth=2)
    axes.set_yticks(list(places), [work.title for work in shown])
    axes.set_xlabel("CPU an operation, as a part of Dovecot's; line: min to max of the rounds; red: wanted at most")
    axes.set_xlim(left=0)
    figure.tight_layout()
    figure.savefig(path, metadata={"Date": None})
    pyplot.close(figure)


def replace_between(text, name, body):
    pattern = re.compile(rf"(<!-- {name}: begin -->\n).*?(<!-- {name}: end -->)", re.S)
    if not pattern.search(text):
        raise SystemExit(f"docs/performance.md has no marker {name}")
    return pattern.sub(lambda match: match.group(1) + body + "\n" + match.group(2), text)


def record(results, docs, is_million):
    path = docs / "performance.md"
    machine = results["machine"]
    about = (f"{machine['processors']} processors, shared with other work (load average {machine['load']:.1f}); "
             f"{machine['rounds']} rounds; medians.")  # fmt: skip
    text = path.read_text(encoding="utf-8")
    if is_million:
        text = replace_between(text, "million", f"`tools/run-bench --million`: {about}\n\n{million_table(results)}")
    else:
        plot(results, docs / "performance.svg")
        body = [f"`make bench`: {about}", cpu_table(results), "![CPU as a part of Dovecot's](performance.svg)", *tables_behind(results)]
        text = replace_between(text, "bench", "\n\n".join(body))
    path.write_text(text, encoding="utf-8")
