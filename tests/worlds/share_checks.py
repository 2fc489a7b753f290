"""What must hold after any history of node changes, checked with the shares that the nodes' vaults really held."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from itertools import combinations, product

from signers.reshare_runs import Holders, as_int, interpolate
from worlds.audited_worlds import audit_of, log_of
from worlds.histories import HistoryWorld
from worlds.node_owners import NodeOwners
from worlds.twins import unlike

from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.share_chain import ShareChain, ShareEpoch
from curve import SecretScalar, schnorr_sign, schnorr_verify

MESSAGE = b"m" * 32


def chains(world: HistoryWorld) -> list[ShareChain]:
    """Return the wallet's share chain on each disk that has one."""
    return [
        chain for name in (*world.node_names, *world.coordinator_names) if (chain := world.chain_at(name))
    ]


def broken_keys(world: HistoryWorld, checked: set[tuple[bytes, int]]) -> Iterator[str]:
    """Yield what is wrong with the key in any share epoch. `checked` remembers what has passed."""
    first = world.wallet
    for name in world.running:
        for wallet in world.node(name).keygen.wallets.values():
            if wallet.public.descriptor() != first.public.descriptor():
                yield f"the descriptor has changed at {name}"
    for epoch in {key: epoch for chain in chains(world) for key, epoch in chain.epochs.items()}.values():
        if (progress := (epoch.id, len(world.held.get(epoch.id, ())))) not in checked:
            checked.add(progress)
            yield from _broken_epoch(world, epoch)


def _broken_epoch(world: HistoryWorld, epoch: ShareEpoch) -> Iterator[str]:
    key, t = world.wallet.key.threshold_key.thresh_pk, epoch.target.t
    shares = {share.signer_id: share for share in world.held.get(epoch.id, {}).values()}
    if epoch.public.key.thresh_pk != key:
        yield "the key has changed"
    for signers in combinations(sorted(shares), t):
        if not Holders(epoch.public, (), shares).signs_for(key, signers):
            yield f"the shares {signers} of one epoch do not sign"
    for earlier in list(epoch.line())[1:]:
        old, new = (_short_sets(world, one) for one in (earlier, epoch))
        if any(_signs(values, key.xonly()) for pair in product(old, new) for values in _mixtures(*pair)):
            yield "t-1 old shares sign with t'-1 new ones"


def _short_sets(world: HistoryWorld, epoch: ShareEpoch) -> list[dict[int, int]]:
    """Return every set of t-1 shares of an epoch, as values by position."""
    values = [(share.signer_id, as_int(share.secshare)) for share in world.held.get(epoch.id, {}).values()]
    return [dict(some) for some in combinations(values, epoch.target.t - 1)]


def _mixtures(old: dict[int, int], new: dict[int, int]) -> tuple[dict[int, int], ...]:
    return (old | new, new | old, new) if old.keys() & new.keys() else (old | new, new)


def _signs(values: dict[int, int], key: bytes) -> bool:
    secret = SecretScalar.from_bytes(interpolate(values).to_bytes(32))
    return schnorr_verify(key, MESSAGE, schnorr_sign(secret, MESSAGE, bytes(32)))


def rival_finals(world: HistoryWorld, liars: Collection[str] = ()) -> tuple[bool, bool]:
    """Return whether two rival epochs are final, and whether the stated exception explains it.

    It does if every honest holder of their last common epoch is called lost by one of them.
    """
    finals = {chain.final.id: chain.final for chain in chains(world)}.values()
    rivals = [(a, b) for a, b in combinations(finals, 2) if not a.follows(b) and not b.follows(a)]
    witnesses = set()
    for a, b in rivals:
        common = next(epoch for epoch in a.line() if b.follows(epoch))
        witnesses |= set(common.target.holders) - a.target.gone(Exit.RENEWED) - b.target.gone(Exit.RENEWED)
    return bool(rivals), witnesses <= set(map(world.key, liars))


def breaches(world: HistoryWorld, liars: Collection[str] = ()) -> Iterator[str]:
    """Yield the audit's findings against honest parties, except that a disk which was replaced has been."""
    left = [log_of(f"left{i}", world.key(name), disk) for i, (name, disk) in enumerate(world.left)]
    forked = {name for name, _ in world.left}
    for rule, finding in audit_of(world, *left).findings:
        name = _seat_of(world, finding.party)
        is_fork = rule == "N5" and finding.text.startswith("its record log forked") and name in forked
        if name not in liars and not is_fork:
            yield f"{rule}: {name}: {finding.line}"


def _seat_of(world: HistoryWorld, party: str) -> str:
    """Return the seat of a party as the audit names it: a predecessor has the start of its key after its name."""
    history = world.roster_store_on_disk("coord").history
    keys = [key for key in history.nodes if key.hex()[:8] in party]
    keys += [
        key
        for key, node in (*history.current.nodes.present.items(), *history.nodes.items())
        if node.name == party
    ]
    return world._by_key[keys[0]] if keys else party


def unpaid(owners: NodeOwners) -> Iterator[str]:
    """Yield a line if a request of the history, or a new one, is not signed now that all is well."""
    world, earlier = owners.world, list(owners.payments)
    # A node in quarantine refuses, which can end a request.
    due = [owners.pay(), *(view for view in earlier if view.open or not world.faults["older disk"])]
    if not world.run(lambda: all(view.final for view in due), ms=120_000):
        view = next(view for view in due if not view.final)
        yield f"request {owners.payments.index(view)} of {len(owners.payments)} is {view.state} {view.codes}"
    chain = world.chain_at("coord")
    if chain and len(world.held[chain.current.id]) != len(chain.current.target.holders):
        yield "a holder has no share"
    if difference := unlike(world):
        yield difference
