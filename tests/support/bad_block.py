# SPDX-License-Identifier: Apache-2.0
"""Real read errors in one block of a file. A test that uses this is marked `peer`.

    with BadBlockDisk(directory) as disk:       # commands see the mount if they are run with disk.prefix
        ...                                     # the test sees it as disk.path
        disk.break_block(directory / "posthouse.db", offset)

One bit changes in the image of a Btrfs file system, so the block's checksum fails: read() gives EIO, and a mapping gives SIGBUS.
As on a real disk, writing the whole block repairs it.
"""

import errno
import fcntl
import os
import re
import shutil
import struct
import subprocess

from support.small_disk import SmallDisk

BLOCK = 4096
FS_IOC_FIEMAP = 0xC020660B
FIEMAP = struct.Struct("=QQIIII")  # start, length, flags, extents found, extents wanted, reserved
EXTENT = struct.Struct("=QQQ32x")  # offset in the file, address in the file system, length
CHUNK = re.compile(r"CHUNK_ITEM (\d+)\).*?length (\d+).*?stripe 0 devid 1 offset (\d+)", re.DOTALL)


class BadBlockDisk(SmallDisk):
    """Mounts an empty file system on `directory`, which must exist. The image is a sparse file next to it."""

    def __init__(self, directory, size=256 << 20, within=()):
        assert os.geteuid() == 0 and os.path.exists("/dev/loop-control"), "read errors need root and loop devices"
        assert os.path.exists("/sbin/mkfs.btrfs") and shutil.which("btrfs"), "read errors need btrfs-progs: tools/install-packages peers"
        self.directory = directory
        try:
            super().__init__(directory, size, "btrfs", within)
        except BaseException:
            self.image.unlink(missing_ok=True)
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        """The kernel unmounts the file system and frees the loop device when the last command run with `prefix` has ended."""
        super().close()
        self.image.unlink()

    def outside(self, path):
        """Returns the path by which the test reaches PATH, which is below `directory` or `path`."""
        return path if path.is_relative_to(self.path) else self.path / path.relative_to(self.directory)

    def break_block(self, path, offset, must_fail=True):
        """Makes the block with byte OFFSET of the file unreadable. Returns whether a read fails now.

        It does not while a running process has that page mapped, or has just rewritten it. MUST_FAIL asserts that it does."""
        offset -= offset % BLOCK
        with open(self.outside(path), "rb", buffering=0) as file:
            subprocess.run(["sync", "--file-system", self.path], check=True)
            place = self._place_in_image(file, offset)
            with open(self.image, "r+b", buffering=0) as image:
                os.pwrite(image.fileno(), bytes([os.pread(image.fileno(), 1, place)[0] ^ 4]), place)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_RANDOM)
            try:
                os.pread(file.fileno(), 1, offset)
            except OSError as error:
                assert error.errno == errno.EIO, error
                return True
        assert not must_fail, f"byte {offset} of {path} can still be read; stop the processes that have the file mapped"
        return False

    def _place_in_image(self, file, offset):
        request = bytearray(FIEMAP.pack(offset, BLOCK, 0, 0, 1, 0) + bytes(EXTENT.size))
        fcntl.ioctl(file, FS_IOC_FIEMAP, request)
        assert FIEMAP.unpack_from(request)[3], f"{file.name} has no block at byte {offset}"
        start, address, _ = EXTENT.unpack_from(request, FIEMAP.size)
        address += offset - start
        tree = subprocess.check_output(["btrfs", "inspect-internal", "dump-tree", "-t", "chunk", self.image], text=True)
        chunks = [map(int, chunk) for chunk in CHUNK.findall(tree)]
        [place] = [stripe + address - first for first, length, stripe in chunks if first <= address < first + length]
        return place
