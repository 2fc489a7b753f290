"""A libsecp256k1 context that reports errors as Python exceptions instead of aborting the process.

The default context calls `abort()` on an illegal argument, such as a zeroed secret nonce, which could let an
attacker crash a signer with one bad byte. A Python exception cannot propagate through C frames, so our
callbacks record the error and it is raised after the C call returns.

Only modules in `curve` import this one.
"""

from contextvars import ContextVar
from typing import Any

# The extension has no type stubs. Its objects are untyped only at this boundary.
from coincurve import _libsecp256k1

ffi: Any = _libsecp256k1.ffi
lib: Any = _libsecp256k1.lib

BYTES32 = ffi.typeof("unsigned char[32]")
BYTES33 = ffi.typeof("unsigned char[33]")
BYTES64 = ffi.typeof("unsigned char[64]")
PUBKEY = ffi.typeof("secp256k1_pubkey *")
PUBKEY_LIST = ffi.typeof("secp256k1_pubkey *[]")
BYTES = ffi.typeof("unsigned char[]")
SIZE = ffi.typeof("size_t *")

CONTEXT_NONE = 1
COMPRESSED = 258


class IllegalCall(ValueError):
    """libsecp256k1 rejected an illegal argument. The call had no effect."""


class InternalFault(RuntimeError):
    """libsecp256k1 failed an internal check (a memory or hardware fault). None of its results may be used."""


# Callbacks run in the calling thread, so a ContextVar keeps each thread's illegal-argument errors separate. An
# internal fault affects all threads.
_illegal: ContextVar[tuple[str, ...]] = ContextVar("_illegal", default=())
_broken: list[str] = []


def _record_illegal(text: Any, _data: Any) -> None:
    _illegal.set((*_illegal.get(), _read(text)))


def _record_broken(text: Any, _data: Any) -> None:
    _broken.append(_read(text))


def _read(text: Any) -> str:
    return str(ffi.string(text).decode("ascii", "replace"))


# Both callbacks must live as long as the context that refers to them.
_on_illegal = ffi.callback("void(char *, void *)", _record_illegal)
_on_broken = ffi.callback("void(char *, void *)", _record_broken)


def _create() -> Any:
    context = lib.secp256k1_context_create(CONTEXT_NONE)
    lib.secp256k1_context_set_illegal_callback(context, _on_illegal, ffi.NULL)
    lib.secp256k1_context_set_error_callback(context, _on_broken, ffi.NULL)
    return context


context = _create()


def _raise_fault() -> None:
    illegal = "; ".join(_illegal.get())
    _illegal.set(())
    if _broken:
        # The library's behaviour is undefined after an internal fault, so every later call must fail too.
        raise InternalFault(_broken[0])
    raise IllegalCall(illegal)


def succeeded(returned: int) -> bool:
    """Return True if a C call that may legitimately fail returned 1.

    Raises:
        IllegalCall, InternalFault: the library invoked an error callback.
    """
    if _broken or _illegal.get():
        _raise_fault()
    return returned == 1


def require(returned: int) -> None:
    """Check the result of a C call that cannot fail on validated arguments.

    Raises:
        IllegalCall, InternalFault: the call did not return 1, or the library invoked an error callback.
    """
    if _broken or _illegal.get():
        _raise_fault()
    if returned != 1:
        raise InternalFault("a libsecp256k1 call failed on checked arguments")


def blind(entropy: bytes) -> None:
    """Randomise the context with 32 fresh bytes, to blind secret multiplications against side channels.

    Signers call this at start-up, and again while no other thread is using the context. Results are unaffected.

    Raises:
        ValueError: `entropy` is not 32 bytes.
    """
    if len(entropy) != 32:
        raise ValueError("blinding entropy must be 32 bytes")
    require(lib.secp256k1_context_randomize(context, entropy))
