"""What the summary of a seller's set-up says about the channel wallet and the web server."""

from __future__ import annotations

from collections.abc import Callable

from assent._device.members.receivers import what_it_learns
from assent._device.selling.plan import channel_charter, receiver_name
from assent.cli.joining.screen import wrap
from cluster.features.channels.signer.setup.policy import built_in_lines
from cluster.features.pairing.protocol.mainnet import MAINNET
from cluster.features.pairing.protocol.plan import CheckedPlan
from cluster.protocol.members.quorum import majority, quorum_of
from cluster.protocol.wallets.channel_shape import channel_lines
from cluster.protocol.wallets.channel_wallet import channel_quorum, channel_spec
from policy.profile.named_wallets import NamedWallet

__all__ = ["selling_lines"]

_LISTENS = (
    "this node listens for the other members; you are asked where, unless they are on its network or VPN"
)
_ON_MAINNET = "you are asked for a cap, the dealer and the peers, which replace those above"


def selling_lines(plan: CheckedPlan, amounts: Callable[[str], str]) -> list[str]:
    """Return the part of the summary that describes the channel wallet and the web server.

    `amounts` rewrites a sentence's amounts for the screen, which must happen before it is wrapped.
    """
    charter, roster = channel_charter(plan), plan.roster
    spec = channel_spec(charter)
    assert spec is not None
    savings = NamedWallet(plan.charter.wallet_id, plan.charter.name)
    policy = built_in_lines((roster.clients[0].name,), savings, w=channel_quorum(charter), n=charter.n)
    mainnet = (_ON_MAINNET,) if charter.network == MAINNET else ()
    is_proof = quorum_of(plan.charter, roster) < majority(roster)
    receiver = (
        "you will be asked for a code or words from its screen",
        *what_it_learns([plan.charter.name] if is_proof else []),
    )
    return [
        f"You also approve wallet {charter.name}, {charter.t} of the same {charter.n} devices:",
        *_items((*channel_lines(charter, spec, roster), *map(amounts, policy), *mainnet, _LISTENS)),
        "",
        f"And you approve one web server, as the receiver {receiver_name(plan)} of that wallet:",
        *_items(receiver),
    ]


def _items(sentences: tuple[str, ...]) -> list[str]:
    return [line for sentence in sentences for line in wrap(f"- {sentence}")]
