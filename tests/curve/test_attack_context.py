"""libsecp256k1's error callbacks: an error must be raised in the thread that caused it, and only there."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from curve import IllegalCall
from curve import context as c


def illegal() -> int:
    """Make a call that triggers the library's callback, without checking for the error."""
    zeroed = c.ffi.new(c.PUBKEY)
    out, size = c.ffi.new(c.BYTES33), c.ffi.new(c.SIZE, 33)
    return int(c.lib.secp256k1_ec_pubkey_serialize(c.context, out, size, zeroed, c.COMPRESSED))


def test_a_complaint_is_raised_in_its_own_thread() -> None:
    """In another thread the error would blame the wrong party, and here a failed sum would pass for infinity."""
    with ThreadPoolExecutor(1) as pool:
        returned = pool.submit(illegal).result()
        assert c.succeeded(1)
        with pytest.raises(IllegalCall):
            pool.submit(c.succeeded, returned).result()
        assert pool.submit(c.succeeded, 1).result()
