"""Runs inside Pyodide and packs the modules that the phone needs from /app into /out, compiled to bytecode.

A module is needed if the phone's code imports it, either at start-up or inside one of our functions.
"""

import ast
import dataclasses
import importlib
import marshal
import os
import sys
import zipfile
from collections import defaultdict
from collections.abc import Iterator
from importlib._bootstrap_external import _code_to_hash_pyc  # type: ignore[attr-defined]
from importlib.machinery import FrozenImporter
from importlib.util import source_hash
from pathlib import Path
from types import CodeType, ModuleType
from typing import Any

APP, OUT = Path("/app"), Path("/out")
LIBRARY = "/lib/python314.zip"

AT_START: set[str]
"""The modules that the interpreter imports at start-up. pack.mjs sets this."""

ROOTS = (
    "_btclib_secp256k1",
    "btclib_secp256k1",
    "tzdata",
    "cluster.features.phone.device.browser",
    "cluster.protocol.wallets.scheme_table",
    "taproot.uri",
    # A phone checks the charter of a channel wallet, though `NOT_HERE` names the package.
    "cluster.features.channels.signer.setup.keygen",
    # `taproot.__getattr__` imports these by name, which the search for imports cannot see.
    "taproot.bip388",
    "taproot.build",
    "taproot.cosign",
    "taproot.describe_psbt",
    "taproot.descriptors",
    "taproot.final",
    "taproot.locks",
    "taproot.previous",
    "taproot.reading",
    "taproot.sighash",
    "taproot.weights",
)
OURS = ("cluster", "policy", "taproot", "frost", "musig2", "curve", "assent_migrations")
NOT_HERE = {
    "cluster.features.channels.admin.facts",
    "cluster.features.channels.admin.hosts",
    "cluster.features.channels.process",
    "cluster.features.channels.signer",
    "cluster.features.oracles.process",
    "cluster.features.pairing.process",
    "cluster.features.phone.gateway",
    "cluster.io.storage",
    "cluster.io.transport",
    "cluster.main",
    "cluster.process",
    "click",
    "zmq",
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

METHODS: defaultdict[str, dict[str, CodeType]] = defaultdict(dict)
"""For each module, the methods that `dataclasses` generated, compiled, by their source text."""


def main() -> None:
    """Import everything that is needed, then pack it."""
    sys.path.insert(0, str(APP))
    vars(dataclasses)["exec"] = run_and_record
    import_all()
    early, late = split_stdlib()
    for path, source in (early | {"assent_unpack.py": Path("/unpack.py").read_bytes()}).items():
        write_pyc(source, path, OUT / "stdlib" / path)
    paths = files_of(sys.modules, str(APP))
    sources = {path: (APP / path).read_bytes() for path in paths if path.endswith(".py")}
    extensions = [path for path in paths if path not in sources]
    write_archive(sources | late, {path: (APP / path).read_bytes() for path in extensions} | data(sources))


def run_and_record(source: str, module: dict[str, Any], *namespaces: Any) -> None:
    """Replace `exec` for `dataclasses`, and keep what it compiles."""
    code = METHODS[module["__name__"]][source] = compile(source, "<string>", "exec", dont_inherit=True)
    exec(code, module, *namespaces)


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


def compiled(source: bytes, path: str) -> CodeType:
    """Compile a module with its docstrings emptied. Asserts are kept."""
    tree = ast.parse(source)
    if (APP / path).exists():
        drop_function_annotations(tree)
    kinds = (ast.Module, ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef)
    for node in ast.walk(tree):
        if isinstance(node, kinds) and ast.get_docstring(node, clean=False) is not None:
            node.body[0].value.value = ""  # type: ignore[attr-defined]
        if isinstance(node, ast.ClassDef) and "dataclass" in "".join(map(ast.unparse, node.decorator_list)):
            # Without a docstring, `dataclasses` slowly makes one from the signature.
            node.body.insert(0, ast.copy_location(ast.Expr(ast.Constant(".")), node))
    return compile(ast.fix_missing_locations(tree), path, "exec", dont_inherit=True)


def drop_function_annotations(tree: ast.Module) -> None:
    """Remove the annotations of functions, for each of which Python would keep a second function.

    Nothing in /app reads them. Those of fields stay, since they define messages and records.
    """
    for node in ast.walk(tree):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            node.returns = None
        elif isinstance(node, ast.arg):
            node.annotation = None


def write_pyc(source: bytes, path: str, to: Path) -> None:
    """Compile a module to an unchecked hash-based .pyc file at `to`."""
    to.parent.mkdir(parents=True, exist_ok=True)
    to.with_suffix(".pyc").write_bytes(_code_to_hash_pyc(compiled(source, path), source_hash(source), False))


def files_of(modules: dict[str, ModuleType], under: str) -> list[str]:
    """Return the source paths of the `modules` that are in directory `under`, relative to it."""
    paths = {getattr(module, "__file__", None) or "" for module in modules.values()}
    return [path.removeprefix(f"{under}/") for path in sorted(paths) if path.startswith(f"{under}/")]


def data(sources: dict[str, bytes]) -> dict[str, bytes]:
    """Return the packages' data files, the BIP 39 word list and the headers of each package's METADATA."""
    packages = {Path(path).parent for path in sources if path.endswith("__init__.py")}
    files = {}
    for folder, _, names in os.walk(APP):
        inside = Path(folder).relative_to(APP)
        is_needed = not packages.isdisjoint((inside, *inside.parents)) and inside.parts[:1] != ("mnemonic",)
        for name in names:
            path = str(inside / name)
            if name == "METADATA":
                files[path] = (APP / path).read_bytes().split(b"\n\n")[0]
            elif (is_needed and Path(name).suffix not in CODE) or path == WORDS:
                files[path] = (APP / path).read_bytes()
    return files


def split_stdlib() -> tuple[dict[str, bytes], dict[str, bytes]]:
    """Return the sources of the imported standard library: what opening our archive needs, and the rest.

    A package is never split between the two.
    """
    packages = {name.partition(".")[0] for name in AT_START} | {"compression", "zipfile"}  # noqa: F821
    not_built_in = {
        name: module
        for name, module in sys.modules.items()
        if getattr(module, "__loader__", None) is not FrozenImporter
    }
    early: dict[str, bytes] = {}
    late: dict[str, bytes] = {}
    with zipfile.ZipFile(LIBRARY) as library:
        for path in files_of(not_built_in, LIBRARY):
            (early if Path(path).parts[0].removesuffix(".py") in packages else late)[path] = library.read(
                path
            )
    return early, late


def write_archive(sources: dict[str, bytes], files: dict[str, bytes]) -> None:
    """Write modules and files as one Zstandard stream for `unpack.py`. A package's files go with its `__init__`."""
    by_package: defaultdict[str, dict[str, bytes]] = defaultdict(dict)
    for path in sorted(files):
        package = path.partition("/")[0]
        by_package[package if f"{package}/__init__.py" in sources else ""][path] = files[path]
    sizes, bodies = [], []
    for path in sorted(sources):
        name = path.removesuffix(".py").removesuffix("/__init__").replace("/", ".")
        assert "." not in name or sys.modules[name.rpartition(".")[0]].__file__, f"{name} has no __init__.py"
        bodies.append(marshal.dumps((compiled(sources[path], path), METHODS[name], by_package[name])))
        sizes.append((f"{path}c", len(bodies[-1])))
    zstd = importlib.import_module("compression.zstd")
    options = {zstd.CompressionParameter.compression_level: 19, zstd.CompressionParameter.window_log: 22}
    stream = b"".join((marshal.dumps((by_package[""], sizes), 2), *bodies))
    (OUT / "archive").mkdir()
    (OUT / "archive" / "modules.zst").write_bytes(zstd.compress(stream, options=options))


main()
