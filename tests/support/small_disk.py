# SPDX-License-Identifier: Apache-2.0
"""A real small file system in a private mount namespace, for tests of a full disk."""

import errno
import os
import pathlib
import subprocess

from support.process import WITH_US

# The options of mkfs and of mount. Btrfs keeps one copy of each block, and stores small files in blocks too.
LOOP_KINDS = {
    "ext4": (["-m", "0", "-b", "4096"], "loop"),
    "btrfs": (["--mixed", "--data", "single", "--metadata", "single", "--sectorsize", "4096"], "loop,max_inline=0"),
}


class SmallDisk:
    """Mounts a tmpfs, or ext4 or Btrfs on a loop device (needs root), on `directory`. Only commands run with `prefix` see the
    mount; the test reaches it as `path`. The mount disappears with the last process in the namespace."""

    def __init__(self, directory, size, kind="tmpfs", within=()):
        """`within` is the prefix of another disk, whose mount the new namespace then has too."""
        is_root = os.geteuid() == 0
        if kind == "tmpfs":
            source = ["-t", "tmpfs", "-o", f"size={size}", "tmpfs"]
        else:
            self.image = directory.with_name(f"{directory.name}.img")
            with open(self.image, "wb") as image:
                image.truncate(size)
            format_options, mount_options = LOOP_KINDS[kind]
            subprocess.run([f"/sbin/mkfs.{kind}", "-q", *format_options, self.image], check=True, capture_output=True)
            source = ["-o", mount_options, self.image]
        self.holder = subprocess.Popen(
            [*WITH_US, *within, "unshare", *([] if is_root else ["--map-root-user"]), "--mount", "--propagation", "private",
             "sh", "-c", 'mount "$@" "$0" && chmod 700 "$0" && echo mounted && exec cat', directory, *source],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.holder.stdout.readline() == b"mounted\n", f"cannot mount {kind} in a mount namespace"
        self.prefix = ["nsenter", f"--target={self.holder.pid}", "--mount",
                       *([] if is_root else ["--user", "--preserve-credentials"])]
        self.path = pathlib.Path(f"/proc/{self.holder.pid}/root{directory}")
        self.filler = self.path / "another-program.log"

    def fill(self):
        """Takes every free block, as another program would."""
        with open(self.filler, "ab", buffering=0) as filler:
            for size in (1 << 20, 4096):
                try:
                    while True:
                        filler.write(bytes(size))
                except OSError as error:
                    assert error.errno == errno.ENOSPC

    def close(self):
        self.holder.communicate()
