"""The sentences of `assent policy upgrade` about an owner's edits, and about older air-gapped signers."""

from __future__ import annotations

__all__ = ["edit_words", "OLDER_DEVICES", "OLDER_SIGNERS"]

_KINDS = {"tiers": "tier", "lists": "list"}

OLDER_SIGNERS = (
    "an air-gapped signer with a release before 0.14 cannot read the new policy, so it can neither "
    "consent to this node's changes nor cancel them; upgrade any such device first"
)

OLDER_DEVICES = (
    "a node, approver or air-gapped signer with a release before 0.15 cannot read the new policy, so it cannot "
    "consent to this node's changes; upgrade any such device first"
)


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
