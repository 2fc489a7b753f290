"""Runs inside the phone's Python at every start, and makes the archive that `pack.py` wrote importable.

Modules wait in JavaScript's memory, which unlike WebAssembly's can shrink, and are dropped once imported.
"""

import dataclasses
import marshal
import os
import sys
import zipfile
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourcelessFileLoader
from importlib.util import spec_from_file_location
from types import CodeType, ModuleType
from typing import Any

ARCHIVE, LIBRARY, ROOT = "/assent.zip", "/lib/python314.zip", "/assent/"
PYC_HEADER_BYTES = 16

modules: dict[str, tuple[str, Any]] = {}
"""The path and the marshalled contents of each module that is not imported yet."""

methods: dict[str, dict[str, CodeType]] = {}
"""For each module being imported, the methods that `dataclasses` will generate, compiled, by their source text."""


class Finder:
    """Finds the archive's modules without asking the file system."""

    @staticmethod
    def find_spec(name: str, *_: object) -> ModuleSpec | None:
        """Return the spec of a module in the archive, or None."""
        if name not in modules:
            return None
        path = ROOT + modules[name][0]
        return spec_from_file_location(name, path, loader=Loader(name, path))


class Loader(SourcelessFileLoader):
    """Runs a module from the archive, after writing its package's data files."""

    def exec_module(self, module: ModuleType) -> None:
        """Run the module. It stays in the archive if that fails."""
        code, methods[self.name], files = marshal.loads(modules[self.name][1].to_bytes())
        write(files)
        exec(code, vars(module))
        del modules[self.name], methods[self.name]


def write(files: dict[str, bytes]) -> None:
    """Write files into the file system, which is in memory."""
    for folder in {os.path.dirname(name) for name in files}:
        os.makedirs(ROOT + folder, exist_ok=True)
    for name, data in files.items():
        with open(ROOT + name, "wb", buffering=0) as file:
            file.write(data)


def run_compiled(source: str, module: dict[str, Any], *namespaces: Any) -> None:
    """Replace `exec` for `dataclasses`, where compiling took a third of the time of all imports."""
    exec(methods.get(module.get("__name__", ""), {}).get(source, source), module, *namespaces)


def keep(path: str, contents: bytes) -> None:
    """Move a module's contents out of Python's memory until it is imported."""
    modules[name_of(path)] = (path, import_module("pyodide.ffi").to_js(contents))


def name_of(path: str) -> str:
    """Return the name of the module in a .pyc file."""
    return path.removesuffix(".pyc").removesuffix("/__init__").replace("/", ".")


def read_archive() -> None:
    """Take the modules and files out of our archive."""
    zstd = import_module("compression.zstd")
    with zipfile.ZipFile(ARCHIVE) as archive, zstd.open(archive.open("modules.zst")) as stream:
        files, sizes = marshal.load(stream)
        for path, size in sizes:
            keep(path, stream.read(size))
    write(files)


def read_library() -> None:
    """Take the few modules that are not imported yet out of the archive that the interpreter started from."""
    with zipfile.ZipFile(LIBRARY) as library:
        for path in library.namelist():
            if name_of(path) not in sys.modules:
                code = marshal.loads(library.read(path)[PYC_HEADER_BYTES:])
                keep(path, marshal.dumps((code, {}, {})))


def unpack() -> None:
    """Replace both archives by a finder for their modules."""
    read_archive()
    read_library()
    os.remove(ARCHIVE)
    os.remove(LIBRARY)
    sys.path[sys.path.index(LIBRARY)] = ROOT.rstrip("/")
    sys.meta_path.insert(sys.meta_path.index(PathFinder), Finder)
    vars(dataclasses)["exec"] = run_compiled
