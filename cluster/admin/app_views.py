"""What an app shows of a wallet, and a command makes itself: an address, what was signed here, a policy in words.

Pure, and only ever shows.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Mapping

from msgspec import Struct

from cluster.admin.facts import called, text_of
from cluster.admin.pending import (
    InvoicePaid,
    Payment,
)
from cluster.admin.policies import diff_facts, wallet_named, weighed
from cluster.admin.replies import AddressShown, PolicyWords, Sentence, SignedHere
from cluster.errors import StateError, UsageError
from cluster.judge.profiles import Texts
from cluster.messages.states import Stage
from cluster.node.node import Node
from cluster.records.journal import FinalRecord, SignedRecord, read
from cluster.records.log import Record
from cluster.wallets.wallet import Wallet
from policy.explaining.prose import explain_profile
from taproot import RECEIVE, Network, Spend, WalletPath, payee_text

__all__ = ["SCREEN_ACTS", "invoices_of", "payments_of", "screen"]

SCREEN_ACTS = ("receive", "signed", "policy-words", "weigh-policy")

NEWEST = 100
"""How many spends are listed, the newest first."""

Request = Mapping[str, object]


def screen(
    node: Node, request: Request, records: Callable[[], Iterable[Record]]
) -> dict[str, object] | Struct:
    """Answer one of SCREEN_ACTS; a ClusterError when it cannot be."""
    name = text_of(request, "wallet")
    match request.get("do"):
        case "receive":
            return _address(_complete(node, name), request.get("index"))
        case "signed":
            return {"signed": _signed(called(name, node.keygen.wallets.values()), records())}
        case "policy-words":
            return _words(node, name)
        case _:
            texts = Texts(text_of(request, "text"), text_of(request, "base"))
            found = weighed(node, texts, wallet_named(node, name))
            direction, changes = diff_facts(found.diff, first=found.first)
            return {
                "digest": found.digest.hex(),
                "waits": found.loosens,
                "direction": direction,
                "changes": changes,
            }


def payments_of(spend: Spend) -> list[Payment]:
    """Whom a spend pays, and how much."""
    return [_payment(one.payee, one.amount_sats, spend.network) for one in spend.outputs_to_others]


def invoices_of(spend: Spend) -> list[InvoicePaid]:
    """The Lightning invoices that a spend pays."""
    return [
        InvoicePaid(
            one.swap.invoice.amount_sats,
            one.amount_sats - one.swap.invoice.amount_sats,
            one.swap.invoice.words,
            one.swap.timeout,
        )
        for one in spend.outputs
        if one.swap is not None
    ]


def _payment(script: bytes, amount_sats: int, network: Network) -> Payment:
    return Payment(payee_text(script, network) or f"script:{script.hex()}", amount_sats)


def _complete(node: Node, name: str) -> Wallet:
    """No address is shown before every owner has confirmed a copy of the backup."""
    plan = called(
        name,
        [
            one
            for one in node.keygen.plans.values()
            if one.stage in {Stage.MADE, Stage.COPIED, Stage.COMPLETE}
        ],
    )
    if plan.stage != Stage.COMPLETE:
        raise StateError(f"wallet {plan.charter.name}: not every device has a copy of its backup yet")
    return node.keygen.wallets[plan.charter.wallet_id]


def _address(wallet: Wallet, index: object) -> AddressShown:
    """The first address that is not known to be used, or the one of an index."""
    import segno

    at, end = wallet.next_receive, wallet.public.gap_end(RECEIVE, next_receive=wallet.next_receive)
    if index is not None:
        if not isinstance(index, int) or not 0 <= index < end:
            raise UsageError(f"index must be a number below {end}: coins are looked for up to there")
        at = index
    address = wallet.public.address(WalletPath(RECEIVE, at))
    drawn = segno.make(f"bitcoin:{address}".upper(), error="m", micro=False)
    rows = tuple("".join("1" if cell else "0" for cell in row) for row in drawn.matrix)
    return AddressShown(wallet.charter.name, wallet.charter.network, address, at, rows)


def _signed(wallet: Wallet, records: Iterable[Record]) -> list[SignedHere]:
    """What this node signed, once for each request; a signature for one may be used whenever its coins are unspent."""
    found: deque[SignedRecord] = deque(maxlen=NEWEST)
    known, final = set[bytes](), set[bytes]()
    for record in records:
        if record.wallet_id != wallet.wallet_id or record.kind not in {"signed", "final"}:
            continue  # requests are large, and need not be read
        kept = read(record)
        if isinstance(kept, FinalRecord):
            final.add(kept.request_id)
        elif isinstance(kept, SignedRecord) and kept.request_id not in known:
            known.add(kept.request_id)
            found.append(kept)
    network = Network(wallet.charter.network)
    return [
        SignedHere(
            id=one.request_id.hex(),
            at_ms=one.at_ms,
            payments=tuple(_payment(script, sats, network) for script, sats in one.payments),
            fee_sats=one.fee_sats,
            client=one.initiator,
            final=one.request_id in final,
        )
        for one in reversed(found)
    ]


def _words(node: Node, name: str) -> PolicyWords:
    """The policy in force for a wallet, sentence by sentence."""
    wallet_id = wallet_named(node, name)
    profile, kept = node.policies.profiles.profile_for(wallet_id), node.policies.profiles.in_force(wallet_id)
    if profile is None or kept is None:
        raise StateError("no policy is in force here, so everything is refused")
    sentences = tuple(Sentence(one.part, one.text) for one in explain_profile(profile))
    return PolicyWords(profile.name, profile.digest.hex(), kept.version, kept.policy_ms, sentences)
