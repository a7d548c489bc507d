# SPDX-License-Identifier: Apache-2.0
"""The binaries and files of earlier releases. The first two both call themselves 0.1.0, so they are named by their commits."""

import fcntl
import os
import pathlib
import subprocess

from support.posthouse import ROOT

# name: (commit, the version that it reports), oldest first
HISTORY = {
    "65c5c32": ("65c5c32", "0.1.0"),
    "c0b48e1": ("c0b48e1", "0.1.0"),
    "0.2.0": ("91730eb5", "0.2.0"),
    "0.3.0": ("95d5ebdf", "0.3.0"),
    "0.4.0": ("b15861cb", "0.4.0"),
}
RELEASES = tuple(HISTORY)
FIRST, SECOND, THIRD, FOURTH = RELEASES[:4]


def release_commit(release: str) -> str:
    return HISTORY[release][0]


def release_version(release: str) -> str:
    return HISTORY[release][1]


def release_file(release: str, path: str) -> bytes:
    return subprocess.run(["git", "-C", ROOT, "show", f"{release_commit(release)}:{path}"], check=True, stdout=subprocess.PIPE).stdout


def extract_sources(release: str, tree: pathlib.Path) -> pathlib.Path:
    archive = subprocess.run(["git", "-C", ROOT, "archive", release_commit(release)], check=True, stdout=subprocess.PIPE).stdout
    subprocess.run(["tar", "-x", "-C", tree], input=archive, check=True)
    return tree


def release_binary(release: str) -> pathlib.Path:
    """Returns posthouse-RELEASE in the directory POSTHOUSE_RELEASE_BINS, or a build from the git history that later runs reuse."""
    if "POSTHOUSE_RELEASE_BINS" in os.environ:
        return pathlib.Path(os.environ["POSTHOUSE_RELEASE_BINS"]) / f"posthouse-{release}"
    tree = pathlib.Path.home() / ".cache/posthouse/releases" / release
    binary = tree / "build/release/posthouse"
    tree.mkdir(parents=True, exist_ok=True)
    with tree.with_suffix(".lock").open("wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # two suites need it
        if not binary.exists():
            extract_sources(release, tree)
            subprocess.run(["tools/build", "--cassandra", "release", "posthouse"], cwd=tree, check=True)
    return binary
