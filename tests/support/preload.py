# SPDX-License-Identifier: Apache-2.0
"""Libraries that a server is started with, by LD_PRELOAD."""

import pathlib
import subprocess

CLOCK_OFFSET = pathlib.Path(__file__).resolve().parent / "clock_offset.c"


def build(source, library):
    subprocess.run(["gcc", "-O1", "-Wall", "-Werror", "-D_GNU_SOURCE", "-fPIC", "-shared", source, "-o", library, "-ldl"], check=True)


def prefix(source, directory, **environment):
    """The words in front of a command that is to have it."""
    library = directory / f"{source.stem}.so"
    build(source, library)
    return ["env", f"LD_PRELOAD={library}", *(f"{name}={value}" for name, value in environment.items())]


def shift_date(server, days):
    """From its next start, SERVER and its commands see a date that is DAYS later than the real one."""
    server.prefix = prefix(CLOCK_OFFSET, server.directory, CLOCK_OFFSET_SECONDS=days * 86400) if days else []


def move_to(server, days):
    """Starts SERVER again with a date that is DAYS later than the real one, and returns it."""
    if server.process is not None:
        server.stop()
    shift_date(server, days)
    return server.start()
