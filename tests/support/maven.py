# SPDX-License-Identifier: Apache-2.0
"""Fetches the jars of a Java server from Maven Central, once."""

import fcntl
import hashlib
import pathlib
import shutil
import subprocess
import tempfile

COPY = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies"


def jars(pom, cache, expected, properties):
    """The sorted jars that `pom` depends on, kept in a folder of `cache`. One of them must match the pattern `expected`.
    `properties` override the POM's. A second caller waits for the first."""
    digest = hashlib.sha256(pom.read_bytes() + "".join(properties.values()).encode()).hexdigest()[:16]
    directory = cache / digest
    if not directory.is_dir():
        cache.mkdir(parents=True, exist_ok=True)
        with open(cache / "lock", "w", encoding="ascii") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not directory.is_dir():
                fetch(pom, directory, expected, properties)
    return sorted(directory.glob("*.jar"))


def fetch(pom, directory, expected, properties):
    partial = pathlib.Path(tempfile.mkdtemp(prefix="fetching-", dir=directory.parent))
    command = ["mvn", "--batch-mode", "--quiet", "--file", pom, COPY, f"-DoutputDirectory={partial}", "-DincludeScope=runtime"]
    command += [f"-D{name}={value}" for name, value in properties.items()]
    try:
        result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=1500)
        if result.returncode != 0 or not list(partial.glob(expected)):
            raise RuntimeError(f"Maven did not fetch {expected}:\n{result.stdout[-4000:]}{result.stderr[-2000:]}")
        partial.rename(directory)
    finally:
        shutil.rmtree(partial, ignore_errors=True)
