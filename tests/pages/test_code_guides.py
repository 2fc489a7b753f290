"""The architecture page and the guide for auditors name only code that exists, and leave out no package."""

import ast
import re
import tomllib
from pathlib import Path

import pytest

from tools import auditing_doc

ROOT = Path(__file__).parents[2]
PAGES = {name: next(ROOT.glob(f"docs/*/{name}.md")).read_text() for name in ("architecture", "auditing")}

PATH = re.compile(r"`([\w.-]+/[\w./-]*)`")
DEFINITION = re.compile(r"`([\w.]+)` (?:in |\()`([\w/]+\.py)`")
"""A function or class with its file, written as "`name` in `file.py`" or "`name` (`file.py`)"."""


def defined_in(file):
    nodes = ast.walk(ast.parse((ROOT / file).read_bytes()))
    return {node.name for node in nodes if isinstance(node, ast.FunctionDef | ast.ClassDef)}


def section(page, title):
    return PAGES[page].split(f"\n## {title}\n")[1].split("\n## ")[0]


@pytest.mark.parametrize("page", PAGES)
def test_every_path_exists(page):
    paths = PATH.findall(PAGES[page])
    assert paths
    assert [path for path in paths if not (ROOT / path).exists()] == []


@pytest.mark.parametrize("page", PAGES)
def test_every_function_is_in_the_file_named_with_it(page):
    named = DEFINITION.findall(PAGES[page])
    assert named
    assert [(name, file) for name, file in named if not set(name.split(".")) <= defined_in(file)] == []


def test_the_reading_order_has_every_package_that_a_node_loads():
    named = PATH.findall(section("auditing", "Reading order"))
    modules = (ROOT / "tests/codebase/node_modules.txt").read_text().replace(".", "/").split()
    files = [Path(f"{module}.py") for module in modules if not (ROOT / module).is_dir()]
    assert [file for file in files if not str(file).startswith(tuple(named))] == []


def test_the_code_that_loads_on_use_is_not_loaded_by_every_node():
    rows = [
        line for line in section("auditing", "What loads only on use").splitlines() if line.startswith("|")
    ]
    optional = {
        path.removesuffix(".py").rstrip("/").replace("/", ".") for path in PATH.findall("".join(rows))
    }
    assert optional
    assert optional & set((ROOT / "tests/codebase/node_modules.txt").read_text().split()) == set()


def test_the_guide_cites_contracts_that_exist():
    contracts = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["importlinter"]["contracts"]
    cells = re.findall(r"\| (`[^|:]*`):", section("auditing", "What you can skip"))
    cited = set(re.findall(r"`([a-z-]+)`", " ".join(cells)))
    assert cited
    assert cited <= {contract["id"] for contract in contracts}


def test_the_table_of_packages_is_complete():
    named = PATH.findall(section("architecture", "Packages"))
    packages = [
        file.parent for top in ("assent", "cluster", "policy") for file in ROOT.glob(f"{top}/*/__init__.py")
    ]
    named += ["cluster/wallets/"]  # it holds only an alias
    assert [package for package in packages if f"{package.relative_to(ROOT)}/" not in named] == []


def files_with(pattern):
    files = (file for top in ("assent", "cluster") for file in ROOT.glob(f"{top}/**/*.py"))
    return {str(file.relative_to(ROOT)) for file in files if re.search(pattern, file.read_text())}


def test_the_architecture_names_all_code_that_decrypts_a_seed_or_has_a_share_used():
    named = PATH.findall(section("architecture", "What can read a share or decide to sign"))
    decrypting = files_with(r"\bunseal_seed\(")
    assert [file for file in decrypting if not file.startswith(tuple(named))] == []
    using = files_with(r"vault\.(sign\w*|deal|key_share)\b|secrets\.(\w*sign(_claim)?|\w*opening)\(")
    assert "cluster/signer/node/signing/orders.py" in using
    assert using - set(named) == set()


def test_the_diagrams_fit_a_terminal():
    drawings = re.findall(r"```text\n(.*?)```", PAGES["architecture"], re.DOTALL)
    assert max(len(line) for drawing in drawings for line in drawing.splitlines()) <= 80


def test_the_reading_lists_hold_the_code_that_signs_and_grow_by_the_code_that_decides():
    share, signature = auditing_doc.share_files(), auditing_doc.signature_files()
    assert {Path("cluster/signer/node/vault.py"), Path("cluster/process/party.py")} <= share
    assert {
        Path("cluster/protocol/messages/codec.py"),
        Path("taproot/reading.py"),
        Path("policy/judging/judge.py"),
        Path("cluster/signer/node/signing/orders.py"),
    } <= signature - share
    assert share < signature < auditing_doc.node_files()
