"""The offered import paths give the very objects that the code uses."""

from importlib import import_module

import pytest
from stored.offered_names import OFFERED_AS


@pytest.mark.parametrize(("package", "alias"), OFFERED_AS.items())
def test_an_alias_offers_every_name_of_its_package(package, alias):
    real, offered = import_module(package), import_module(alias)
    assert offered.__all__ == real.__all__
    assert [name for name in real.__all__ if getattr(offered, name) is not getattr(real, name)] == []


@pytest.mark.parametrize(
    ("alias", "module", "name"),
    [
        ("cluster.backup", "cluster.protocol.wallets.backup", "read_backup"),
        ("cluster.wallets.backup", "cluster.protocol.wallets.backup", "read_backup"),
        ("cluster.members.copies", "cluster.protocol.members.copies", "open_backup"),
        ("cluster.cli", "assent.__main__", "main"),
    ],
)
def test_a_documented_function_keeps_its_path(alias, module, name):
    assert getattr(import_module(alias), name) is getattr(import_module(module), name)
