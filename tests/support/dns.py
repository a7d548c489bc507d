# SPDX-License-Identifier: Apache-2.0
"""A name server for one test, on a loopback address of its own, and commands that ask it instead of the machine's."""

import pathlib
import socket
import struct
import tempfile
import threading

TYPES = {"A": 1, "CNAME": 5, "PTR": 12, "MX": 15, "TXT": 16, "AAAA": 28, "TLSA": 52}
ADDRESS = "127.77.0.53"
ROOT_SOA = b"\0" + struct.pack(">HHIH", 6, 1, 0, 22) + bytes(22)  # an empty answer without it proves nothing


def name_octets(name):
    return b"".join(bytes([len(label)]) + label.encode() for label in name.rstrip(".").split(".")) + b"\0"


def data_octets(kind, value):
    if kind == "A":
        return socket.inet_aton(value)
    if kind == "AAAA":
        return socket.inet_pton(socket.AF_INET6, value)
    if kind == "MX":
        return struct.pack(">H", 10) + name_octets(value)
    if kind in ("PTR", "CNAME"):
        return name_octets(value)
    if kind == "TXT":
        return bytes([len(value)]) + value.encode()
    return bytes.fromhex(value)


def asking(resolv_conf):
    """Returns the words that run a command with this file as its /etc/resolv.conf, in a private mount namespace."""
    return ["unshare", "-m", "--propagation", "private", "sh", "-c", 'mount --bind "$0" /etc/resolv.conf && exec "$@"', str(resolv_conf)]


class NameServer:
    """`records` is {(name, type): [value, ...]}, and may be changed at any time. `endpoint` is for dns.resolvers."""

    def __init__(self, records, address=ADDRESS, port=53):
        self.records = records
        self.address = address
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind((address, port))
        self.endpoint = "{}:{}".format(*self.socket.getsockname())
        self.asked = []
        self.directory = tempfile.TemporaryDirectory(prefix="posthouse-")
        self.configuration = pathlib.Path(self.directory.name) / "resolv.conf"
        self.configuration.write_text(f"nameserver {address}\n")
        self.thread = threading.Thread(target=self.serve)
        self.thread.start()

    def serve(self):
        while True:
            question, sender = self.socket.recvfrom(4096)
            if question == b"end":
                return
            self.socket.sendto(self.answer(question), sender)

    def answer(self, question):
        labels, at = [], 12
        while question[at]:
            labels.append(question[at + 1:at + 1 + question[at]].decode())
            at += 1 + question[at]
        asked = struct.unpack(">H", question[at + 1:at + 3])[0]
        kind = next((name for name, number in TYPES.items() if number == asked), "")
        self.asked.append((".".join(labels).lower(), kind))
        values = self.records.get((".".join(labels).lower(), kind), [])
        answers = b""
        for value in values:
            data = data_octets(kind, value)
            answers += struct.pack(">HHHIH", 0xC00C, asked, 1, 60, len(data)) + data
        header = question[:2] + struct.pack(">HHHHH", 0x8580, 1, len(values), 0 if values else 1, 0)
        return header + question[12:at + 5] + (answers or ROOT_SOA)

    def prefix(self):
        """What runs a command that asks here; needs root."""
        return asking(self.configuration)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as one:
            one.sendto(b"end", self.socket.getsockname())
        self.thread.join()
        self.socket.close()
        self.directory.cleanup()
