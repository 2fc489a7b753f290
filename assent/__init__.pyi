"""Assent's Python API, as type checkers and editors see it. The interpreter loads the same names on first use."""

from assent._public import *  # noqa: F403
from assent._public import __all__ as __all__
