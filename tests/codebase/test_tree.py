"""Repository hygiene: the layout, naming, and the absence of third-party files."""

from __future__ import annotations

import ast
import re
import subprocess
import tomllib
from collections import Counter
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
PACKAGES = PROJECT["tool"]["hatch"]["build"]["targets"]["wheel"]["packages"]
PYTHONS = [(3, 13), (3, 14)]
MAX_FILES_IN_FOLDER = 32

# The only hosts that may be linked. No package index is named, because the user's settings choose it.
KNOWN_HOSTS = {"github.com", "json-schema.org", "www.apache.org", "schemas.android.com", "www.w3.org"}
"""The last two hosts are XML namespaces and are never contacted."""
PRICE_HOSTS = {
    "mempool.space",
    "api.coinbase.com",
    "api.kraken.com",
    "api.coingecko.com",
    "www.bitstamp.net",
    "blockchain.info",
}
PRICE_FILES = {"assent/_client/price/source.py"}
"""Only these files may name the price servers, which are contacted only if the owner chooses one."""
LOCAL = re.compile(
    r"^(localhost|127\.0\.0\.1|0\.0\.0\.0|\[::1?\]|example\.(com|org|net)|.*\.example|.*\.invalid)$"
)
# Split, so that this file does not find itself.
FOREIGN = [
    "/" + "root/",
    "/" + "work/",
    "/home/" + "runner",
    "BEGIN " + "OPENSSH PRIVATE KEY",
    "BEGIN " + "PRIVATE KEY",
    "extra-index" + "-url",
    "index" + "-url http",
    "<<<<<" + "<< ",
    ">>>>>" + ">> ",
]


def tracked() -> list[Path]:
    """Return the files that git tracks and that still exist."""
    done = subprocess.run(["git", "ls-files", "-z"], cwd=ROOT, capture_output=True, text=True, check=True)
    return [ROOT / name for name in done.stdout.split("\0") if name and (ROOT / name).is_file()]


def texts() -> list[tuple[str, str]]:
    """Return the name and content of every tracked text file."""
    found = []
    for path in tracked():
        raw = path.read_bytes()
        if b"\0" not in raw:
            found.append((str(path.relative_to(ROOT)), raw.decode("utf-8")))
    return found


def test_supported_pythons_are_said_once_and_the_same() -> None:
    project = PROJECT["project"]
    assert project["requires-python"] == ">=3.13,<3.15"
    said = [c.rsplit(" ", 1)[1] for c in project["classifiers"] if re.search(r":: 3\.\d+$", c)]
    assert said == [f"{major}.{minor}" for major, minor in PYTHONS]
    finder = (ROOT / "tools" / "find-python").read_text(encoding="utf-8")
    assert f"{PYTHONS[0]} <= sys.version_info[:2] <= {PYTHONS[-1]}" in finder
    assert PROJECT["tool"]["ruff"]["target-version"] == "py313"
    assert PROJECT["tool"]["mypy"]["python_version"] == "3.13"
    assert (ROOT / ".python-version").read_text(encoding="utf-8") == f"{said[-1]}\n"


def test_the_program_takes_no_unreadable_file_for_missing() -> None:
    """It asks `cluster.io.presence`. Only the shipped files and the system's service files are globbed."""
    may_glob = ("assent/cli/manual/names.py", "assent/ui/server.py", "assent/_device/system_services/")
    sources = [it for it in texts() if re.fullmatch(r"(assent|cluster)/(?!standalone/).*\.py", it[0])]
    asking = re.compile(r"(?<!\bentry)\.(exists|is_file|is_dir|is_symlink)\(\)")
    assert [name for name, text in sources if asking.search(text)] == []
    assert [name for name, text in sources if ".glob(" in text and not name.startswith(may_glob)] == []


def test_the_application_is_not_meant_for_an_index() -> None:
    # Its packages have plain names, which other distributions use too.
    assert "Private :: Do Not Upload" in PROJECT["project"]["classifiers"]


def test_no_foreign_words() -> None:
    found = [f"{name}: {word}" for name, text in texts() for word in FOREIGN if word in text]
    assert found == []


def test_links_lead_only_to_known_places() -> None:
    hosts = [
        (name, host.lower())
        for name, text in texts()
        for host in re.findall(r"https?://([A-Za-z0-9.\[\]:-]+?)(?::\d+)?(?=[/\s\"'`)>,;]|$)", text)
    ]
    hosts = [(name, host) for name, host in hosts if not (name in PRICE_FILES and host in PRICE_HOSTS)]
    assert [(n, h) for n, h in hosts if h.rstrip(".") not in KNOWN_HOSTS and not LOCAL.match(h)] == []


@pytest.mark.parametrize("package", PACKAGES)
def test_package_is_typed_and_has_a_public_interface(package: str) -> None:
    assert (ROOT / package / "py.typed").is_file()
    module = ast.parse((ROOT / package / "__init__.py").read_text(encoding="utf-8"))
    assert ast.get_docstring(module), f"{package}/__init__.py says what the package is and is not"
    allowed = (ast.Expr, ast.Import, ast.ImportFrom, ast.Assign, ast.AnnAssign, ast.If)  # `if TYPE_CHECKING`
    body = [node for node in module.body if getattr(node, "name", "") not in {"__getattr__", "__dir__"}]
    surprising = [node.lineno for node in body if not isinstance(node, allowed)]
    assert surprising == [], f"{package}/__init__.py does more than re-export names"


def test_every_package_says_what_it_holds_and_no_source_folder_is_crowded() -> None:
    named = [path.relative_to(ROOT) for path in tracked()]
    files = [path for path in named if path.parts[0] not in {"tests", "docs"}]
    packages = [path for path in files if path.name == "__init__.py"]
    assert {Path(package, "__init__.py") for package in PACKAGES} <= set(packages)
    silent = [path for path in packages if not ast.get_docstring(ast.parse((ROOT / path).read_bytes()))]
    assert silent == [], "say in a docstring what belongs in each of these packages"

    source_folders = {path.parent for path in files if path.suffix in {".py", ".js", ".mjs"}}
    sizes = Counter(path.parent for path in files if path.parent in source_folders)
    crowded = {str(folder): size for folder, size in sizes.items() if size > MAX_FILES_IN_FOLDER}
    assert crowded == {}, "group the files of these folders by subject"


def test_modules_of_tests_have_names_of_their_own() -> None:
    modules = [path for path in tracked() if path.suffix == ".py" and path.is_relative_to(ROOT / "tests")]
    assert [path for path in modules if path.name == "__init__.py"] == []
    counted = Counter(path.name for path in modules if path.name.startswith("test_"))
    assert [name for name, times in counted.items() if times > 1] == []


def test_every_configuration_file_is_loaded_by_a_test() -> None:
    configs = ROOT / "configs"
    files = sorted(path.name for path in configs.rglob("*") if path.is_file())
    said = "\n".join(p.read_text(encoding="utf-8") for p in (ROOT / "tests").rglob("test_*.py"))
    # A test either names the file or walks the folder.
    walks = re.search(r"""CONFIGS\.r?glob\(""", said) is not None
    assert [name for name in files if name not in said and not walks] == []


def test_files_end_with_one_newline_and_have_no_tabs_or_carriage_returns() -> None:
    wrong = []
    for name, text in texts():
        if name.startswith(("tests/vectors/", "tests/inputs/samples/")):  # kept as other programs write them
            continue
        if text and (not text.endswith("\n") or text.endswith("\n\n")):
            wrong.append(f"{name}: end of file")
        if "\r" in text or ("\t" in text and not name.endswith(("Makefile", "Caddyfile", ".go", "go.mod"))):
            wrong.append(f"{name}: tab or carriage return")
    assert wrong == []


def test_the_examples_are_short_checked_shipped_and_run() -> None:
    assert "/examples" in PROJECT["tool"]["hatch"]["build"]["targets"]["sdist"]["include"]
    assert "examples" in PROJECT["tool"]["mypy"]["files"]
    test = (ROOT / "tests/python/test_python_programs.py").read_text(encoding="utf-8")
    examples = {path.name: path.read_text(encoding="utf-8") for path in (ROOT / "examples").glob("*.py")}
    assert examples
    assert [name for name, text in examples.items() if text.count("\n") >= 80 or name not in test] == []


def test_shell_scripts_are_executable() -> None:
    for name in (".ci/run", "tools/find-python"):
        assert (ROOT / name).stat().st_mode & 0o111, name
