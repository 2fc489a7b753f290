"""Decides which coins of a channel wallet an exit can really spend.

The funding gate, verdicts on new channels, the acceptance of HTLCs, the member's status and its claims all ask here.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice

from cluster.features.channels.protocol.members.forwards import MAX_EXPIRY_BLOCKS
from cluster.features.channels.signer.decisions import Decisions, SignedSpend, SpendEnded
from cluster.features.channels.signer.membership import Membership
from cluster.signer.judge.chain_report import SPENT_BLOCKS, WalletOnChain
from lightning.bolt3.tx import Outpoint
from lightning.log.state import Channel, Forwarding, ForwardStage
from taproot import OutPoint

REMEMBERED_AFTER_BLOCKS = SPENT_BLOCKS // 2
"""When the stored end of a spend counts. Until then the chain report decides, which follows reorganisations."""

_MAX_ENDS_AT_ONCE = 256

_FORWARD_BLOCKS = MAX_EXPIRY_BLOCKS + 144
"""No approved forward is further from its end, even if the view of the coins lags that of the channels."""


@dataclass(frozen=True, slots=True)
class ExitCoins:
    """`free_sats` has the amounts of the confirmed coins outside `used`, the inputs of spends that may be mined.

    `change_sats` has, by channel id, the change that each unconfirmed funding of ours will leave free.
    """

    free_sats: Sequence[int]
    used: frozenset[Outpoint]
    change_sats: Mapping[bytes, int]

    def cases(self, exits: Sequence[Channel]) -> Iterator[tuple[list[Channel], list[int]]]:
        """Yield the channels that can exit and the coins for that, now and after each further funding is mined.

        A funding brings its channel and its change at once. At worst, those with the least change come first.
        """
        change = self.change_sats
        funded = [channel for channel in exits if channel.id not in change]
        waiting = sorted((channel for channel in exits if channel.id in change), key=lambda it: change[it.id])
        for count in range(0 if funded else 1, len(waiting) + 1):
            mined = waiting[:count]
            yield [*funded, *mined], [*self.free_sats, *(change[channel.id] for channel in mined)]


def exit_coins(wallet: WalletOnChain, possible: Collection[SignedSpend]) -> ExitCoins:
    """Return the coins that exits can spend, whichever of the `possible` spends are mined or stay in mempools."""
    used = frozenset(coin for spend in possible for coin in spend.coins)
    change_sats = {}
    for spend in possible:
        if spend.channel is not None and spend.inputs <= wallet.coins.keys():
            vout, sats = spend.change or (0, 0)
            change_sats[spend.channel] = 0 if (spend.txid, vout) in used else sats
    free_sats = [sats for coin, (_, sats) in wallet.outputs.items() if (coin.txid, coin.vout) not in used]
    return ExitCoins(free_sats, used, change_sats)


def possible_spends(decisions: Decisions, wallet: WalletOnChain, tip: int) -> list[SignedSpend]:
    """Return the signed spends that can still be mined: no block has them, a rival, or a rival of an ancestor."""
    spent, possible, over = wallet.spent or frozenset(), [], set[bytes]()
    for spend in decisions.signed.values():
        if (end := decisions.ended.get(spend.txid)) is not None:
            is_over = tip >= end.height + REMEMBERED_AFTER_BLOCKS and OutPoint(*end.coin) not in wallet.coins
        else:
            is_over = any(coin.txid in over and coin not in wallet.coins for coin in spend.inputs)
        if is_over or not spent.isdisjoint(spend.inputs):
            over.add(spend.txid)
        else:
            possible.append(spend)
    return possible


def forwards_at_stake(membership: Membership, decisions: Decisions, tip: int) -> list[Forwarding]:
    """Return the forwards that may need wallet coins. `tip` is 0 without a view.

    A host can enter a forward that no policy allows, and must bind no coins by that. If one has w verdicts, the w
    signers of a spend include an honest member that gave one.
    """
    return [
        held
        for held in (*membership.newest.forwards, *_removed_by_pending(membership))
        if held.stage is not ForwardStage.WAITING or decisions.may_have_approved(held.forward)
        if not tip or tip < held.forward.incoming.expiry <= tip + _FORWARD_BLOCKS
    ]


def _removed_by_pending(membership: Membership) -> Iterator[Forwarding]:
    # A rival of the pending entry could add the HTLC instead.
    return (it for it in membership.state.forwards if membership.newest.forwarding(it.forward.id) is None)


def new_ends(decisions: Decisions, wallet: WalletOnChain, tip: int) -> list[SpendEnded]:
    """Return what to store, because a report may name a spent coin for only `SPENT_BLOCKS`."""
    spent = wallet.spent or frozenset()

    def unstored() -> Iterator[SpendEnded]:
        for spend in decisions.signed.values():
            gone, end = spend.inputs & spent, decisions.ended.get(spend.txid)
            if gone and (end is None or OutPoint(*end.coin) not in gone):
                coin = min(gone)
                yield SpendEnded(spend.txid, (coin.txid, coin.vout), tip)

    return list(islice(unstored(), _MAX_ENDS_AT_ONCE))
