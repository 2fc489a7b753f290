"""Load the public names, once it is clear that the packages behind them are Assent's own.

This module imports none of those packages at first, because that could run a file of the user's with the same name.
"""

from __future__ import annotations

import sys
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from types import ModuleType

__all__ = ["public_name"]


def public_name(name: str) -> object:
    """Return `assent.NAME`. Raise ImportError if a file such as `policy.py` hides one of Assent's packages."""
    # Submodules and the attributes that tools probe for are in lower case, and must load nothing.
    if name == "__all__" or (name[:1].isupper() and name in _public().__all__):
        return getattr(_public(), name)
    raise AttributeError(f"module 'assent' has no attribute {name!r}")


@cache
def _public() -> ModuleType:
    if (fault := _fault()) is not None:
        raise ImportError(
            f"{fault}; no file or package of your own may have the name of one of Assent's packages, so rename it, "
            "or use the HTTP API from another environment"
        )
    import assent._public

    return assent._public


def _fault() -> str | None:
    home, loaded = Path(__file__).resolve().parents[1], sys.modules.get("cluster")
    spec = find_spec("cluster") if loaded is None else loaded.__spec__
    origin = None if spec is None else spec.origin
    if origin is None or Path(origin).resolve().parent != home / "cluster":
        return f"the package 'cluster' comes from {origin or 'elsewhere'}, not from Assent's directory {home}"
    from cluster.process.ownership import ownership_fault

    return ownership_fault()
