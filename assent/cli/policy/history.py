"""Parse a JSON file of past payments, so that a draft profile can be simulated without a node."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Literal

import msgspec
from msgspec import Meta, Struct

from cluster.errors import ConfigError
from cluster.io.settings.reading import read_settings_text
from policy.profile.cases import Case, CaseClient, CasePayment, CaseWallet
from policy.profile.profile import Profile
from policy.profile.wording import shown
from policy.trying.simulate import Event, event_of
from policy.verdict import Outcome
from taproot import offer_of, read_payee
from taproot.lightning.invoices import MAX_INVOICE_CHARS

__all__ = ["read_history"]

_Sats = Annotated[int, Meta(ge=0, le=21_000_000 * 100_000_000)]
_Name = Annotated[str, Meta(max_length=64)]


class _Paid(Struct, frozen=True, forbid_unknown_fields=True):
    to: Annotated[str, Meta(min_length=1, max_length=MAX_INVOICE_CHARS)]
    sats: _Sats


class _Past(Struct, frozen=True, forbid_unknown_fields=True):
    at_ms: Annotated[int, Meta(ge=0, le=2**53)]
    pay: Annotated[tuple[_Paid, ...], Meta(min_length=1, max_length=250)]
    said: Literal["approve", "ask", "wait", "refuse"]
    fee_sats: _Sats | None = None
    signed: bool = False
    id: _Name = ""
    client: _Name = "client"
    inputs: Annotated[int, Meta(ge=1, le=250)] = 1


class _Wallet(Struct, frozen=True, forbid_unknown_fields=True):
    nodes: Annotated[int, Meta(ge=1, le=127)] = 3
    threshold: Annotated[int, Meta(ge=1, le=127)] = 2
    roles: tuple[_Name, ...] = ()


class _History(Struct, frozen=True, forbid_unknown_fields=True):
    events: Annotated[tuple[_Past, ...], Meta(max_length=100_000)]
    wallet: _Wallet = _Wallet()


def read_history(file: Path, draft: Profile) -> tuple[Event, ...]:
    """Return the payments in a JSON history file as events for the policy simulator.

    Raise ConfigError, naming the file and JSON path, if the file is invalid.
    """
    try:
        history = msgspec.json.decode(read_settings_text(file), type=_History, strict=True)
    except (msgspec.DecodeError, RecursionError) as error:
        raise ConfigError(f"{file}: invalid history file: {error}", code="invalid-history") from None
    wallet = history.wallet
    if wallet.threshold > wallet.nodes or (wallet.roles and len(wallet.roles) != wallet.nodes):
        raise ConfigError(
            f"{file}: $.wallet: {wallet.threshold} of {wallet.nodes} nodes with {len(wallet.roles)} roles is invalid; "
            "the threshold cannot exceed the nodes, and `roles` needs one role for each node",
            code="invalid-history",
        )
    shape = CaseWallet(wallet.nodes, wallet.threshold, wallet.roles)
    return tuple(_event(past, number, shape, draft, file) for number, past in enumerate(history.events))


def _event(past: _Past, number: int, wallet: CaseWallet, draft: Profile, file: Path) -> Event:
    outcome = Outcome[past.said.upper()]
    where = f"{file}: $.events[{number}].pay"
    pays = tuple(_payment(paid, where, draft) for paid in past.pay)
    if (pays_offer := any(offer_of(paid.script) for paid in pays)) and len(pays) > 1:
        raise ConfigError(f"{where}: an offer must be paid by itself", code="invalid-history")
    case = Case(
        name=shown(past.id, 64) or f"event {number + 1}",
        line=0,
        expect=outcome,
        tags=(),
        pays=pays,
        by_channel=pays_offer,
        at_ms=past.at_ms,
        wallet=wallet,
        client=CaseClient(past.client),
        fee_sats=past.fee_sats,
        inputs=past.inputs,
    )
    return event_of(draft, case, number, said=outcome, signed=past.signed)


def _payment(paid: _Paid, where: str, draft: Profile) -> CasePayment:
    if paid.to == "own":
        return CasePayment(b"", paid.sats, "own")
    try:
        raw = paid.to.removeprefix("script:")
        script = bytes.fromhex(raw) if raw != paid.to else read_payee(paid.to, draft.network)
    except ValueError:
        raise ConfigError(
            f"{where}: `{shown(paid.to)}` must be a {draft.network.value} address, `own` or `script:HEX`",
            code="invalid-history",
        ) from None
    return CasePayment(script, paid.sats, shown(paid.to))
