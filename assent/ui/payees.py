"""The payees that the dashboard knows: named at the first device, paid from here, or in this device's policy."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, field
from typing import Literal

from msgspec import Struct, structs, to_builtins

from assent.ui.node_seat import NodeSeat
from assent.ui.notes import Notes
from assent.ui.own_service import OwnService
from assent.ui.seats import Facts
from assent.ui.services import Service, ask
from cluster.admin.signing.draft_verbs import GetPayee, PayeeKnown
from cluster.errors import ClusterError, UsageError
from cluster.features.phone.device.wallet.own_payments import OwnPayments
from cluster.features.phone.device.wallet.typed import Typed
from cluster.features.phone.device.wallet.wallet_acts import Form, ReadPayee
from cluster.protocol.inputs.destinations import looks_like_payee, payee_name
from cluster.protocol.inputs.forms import at_field, form_sats, without_marks
from cluster.protocol.inputs.likeness import name_looks
from cluster.protocol.inputs.names import check_unlike, may_be_label
from cluster.protocol.inputs.text import name_key
from cluster.protocol.records.client.payments import MAX_NAME_CHARS
from cluster.protocol.requests.service.list_payloads import GetNames, NamesShown
from policy.profile.named_wallets import WALLET
from taproot import address_to_script, script_to_address
from taproot.uri import is_link

__all__ = ["Payees"]


class PayeeShown(Struct, frozen=True):
    """A payee. `named_by` says whose word its name is, and `rules` what this device's own policy says of it."""

    to: str
    name: str = ""
    named_by: Literal["first-device", "proposal", "owner", ""] = ""
    last_ms: int = 0
    rules: Literal["listed", "blocked", ""] = ""


@dataclass(slots=True)
class Payees:
    """The acts about payees. A name only fills in an address, which the review then shows like any other."""

    service: Service
    node: NodeSeat | None
    notes: Notes
    _names: dict[str, NamesShown] = field(default_factory=dict)

    def offered(self, wallet: str) -> Facts:
        """Return the payees to choose from in the form, without waiting for the first device."""
        return {"payees": to_builtins([payee for payee in self._all(wallet) if payee.rules != "blocked"])}

    def listed(self, wallet: str, *, fresh: bool) -> Facts:
        """Return all payees. `is_known` is False until the first device has sent its names, which `fresh` asks for."""
        if fresh:
            self.fetch(wallet)
        names = self._names.get(wallet)
        left_out = 0 if names is None else names.left_out
        return {"payees": to_builtins(self._all(wallet)), "is_known": names is not None, "left_out": left_out}

    def read(self, act: ReadPayee) -> Facts:
        """Return what an address, link, invoice or name says. A link's name and note are the payee's own words."""
        typed = Typed.payee(self.resolved(act).to, self.service.wallet(act.wallet).public.network)
        return typed.payee_facts()

    def resolved[Addressed: Form | ReadPayee](self, act: Addressed) -> Addressed:
        """Return the act with an address in place of a payee's name. Raise UsageError unless exactly one has it."""
        name = payee_name(without_marks(act.to))
        if name.startswith(WALLET):
            return self._to_wallet(act, name.removeprefix(WALLET))
        is_address = looks_like_payee(name)
        if not name or is_link(name) or (is_address and not may_be_label(name)):
            return act  # or a label could redirect an address
        with suppress(UsageError):
            source = Typed.payee(act.to, self.service.wallet(act.wallet).public.network).source
            if source is None or not may_be_label(name):
                return act
        self.fetch(act.wallet)
        found = self.called(act.wallet, name)
        wallets = self.service.other_wallets(act.wallet) if isinstance(self.service, OwnService) else []
        meanings = {
            *found,
            *(it.to for it in self._known(act.wallet) if name_looks(it.name) == name_looks(name)),
        }
        meanings.update(it for it in wallets if name_looks(it) == name_looks(name))
        if meanings == {name} and name in wallets:
            return self._to_wallet(act, name)
        if not found and (is_address or (may_be_label(name) and ":" in name)):  # `ann@work` is only a name
            with at_field("to", problem="lightning"):
                check_unlike(name, (payee.name for payee in self._known(act.wallet)))
            return act
        with at_field("to"):
            if not found and name not in wallets:
                raise UsageError("this is neither an address nor a payee's name", code="unknown-payee")
            if len(meanings) > 1:
                raise UsageError(
                    "several addresses have this name; enter the address", code="ambiguous-payee"
                )
        [(to, known_name)] = found.items()
        changes = {"name": act.name or known_name[:MAX_NAME_CHARS]} if isinstance(act, Form) else {}
        return structs.replace(act, to=to, **changes)

    def forget(self, wallet: str, to: str) -> None:
        """Have this device's own client, if any, forget an address's label and that it was paid."""
        if isinstance(self.service, OwnService):
            with suppress(UsageError):  # the client does not know it, or the nodes list it
                self.service.forget_payee(wallet, to)
            self.fetch(wallet)

    def is_shared(self, wallet: str, to: str, name: str) -> bool:
        """Return True if an address has this name from the first device or from a proposal."""
        listed = (payee for names in tuple(self._names.values()) for payee in names.names)
        shared = [(payee.address, payee.name[:MAX_NAME_CHARS]) for payee in listed]
        return (to, name) in shared + [(payee.to, payee.name) for payee in self._added(wallet)]

    def called(self, wallet: str, name: str) -> dict[str, str]:
        """Return the addresses that are known by a name, ignoring case, each with its own spelling."""
        named = self._known(wallet)
        return {payee.to: payee.name for payee in named if name_key(payee_name(payee.name)) == name_key(name)}

    def fetch(self, wallet: str) -> None:
        """Ask the first device for its names."""
        self._names[wallet] = ask(self.service, wallet, GetNames(), NamesShown)

    def _to_wallet[Addressed: Form | ReadPayee](self, act: Addressed, payee: str) -> Addressed:
        sats = (form_sats(act.amount) or 0) if isinstance(act, Form) else 0
        with at_field("to"):
            if not isinstance(self.service, OwnService):
                raise UsageError(
                    "only the first device can pay a wallet by its name; enter an address",
                    code="invalid-payee",
                )
            to = self.service.wallet_address(act.wallet, payee, sats)
        return structs.replace(act, to=to, **({"name": WALLET + payee} if isinstance(act, Form) else {}))

    def _known(self, wallet: str) -> list[PayeeShown]:
        return [*self._paid(wallet), *self._named(wallet), *self._added(wallet)]

    def _named(self, wallet: str) -> list[PayeeShown]:
        network, named = self.service.wallet(wallet).public.network, []
        for payee in self._names.get(wallet, NamesShown((), 0)).names:
            with suppress(ValueError):  # the first device may send anything
                if to := script_to_address(address_to_script(payee.address, network), network):
                    named.append(PayeeShown(to, payee.name, "first-device"))
        return named

    def _added(self, wallet: str) -> list[PayeeShown]:
        """Return the names that this device's node has verified, so that the first device cannot swap one unnoticed."""
        with suppress(ClusterError):
            names = {} if self.node is None else self.node.payee_names(wallet)
            return [PayeeShown(to, name, "proposal") for to, name in names.items()]
        return []

    def _paid(self, wallet: str) -> list[PayeeShown]:
        stored = OwnPayments(self.notes, self.service.wallet(wallet).wallet_id).stored.payees
        return [PayeeShown(to, name, "owner" if name else "", at_ms) for to, name, at_ms in stored]

    def _all(self, wallet: str) -> list[PayeeShown]:
        """Return those paid from here, newest first, then the other named ones, and then the policy's."""
        payees = {payee.to: payee for payee in self._paid(wallet)}
        for named in (*self._added(wallet), *self._named(wallet)):
            if not (own := payees.get(named.to, PayeeShown(named.to))).name:
                payees[named.to] = structs.replace(named, last_ms=own.last_ms)
        known = self._ask_node(GetPayee(wallet, " ".join(payees)))
        for to in (*known.allowed, *(entry["to"] for entry in known.listed)):
            payees[to] = structs.replace(payees.get(to, PayeeShown(to)), rules="listed")
        for to in known.blocked:
            payees[to] = structs.replace(payees[to], rules="blocked")
        return list(payees.values())

    def _ask_node(self, request: GetPayee) -> PayeeKnown:
        if self.node is not None:
            with suppress(ClusterError):  # it is not running
                return self.node.call(request)
        return PayeeKnown([])
