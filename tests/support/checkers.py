# SPDX-License-Identifier: Apache-2.0
"""Recognizes failures of a ledger, a model or a history checker.

A busy machine does not explain such a failure, and a second run may not reproduce it. conftest.py therefore marks it in the
JUnit report, and tools/run-tests gives it no second try.
"""

import contextlib
import pathlib
import re
import traceback
from collections.abc import Iterator

PROPERTY = "checker_failed"  # in the JUnit report
# An assertion that fails in or below a file with such a name is a checker's.
CHECKER_FILE = re.compile(r"(?!test_)(\w+_)?(ledger|model|checker|lookers)\.py")


class Contradiction(AssertionError):
    """The stored state contradicts the replies that clients received."""


@contextlib.contextmanager
def verdict() -> Iterator[None]:
    """Makes the assertions inside count as a checker's. Use it where a test asserts on the violations that a checker returned."""
    try:
        yield
    except AssertionError as error:
        raise Contradiction(error) from error


def is_checker_failure(error: BaseException | None) -> bool:
    """Examines ERROR and the exceptions that led to it, because a failing cleanup can replace the checker's exception."""
    while error is not None:
        if isinstance(error, Contradiction):
            return True
        files = (pathlib.Path(frame.f_code.co_filename).name for frame, _ in traceback.walk_tb(error.__traceback__))
        if isinstance(error, AssertionError) and any(map(CHECKER_FILE.fullmatch, files)):
            return True
        error = error.__cause__ or error.__context__
    return False
