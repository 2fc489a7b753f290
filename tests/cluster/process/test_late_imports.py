# tier: quick
"""A late import that fails, or would load another release's file, fails one command and nothing else."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from unittest.mock import Mock

import pytest

from cluster.errors import StateError
from cluster.process.late_imports import LateImports
from cluster.process.serving import answers

PACKAGE = "late_example"


@pytest.fixture
def feature(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """The file of a module that has not been imported, in a package that has."""
    (tmp_path / PACKAGE).mkdir()
    (tmp_path / PACKAGE / "__init__.py").touch()
    file = tmp_path / PACKAGE / "feature.py"
    file.write_text("RELEASE = 1\n")
    monkeypatch.syspath_prepend(tmp_path)
    import_module(PACKAGE)
    yield file
    for name in (PACKAGE, f"{PACKAGE}.feature"):
        sys.modules.pop(name, None)


def assert_refused(imports: LateImports) -> None:
    with pytest.raises(StateError) as raised, imports.guarded():
        import_module(f"{PACKAGE}.feature")
    assert raised.value.code == "restart-needed"
    assert f"{PACKAGE}.feature" not in sys.modules
    assert imports not in sys.meta_path


def test_an_unchanged_module_is_imported(feature: Path) -> None:
    with LateImports(feature.parents[1], [PACKAGE]).guarded():
        assert import_module(f"{PACKAGE}.feature").RELEASE == 1


def test_an_upgraded_module_is_refused(feature: Path) -> None:
    imports = LateImports(feature.parents[1], [PACKAGE])
    feature.write_text("RELEASE = 22\n")
    assert_refused(imports)


def test_a_removed_module_fails_the_command(feature: Path) -> None:
    imports = LateImports(feature.parents[1], [PACKAGE])
    feature.unlink()
    assert_refused(imports)


@pytest.mark.parametrize(
    "source", ["def (", "raise MemoryError", "import os; os.missing", "import no_such_one"]
)
def test_a_module_that_does_not_load_fails_the_command(feature: Path, source: str) -> None:
    feature.write_text(source)
    assert_refused(LateImports(feature.parents[1], [PACKAGE]))


def test_other_errors_are_not_hidden(feature: Path) -> None:
    with pytest.raises(KeyError), LateImports(feature.parents[1], [PACKAGE]).guarded():
        raise KeyError


def test_a_command_whose_import_fails_takes_no_step() -> None:
    driver, handler = Mock(), Mock()
    handler.handle.side_effect = lambda *arguments: import_module("cluster.removed_by_an_upgrade")
    with pytest.raises(StateError, check=lambda error: error.code == "restart-needed"):
        answers(driver, handler, dict, LateImports(Path(), []).guarded)({"do": "approve"})
    driver.do.assert_not_called()


def test_a_module_in_a_subpackage_is_refused_only_once_it_has_changed(tmp_path):
    file = tmp_path / "outer" / "inner" / "late.py"
    file.parent.mkdir(parents=True)
    file.touch()
    imports = LateImports(tmp_path, ["outer"])
    assert imports.find_spec("outer.inner.late", [str(file.parent)]) is None
    file.write_text("changed = True\n")
    with pytest.raises(ImportError):
        imports.find_spec("outer.inner.late", [str(file.parent)])
