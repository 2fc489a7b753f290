"""Read-only views for the phone app: receive addresses, signed spends, and the policy in plain English."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable

from cluster.admin.control.pending import InvoiceOrdered, InvoicePaid, PolicyWeighed
from cluster.admin.control.replies import AddressShown, PolicyWords, Sentence, SignedHere, SignedSpends
from cluster.admin.control.requests import DescribePolicy, GetAddress, ListSigned, WeighPolicy
from cluster.admin.facts import called, findable_index, no_policy, wallet_moved
from cluster.admin.policy.policies import texts_in, wallet_named, weighed, weighed_facts, with_wallet_ids
from cluster.errors import StateError
from cluster.protocol.board.moves import is_moved
from cluster.protocol.messages.states import Stage
from cluster.protocol.payees.shown import Payment, payee_or_script
from cluster.protocol.records.journal import FinalRecord, SignedRecord
from cluster.protocol.records.log import Record
from cluster.protocol.records.table import read
from cluster.signer.node.node import Node
from cluster.signer.node.wallets.wallet_proposals import WalletProposal
from taproot import RECEIVE, Network, Spend, WalletPath

__all__ = [
    "channel_payment_of",
    "describe_policy",
    "invoices_of",
    "receive_address",
    "signed_spends",
    "weigh_policy",
]

MAX_SIGNED = 100
"""The maximum number of spends that `signed_spends` returns."""


def weigh_policy(node: Node, request: WeighPolicy) -> PolicyWeighed:
    """Compare a profile with the active policy. Raise StateError if the profile is invalid."""
    from cluster.admin.policy.endings import (
        ended_by_policy,  # imported late: it needs the editors of policies
    )

    texts = with_wallet_ids(node.judge.profiles, texts_in(request))
    wallet_id = wallet_named(node, request.wallet)
    weighing = weighed(node, texts, wallet_id)
    direction, changes = weighed_facts(node, weighing, texts, wallet_id)
    ends = ended_by_policy(node, texts, wallet_id)
    return PolicyWeighed(weighing.digest.hex(), weighing.loosens, direction, changes, ends)


def invoices_of(spend: Spend) -> list[InvoicePaid]:
    """Return the Lightning invoices that a spend pays through swaps."""
    return [
        InvoicePaid(
            output.swap.invoice.amount_sats,
            output.amount_sats - output.swap.invoice.amount_sats,
            output.swap.invoice.words,
            output.swap.timeout,
        )
        for output in spend.outputs
        if output.swap is not None
    ]


def channel_payment_of(spend: Spend) -> InvoiceOrdered | None:
    """Return the invoice that a spend pays through channels, or None if it is a transaction."""
    if (ordered := spend.channel_payment) is None:
        return None
    invoice = ordered.invoice
    return InvoiceOrdered(
        invoice.amount_msat,
        ordered.max_fee_msat,
        invoice.words,
        invoice.payment_hash.hex(),
        invoice.offer_id.hex(),
        invoice.payee.hex() if invoice.is_blinded else "",
        invoice.issuer,
        invoice.is_blinded,
        invoice.is_amount_chosen,
    )


def _complete_wallet(node: Node, name: str) -> WalletProposal:
    """Return the named wallet. Raise StateError until every owner has confirmed having a copy of the wallet backup."""
    proposal = called(
        name,
        [
            candidate
            for candidate in node.keygen.plans.values()
            if candidate.stage in {Stage.MADE, Stage.COPIED, Stage.COMPLETE}
        ],
    )
    if proposal.stage != Stage.COMPLETE:
        raise StateError(
            f"wallet {proposal.charter.name} has no addresses until every device has confirmed a copy of its backup",
            code="wallet-incomplete",
        )
    return proposal


def receive_address(node: Node, request: GetAddress) -> AddressShown:
    """Return the receive address at the requested index, or else the first one not known to be used."""
    import segno

    proposal = _complete_wallet(node, request.wallet)
    wallet = node.keygen.wallets[proposal.charter.wallet_id]
    if is_moved(node.board, wallet):
        raise wallet_moved(wallet.charter.name)
    index = findable_index(wallet, request.index, proposal.declared_used[RECEIVE], code="invalid-field")
    address = wallet.public.address(WalletPath(RECEIVE, index))
    qr_code = segno.make(f"bitcoin:{address}".upper(), error="m", micro=False)
    rows = tuple("".join("1" if cell else "0" for cell in row) for row in qr_code.matrix)
    return AddressShown(wallet.charter.name, wallet.charter.network, address, index, rows)


def signed_spends(node: Node, request: ListSigned, records: Iterable[Record]) -> SignedSpends:
    """Return the latest spends that this node signed, newest first, one for each request.

    Incomplete transactions are listed too: the node's signature on them stays usable while their coins are
    unspent. Proofs are left out.
    """
    wallet = called(request.wallet, node.keygen.wallets.values())
    latest: deque[SignedRecord] = deque(maxlen=MAX_SIGNED)
    seen, final = set[bytes](), set[bytes]()
    for record in records:
        if record.wallet_id != wallet.wallet_id or record.kind not in {"signed", "final"}:
            continue  # skip parsing the large request records
        entry = read(record)
        if isinstance(entry, FinalRecord):
            final.add(entry.request_id)
        elif isinstance(entry, SignedRecord) and not entry.is_proof and entry.request_id not in seen:
            seen.add(entry.request_id)
            latest.append(entry)
    network = Network(wallet.charter.network)
    spends = [
        SignedHere(
            id=spend.request_id.hex(),
            at_ms=spend.at_ms,
            payments=tuple(
                Payment(payee_or_script(script, network), sats) for script, sats in spend.payments
            ),
            fee_sats=spend.fee_sats,
            client=spend.initiator,
            final=spend.request_id in final,
        )
        for spend in reversed(latest)
    ]
    return SignedSpends(spends)


def describe_policy(node: Node, request: DescribePolicy) -> PolicyWords:
    """Return a wallet's active policy as sentences. Raise StateError if there is none."""
    from policy.explaining.prose import explain_profile  # imported late: most nodes never need it

    wallet_id = wallet_named(node, request.wallet)
    profile, record = (
        node.policies.profiles.profile_for(wallet_id),
        node.policies.profiles.in_force(wallet_id),
    )
    if profile is None or record is None:
        raise no_policy()
    sentences = tuple(Sentence(rule.part, rule.text, rule.is_default) for rule in explain_profile(profile))
    return PolicyWords(profile.name, profile.digest.hex(), record.version, record.policy_ms, sentences)
