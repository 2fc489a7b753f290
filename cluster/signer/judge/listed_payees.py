"""The payees that a node calls listed, with the names that its policies and the nodes' statements give them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress

from cluster.protocol.board.payee_names import AddedPayee
from cluster.protocol.inputs.list_comments import list_comments
from cluster.protocol.inputs.proposed_payees import scripts_of
from cluster.protocol.payees.knowledge import NameTable
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.profiles import Profiles
from cluster.signer.judge.suspensions import Suspensions
from policy.profile.named_wallets import wallet_of
from policy.profile.profile import Profile
from policy.profile.values import INVOICES, MEMO, Destinations
from taproot import Network, payee_text


class ListedPayees:
    """A wallet's `Directory` at one node.

    A payee is listed if the wallet's policy pays it. A policy that takes no payees, as on a spare, goes by two other
    nodes. Other wallets' policies may be easier to change, so they only reserve their names, and list nobody.
    """

    def __init__(
        self,
        wallet: Wallet,
        profiles: Profiles,
        added: Sequence[AddedPayee],
        me: bytes,
        suspensions: Suspensions,
    ) -> None:
        wallet_id, network = wallet.wallet_id, wallet.public.network
        profile = profiles.profile_for(wallet_id)
        self._paid = [] if profile is None else list(_paid_lists(profile))
        self._blocked = [] if profile is None else list(blocked_lists(profile))
        names, elsewhere = _commented(profiles, wallet_id), dict[bytes, str]()
        for place in profiles.kept:
            elsewhere |= _commented(profiles, place)
        takes_payees = profile is None or any(payees.grows for payees in self._paid)
        for payee in added:
            is_signed = me in payee.listed_at or len(suspensions.heeded(payee.listed_at, wallet_id)) >= 2
            for script in _scripts(payee, network) if is_signed and me not in payee.dropped_at else ():
                is_here = payee.concerns(wallet_id) and (script in names or not takes_payees)
                table = names if is_here else elsewhere
                table[script] = table.get(script) or payee.name
        self._own = _table({it: name for it, name in names.items() if not self._is_blocked(it)}, network)
        self._elsewhere = _table(elsewhere, network)

    def name_of(self, payee: bytes) -> str | None:
        """Return a payee's name, "" if it has none, or None if it is not listed."""
        if (name := self._own.name_of(payee)) is not None:
            return name
        is_in_file = any(payee in payees.scripts for payees in self._paid if payees.files)
        return "" if is_in_file and not self._is_blocked(payee) else None

    def named(self, looks: str) -> Iterable[tuple[bytes, str]]:
        """Return each payee and name with these looks."""
        return self._own.named(looks) or self._elsewhere.named(looks)

    def alike(self, looks: Sequence[str]) -> Iterable[tuple[bytes, str]]:
        """Return each payee whose address has one of these looks. Payee files are too long to be searched."""
        return *self._own.alike(looks), *self._elsewhere.alike(looks)

    def _is_blocked(self, payee: bytes) -> bool:
        return any(payee in payees.scripts for payees in self._blocked)


def _table(names: dict[bytes, str], network: Network) -> NameTable:
    """Leave out each `wallet:NAME`, which is no address, and is recognised as one of our wallets."""
    return NameTable({payee: name for payee, name in names.items() if wallet_of(payee) is None}, network)


def blocked_lists(profile: Profile) -> Iterator[Destinations]:
    """Yield the destinations that a refusing rule names, or that another tier makes an exception of."""
    clauses = [clause for rule in profile.deny for clause in rule.clauses]
    for tier in profile.tiers:
        clauses += tier.clauses if tier.then.refuse or tier.then.freeze else tier.unless
    yield from (clause.value for clause in clauses if isinstance(clause.value, Destinations))
    yield from () if profile.base is None else blocked_lists(profile.base)


def _paid_lists(profile: Profile) -> Iterator[Destinations]:
    clauses = [clause for tier in profile.tiers for clause in (*tier.clauses, *tier.limits)]
    yield from (it.value for it in clauses if it.key == "pays_only" and isinstance(it.value, Destinations))
    yield from (payees for payees in profile.lists.values() if payees.grows)
    yield from () if profile.rescue is None else (profile.rescue.to,)
    yield from () if profile.base is None else _paid_lists(profile.base)


def _commented(profiles: Profiles, wallet_id: bytes) -> dict[bytes, str]:
    """Return the payees that a wallet's policy has in its text, each with the comment beside it or ""."""
    profile, record = profiles.profile_for(wallet_id), profiles.in_force(wallet_id)
    if profile is None or record is None:
        return {}
    comments, names = list_comments(f"{record.base}\n{record.text}"), dict[bytes, str]()
    for payees in _paid_lists(profile):
        ranged = {it: found.descriptor for found in payees.ranges for it in found.scripts}
        for script in (payees.written if payees.files else payees.scripts) - {MEMO, INVOICES}:
            written = ranged.get(script) or payee_text(script, profile.network) or f"script:{script.hex()}"
            names[script] = comments.get(written.lower(), "")
    blocked = list(blocked_lists(profile))
    return {it: name for it, name in names.items() if not any(it in payees.scripts for payees in blocked)}


def _scripts(payee: AddedPayee, network: Network) -> Iterator[bytes]:
    for address in payee.addresses:
        with suppress(ValueError):  # a node may have signed anything
            yield from scripts_of(address, network)
