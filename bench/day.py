#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A working day: Posthouse as `init` configures it, compared with Postfix, Dovecot, Pigeonhole, OpenDKIM and OpenDMARC.

tools/run-bench runs this too. It needs root, because it runs in network, mount and process namespaces of its own.
"""

import argparse
import dataclasses
import json
import math
import os
import pathlib
import resource
import subprocess
import sys
import tempfile
import time
from typing import Any

sys.dont_write_bytecode = True

import baseline
import day_report
import day_servers
import measure
import relay_servers

ROOT = pathlib.Path(__file__).resolve().parent.parent
RESULTS = ROOT / "build" / "bench-day.json"
P99_LIMIT_MS = 100
BACKLOG_LIMIT_SECONDS = 1

Figures = dict[str, Any]


@dataclasses.dataclass(frozen=True)
class Size:
    accounts: int
    stock: int  # messages in each account at the start
    rate: int  # the fixed load, in operations a second
    warm_up_seconds: int
    fixed_seconds: int
    step_seconds: int
    steps: int  # in the search for the highest load


FULL = Size(accounts=2000, stock=10, rate=100, warm_up_seconds=5, fixed_seconds=30, step_seconds=6, steps=9)
QUICK = Size(accounts=100, stock=10, rate=100, warm_up_seconds=1, fixed_seconds=5, step_seconds=1, steps=6)


def percentiles(latencies: list[float | None]) -> Figures:
    """An operation that was too late to start counts as infinitely slow."""
    ordered = sorted(math.inf if latency is None else latency for latency in latencies) or [math.nan]
    return {"count": len(latencies), **{f"p{rank}": ordered[math.ceil(len(ordered) * rank / 100) - 1] for rank in (50, 99)}}


class Day:
    """One site under the load generator, bench/day.c."""

    def __init__(self, site: day_servers.Site, generator: subprocess.Popen[str], size: Size) -> None:
        self.site, self.generator, self.size = site, generator, size

    def ask(self, command: str) -> Figures:
        assert self.generator.stdin is not None
        assert self.generator.stdout is not None
        print(command, file=self.generator.stdin, flush=True)
        line = self.generator.stdout.readline()
        if not line.endswith("}\n"):
            raise RuntimeError(f"{self.site.name}: `{command}` failed")
        return dict(json.loads(line))

    def step(self, rate: int, seconds: int) -> Figures:
        self.ask(f"plan {rate} {seconds}")
        device = self.site.device_bytes()
        cpu, written = self.site.cpu_seconds(), self.site.written_bytes()
        answer = self.ask("run")
        end = time.monotonic()
        relay_servers.wait_until(self.site.queue_is_empty, "the queue")
        backlog = answer["relay_s"] + time.monotonic() - end
        self.site.settle()
        latencies = answer["latencies"]
        total = percentiles([latency for kind, some in latencies.items() if kind != "login" for latency in some])
        figures = {
            **total,
            "rate": rate,
            "cpu_ms": (self.site.cpu_seconds() - cpu) * 1000 / seconds,
            "written": (self.site.written_bytes() - written) / seconds,
            "device": None if device is None else ((self.site.device_bytes() or 0) - device) / seconds,
            "generator_cpu_ms": answer["cpu_s"] * 1000 / seconds,
            "backlog_s": backlog,
            "is_kept_up": total["p99"] < P99_LIMIT_MS and backlog < BACKLOG_LIMIT_SECONDS,
            "kinds": {kind: percentiles(some) for kind, some in latencies.items()},
        }
        measure.progress(f"{self.site.name}, {rate} a second: p99 {total['p99']:.1f} ms, backlog {backlog:.1f} s")
        return figures

    def search(self, fixed: Figures) -> list[Figures]:
        """Doubles the load until a step fails, and then bisects to within 5%. The first failure is tried again."""
        low, high = (fixed["rate"], 0) if fixed["is_kept_up"] else (0, fixed["rate"])
        steps: list[Figures] = []
        while len(steps) < self.size.steps and not 0 < high <= low * 1.05 + 1:
            rate = (low + high) // 2 if high else low * 2
            steps.append(self.step(rate, self.size.step_seconds))
            if steps[-1]["is_kept_up"]:
                low = rate
            elif sum(not step["is_kept_up"] for step in steps) > 1:
                high = rate
        return steps

    def live(self) -> Figures:
        measure.progress(f"{self.site.name}: filling {self.size.accounts} accounts")
        self.ask(f"stock {self.size.stock}")
        measure.progress(f"{self.site.name}: connecting the clients")
        self.ask("connect")
        seconds = self.size.warm_up_seconds + self.size.fixed_seconds + self.size.steps * self.size.step_seconds
        self.ask(f"introduce {seconds}")
        os.sync()
        self.step(self.size.rate, self.size.warm_up_seconds)
        fixed = self.step(self.size.rate, self.size.fixed_seconds)
        fixed |= {"pss_kib": self.site.pss_kib(), "processes": len(self.site.pids())}
        steps = self.search(fixed) if self.site.is_searched else []
        highest = max((step["rate"] for step in (fixed, *steps) if step["is_kept_up"]), default=0)
        return {"fixed": fixed, "steps": steps, "highest": highest, "verified": self.ask("verify")}


def measure_site(site: day_servers.Site, world: day_servers.World, build: pathlib.Path, size: Size) -> Figures:
    program = build / "bench" / "posthouse-day"
    command: list[day_servers.Word] = [program, str(size.accounts), world.dkim_key, world.sink_pem, *site.stock_listener]
    try:
        site.start(size.accounts)
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as generator:
            return Day(site, generator, size).live()
    except RuntimeError as error:
        sys.exit(f"{site.log.read_text(errors='replace')[-4000:]}\n{error}")
    finally:
        site.stop()


def measure_sites(directory: pathlib.Path, build: pathlib.Path, size: Size, options: argparse.Namespace) -> Figures:
    directory.chmod(0o711)  # the peer's processes have users of their own
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    results: Figures = {"machine": {"processors": os.cpu_count(), "load": os.getloadavg()[0]}, "size": dataclasses.asdict(size)}
    world = day_servers.World(directory / "world")
    try:
        world.start()
        ours = day_servers.Posthouse(directory / "posthouse", build / "posthouse")
        sites: list[day_servers.Site] = [ours]
        if options.with_peers:
            sites.append(day_servers.Stack(directory / "stack", ours.password_hash))
        sites.append(day_servers.Floor(directory / "floor", build / "bench" / "posthouse-floor", world))
        if options.baseline:
            sites.append(day_servers.Baseline(directory / "baseline", options.baseline))
        return results | {"sites": {site.name: measure_site(site, world, build, size) for site in sites}}
    finally:
        world.stop()


def run(build: pathlib.Path, data: str | None, is_quick: bool, with_peers: bool, other: pathlib.Path | None) -> None:
    options = [*(["--data", data] if data else []), *(["--quick"] if is_quick else []), *([] if with_peers else ["--without-peers"])]
    options += ["--baseline", str(other)] if other else []
    if os.geteuid() != 0:
        print("The working day was skipped: it requires root.")
        return
    subprocess.run([sys.executable, __file__, "--build", str(build), *options], check=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", type=pathlib.Path, default=ROOT / "build" / "release", metavar="DIR", help="the build directory")
    parser.add_argument("--data", metavar="DIR", help="where to put the stores")
    parser.add_argument("--quick", action="store_true", help="few accounts and short steps; writes no documentation")
    parser.add_argument("--without-peers", dest="with_peers", action="store_false", help="no Postfix and Dovecot; writes no documentation")
    parser.add_argument("--baseline", type=baseline.executable, metavar="BINARY", help="also run this Posthouse binary")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    for field in dataclasses.fields(Size):
        parser.add_argument(f"--{field.name.replace('_', '-')}", type=int, metavar="N", help=f"default {getattr(FULL, field.name)}")
    options = parser.parse_args()
    if not options.inside:
        namespaces = ["--net", "--mount", "--pid", "--kill-child", "--mount-proc"]
        sys.exit(subprocess.run(["unshare", *namespaces, sys.executable, *sys.argv, "--inside"], check=False).returncode)
    changes = {name: value for name in dataclasses.asdict(FULL) if (value := getattr(options, name)) is not None}
    size = dataclasses.replace(QUICK if options.quick else FULL, **changes)
    with tempfile.TemporaryDirectory(prefix="posthouse-bench-", dir=options.data) as temporary:
        results = measure_sites(pathlib.Path(temporary).resolve(), options.build.resolve(), size, options)
    RESULTS.parent.mkdir(exist_ok=True)
    RESULTS.write_text(json.dumps(results, indent=1))
    print(day_report.as_text(results), flush=True)
    if size == FULL and options.with_peers:
        day_report.record(results)


if __name__ == "__main__":
    main()
