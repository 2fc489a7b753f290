"""Writes the byte code of a fresh clone once, so that not every worker compiles the same files."""

import compileall
import gc
from concurrent.futures import ProcessPoolExecutor
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace

from _pytest.assertion import rewrite
from tiers.selection import runs_file

from cluster.process.ownership import PACKAGES

ROOT = Path(__file__).parents[2]
FEW_FILES = 100
"""Up to so many new test files are left to the workers."""


def rewritten(file):
    """Return where pytest keeps a test file's byte code."""
    return rewrite.get_cache_dir(file) / (file.stem + rewrite.PYC_TAIL)


def compile_file(file):
    """Compile a file without running it. pytest has no public way to rewrite assertions without collecting."""
    if not file.match("test_*.py"):
        compileall.compile_file(file, quiet=2)
        return
    with suppress(SyntaxError, ValueError, OSError):  # the run itself reports errors
        rewritten(file).parent.mkdir(parents=True, exist_ok=True)
        source_hash, code = rewrite._rewrite_test(file, None)
        rewrite._write_pyc(SimpleNamespace(trace=print), code, source_hash, rewritten(file))


def compile_once(tier, processes):
    """Compile the program, the test worlds and the tier's test files, if many of those have no byte code yet."""
    tests = [
        file
        for file in ROOT.glob("tests/**/test_*.py")
        if runs_file(file, tier) and not rewritten(file).exists()
    ]
    if len(tests) > FEW_FILES:
        print(f"compiling {len(tests)} test files", flush=True)
        sources = [file for folder in (*PACKAGES, "tests/worlds") for file in (ROOT / folder).rglob("*.py")]
        with ProcessPoolExecutor(processes, initializer=gc.set_threshold, initargs=(500_000,)) as pool:
            list(pool.map(compile_file, [*tests, *sources], chunksize=16))
