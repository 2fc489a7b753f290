"""Finds the lies of resharing in signed statements and links. An honest program makes none of them.

Everything that a statement is judged by follows from the topic that its author signed.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import combinations

from cluster.protocol.members.attempt import Attempt, Lie, LieKind, Said
from cluster.protocol.members.dealing_statements import Certified, Contributed, DealersChosen, WalletCopy
from cluster.protocol.members.share_chain import ShareChain, ShareEpoch
from cluster.protocol.messages.codec import decode
from cluster.protocol.wallets.charter import Charter, check_routes
from cluster.protocol.wallets.origin import Origin, origin_of
from cluster.protocol.wallets.scheme import KeygenError
from cluster.protocol.wallets.wallet import Wallet, read_wallet


def lies_in(attempt: Attempt) -> Iterator[Lie]:
    """Yield the lies of an attempt's dealers, new holders and coordinators."""
    yield from attempt.lies()
    # A second choice is no lie: a coordinator that lost its database may make one.
    for author, said, body in attempt.of_kind(DealersChosen):
        ids = body.contributions
        named = [attempt.said[key] for key in ids if key in attempt.said]
        dealers = {one.statement.author for one in named if attempt.contribution(one.id) is not None}
        if not len(ids) == len(set(ids)) == attempt.parent.target.t:
            yield Lie(author, LieKind.CHOICE_MALFORMED, (said.statement,))
        elif len(dealers.intersection(attempt.dealers)) < len(named):
            yield Lie(author, LieKind.CHOICE_MALFORMED, (*(one.statement for one in named), said.statement))


def contradictions(statements: Iterable[Said]) -> Iterator[Lie]:
    """Yield the lies that need no knowledge of the attempt: two contributions or two transcripts for one topic."""
    seen: dict[tuple[bytes, bytes, LieKind], tuple[bytes, Said]] = {}
    for said in statements:
        author, body = said.statement.author, said.body
        if isinstance(body, Contributed):
            kind, content = LieKind.CONTRIBUTION_TWICE, body.contribution
        elif isinstance(body, Certified):
            kind, content = LieKind.CERTIFICATE_TWICE, body.transcript
        else:
            continue
        earlier, first = seen.setdefault((author, body.topic, kind), (content, said))
        if earlier != content:
            yield Lie(author, kind, (first.statement, said.statement))


def copied_wallet(copy: WalletCopy, origin: Origin) -> Wallet | None:
    """Return the wallet in a copy if it is the one that a change names. Its acknowledgements are not checked."""
    try:
        charter = decode(copy.charter, Charter)
        check_routes(charter)
        wallet = read_wallet(charter, copy.recovery_data, {}) if origin.describes(charter) else None
    except (ValueError, KeygenError):
        return None
    return wallet if wallet is not None and origin_of(wallet) == origin else None


def false_copies(statements: Iterable[Said], origin: Origin) -> Iterator[Lie]:
    """Yield a lie for each copy of another wallet among the statements about one of this key's targets.

    Missing acknowledgements are none, since an honest dealer may not have received them.
    """
    for said in statements:
        if isinstance(said.body, WalletCopy) and copied_wallet(said.body, origin) is None:
            yield Lie(said.statement.author, LieKind.WALLET_COPY_FALSE, (said.statement,))


def rival_acknowledgements(chain: ShareChain) -> Iterator[tuple[Lie, ShareEpoch, ShareEpoch]]:
    """Yield a lie for each node that acknowledged two epochs of which neither follows the other, and those epochs."""
    line = {epoch.id for epoch in chain.current.line()}
    for one, other in combinations(chain.epochs.values(), 2) if len(line) < len(chain.epochs) else ():
        if not {one.id, other.id} <= line and not one.follows(other) and not other.follows(one):
            for node in sorted(chain.acknowledgers(one) & chain.acknowledgers(other)):
                yield Lie(node, LieKind.ACKNOWLEDGED_RIVALS, ()), one, other
