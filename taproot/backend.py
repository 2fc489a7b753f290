"""Prepares btclib at start-up, and checks that it does its curve arithmetic in C.

btclib silently falls back to pure Python, a thousand times slower, if its bindings are missing or disabled by
the environment variable ECC_NO_LIBSECP256K1. A signer must refuse to start instead.
"""

import wallycore


class BackendMissing(RuntimeError):
    """The C backend is not in use. The message says what to install."""


def require_c_backend() -> None:
    """Make btclib use the C library libsecp256k1 for the whole process, and never fall back to pure Python.

    Raise BackendMissing if libsecp256k1 or wallycore is missing, disabled or gives a wrong result. Repeated
    calls are harmless. Afterwards, btclib raises an error for any operation that libsecp256k1 cannot do.
    """
    # Import the PSBT parser now, so that the first request does not pay for it.
    from btclib_wallet import psbt as _psbt  # noqa: F401
    from ecc import curves

    if not curves.is_libsecp256k1_serving():
        raise BackendMissing(
            "btclib is not using libsecp256k1: install btclib-secp256k1 and unset ECC_NO_LIBSECP256K1"
        )
    try:
        curves.set_libsecp256k1_serving(serving=True, required=True)
        generator = wallycore.ec_public_key_from_private_key((1).to_bytes(32))
    except Exception as fault:
        raise BackendMissing(f"a C back end does not work: {fault}") from fault
    if not curves.is_libsecp256k1_serving() or generator.hex() != _GENERATOR:
        raise BackendMissing("a C back end gives a wrong answer: reinstall btclib-secp256k1 and wallycore")


def prepare_for_threads() -> None:
    """Import the packages that others load on first use. Python can fail if two threads begin that at once."""
    from btclib import script, tx  # noqa: F401
    from btclib_wallet import bip32, descriptors, psbt  # noqa: F401


_GENERATOR = "0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798"
