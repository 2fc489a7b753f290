"""The dashboard's modules use only what the phone's modules export. One missing name leaves the page blank."""

import re

from assent.ui.server import page_files

FILES = {file.resolve() for file in page_files().values()}
DESK = sorted(file for file in FILES if file.parent.name == "desk")


def exports_of(file):
    text = file.read_text(encoding="utf-8")
    listed = re.findall(r"^export \{(.*?)\}", text, re.MULTILINE)
    declared = re.findall(r"^export (?:async )?(?:function|const|class|let) (\w+)", text, re.MULTILINE)
    return {*declared, *re.findall(r"\w+", " ".join(listed))}


def test_every_import_and_style_sheet_is_served():
    texts = {file: file.read_text(encoding="utf-8") for file in DESK}
    imports = [
        (file, *found) for file in DESK for found in re.findall(r'import \{(.*?)\} from "(.*?)"', texts[file])
    ]
    assert len(imports) > 30
    for file, names, source in imports:
        assert (target := (file.parent / source).resolve()) in FILES, file.name
        assert set(names.replace(",", " ").split()) <= exports_of(target), file.name
    assert set(re.findall(r'(?:href|src)="(.*?)"', page_files()["/"].read_text())) <= page_files().keys()
