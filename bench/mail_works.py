# SPDX-License-Identifier: Apache-2.0
"""The works of the headline benchmark: realistic mail, delivered, appended and read."""

import dataclasses

APPENDS_PER_SESSION = 25
WHOLE_MESSAGE = "UID RFC822.SIZE BODY.PEEK[]"


@dataclasses.dataclass(frozen=True)
class Kind:
    """A kind of mail. Its readers are the users NAME0, NAME1 and so on."""

    name: str
    title: str
    size: str  # for --mail of bench/load.c
    connections: int
    stored: int  # messages in the readers' mailboxes together
    writes: tuple[int, int]  # messages written per round: to Posthouse, and to a peer
    users: int = 0  # 0: as many as --users says


@dataclasses.dataclass(frozen=True)
class Operation:
    name: str
    title: str
    load: str  # the work of bench/load.c
    protocol: str
    is_write: bool
    items: str = ""  # for --items of bench/load.c
    has_limit: bool = True  # whether bench/copy.c can answer it


MIX = Kind("mix", "mix", "mix", 8, 1600, (800, 200))
LARGE = Kind("2mb", "2 MB", str(2 << 20), 4, 40, (20, 12), users=4)
SMALL = Kind("2kb", "2 KB", "2048", 8, 1600, (1600, 200))
HTML = Kind("html", "HTML", "html", 8, 1600, (400, 200))
KINDS = (MIX, HTML, LARGE, SMALL)

DELIVER = Operation("deliver", "LMTP delivery", "deliver", "lmtp", is_write=True)
APPEND = Operation("append", "IMAP APPEND", "imap-append", "imap", is_write=True)
FETCH = Operation("fetch", "IMAP FETCH BODY[]", "imap-read", "imap", is_write=False)
RETR = Operation("retr", "POP3 RETR", "read", "pop3", is_write=False)
FETCH_ALL = Operation("fetch-all", "IMAP, one FETCH of all bodies", "imap-list", "imap", is_write=False, items=WHOLE_MESSAGE)
HEADERS = Operation("headers", "IMAP header list", "imap-list", "imap", is_write=False, has_limit=False)

# These works also run in clear.
IN_CLEAR = [
    (MIX, DELIVER),
    (MIX, APPEND),
    (MIX, FETCH),
    (MIX, FETCH_ALL),
    (MIX, HEADERS),
    (HTML, FETCH_ALL),
    (LARGE, DELIVER),
    (LARGE, FETCH),
    (LARGE, RETR),
]


@dataclasses.dataclass(frozen=True)
class Work:
    kind: Kind
    operation: Operation
    is_tls: bool

    @property
    def name(self) -> str:
        return f"{self.kind.name}-{self.operation.name}-{'tls' if self.is_tls else 'clear'}"

    @property
    def title(self) -> str:
        return f"{self.operation.title}, {self.kind.title}"

    @property
    def port_name(self) -> str:
        return self.operation.protocol + ("s" if self.is_tls else "")


WORKS = [
    *(Work(kind, operation, is_tls=True) for kind in KINDS for operation in (DELIVER, APPEND, FETCH, RETR)),
    *(Work(MIX, operation, is_tls=True) for operation in (FETCH_ALL, HEADERS)),
    Work(HTML, FETCH_ALL, is_tls=True),
    *(Work(kind, operation, is_tls=False) for kind, operation in IN_CLEAR),
]
