"""Compiles the guards ahead, each with one byte of a file that a worker shares with all its processes."""

import ast
import marshal
import re
import struct
import sys
from importlib.util import MAGIC_NUMBER, cache_from_source
from pathlib import Path

from guards.finding import with_switches

FOLDER = "ASSENT_GUARDS"
"""The variable that names the folder of those files."""

SIZE = 1 << 16

# A worker and all its descendants share one file. A process that has given up the right to open it counts nothing.
_PREAMBLE = f"""
def __reached__():
    import mmap, os, sys
    if not hasattr(sys, "reached"):
        try:
            name = os.environ.get("PYTEST_XDIST_WORKER", "main")
            with open(f"{{os.environ['{FOLDER}']}}/{{name}}.reached", "a+b") as file:
                file.truncate({SIZE})
                sys.reached = mmap.mmap(file.fileno(), {SIZE})
        except (KeyError, OSError):
            sys.reached = bytearray({SIZE})
    return sys.reached
__reached__ = __reached__()
"""


def compile_guarded(root, packages):
    """Write the byte code with switches for the packages under `root`. Return the name of each guard."""
    assert sys.pycache_prefix, "byte code with switches must not lie beside the source"
    names = []
    patterns = [package + end for package in packages for end in (".py", "/**/*.py")]
    for file in sorted(file for pattern in patterns for file in root.glob(pattern)):
        tree = with_switches(ast.parse(file.read_bytes()), file.relative_to(root), names)
        first = next((at for at, statement in enumerate(tree.body) if _runs(statement)), len(tree.body))
        tree.body[first:first] = ast.parse(_PREAMBLE).body
        status, cached = file.stat(), Path(cache_from_source(file))
        header = MAGIC_NUMBER + struct.pack("<3I", 0, int(status.st_mtime), status.st_size)  # PEP 552
        cached.parent.mkdir(parents=True, exist_ok=True)
        cached.write_bytes(header + marshal.dumps(compile(tree, file, "exec")))
    assert len(names) <= SIZE
    return names


def _runs(statement):
    is_docstring = isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant)
    return not is_docstring and getattr(statement, "module", "") != "__future__"


def take_reached():
    """Return the numbers of the guards that were true in this worker's processes since the last call."""
    reached = getattr(sys, "reached", b"")
    numbers = [match.start() for match in re.finditer(b"\1", reached)]
    for number in numbers:
        reached[number] = 0
    return numbers
