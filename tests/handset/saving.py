"""The files that the page offers to save."""

from __future__ import annotations

from handset.browser import Phone

_KEEP = "void ((make) => { URL.createObjectURL = (file) => make(window.saved = file); })(URL.createObjectURL)"


def saved_sheet(phone: Phone) -> str:
    """Press the button for the sheet, and return what is saved."""
    phone.run(_KEEP)
    phone.press("Save the sheet to print")
    phone.idle()
    return str(phone.run("saved.text()"))
