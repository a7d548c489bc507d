# SPDX-License-Identifier: Apache-2.0
"""A certificate authority for one test run, made by openssl: clients verify the server as they would in life."""

import copy
import functools
import pathlib
import tempfile
import time

from support.process import run

NAMES = ("DNS:localhost", "DNS:mx.example.org", "IP:127.0.0.1", "IP:::1")


class Authority:
    """`certificate` is the authority's own certificate, the file that clients are told to trust."""

    def __init__(self, directory):
        self.directory = pathlib.Path(directory)
        self.directory.mkdir(parents=True, exist_ok=True)
        self.certificate = self.directory / "authority.pem"
        self.key = self.directory / "authority.key"
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
            "-days", "30", "-subj", "/CN=Posthouse test authority", "-addext", "keyUsage=critical,keyCertSign,cRLSign",
            "-keyout", self.key, "-out", self.certificate)

    def issue(self, name="mx.example.org", alternatives=NAMES, algorithm="ec", days=30, age_days=0):
        """(certificate, key): PEM files for a server of this name. It became valid `age_days` ago, and ends in `days`."""
        certificate, key = self.directory / f"{name}.pem", self.directory / f"{name}.key"
        request, extensions = self.directory / f"{name}.csr", self.directory / f"{name}.ext"
        extensions.write_text(
            "basicConstraints=critical,CA:FALSE\nkeyUsage=critical,digitalSignature\nextendedKeyUsage=serverAuth\n"
            f"subjectAltName={','.join(alternatives)}\n")
        kind = ["ec", "-pkeyopt", "ec_paramgen_curve:prime256v1"] if algorithm == "ec" else ["rsa:2048"]
        run("openssl", "req", "-new", "-newkey", *kind, "-nodes", "-subj", f"/CN={name}",
            "-keyout", key, "-out", request)
        if age_days:
            self.sign_backdated(request, extensions, certificate, days, age_days)
            return certificate, key
        run("openssl", "x509", "-req", "-in", request, "-CA", self.certificate, "-CAkey", self.key,
            "-CAcreateserial", "-days", str(days), "-extfile", extensions, "-out", certificate)
        return certificate, key

    def sign_backdated(self, request, extensions, certificate, days, age_days):
        """Only `openssl ca` can set the start date."""
        start = time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() - age_days * 86400))
        with tempfile.TemporaryDirectory() as directory:
            pathlib.Path(directory, "index").touch()
            config = pathlib.Path(directory, "ca.cnf")
            config.write_text(f"[ca]\ndefault_ca=own\n[own]\ndatabase={directory}/index\nnew_certs_dir={directory}\nrand_serial=yes\n"
                              f"serial={directory}/serial\ndefault_md=sha256\npolicy=any\n[any]\ncommonName=optional\n")
            run("openssl", "ca", "-batch", "-notext", "-config", config, "-cert", self.certificate, "-keyfile", self.key, "-in", request,
                "-startdate", start, "-days", str(days), "-extfile", extensions, "-out", certificate)


@functools.cache
def made_once(name):
    with tempfile.TemporaryDirectory() as directory:
        authority = Authority(directory)
        issued = authority.issue(name)
        return authority, issued, {path.name: path.read_bytes() for path in authority.directory.iterdir()}


def usual(directory, name):
    """(authority, certificate, key) in that directory: the same for all servers of a process, which are hundreds."""
    authority, issued, files = made_once(name)
    authority = copy.copy(authority)
    authority.directory = pathlib.Path(directory)
    authority.directory.mkdir(parents=True, exist_ok=True)
    for file, octets in files.items():
        (authority.directory / file).touch(0o600 if file.endswith(".key") else 0o644)
        (authority.directory / file).write_bytes(octets)
    authority.certificate, authority.key, certificate, key = (
        authority.directory / path.name for path in (authority.certificate, authority.key, *issued))
    return authority, certificate, key
