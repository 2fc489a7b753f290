"""Help, errors and docs avoid the private terms that the glossary maps to ordinary ones."""

import ast
import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PACKAGES = (
    "assent",
    "cluster",
    "policy",
    "chain",
    "lightning",
    "taproot",
    "frost",
    "musig2",
    "curve",
    "assent_migrations",
)

AVOIDED = re.compile(
    r"(?<![\w`/.-])(letters?|rooms?|floors?|house|desks?|doors?|porch"
    r"|errands?|purses?|a yes|waits? for a block)"
    r"(?![\w`/=-])",
    re.IGNORECASE,
)
# Names of formats go in backticks. The glossary's mapping is a section of its own.
EXEMPT = re.compile(r"`[^`\n]*`|\]\([^)]*\)|^ *door:.*|^## Older words\n(?:(?!## ).*\n)*", re.MULTILINE)
# In their ordinary sense.
ORDINARY = re.compile(
    r"(capital|lower-case|upper-case|four) letters|letters(,| and) digits|with a letter|A4 or Letter|floor\("
    r"|(# on|--name) desk",  # the client that the enterprise policies name
    re.IGNORECASE,
)


def avoided_in(text):
    return [match[0] for match in AVOIDED.finditer(ORDINARY.sub("", EXEMPT.sub("", text)))]


def test_the_check_tells_prose_from_names():
    assert avoided_in("The door waits for a block, or a yes.") == ["door", "waits for a block", "a yes"]
    assert avoided_in("`door` --door letter-form /letters four letters\n    door:\n") == []


def test_the_docs_use_ordinary_words():
    pages = [*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md"), *(ROOT / "phone").glob("*.md")]
    texts = {page: page.read_text(encoding="utf-8") for page in pages}
    assert {page.name: words for page, text in texts.items() if (words := avoided_in(text))} == {}


def test_help_errors_and_docstrings_use_ordinary_words():
    uses = [
        f"{file.relative_to(ROOT)}:{node.lineno}: {words}"
        for package in PACKAGES
        for file in sorted((ROOT / package).rglob("*.py"))
        if file.name != "bytewords.py"  # the word list of a specification
        for node in ast.walk(ast.parse(file.read_bytes()))
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and " " in node.value
        if (words := avoided_in(node.value))
    ]
    assert not uses, "\n".join(uses)
