# SPDX-License-Identifier: Apache-2.0
"""A milter that records what it receives and replies as the test's script says."""

import contextlib
import socket
import struct
import threading

from support.process import until

SILENT = {"C": 0x1000, "H": 0x2000, "M": 0x4000, "R": 0x8000, "T": 0x10000, "U": 0x20000, "L": 0x80, "N": 0x40000, "B": 0x80000}
CLOSE = object()  # as a reply: close the connection


def packet(code, *arguments):
    """Integers become 32-bit numbers, strings get a NUL, and bytes stay as they are."""
    parts = [struct.pack("!I", a) if isinstance(a, int) else a.encode() + b"\0" if isinstance(a, str) else a for a in arguments]
    body = code.encode() + b"".join(parts)
    return struct.pack("!I", len(body)) + body


def texts(arguments):
    return arguments.decode().split("\0")[:-1]


class Milter:
    """SCRIPT maps a command's code to its reply: bytes, CLOSE, or a function of the arguments and the socket that returns one."""

    def __init__(self, script=None, options=0, version=6, macro_lists=b"", path=None):
        self.script = {"O": packet("O", version, 0x1FF, options, macro_lists)} | (script or {})
        self.options = options
        self.received = []
        self.listener = socket.create_server(str(path), family=socket.AF_UNIX) if path else socket.create_server(("127.0.0.1", 0))
        self.address = f"unix:{path}" if path else f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self):
        with contextlib.suppress(OSError):
            self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=self.listener.accept()[:1], daemon=True).start()

    def serve(self, peer):
        with peer, peer.makefile("rb") as stream, contextlib.suppress(OSError):
            while len(head := stream.read(5)) == 5:
                code, arguments = chr(head[4]), stream.read(struct.unpack("!I", head[:4])[0] - 1)
                self.received.append((code, arguments))
                if code in "DAQ" or self.options & SILENT.get(code, 0):
                    continue
                reply = self.script.get(code, packet("c"))
                reply = reply(arguments, peer) if callable(reply) else reply
                if reply is CLOSE:
                    return
                peer.sendall(reply)

    def codes(self):
        """The commands other than macros, once the session has ended."""
        until(lambda: self.received and self.received[-1][0] == "Q")
        return "".join(code for code, _ in self.received if code != "D")

    def arguments(self, code):
        return [arguments for found, arguments in self.received if found == code]

    def macros(self, code):
        words = texts([arguments for arguments in self.arguments("D") if arguments[:1] == code.encode()][-1][1:])
        return dict(zip(words[::2], words[1::2], strict=True))
