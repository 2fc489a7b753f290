"""BIP 380's checksum is what another implementation gives."""

from __future__ import annotations

import pytest
from btclib_wallet.descriptors import add_checksum
from hypothesis import given
from hypothesis import strategies as st

from taproot.checksum import _INPUT, with_checksum


@given(st.text(_INPUT.replace("#", ""), min_size=1))
def test_another_library_gives_the_same(text: str) -> None:
    assert with_checksum(text) == add_checksum(text)


def test_other_messages_have_none() -> None:
    with pytest.raises(ValueError, match="substring"):
        with_checksum("tr(é)")
