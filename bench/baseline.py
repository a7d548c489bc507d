# SPDX-License-Identifier: Apache-2.0
"""The options that compare this build with another Posthouse binary, and their table."""

import argparse
import os
import pathlib
from typing import Any

import meters
import report
import servers


def executable(text: str) -> pathlib.Path:
    path = pathlib.Path(text).resolve()
    if not path.is_file() or not os.access(path, os.X_OK):
        raise argparse.ArgumentTypeError(f"{text} is not an executable file")
    return path


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--baseline", type=executable, metavar="BINARY", help="also run this Posthouse binary, and print the ratios to it")
    parser.add_argument("--instructions", action="store_true", help="count Posthouse's instructions, not CPU time; writes no documentation")


def meter(options: argparse.Namespace, root: pathlib.Path) -> meters.Meter:
    return meters.choose(options.instructions, root / "build" / "profiles")


def table(results: dict[str, Any], used: meters.Meter) -> str:
    """RESULTS has the samples of each round under [server]["works"][work]. The baseline may be missing."""
    rows = []
    for name in results[report.OURS]["works"]:
        costs = [report.number(report.median(results, server, name, used.key), used.digits) for server in (report.OURS, servers.BASELINE)]
        rows.append([name, *costs, report.spread(report.ratios(results, name, used.key, servers.BASELINE))])
    return str(report.markdown([used.unit, "this build", "baseline", "ratio (min to max)"], rows))
