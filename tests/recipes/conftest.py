# SPDX-License-Identifier: Apache-2.0
"""The recipes run on the machines of the drills. Each test file gets a site of its own."""

import pathlib
import sys

import pytest

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "drills"))

from recipe_site import RecipeSite


@pytest.fixture(scope="module")
def new_site(tmp_path_factory):
    with RecipeSite(tmp_path_factory.mktemp("site")) as opened:
        opened.open()
        yield opened
