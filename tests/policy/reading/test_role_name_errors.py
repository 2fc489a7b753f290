"""The error for an invalid role name gives its advice once."""

from __future__ import annotations

import pytest
from worlds.pairings import READY

from cluster.io.settings.files import profile_of_text


@pytest.mark.parametrize(
    "action",
    ["then: {ask: {people: {Not_A_Role!: 2}}}", "then: ask\n    quorum: {policies: {Not_A_Role!: abc}}"],
)
def test_the_advice_is_given_once(action):
    with pytest.raises(ValueError, match="is not a valid role name") as caught:
        profile_of_text(READY["drawer"].replace("then: ask\n", f"{action}\n"))
    assert str(caught.value).count("write roles with") == 1
