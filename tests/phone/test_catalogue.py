"""All texts of the page are in its catalogue, and none of them is written for a terminal."""

import ast
import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest
from handset.browser import TERMINAL_TEXT
from handset.standin import PAGE

from cluster.features.phone import device
from cluster.protocol.requests.service.payment_stages import Stage
from phone.build.shell import carried
from policy.judging.tags import CHAIN_TAGS

PROSE = re.compile(r"""["`'](?:[A-Z][a-z']+(?: [^"`]*)?[ .:?]|[a-z]+ (?:the|is|to|of|this|not) )[^"`]*["`]""")

SHELL_CODES = {
    *("keystore.cancelled", "keystore.none", "keystore.software", "keystore.gone", "keystore.no-secret"),
    *("save.cancelled", "save.failed", "notify.denied", "shell.busy", "shell.failed"),
}
"""The Android shell's error codes, each of which is the key of its text."""

ONLY_IN_A_BROWSER = re.compile(r"tab\..*|join\.address|recover\.(by-url.*|passkey\.lead)")
"""The texts of the shared views that the app never reaches."""

UNTRUE_IN_THE_APP = re.compile(
    r"passkey|browser|home screen|web address|safari|chrome|password manager|download|(the|this) page\b"
    r"|--phone(?! --app)",
    re.IGNORECASE,
)


@pytest.fixture(scope="module", params=["page", "app"])
def root(request, tmp_path_factory):
    """The sources of the web page, or of the Android app's copy."""
    if request.param == "page":
        return PAGE
    www = tmp_path_factory.mktemp("www")
    carried(PAGE, www)
    return www


@pytest.fixture(scope="module")
def modules(root):
    """Each module's code without comments, except the catalogue's."""
    paths = [path for path in root.rglob("*.mjs") if "texts" not in path.parts]
    return {path: re.sub(r"(?m)(^|\s)// .*", "", path.read_text()) for path in paths}


@pytest.fixture(scope="module")
def texts(root):
    """The forms of each entry, by key."""
    if not shutil.which("node"):
        pytest.skip("NO TEST OF THE CATALOGUE: node is not installed")
    catalogue = json.dumps((root / "texts" / "en.mjs").as_uri())
    script = f"import({catalogue}).then((all) => console.log(JSON.stringify(all.texts)))"
    found = json.loads(subprocess.run(["node", "-e", script], capture_output=True, check=True).stdout)
    return {key: entry if isinstance(entry, dict) else {"other": entry} for key, entry in found.items()}


@pytest.mark.parametrize("root", ["app"], indirect=True)
def test_the_app_says_nothing_that_is_true_only_of_the_web_page(texts, modules):
    of_the_dashboard = (PAGE / "texts" / "en" / "desk.mjs").read_text()
    shown = [
        text for key, forms in texts.items() if f'"{key}":' not in of_the_dashboard for text in forms.values()
    ]
    assert [text for text in shown if UNTRUE_IN_THE_APP.search(text)] == []
    assert [path.name for path, code in modules.items() if re.search("--phone(?! --app)", code)] == []
    assert set(texts) >= SHELL_CODES


def test_nor_do_the_errors_of_the_phones_python():
    errors = [
        text.value
        for path in Path(device.__file__).parent.rglob("*.py")
        for call in ast.walk(ast.parse(path.read_text()))
        if isinstance(call, ast.Call) and any(option.arg == "code" for option in call.keywords)
        for argument in call.args
        for text in ast.walk(argument)
        if isinstance(text, ast.Constant) and isinstance(text.value, str)
    ]
    clauses = [clause for error in errors for clause in error.split("; ") if "`assent " not in clause]
    assert len(errors) > 50
    assert [clause for clause in clauses if UNTRUE_IN_THE_APP.search(clause)] == []


def test_no_text_advises_opening_a_link(texts):
    python = [path.read_text() for path in Path(device.__file__).parent.rglob("*.py")]
    shown = [text for forms in texts.values() for text in forms.values()]
    advice = re.compile(r"\bopen (the|its|this)( new)? (link|invitation)", re.IGNORECASE)
    assert [hit[0] for text in (*shown, *python) if (hit := advice.search(text))] == []


def test_no_text_is_written_for_a_terminal(texts):
    found = [
        (key, hit)
        for key, forms in texts.items()
        for text in forms.values()
        if not key.endswith(".command")  # shown only under "On the computer"
        for hit in TERMINAL_TEXT.findall(re.sub(r"\{\w+\}", "X", text))
    ]
    assert found == []


def test_everyday_texts_use_an_owners_words(texts):
    jargon = re.compile(r"roster|epoch|lineage|anchor|quarantin", re.IGNORECASE)
    everyday = {key: forms for key, forms in texts.items() if not key.endswith(".command")}
    assert [key for key, forms in everyday.items() if any(map(jargon.search, forms.values()))] == []


def test_the_sections_are_plain_data_with_each_key_once(texts, root):
    sections = sorted((root / "texts" / "en").glob("*.mjs"))
    keys = [key for path in sections for key in re.findall(r'(?m)^  "([^"]+)":', path.read_text())]
    assert sorted(keys) == sorted(texts)
    assert all("other" in forms and set(forms) <= {"one", "other"} for forms in texts.values())
    assert [path.name for path in sections if re.search(r"=>|\$\{", path.read_text(), re.MULTILINE)] == []


def test_each_key_that_is_used_exists_and_each_that_exists_is_used(texts, modules, root):
    code = "\n".join(modules.values())
    used = set(re.findall(r'\b(?:t|rich|claim)\("([^"]+)"', code))
    assert [key for key in used - set(texts) if root == PAGE or not ONLY_IN_A_BROWSER.fullmatch(key)] == []
    built = [
        re.sub(r"\\\$\\\{.*?\\\}", ".*", re.escape(key))
        for key in re.findall(r"`([a-z-]+\.[^`\n]*\$\{[^`\n]*)`", code)
    ]
    built += [
        re.escape(key) + r"(\.[a-z]+)?" for key in re.findall(r'"([a-z-]+\.[a-z0-9.-]+)"', code)
    ]  # or a variant
    built += SHELL_CODES
    assert [key for key in texts if not re.fullmatch("|".join(built), key)] == []


def test_no_module_has_a_sentence_of_its_own(modules):
    for_the_owner = {path: code for path, code in modules.items() if "runtime" not in path.parts}
    assert [(path.name, hit) for path, code in for_the_owner.items() for hit in PROSE.findall(code)] == []


def test_each_stage_has_its_texts_and_one_tone(texts):
    parts = {f"stage.{stage}.{part}" for stage in Stage for part in ("short", "title", "lead")}
    assert parts == {key for key in texts if key.startswith("stage.")}
    module = json.dumps((PAGE / "views/wallet/stages.mjs").as_uri())
    script = (
        f"import({module}).then((all) => console.log(JSON.stringify({json.dumps([*Stage])}.map(all.toneOf))))"
    )
    tones = json.loads(subprocess.run(["node", "-e", script], capture_output=True, check=True).stdout)
    assert None not in tones


def test_each_wait_for_oracles_has_its_advice(texts):
    assert {tag.replace("policy-chain-", "no-view.") for tag in CHAIN_TAGS} <= set(texts)


def test_the_texts_use_an_owners_words(texts):
    inner = re.compile(r"roster|epoch|lineage|anchor|quarantine", re.IGNORECASE)
    everyday = (key for key in texts if not key.endswith(".command"))
    assert [key for key in everyday if inner.search(" ".join(texts[key].values()))] == []
