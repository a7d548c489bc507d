# SPDX-License-Identifier: Apache-2.0
"""Mail on another server, which is written as a Maildir or as mbox files for each import."""

import collections
import dataclasses
import os
import shutil
import time

EPOCH = 1600000000


def content(subject):
    return (
        f"From: <zed@example.net>\r\nDate: Sun, 13 Sep 2020 12:00:00 +0000\r\nSubject: {subject}\r\n\r\nThe text of {subject}.\r\n".encode()
    )


@dataclasses.dataclass
class Letter:
    folder: str
    subject: str
    number: int  # in its file name
    uid: int
    flags: str = ""


@dataclasses.dataclass
class Source:
    name: str
    person: int
    format: str  # "maildir", "maildir with UIDs" or "mbox"
    first_date: int
    letters: list = dataclasses.field(default_factory=list)

    def next_uid(self):
        return max((letter.uid for letter in self.letters), default=0) + 1

    def add(self, folder, subject, number):
        self.letters.append(Letter(folder, subject, number, self.next_uid()))

    def rename(self, letter, number, keeps_uid):
        """A server gives a file that it does not know the next UID."""
        letter.number = number
        if not keeps_uid:
            letter.uid = self.next_uid()

    def counts(self):
        return collections.Counter(letter.subject for letter in self.letters)

    def write(self, parent):
        path = parent / self.name
        shutil.rmtree(path, ignore_errors=True)
        path.mkdir()
        for folder in sorted({"INBOX", *(letter.folder for letter in self.letters)}):
            letters = [(self.first_date + 60 * index, one) for index, one in enumerate(self.letters) if one.folder == folder]
            if self.format != "mbox":
                self.write_maildir(path if folder == "INBOX" else path / f".{folder}", letters)
            elif letters:
                parts = [
                    f"From zed@example.net {time.asctime(time.gmtime(date))}\n".encode() + content(one.subject) for date, one in letters
                ]
                (path / f"{folder}.mbox").write_bytes(b"\n".join(parts).replace(b"\r\n", b"\n") + b"\n")
        return path

    def write_maildir(self, path, letters):
        for name in ("cur", "new", "tmp"):
            (path / name).mkdir(parents=True)
        lines = [f"3 V{self.first_date} N{self.next_uid()}"]
        for date, letter in sorted(letters, key=lambda pair: pair[1].uid):
            base = f"{date}.M{letter.number}P1.old"
            file = path / "cur" / f"{base}:2,{letter.flags}"
            file.write_bytes(content(letter.subject).replace(b"\r\n", b"\n"))
            os.utime(file, (date, date))
            lines.append(f"{letter.uid} :{base}")
        if self.format == "maildir with UIDs":
            (path / "dovecot-uidlist").write_text("\n".join(lines) + "\n")
