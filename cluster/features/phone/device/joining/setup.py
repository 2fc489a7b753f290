"""The page's actions before a phone is a member: make a key, pair, be admitted, or restore a lost phone."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from cluster.errors import StateError, UsageError
from cluster.features.pairing.protocol.admission.messages import is_admission
from cluster.features.pairing.protocol.gateway import GatewayLink
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.pairing.protocol.pairing import check_name
from cluster.features.pairing.protocol.releases import PROBE
from cluster.features.phone.device.backup import PhoneBackup, read_parcel, unpacked
from cluster.features.phone.device.device import (
    ADMISSION,
    COORDINATOR,
    DEVICE_VERSION,
    DeviceRecord,
    check_own_seed,
    device_of,
    keep_device,
    keep_seed_hash,
    me_of,
    need_device,
    sealed,
    stored_roster,
    unsealed,
)
from cluster.features.phone.device.host import Journal, PhoneHost, called
from cluster.features.phone.device.joining.pairing import (
    JOINING,
    KEY_USED,
    PhonePairing,
    acknowledge,
    ask_table,
    is_key_unused,
    mainnet_warning,
    present,
    progress_of,
)
from cluster.features.phone.device.joining.paper import SKIPPED, UNKNOWN, WRITTEN, Paper, mark
from cluster.features.phone.device.joining.recovering import again, papers_of, unconfirmed_policy
from cluster.features.phone.device.node import new_anchor
from cluster.protocol.keys.seed import Seed
from cluster.protocol.members.roster_store import RosterStore

if TYPE_CHECKING:
    from cluster.features.phone.device.joining.admission import PhoneAdmission

__all__ = ["PhoneSetup"]

Facts = dict[str, object]


class PhoneSetup:
    """Gives a phone its key and its roster. Each coroutine is an action that the page can call."""

    def __init__(self, world: PhoneHost, journal: Journal, ready: Mapping[str, str]) -> None:
        """`ready` has the text of each built-in policy, by name."""
        self._world, self.journal, self._ready = world, journal, ready
        self.paper = Paper(journal, world)
        self._pairing: PhonePairing | PhoneAdmission | None = None
        self._has_begun = False  # a pairing or admission may be running, and would overwrite a restored phone

    async def look(self, link: str) -> Facts:
        """Return the network and the devices that have joined so far for an invitation `link`, without joining."""
        reply = await ask_table(self._world, _invitation_in(link), PROBE)
        if is_admission(reply):
            from cluster.features.phone.device.joining.admission import offer_in, offer_shown

            welcome = offer_in(reply)
            return {**offer_shown(welcome), **mainnet_warning(self.journal, welcome.network)}
        heard = present(reply)
        host = heard.names[0] if heard.names else ""
        found = {"network": heard.network, "names": list(heard.names), "wanted": heard.wanted, "host": host}
        return {**found, **mainnet_warning(self.journal, heard.network)}

    async def acknowledge(self, typed: str) -> Facts:
        """Store the owner's typed acknowledgement that the software is unaudited, which mainnet requires."""
        return await acknowledge(self.journal, typed)

    async def create(self, secret: bytes, passkey: bytes, name: str, role: str) -> Facts:
        """Generate this phone's seed, store it encrypted under the passkey, and return the seed phrase."""
        if device_of(self.journal) is not None:
            raise StateError("this phone already has a key", code="key-exists")
        check_name(name)
        if role not in {"node", "person"}:
            raise UsageError(f"unknown role {role}; expected node or person")
        seed = Seed(self._world.random(32))
        device = DeviceRecord(DEVICE_VERSION, role, name, sealed(seed, secret, self._world), passkey)  # type: ignore[arg-type]  # checked above
        await self.journal.commit(
            things={**keep_device(device), **keep_seed_hash(seed), **new_anchor(), **mark(SKIPPED)}
        )
        return {"words": _words_of(seed)}

    async def words(self, secret: bytes) -> Facts:
        """Return the seed phrase again. Raise StateError unless it is known not to be written down."""
        words = _words_of(self._unsealed(secret))
        await self.paper.note_shown()
        return {"words": words}

    async def paper_positions(self) -> Facts:
        """Return the positions of the words that `check_paper` asks for."""
        return {"positions": list(self.paper.positions())}

    async def check_paper(self, typed: Sequence[str], secret: bytes) -> Facts:
        """Check the words that the owner typed from their paper."""
        return await self.paper.check(_words_of(self._unsealed(secret)), typed)

    async def dismiss_paper(self) -> Facts:
        """Stop asking whether the seed phrase of a phone without a mark is written down."""
        await self.paper.dismiss()
        return {}

    async def rewrap(self, words: str, passkey: bytes, secret: bytes | None) -> Facts:
        """Encrypt this phone's own seed phrase under a new `secret`, and keep its records.

        Android deletes the app's key with the screen lock. Without a `secret`, only check the phrase.
        """
        device = need_device(self.journal)
        seed = Seed.from_words(words)
        try:
            check_own_seed(self.journal, seed)
            if secret is None:
                return {}
            device = replace(device, sealed=sealed(seed, secret, self._world), passkey=passkey)
        finally:
            seed.wipe()
        await self.journal.commit(things={**keep_device(device), **mark(WRITTEN)})
        return {}

    def _unsealed(self, secret: bytes) -> Seed:
        return unsealed(need_device(self.journal), secret)

    async def give_up(self, secret: bytes) -> Facts:
        """Stop waiting for the change of members that would add this phone. Raise StateError if it has been made."""
        unsealed(need_device(self.journal), secret).wipe()
        await self._check_not_member()
        if self.journal.things.get(ADMISSION):
            await self.journal.commit(things={ADMISSION: b"", KEY_USED: b"1"})
        return {}

    async def kept(self, link: str) -> Facts:
        """Fetch a lost phone's encrypted backup with a recovery `link`, and return that phone's name and passkey id."""
        device = (await self._parcel(GatewayLink.read(link))).device
        return {"name": device.name, "passkey": device.passkey}

    async def recover(self, link: str, file: str, words: str, passkey: bytes, secret: bytes) -> Facts:
        """Restore a lost phone's identity and wallets here, from the backup `file` or else via the recovery
        `link`.

        Pass either the seed phrase (`words`) with a new passkey, or the original passkey alone. The restored
        node treats its spending budgets as used up. Never use the lost phone again: only one device may use a
        share.
        """
        self._check_restorable()
        source = papers_of(file) if file else await self._parcel(GatewayLink.read(link))
        self._check_restorable()  # another action may have run meanwhile
        gateway = GatewayLink.read(link).where if link else ""
        seed = (
            unsealed(source.device, secret)
            if isinstance(source, PhoneBackup) and not words
            else Seed.from_words(words)
        )
        try:
            papers = unpacked(source, seed) if isinstance(source, PhoneBackup) else source
            device, records = again(seed, papers, passkey, secret, gateway, self._world, self._ready)
            seed_hash = keep_seed_hash(seed)
        finally:
            seed.wipe()
        # The gateway that had the backup is that of a coordinator of its epoch; `move` corrects a wrong choice.
        roster_store = RosterStore.of(records, b"")
        coordinator = b"" if roster_store is None else roster_store.roster.coordinators[0].identity
        things = {**keep_device(device), **seed_hash, **new_anchor(), COORDINATOR: coordinator, JOINING: b""}
        if roster_store is not None and any(record.kind in {"policy", "policy-lists"} for record in records):
            things |= unconfirmed_policy(papers, roster_store.roster, device.name)
        await self.journal.commit(records, things | mark(WRITTEN if words else UNKNOWN))
        return {"name": device.name}

    def _check_restorable(self) -> None:
        if not is_key_unused(self.journal):
            raise StateError(
                "this phone already has a key; restore the lost phone on another one", code="key-exists"
            )
        if self._has_begun:
            raise StateError(
                "this phone has begun to join; close the app and open it again, then restore the lost phone",
                code="key-exists",
            )

    async def _check_not_member(self) -> None:
        """Raise StateError if this phone is a member, which includes that the change it waits for has been made."""
        if self.journal.things.get(ADMISSION):
            await self.admitted()
        if stored_roster(self.journal):
            raise StateError("this phone is a member already; join with another phone", code="key-exists")

    async def _parcel(self, link: GatewayLink) -> PhoneBackup:
        return read_parcel(await called(self._world, link.where, "/kept", link.ticket, greets=False))

    async def sit(self, link: str, secret: bytes, name: str = "") -> Facts:
        """Join the pairing that `link` invites to. Return the proposed wallet and the confirmation codes to compare."""
        device, progress = need_device(self.journal), progress_of(self.journal)
        if self.journal.things.get(ADMISSION):  # the name, network and gateway below would replace its own
            raise StateError("this phone still waits to join another wallet", code="key-exists")
        if not self.journal.things.get(JOINING):
            await self._check_not_member()
        self._has_begun = True
        invitation = _invitation_in(link) if link.strip("#") else Invitation.read(progress.invitation)
        seed = unsealed(device, secret)
        try:
            if progress.agreed is None:
                heard = present(await ask_table(self._world, invitation, PROBE))
                if warning := mainnet_warning(self.journal, heard.network):
                    return warning
                self.paper.check_before_joining(heard.network, invitation.where)
                device = replace(
                    device,
                    name=check_name(name or device.name),
                    network=heard.network,
                    door=invitation.where,
                )
                await self.journal.commit(things=keep_device(device))
            self._pairing = PhonePairing(
                self._world, self.journal, me_of(device, seed), invitation, self._ready
            )
        finally:
            seed.wipe()
        return await self._pairing.join()

    async def admit(self, link: str, secret: bytes) -> Facts:
        """Answer an invitation to join a running cluster. Return the confirmation codes to compare."""
        from cluster.features.phone.device.joining.admission import PhoneAdmission, offer_in

        self._has_begun = True
        await self._check_not_member()
        invitation = _invitation_in(link)
        welcome = offer_in(await ask_table(self._world, invitation, PROBE))
        if warning := mainnet_warning(self.journal, welcome.network):
            return warning
        self.paper.check_before_joining(welcome.network, invitation.where)
        seat, network = welcome.seats[0], welcome.network
        device = replace(
            need_device(self.journal), role=seat.kind, name=seat.name, network=network, door=invitation.where
        )
        seed = unsealed(device, secret)
        try:
            me = me_of(device, seed)
        finally:
            seed.wipe()
        if not self.journal.things.get(ADMISSION):  # otherwise that change may still be made
            await self.journal.commit(things=keep_device(device))
        self._pairing = admission = PhoneAdmission(self._world, self.journal, me, invitation, welcome, device)
        return await admission.begin()

    async def admit_code(self, typed: str, secret: bytes) -> Facts:
        """Check the inviter's confirmation code. Return a node's terms, or else once the change is proposed."""
        admission = self._admission()
        unsealed(need_device(self.journal), secret).wipe()
        return await admission.confirm(typed)

    async def admit_terms(self, *, accept_unreviewed: bool) -> Facts:
        """Accept a new node's terms, and return once the inviter has proposed to add this phone."""
        return await self._admission().accept(accepts_unreviewed=accept_unreviewed)

    def _admission(self) -> PhoneAdmission:
        if self._pairing is None or isinstance(self._pairing, PhonePairing):
            raise StateError("this phone is not answering an invitation; scan its code", code="not-pairing")
        return self._pairing

    async def admitted(self) -> Facts:
        """Become a member if the change that adds this phone has been made, or else return its fingerprint."""
        from cluster.features.phone.device.joining.admission import check_admitted

        if stored_roster(self.journal):
            return {"admitted": True}
        return await check_admitted(self._world, self.journal, need_device(self.journal).door)

    async def differ(self) -> Facts:
        """Abort the pairing on all devices, because the owner declined or saw confirmation codes that differ."""
        if self._pairing is not None:
            await self._pairing.reject()
        self._pairing = None
        return {}


def _words_of(seed: Seed) -> list[str]:
    words = seed.words()
    seed.wipe()
    return list(words)


def _invitation_in(link: str) -> Invitation:
    invitation = GatewayLink.read(link).invitation
    if invitation is None:
        raise UsageError(
            "this link contains no invitation; scan the code that the first device shows", code="invalid-link"
        )
    return invitation
