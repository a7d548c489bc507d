# SPDX-License-Identifier: Apache-2.0
"""Runs the scripts of docs/cluster/backup.md and docs/cluster/procedures.md."""

import os
import shlex
import subprocess

from support.documents import fenced_blocks, section
from support.posthouse import ROOT


def manual_scripts(heading, page="backup.md"):
    """Returns the scripts under that heading."""
    return fenced_blocks(section(ROOT / "docs/cluster" / page, heading), "sh")


def run_script(script, programs, check=True, **variables):
    """`programs` maps each name that the script calls to the words that run it."""
    functions = "".join(f'{name}() {{ {shlex.join(map(str, words))} "$@"; }}\n' for name, words in programs.items())
    environment = os.environ | {name: str(value) for name, value in variables.items()}
    result = subprocess.run(["sh", "-e"], input=f"{functions}{{\n{script}\n}} < /dev/null\n", env=environment,
                            capture_output=True, text=True, check=False)  # fmt: skip
    assert not check or result.returncode == 0, f"{script}\n{result.stdout[-3000:]}\n{result.stderr[-3000:]}"
    return result
