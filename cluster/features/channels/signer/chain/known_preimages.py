"""The preimages that a member knows: from the log, from witnesses, and from coordinators."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from cluster.features.channels.signer.membership import Membership
from lightning.htlc_deadlines import live_htlcs
from lightning.log.state import Settle, State
from lightning.log.steps import Take
from lightning.preimages import hash_of


class KnownPreimages:
    """Holds, by hash, the preimages from outside the log, as long as a commitment or a payment has their hash."""

    def __init__(self, membership: Membership) -> None:
        self._membership = membership
        self._stored: dict[bytes, bytes] = {}
        self._unwritten: dict[bytes, bytes] = {}
        """Those that are only in memory, for lack of free disk."""
        self._noted: dict[bytes, bytes] = {}
        """Those of the forwards' hashes that any acknowledged or certified state has had."""

    def by_hash(self) -> dict[bytes, bytes]:
        """Return all that the member knows."""
        states = self._membership.state, self._membership.newest
        logged = {key: preimage for state in states for key, preimage in _in_log(state) if preimage}
        return {**self._stored, **self._unwritten, **logged}

    def is_stored(self, payment_hash: bytes) -> bool:
        """Return True if the member has this preimage from outside the log."""
        return payment_hash in self._stored or payment_hash in self._unwritten

    def new_among(self, items: Iterable[bytes]) -> list[bytes]:
        """Return the items that are worth storing: preimages of HTLCs that are neither stored nor certified."""
        hashed = {key: item for item in items if (key := hash_of(item)) not in self._stored}
        if not hashed:
            return []
        state = self._membership.state
        wanted = self._wanted() - {key for key, preimage in _in_log(state) if preimage}
        wanted.update(held.forward.payment_hash for held in state.forwards if held.awaits_preimage)
        return [item for key, item in hashed.items() if key in wanted]

    def note(self) -> None:
        """Take the log's preimages of forwards. Call it after each record, new or replayed."""
        states = self._membership.state, self._membership.newest
        hashes = {held.forward.payment_hash for state in states for held in state.forwards}
        known = self._noted | self.by_hash() if hashes else {}
        self._noted = {key: known[key] for key in hashes if key in known}

    def displaced(self) -> list[bytes]:
        """Return the noted preimages that a forward lacks, as after a rival of an acknowledged entry is certified."""
        lacking = (it.forward.payment_hash for it in self._membership.newest.forwards if it.awaits_preimage)
        return [self._noted[key] for key in lacking if key in self._noted]

    def in_opened(self) -> Iterator[bytes]:
        """Yield the preimages that came with commitments whose lock the member opened. The log may never get them."""
        for opened in self._membership.promises.opened:
            for step in opened.entry.steps if opened.entry else ():
                updates = step.offered.updates if isinstance(step, Take) else ()
                yield from (each.preimage for each in updates if isinstance(each, Settle) and each.preimage)

    def lacking_in_log(self) -> list[bytes]:
        """Return the stored preimages of the certified state's forwards, payments and invoices that have none."""
        known = self._stored | self._unwritten
        logged = _in_log(self._membership.state) if known else ()
        return [known[key] for key, preimage in logged if preimage is None and key in known]

    def hold(self, preimages: Iterable[bytes]) -> None:
        """Keep preimages in memory, and forget those there whose HTLCs have ended."""
        wanted = self._wanted()
        held = self._unwritten | {hash_of(preimage): preimage for preimage in preimages}
        self._unwritten = {key: preimage for key, preimage in held.items() if key in wanted}

    def take_unwritten(self) -> list[bytes]:
        """Remove and return the preimages that are only in memory."""
        held, self._unwritten = self._unwritten, {}
        return list(held.values())

    def add(self, preimage: bytes) -> None:
        """Take a stored preimage."""
        self._stored[hash_of(preimage)] = preimage

    def needs(self, preimage: bytes) -> bool:
        """Return False, and forget the preimage, if no HTLC has its hash any more."""
        if (key := hash_of(preimage)) in self._wanted():
            return True
        self._stored.pop(key, None)
        return False

    def _wanted(self) -> set[bytes]:
        membership = self._membership
        hashes = {htlc.payment_hash for channel in membership.channels for htlc in live_htlcs(channel)}
        return hashes.union(key for key, _ in _in_log(membership.state))


def _in_log(state: State) -> Iterator[tuple[bytes, bytes | None]]:
    added = (held for held in state.forwards if held.preimage or held.awaits_preimage)
    yield from ((held.forward.payment_hash, held.preimage) for held in added)
    approved = (paying for paying in state.payments if paying.is_approved)
    yield from ((paying.payment.payment_hash, paying.preimage) for paying in approved)
    yield from ((accepted.invoice.payment_hash, accepted.preimage) for accepted in state.accepted)
