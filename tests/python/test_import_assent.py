"""`import assent` costs nothing, offers the same names to programs and type checkers, and notices hidden packages."""

import ast
import subprocess
import sys
from pathlib import Path

import pytest

import assent
import assent._public
import assent.errors
from cluster.process.ownership import PACKAGES

STUB = ast.parse(Path(assent.errors.__file__).with_suffix(".pyi").read_text())


def python(code: str, folder: Path) -> subprocess.CompletedProcess[str]:
    (folder / "program.py").write_text(code)
    return subprocess.run(
        [sys.executable, folder / "program.py"], capture_output=True, text=True, check=False
    )


def test_the_import_loads_nothing_and_the_api_loads_no_front_end(tmp_path):
    code = """
import sys
before = set(sys.modules)
import assent
assert set(sys.modules) - before == {"assent"}
assert not hasattr(assent, "__wrapped__") and "cluster" not in sys.modules
from assent import *
assert {"Wallet", "Node", "Waiting", "WalletEvent"} <= set(dir(assent)) & set(globals())
print([name for name in sys.modules if name.startswith(("click", "starlette", "assent.cli", "assent.service"))])
"""
    done = python(code, tmp_path)
    assert (done.stdout, done.stderr) == ("[]\n", "")


@pytest.mark.parametrize("name", ["policy", "cluster"])
def test_a_file_that_hides_a_package_is_named_and_not_run(tmp_path, name):
    assert name in PACKAGES
    (tmp_path / f"{name}.py").write_text("print('the file of the user ran')\n")
    done = python("import assent\nassent.Wallet\n", tmp_path)
    last_line = done.stderr.splitlines()[-1]
    assert last_line.startswith("ImportError: ") and str(tmp_path / f"{name}.py") in last_line
    assert done.stdout == ""


def test_an_unknown_name_is_an_attribute_error():
    assert not hasattr(assent, "Walet")


def test_the_stub_declares_the_errors_of_the_interpreter():
    classes = {node.name: node for node in STUB.body if isinstance(node, ast.ClassDef)}
    errors = [name for name in assent.__all__ if getattr(assent, name).__module__ == "cluster.errors"]
    assert list(classes) == errors
    for name in errors[1:]:
        declared = [ast.unparse(base) for base in classes[name].bases]
        assert declared == [getattr(assent, name).__base__.__name__, f"_errors.{name}"]


def test_every_imported_name_is_offered():
    imported = [name for name in vars(assent._public) if not name.startswith("_")]
    assert sorted(assent.__all__) == sorted(imported)
