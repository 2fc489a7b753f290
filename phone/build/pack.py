"""Runs in the phone's own Python: copies from /app to /out what a phone needs, as byte code of this very interpreter.

A module is needed when the phone's programs import it, at their start or later from inside one of our functions.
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
"""The modules that the interpreter imports by itself; pack.mjs says which."""

ROOTS = (
    "_btclib_secp256k1",
    "btclib_secp256k1",
    "tzdata",
    "cluster.phone.browser",
    "cluster.wallets.scheme_table",
    "taproot.uri",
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
"""What only other machines have, though a line that no phone reaches may import it."""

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
"""What of Python's own library may be imported late, beside all that is at the start."""

CODE = {".py", ".pyi", ".typed", ".pyc", ".so"}
WORDS = "mnemonic/wordlist/english.txt"


def main() -> None:
    """Everything, in order."""
    sys.path.insert(0, str(APP))
    import_all()
    pack_modules()
    pack_data()
    pack_stdlib()
    pack_archive()


def import_all() -> None:
    """Import the roots, and what they name, until nothing new comes."""
    for name in (*ROOTS, *STDLIB):
        importlib.import_module(name)
    seen: set[str] = set()
    while new := [name for name in sorted(sys.modules) if name.split(".")[0] in OURS and name not in seen]:
        seen.update(new)
        for wanted in (one for name in new for one in named_in(sys.modules[name])):
            parent, _, last = wanted.rpartition(".")
            is_known = wanted in sys.modules or hasattr(sys.modules.get(parent), last)
            if not is_known and not any(f"{wanted}.".startswith(f"{no}.") for no in NOT_HERE):
                importlib.import_module(wanted)


def named_in(module: ModuleType) -> Iterator[str]:
    """What a module of ours imports anywhere, but for the type checker alone."""
    tree = ast.parse(Path(str(module.__file__)).read_bytes())
    skipped = {
        id(inner)
        for found in ast.walk(tree)
        if isinstance(found, ast.If) and "TYPE_CHECKING" in ast.unparse(found.test)
        for inner in ast.walk(found)
    }
    for found in ast.walk(tree):
        if isinstance(found, ast.Import) and id(found) not in skipped:
            yield from (alias.name for alias in found.names)
        elif isinstance(found, ast.ImportFrom) and id(found) not in skipped and found.module:
            yield found.module
            yield from (f"{found.module}.{alias.name}" for alias in found.names)


def without_docstrings(source: bytes) -> ast.Module:
    """Asserts stay; only what people read goes."""
    tree = ast.parse(source)
    kinds = (ast.Module, ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef)
    for found in ast.walk(tree):
        if isinstance(found, kinds) and ast.get_docstring(found, clean=False) is not None:
            found.body[0].value.value = ""  # type: ignore[attr-defined]
    return tree


def packed(source: bytes, name: str, to: Path) -> None:
    """Write one module as byte code that is never compared with a source."""
    to.parent.mkdir(parents=True, exist_ok=True)
    code = compile(without_docstrings(source), name, "exec", dont_inherit=True)
    to.with_suffix(".pyc").write_bytes(_code_to_hash_pyc(code, source_hash(source), False))


def files_of(modules: dict[str, ModuleType], under: str) -> list[str]:
    """Where the imported modules came from, below a place."""
    paths = {getattr(module, "__file__", None) or "" for module in modules.values()}
    return [path.removeprefix(f"{under}/") for path in sorted(paths) if path.startswith(f"{under}/")]


def pack_modules() -> None:
    """All that was imported from /app."""
    for name in files_of(sys.modules, str(APP)):
        if name.endswith(".py"):
            packed((APP / name).read_bytes(), name, OUT / "app" / name)
        else:
            (OUT / "app" / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(APP / name, OUT / "app" / name)


def pack_data() -> None:
    """Tables beside the modules, the words of seeds, and what the packages say of themselves."""
    packages = {path.parent for path in (OUT / "app").rglob("__init__.pyc")}
    for folder, _, names in os.walk(APP):
        inside = Path(folder).relative_to(APP)
        is_needed = any(OUT / "app" / place in packages for place in (inside, *inside.parents))
        for name in sorted(names):
            is_data = is_needed and Path(name).suffix not in CODE and inside.parts[:1] != ("mnemonic",)
            if is_data or name == "METADATA" or str(inside / name) == WORDS:
                to = OUT / "app" / inside / name
                to.parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(APP / inside / name, to)
    for said in (OUT / "app").glob("*.dist-info/METADATA"):
        said.write_text(said.read_text(encoding="utf-8").split("\n\n")[0], encoding="utf-8")


def pack_stdlib() -> None:
    """What was imported of Python's own library: its sources would be compiled anew at each start.

    Only what is needed to open our archive stays outside it. A package is not split.
    """
    early = {name.partition(".")[0] for name in AT_START} | {"lzma", "compression", "zipfile"}  # noqa: F821
    not_built_in = {
        name: one
        for name, one in sys.modules.items()
        if getattr(one, "__loader__", None) is not FrozenImporter
    }
    with zipfile.ZipFile(LIBRARY) as library:
        for name in files_of(not_built_in, LIBRARY):
            is_early = Path(name).parts[0].removesuffix(".py") in early
            packed(library.read(name), name, OUT / ("stdlib" if is_early else "app") / name)


def pack_archive() -> None:
    """All files as one stream for `runtime/python.mjs`: LZMA over the whole is a third smaller than gzip."""
    files = sorted(file for file in (OUT / "app").rglob("*") if file.is_file())
    how = {"id": lzma.FILTER_LZMA2, "preset": 9 | lzma.PRESET_EXTREME, "dict_size": 2**22, "pb": 0}
    (OUT / "archive").mkdir()
    with lzma.open(OUT / "archive" / "files.xz", "wb", check=lzma.CHECK_NONE, filters=[how]) as stream:
        for file in files:
            stream.write(marshal.dumps((str(file.relative_to(OUT / "app")), file.read_bytes()), 2))


main()
