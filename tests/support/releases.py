# SPDX-License-Identifier: Apache-2.0
"""The binaries and files of earlier releases. Both call themselves 0.1.0, so they are named by their commits."""

import fcntl
import os
import pathlib
import subprocess

from support.posthouse import ROOT

FIRST, SECOND = RELEASES = ("65c5c32", "c0b48e1")


def release_file(release: str, path: str) -> bytes:
    return subprocess.run(["git", "-C", ROOT, "show", f"{release}:{path}"], check=True, stdout=subprocess.PIPE).stdout


def release_binary(release: str) -> pathlib.Path:
    """Returns the file RELEASE in the directory POSTHOUSE_RELEASE_BINS, or a build from the git history that later runs reuse."""
    if "POSTHOUSE_RELEASE_BINS" in os.environ:
        return pathlib.Path(os.environ["POSTHOUSE_RELEASE_BINS"]) / release
    tree = pathlib.Path.home() / ".cache/posthouse/releases" / release
    binary = tree / "build/release/posthouse"
    tree.mkdir(parents=True, exist_ok=True)
    with tree.with_suffix(".lock").open("wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # two suites need it
        if not binary.exists():
            archive = subprocess.run(["git", "-C", ROOT, "archive", release], check=True, stdout=subprocess.PIPE).stdout
            subprocess.run(["tar", "-x", "-C", tree], input=archive, check=True)
            subprocess.run(["tools/build", "--cassandra", "release", "posthouse"], cwd=tree, check=True)
    return binary
