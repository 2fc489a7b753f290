"""Runs inside Pyodide and copies the modules that the phone needs from /app to /out, compiled to bytecode.

A module is needed if the phone's code imports it, either at start-up or inside one of our functions.
"""

import ast
import importlib
import lzma
import marshal
import os
import shutil
import sys
import zipfile
from collections.abc import Iterator
from importlib._bootstrap_external import _code_to_hash_pyc  # type: ignore[attr-defined]
from importlib.machinery import FrozenImporter
from importlib.util import source_hash
from pathlib import Path
from types import ModuleType

APP, OUT = Path("/app"), Path("/out")
LIBRARY = "/lib/python314.zip"

AT_START: set[str]
"""The modules that the interpreter imports at start-up. pack.mjs sets this."""

ROOTS = (
    "_btclib_secp256k1",
    "btclib_secp256k1",
    "tzdata",
    "cluster.phone.browser",
    "cluster.wallets.scheme_table",
    "taproot.uri",
    # `taproot.__getattr__` imports these two by name, which the search for imports cannot see.
    "taproot.build",
    "taproot.describe_psbt",
)
OURS = ("cluster", "policy", "taproot", "frost", "musig2", "curve")
NOT_HERE = {
    "cluster.process",
    "cluster.storage",
    "cluster.transport",
    "cluster.gateway",
    "zmq",
    "click",
}
"""Modules that are never packed, even if code that the phone never runs imports them."""

STDLIB = (
    *(
        "_strptime",
        "base64",
        "calendar",
        "copy",
        "datetime",
        "decimal",
        "difflib",
        "linecache",
        "locale",
        "stringprep",
    ),
    *("tempfile", "tokenize", "traceback", "uuid", "zipfile", "zoneinfo", "importlib.readers"),
    *(f"importlib.resources.{name}" for name in ("abc", "readers", "_adapters", "_itertools")),
    *(f"encodings.{name}" for name in ("ascii", "cp437", "idna", "latin_1", "utf_8", "utf_8_sig")),
)
"""Standard library modules that may be imported lazily, in addition to those loaded at start-up."""

CODE = {".py", ".pyi", ".typed", ".pyc", ".so"}
WORDS = "mnemonic/wordlist/english.txt"


def main() -> None:
    """Import everything that is needed, then pack it."""
    sys.path.insert(0, str(APP))
    import_all()
    pack_modules()
    pack_data()
    pack_stdlib()
    pack_archive()


def import_all() -> None:
    """Import the root modules, and then everything that our modules import, recursively."""
    for name in (*ROOTS, *STDLIB):
        importlib.import_module(name)
    seen: set[str] = set()
    while new := [name for name in sorted(sys.modules) if name.split(".")[0] in OURS and name not in seen]:
        seen.update(new)
        for wanted in (imported for name in new for imported in named_in(sys.modules[name])):
            parent, _, last = wanted.rpartition(".")
            is_known = wanted in sys.modules or hasattr(sys.modules.get(parent), last)
            if not is_known and not any(f"{wanted}.".startswith(f"{excluded}.") for excluded in NOT_HERE):
                importlib.import_module(wanted)


def named_in(module: ModuleType) -> Iterator[str]:
    """Yield every name that a module imports anywhere, except under `TYPE_CHECKING`."""
    tree = ast.parse(Path(str(module.__file__)).read_bytes())
    skipped = {
        id(inner)
        for node in ast.walk(tree)
        if isinstance(node, ast.If) and "TYPE_CHECKING" in ast.unparse(node.test)
        for inner in ast.walk(node)
    }
    for node in ast.walk(tree):
        if isinstance(node, ast.Import) and id(node) not in skipped:
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and id(node) not in skipped and node.module:
            yield node.module
            yield from (f"{node.module}.{alias.name}" for alias in node.names)


def without_docstrings(source: bytes) -> ast.Module:
    """Return the parsed module with its docstrings emptied. Asserts are kept."""
    tree = ast.parse(source)
    kinds = (ast.Module, ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef)
    for node in ast.walk(tree):
        if isinstance(node, kinds) and ast.get_docstring(node, clean=False) is not None:
            node.body[0].value.value = ""  # type: ignore[attr-defined]
    return tree


def packed(source: bytes, name: str, to: Path) -> None:
    """Compile a module to an unchecked hash-based .pyc file at `to`."""
    to.parent.mkdir(parents=True, exist_ok=True)
    code = compile(without_docstrings(source), name, "exec", dont_inherit=True)
    to.with_suffix(".pyc").write_bytes(_code_to_hash_pyc(code, source_hash(source), False))


def files_of(modules: dict[str, ModuleType], under: str) -> list[str]:
    """Return the source paths of the `modules` that are in directory `under`, relative to it."""
    paths = {getattr(module, "__file__", None) or "" for module in modules.values()}
    return [path.removeprefix(f"{under}/") for path in sorted(paths) if path.startswith(f"{under}/")]


def pack_modules() -> None:
    """Pack every module that was imported from /app."""
    for name in files_of(sys.modules, str(APP)):
        if name.endswith(".py"):
            packed((APP / name).read_bytes(), name, OUT / "app" / name)
        else:
            (OUT / "app" / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(APP / name, OUT / "app" / name)


def pack_data() -> None:
    """Copy the packages' data files, the BIP 39 word list and the headers of each package's METADATA."""
    packages = {path.parent for path in (OUT / "app").rglob("__init__.pyc")}
    for folder, _, names in os.walk(APP):
        inside = Path(folder).relative_to(APP)
        is_needed = any(OUT / "app" / directory in packages for directory in (inside, *inside.parents))
        for name in sorted(names):
            is_data = is_needed and Path(name).suffix not in CODE and inside.parts[:1] != ("mnemonic",)
            if is_data or name == "METADATA" or str(inside / name) == WORDS:
                to = OUT / "app" / inside / name
                to.parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(APP / inside / name, to)
    for metadata in (OUT / "app").glob("*.dist-info/METADATA"):
        metadata.write_text(metadata.read_text(encoding="utf-8").split("\n\n")[0], encoding="utf-8")


def pack_stdlib() -> None:
    """Pack the imported standard library modules as bytecode, to avoid compiling them at every start.

    Only those needed to open our archive stay outside it. A package is never split between the two.
    """
    early = {name.partition(".")[0] for name in AT_START} | {"lzma", "compression", "zipfile"}  # noqa: F821
    not_built_in = {
        name: module
        for name, module in sys.modules.items()
        if getattr(module, "__loader__", None) is not FrozenImporter
    }
    with zipfile.ZipFile(LIBRARY) as library:
        for name in files_of(not_built_in, LIBRARY):
            is_early = Path(name).parts[0].removesuffix(".py") in early
            packed(library.read(name), name, OUT / ("stdlib" if is_early else "app") / name)


def pack_archive() -> None:
    """Write all files as one LZMA stream for `runtime/python.mjs`, which is a third smaller than gzip."""
    files = sorted(file for file in (OUT / "app").rglob("*") if file.is_file())
    lzma_filter = {"id": lzma.FILTER_LZMA2, "preset": 9 | lzma.PRESET_EXTREME, "dict_size": 2**22, "pb": 0}
    (OUT / "archive").mkdir()
    with lzma.open(
        OUT / "archive" / "files.xz", "wb", check=lzma.CHECK_NONE, filters=[lzma_filter]
    ) as stream:
        for file in files:
            stream.write(marshal.dumps((str(file.relative_to(OUT / "app")), file.read_bytes()), 2))


main()
