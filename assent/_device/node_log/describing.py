"""Describes a request with the names and the policy that a node had at one moment."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial

from msgspec.structs import replace

from assent._device.node_log.entries import Entry, Payee, RequestEntry, Uncounted, utc_time
from assent._device.node_log.replies import Counted
from assent._device.node_log.state import NodeState, PastPolicy
from assent._device.node_log.trail import Trail
from cluster.protocol.requests.notes import RequestNote, read_note
from policy.exposure.places import layers
from policy.judging.rescuing import is_rescue
from taproot import Claim, PublicWallet, Spend, SpendOutput

__all__ = ["at_air_gapped_signer", "request_entry"]


def request_entry(trail: Trail, state: NodeState, replies: Counted) -> RequestEntry:
    """Return the entry of a request as it stands now."""
    spend, policy = trail.spend, state.policy_for(trail.wallet_id)
    note = read_note(trail.note) if trail.note else RequestNote()
    claim = None if spend is None else spend.proof
    payments = () if spend is None else spend.outputs_to_others
    claimed = () if spend is None or trail.is_verified else spend.change_outputs
    wallet_of = partial(state.other_wallet_with, trail.wallet_id)
    return RequestEntry(
        time=utc_time(trail.at_ms),
        record=trail.number,
        wallet=state.wallet_name(trail.wallet_id),
        kind=_kind(trail, policy),
        outcome=trail.outcome,
        id=trail.request_id.hex(),
        txid=spend.txid_hex if spend is not None and spend.txid else None,
        requested=utc_time(trail.requested_ms),
        requester=state.roster.name_of(trail.client),
        sats=None if spend is None or claim else spend.sent_sats,
        fee_sats=None if spend is None or claim else spend.fee_sats,
        payees=tuple(_payee(output, policy, trail.names, wallet_of) for output in payments),
        is_verified=trail.is_verified,
        unverified_change=tuple(_payee(output, policy, trail.names, wallet_of) for output in claimed),
        unverified_note=note.text,
        unverified_origin=note.origin,
        approved_by=replies.approved_by,
        not_counted=replies.not_counted,
        rejected_by=replies.rejected_by,
        verdict="" if trail.decision is None else trail.decision.name.lower(),
        codes=trail.codes,
        policy=trail.policy,
        grant=trail.grant.hex() or None,
        replaces=tuple(txid[::-1].hex() for txid in trail.overlap.replaces),
        repeats=trail.overlap.repeats.hex() or None,
        payment_hashes=() if spend is None else tuple(it.payment_hash.hex() for it in spend.invoices),
        proof_text=None if claim is None else claim.text,
        proof_addresses=() if claim is None else _addresses(claim, state.keys[trail.wallet_id]),
    )


def at_air_gapped_signer(entry: Entry) -> Entry:
    """Mark an entry's times as a bundle's, and count the owner, whom such a signer asks whatever its policy says."""
    entry = replace(entry, is_dated_by_bundle=True)
    if not isinstance(entry, RequestEntry):
        return entry
    owners = [reply for reply in entry.not_counted if reply.is_owner and reply.why is Uncounted.NOT_NEEDED]
    return replace(
        entry,
        approved_by=(*entry.approved_by, *(replace(reply, why=None) for reply in owners)),
        not_counted=tuple(reply for reply in entry.not_counted if reply not in owners),
    )


def _addresses(claim: Claim, keys: PublicWallet | None) -> tuple[str, ...]:
    return tuple(f"the address at {path}" if keys is None else keys.address(path) for path in claim.paths)


def _kind(trail: Trail, policy: PastPolicy | None) -> str:
    spend = trail.spend
    if spend is None:
        return "unreadable"
    if spend.proof is not None:
        return "proof"
    if trail.overlap.repeats:
        return "repeat"
    if spend.channel_payment is not None:
        return "channel-payment" if spend.channel_payment.loop is None else "loop-out"
    if policy is not None and policy.profile is not None and is_rescue(policy.profile, spend):
        return "rescue"
    if trail.funds_channel:
        return "channel-funding"
    if spend.is_refund:
        return "swap-refund"
    if trail.overlap.replaces:
        return _replacing_kind(trail, spend)
    return "swap" if spend.swaps else "payment"


def _replacing_kind(trail: Trail, spend: Spend) -> str:
    if not trail.is_verified:  # what it calls change may go to anybody
        return "replacement"
    if trail.overlap.is_bump:
        return "fee-bump"
    return "replacement" if spend.outputs_to_others else "cancellation"


def _payee(
    output: SpendOutput,
    policy: PastPolicy | None,
    claimed_names: Mapping[int, str],
    wallet_of: Callable[[bytes], str],
) -> Payee:
    address = output.address or f"script:{output.script_pubkey.hex()}"
    swap_to = "" if output.swap is None else output.swap.invoice.payee_name
    files = () if policy is None or policy.profile is None else layers(policy.profile)
    lists = (name for file in files for name, listed in file.lists.items() if output.payee in listed.scripts)
    return Payee(
        address,
        output.amount_sats,
        name="" if policy is None else policy.names.get(swap_to or address, ""),
        lists=tuple(dict.fromkeys(lists)),
        unverified_name=claimed_names.get(output.index, ""),
        swap_to=swap_to,
        own_wallet=wallet_of(output.script_pubkey),
    )
