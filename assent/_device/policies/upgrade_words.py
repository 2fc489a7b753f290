"""The sentences of `assent policy upgrade` about an owner's edits, and about machines of an older release."""

from __future__ import annotations

from collections.abc import Sequence

__all__ = ["edit_words", "older_words"]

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


def older_words(names: Sequence[str], *, is_needed: bool) -> str:
    """Say what the new keys mean for machines of release 12 or 13. `names` has those that are known."""
    if not names:
        return (
            "a node or approver that still runs Assent 0.12 or 0.13 cannot read the new policy, so it can neither "
            "consent to this node's changes nor cancel them; upgrade any such device first"
        )
    who = " and ".join(names)
    effect = (
        "and the change needs that consent" if is_needed else "nor see or cancel this node's later changes"
    )
    return (
        f"{who} last connected with Assent 0.12 or 0.13, which cannot read `counts: unasked` or `change.payees`, "
        f"{effect}; upgrade Assent on {who}, let it connect{', and run this command again' * is_needed}"
    )
