"""Each `assent wallet create` in the guides makes its wallet on a simulated cluster."""

import shlex

import pytest
from pages.test_howto import WALLETS, with_key


@pytest.mark.parametrize(("page", "line"), WALLETS)
def test_the_command_makes_its_wallet(started, page, line):
    world = started("solo")
    typed = shlex.split(line.replace("offline", "spare"))
    words = [with_key(word) if word.endswith("tpub...") else word for word in typed]
    world(*words)
    charter = world.wallets[words[words.index("--name") + 1]].charter
    assert len(charter.leaves) == words.count("--leaf")
    assert len(charter.outsiders) == words.count("--heir") + words.count("--cosigner")
