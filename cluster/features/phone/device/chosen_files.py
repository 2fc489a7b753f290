"""The payee files that a person chooses in the page, to see their addresses before consenting to a policy change.

As in a terminal, a computer's node does not parse them, so that a long file cannot keep it from signing.
"""

from __future__ import annotations

from base64 import b64encode

from msgspec import Struct, ValidationError, convert, to_builtins

from cluster.admin.control.pending import Difference
from cluster.admin.control.replies import ChangeTexts
from cluster.admin.control.request_fields import Json, id_of
from cluster.admin.policy.policies import change_texts, lists_in, payee_files
from cluster.errors import UsageError
from cluster.io.settings.files import profile_of_texts
from cluster.io.settings.payee_files import parse_payees, payee_list
from cluster.io.settings.user_files import unwrapped
from cluster.protocol.messages.kinds import PolicyChange
from cluster.protocol.requests.changes.changed_destinations import ChangedDestinations
from cluster.protocol.requests.changes.destinations_shown import WalletNames
from cluster.signer.node.node import Node
from policy.comparing.diff import compare
from policy.profile.payee_lists import NO_PAYEES, PayeeLists
from policy.profile.wording import shown
from taproot import Network

__all__ = ["review_files", "review_files_at"]


class _File(Struct, frozen=True):
    name: str
    data: bytes


def review_files(
    request: Json,
    change: ChangeTexts | PolicyChange,
    network: str,
    wallet_names: WalletNames,
    held: PayeeLists = NO_PAYEES,
) -> dict[str, object]:
    """Return a change's differences and destinations, the files that it still needs, and the `payees` for a consent.

    `held` are the lists of this node's policies. Raise ConfigError if one of the request's `files` is invalid, and
    UsageError if the change does not name its digest.
    """
    old_text, new_text = f"{change.old_text}\n{change.old_base}", f"{change.text}\n{change.base}"
    warnings: list[str] = []
    chosen = [_list_in(file, Network(network), old_text + new_text, warnings) for file in _files_in(request)]
    lists = (*held, *chosen)
    old = profile_of_texts(change.old_text, change.old_base, lists)
    new = profile_of_texts(change.text, change.base, lists)
    found = ChangedDestinations(old, new, old_text, new_text, wallet_names)
    return {
        "changes": to_builtins(Difference.all_of(compare(old, new))),
        "destinations": to_builtins(list(found)),
        "payee_files_needed": to_builtins(found.files_needed),
        "file_warnings": warnings,
        "payees": {digest.hex(): b64encode(data).decode() for digest, data in chosen},
    }


def review_files_at(node: Node, request: Json) -> dict[str, object]:
    """Act as `review_files` for a phone's node, on the change with the request's `id`."""
    texts = change_texts(node, id_of(request, "id"))
    held = lists_in(payee_files(node).payees)
    return review_files(request, texts, node.roster.network, node.judge.profiles.wallets.name_of, held)


def _files_in(request: Json) -> list[_File]:
    try:
        return convert(request.get("files"), list[_File])
    except ValidationError:
        raise UsageError("files must list each file's name and base64 data", code="invalid-field") from None


def _list_in(file: _File, network: Network, texts: str, warnings: list[str]) -> tuple[bytes, bytes]:
    name = shown(file.name, 60)
    return payee_list(parse_payees(unwrapped(file.data, name), name, network, warnings.append), name, texts)
