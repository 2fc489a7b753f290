"""Conditions on a spend's recipients."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from policy.judging.facts import Facts
from policy.judging.when.condition import LIMITS, WHEN, Condition, Said, flag, measured, ordered, typed
from policy.profile.named_wallets import NamedWallet, wallet_of
from policy.profile.profile import Profile
from policy.profile.read_values import read_destinations, read_unit, read_words
from policy.profile.units import COUNT, DURATION
from policy.profile.values import MEMO, Destinations, Words, carries_only_data
from policy.profile.wording import duration, place, remaining, shown
from taproot import NODE, SpendOutput

_SPEND, _WALLET = "the transaction", "the transaction and this node's own derivation of the wallet's scripts"
SCRIPT_TYPES = (
    "p2pk",
    "p2ms",
    "p2pkh",
    "p2sh",
    "p2wpkh",
    "p2wsh",
    "p2tr",
    "p2a",
    "witness_unknown",
    "nulldata",
)
"""The values allowed in `script_types`."""


def _and_more(outputs: list[SpendOutput]) -> str:
    return place(outputs[0]) + (f" (and {len(outputs) - 1} more)" if len(outputs) > 1 else "")


def _by_signer(wanted: Destinations, facts: Facts) -> Said | None:
    """Return "undecidable" for an offer whose signer is named, so that the rule restricts it and never approves."""
    payment = facts.spend.channel_payment
    if payment is None or not payment.invoice.offer_id:
        return None
    # The signature holds for both signs of the key.
    if wanted.scripts.isdisjoint(NODE + sign + payment.invoice.payee[1:] for sign in (b"\2", b"\3")):
        return None
    text = f"it pays an offer whose invoice is signed by node:{payment.invoice.payee.hex()}"
    return Said(facts.is_signer_payee or None, text)


def _in_doubt(output: SpendOutput, wanted: Destinations, facts: Facts) -> Said:
    """Return "undecidable", so that a wallet which is lost or no longer ours restricts and never approves."""
    words = (it.word for it in wanted.wallets if facts.wallet_has(it.id, output.script_pubkey) is None)
    return Said(
        None, f"{place(output)} may be in {next(words)}, which this node lacks or no longer counts as ours"
    )


def _pays_only(wanted: Destinations, _profile: Profile, facts: Facts) -> Said:
    listed = ", ".join(wanted.words)
    others = facts.spend.outputs_to_others
    if all(wanted.is_memo(output) for output in others):
        fits = wanted.own or wanted.anyone
        return Said(fits, f"it pays nobody, and `own` is {'' if fits else 'not '}in: {listed}")
    rest = [(out, wanted.in_wallet(out, facts.wallet_has)) for out in others if not wanted.holds(out)]
    if unlisted := [output for output, is_in_wallet in rest if is_in_wallet is False]:
        return _by_signer(wanted, facts) or Said(False, f"{_and_more(unlisted)} is not in: {listed}")
    if doubtful := [output for output, is_in_wallet in rest if is_in_wallet is None]:
        return _in_doubt(doubtful[0], wanted, facts)
    return Said(True, f"it pays only {listed}")


def _pays_any(wanted: Destinations, _profile: Profile, facts: Facts) -> Said:
    others = facts.spend.outputs_to_others
    outputs = others if others or not (wanted.own or wanted.anyone) else facts.spend.change_outputs
    # `anyone` also matches outputs without an address. A swap also matches by its script, so that a swap proof
    # cannot hide a denied address.
    hit = next(
        (
            output
            for output in outputs
            if wanted.anyone
            or wanted.holds(output)
            or wanted.has_script(output.script_pubkey)
            or (output.path is None and wanted.in_wallet(output, facts.wallet_has))
        ),
        None,
    )
    if hit is None:
        for doubtful in (output for output in others if wanted.in_wallet(output, facts.wallet_has) is None):
            return _in_doubt(doubtful, wanted, facts)
        return _by_signer(wanted, facts) or Said(False, f"it pays none of: {', '.join(wanted.words)}")
    return Said(True, f"it pays {place(hit)}")


def _paid_before(_profile: Profile, facts: Facts) -> Said:
    if facts.book is None:
        return Said(None, "this node has no record of earlier spends")
    book = facts.book
    new = [
        output
        for output in facts.spend.outputs_to_others
        if output.script_type != "nulldata"
        and output.payee not in facts.paid_by_channel
        and not book.paid_before(output.payee, facts.spend_id)
    ]
    if new and book.exhausted_since_ms is not None:
        return Said(None, f"this node was recovered and cannot know whether it paid {_and_more(new)} before")
    if new:
        return Said(False, f"{_and_more(new)} was never paid by this node before")
    return Said(True, "every recipient was paid by this node before")


def _listed_for(least_ms: int, _profile: Profile, facts: Facts) -> Said:
    if facts.clock is None:
        return Said(None, "this node has no clock")
    latest_ms, doubt = facts.clock.now_ms - least_ms, None
    wallets = {wallet: facts.listed_since_ms.get(wallet.placeholder) for wallet in facts.listed_wallets}
    ripe = _any_of(wallet for wallet, at_ms in wallets.items() if at_ms is not None and at_ms <= latest_ms)
    for output in facts.spend.outputs_to_others:
        since_ms = _listed_since(output, wallets, facts)
        if since_ms is not None and since_ms <= latest_ms:
            continue
        if ripe.in_wallet(output, facts.wallet_has) is None:
            doubt = _in_doubt(output, ripe, facts)
        elif since_ms is None:
            return Said(False, f"{place(output)} is not in any list")
        else:
            usable = f"usable in {remaining(since_ms - latest_ms)}"
            return Said(False, f"{place(output)} was listed less than {duration(least_ms)} ago; {usable}")
    return doubt or Said(True, f"every recipient has been listed for {duration(least_ms)}")


def _any_of(wallets: Iterable[NamedWallet]) -> Destinations:
    return Destinations(frozenset(), wallets=tuple(wallets))


def _listed_since(output: SpendOutput, wallets: Mapping[NamedWallet, int | None], facts: Facts) -> int | None:
    """Return since when an output's payee, or a wallet that surely has it, has been in a list."""
    since_ms = None if wallet_of(output.payee) else facts.listed_since_ms.get(output.payee)
    if since_ms is None and carries_only_data(output):
        return facts.listed_since_ms.get(MEMO)
    dates = (at_ms for it, at_ms in wallets.items() if _any_of([it]).in_wallet(output, facts.wallet_has))
    return min((at_ms for at_ms in (since_ms, *dates) if at_ms is not None), default=None)


def _script_types(wanted: Words, _profile: Profile, facts: Facts) -> Said:
    others = [output for output in facts.spend.outputs_to_others if output.script_type not in wanted.words]
    if others:
        return Said(False, f"{place(others[0])} is {shown(others[0].script_type, 20)}, not one of: {wanted}")
    return Said(True, f"every output to others is one of: {wanted}")


def _carries_data(_profile: Profile, facts: Facts) -> Said:
    carries = any(output.script_type == "nulldata" for output in facts.spend.outputs)
    return Said(carries, "it carries data (OP_RETURN)" if carries else "it carries no data (OP_RETURN)")


def _funds_channel(_profile: Profile, facts: Facts) -> Said:
    return Said(facts.funds_channel, "it funds a channel" if facts.funds_channel else "it funds no channel")


def _by_channel(_profile: Profile, facts: Facts) -> Said:
    holds = facts.spend.channel_payment is not None
    return Said(holds, "it pays an invoice through channels" if holds else "it is a transaction")


def _recipients(_profile: Profile, facts: Facts) -> int:
    return len({output.payee for output in facts.spend.outputs_to_others})


def _outputs(_profile: Profile, facts: Facts) -> int:
    return len(facts.spend.outputs)


def _round_trip(_profile: Profile, facts: Facts) -> Said:
    back = not facts.spend.outputs_to_others
    return Said(back, "all of it comes back to this wallet" if back else "it pays others")


PAYING = (
    Condition(
        "pays_only", "policy-destination",
        "every output to others goes to one of these; a spend that pays nobody needs `own`",
        "[friends, own]", _WALLET, read_destinations, typed(Destinations, _pays_only),
        ordered(Destinations, Destinations.within),
    ),
    Condition(
        "pays_any", "policy-destination-any", "at least one output goes to one of these",
        "blocked", _WALLET, read_destinations, typed(Destinations, _pays_any),
        ordered(Destinations, Destinations.within),
    ),
    flag(
        "paid_before", "policy-recipient-new",
        "every recipient was paid by a spend that this node signed before", "this node's record of what it signed",
        _paid_before,
    ),
    Condition(
        "listed_for", "policy-list-age",
        "every recipient has been in a list of the active policy for this long, by the policy clock",
        "24h", "this node's history of active policies", read_unit(DURATION), typed(int, _listed_for),
        ordered(int, lambda a, b: a >= b), frozenset({WHEN, LIMITS}),
    ),
    Condition(
        "script_types", "policy-script-type",
        f"every output to others is of these types ({', '.join(SCRIPT_TYPES)})",
        "[p2tr, p2wpkh]", _SPEND, read_words(SCRIPT_TYPES, "script type"), typed(Words, _script_types),
        ordered(Words, lambda a, b: a.words <= b.words), frozenset({WHEN, LIMITS}),
    ),
    flag("carries_data", "policy-data", "an output carries data (OP_RETURN)", _SPEND, _carries_data),
    flag(
        "round_trip", "policy-round-trip", "all outputs are this wallet's own", _WALLET, _round_trip
    ),
    flag(
        "funds_channel", "policy-funds-channel", "it is the funding transaction of a channel that `channels` allows",
        "the channel wallet's certified state", _funds_channel,
    ),
    flag("by_channel", "policy-by-channel", "it pays an invoice through channels", "the request", _by_channel),
    *measured(
        "recipients", COUNT, _recipients, "the number of recipients is", "the number of recipients is", _WALLET,
        tags=("policy-recipients", "policy-recipients-above"),
    ),
    *measured(
        "outputs", COUNT, _outputs, "the number of outputs, with change, is", "the number of outputs, with change, is",
        _SPEND, tags=("policy-tier-outputs", "policy-outputs-above"),
    ),
)  # fmt: skip
"""The recipient conditions, in the order of the reference page."""
