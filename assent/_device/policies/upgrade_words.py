"""The sentences of `assent policy upgrade` about an owner's edits."""

from __future__ import annotations

__all__ = ["edit_words"]

_KINDS = {"tiers": "tier", "lists": "list"}


def edit_words(edit: str) -> str:
    """Name an edit such as `tiers.known.when.sent_up_to: 1btc`. The comparison describes any longer value."""
    path, _, value = edit.partition(": ")
    section, *keys = path.split(".")
    if " " in path:  # a sentence already
        return edit
    if section not in _KINDS or not keys:
        what = f"your setting `{path}`"
    elif len(keys) == 1:
        what = f"your {_KINDS[section]} `{keys[0]}`"
    else:
        what = f"your `{keys[-1]}` in {_KINDS[section]} `{keys[0]}`"
    if value == "removed":
        return f"the removal of {what.replace('your', 'the', 1)}"
    return what if value.startswith(("{", "[")) else f"{what}, {value}"
