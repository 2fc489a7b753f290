"""Everything that the page asks of the phone, one act each (`phone/page/ACTS.md`)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from cluster.errors import AuthenticationError, PeerError, StateError, UsageError
from cluster.joining.gateway import GatewayLink, answer_to
from cluster.joining.invitation import Invitation
from cluster.joining.plan import Read
from cluster.judge.profiles import Profiles, Texts
from cluster.keys.seed import Seed
from cluster.messages.codec import decode
from cluster.phone.device import (
    DEVICE_VERSION,
    DeviceRecord,
    device_of,
    keep_device,
    me_of,
    sealed,
    unsealed,
)
from cluster.phone.keygen import made
from cluster.phone.node import PhoneNode, new_anchor
from cluster.phone.pairing import JOINING, Pairing, look, progress_of
from cluster.phone.parcel import Parcel, packed, read_parcel, unpacked
from cluster.phone.paying import Paying
from cluster.phone.person import PhonePerson
from cluster.phone.recovering import again, papers_of
from cluster.phone.world import ROUND_TRIP, Journal, World, called
from cluster.records.journal import RosterRecord, note, read
from cluster.records.log import NO_WALLET, Record
from cluster.roster.roster import NAME, Roster
from cluster.settings.files import profile_of_texts

if TYPE_CHECKING:
    from cluster.phone.airgap import Carrying

__all__ = ["Phone"]

OPEN_MS = 10 * 60_000
"""So long after its owner's last face or finger a phone locks itself, and its process ends."""

Facts = dict[str, object]


class Phone:
    """A phone over its storage; nothing runs before `live` or `agree`."""

    def __init__(
        self, world: World, records: Sequence[Record], things: Mapping[str, bytes], ready: Mapping[str, str]
    ) -> None:
        """`ready` has the texts of the ready profiles, by name."""
        self._world, self._ready = world, ready
        self.journal = Journal(world, records, things)
        self._running: PhoneNode | PhonePerson | None = None
        self._pairing: Pairing | None = None
        self._paying: Paying | None = None
        self._carrying: Carrying | None = None
        self._proven = world.now()
        self._left = b""

    # Before there is a wallet.

    def state(self) -> Facts:
        """Who this phone is, and how far it has come."""
        device = device_of(self.journal)
        if device is None:
            return {"stage": "new", "role": "", "name": "", "network": "", "passkey": b"", "door": ""}
        is_done = self._roster_exact() != b"" and not self.journal.things.get(JOINING)
        return {
            "stage": "member" if is_done else "joining",
            "role": device.role,
            "name": device.name,
            "network": device.network,
            "passkey": device.passkey,
            "door": device.door,
            "trips": [
                name.removeprefix(ROUND_TRIP)
                for name, kept in self.journal.things.items()
                if kept and name.startswith(ROUND_TRIP)
            ],
        }

    async def look(self, link: str) -> Facts:
        """Who invites, before anything is made."""
        heard = await look(self._world, _invited(link))
        host = heard.names[0] if heard.names else ""
        return {"network": heard.network, "names": list(heard.names), "wanted": heard.wanted, "host": host}

    async def create(self, secret: bytes, passkey: bytes, name: str, role: str) -> Facts:
        """Make this phone's seed, sealed under its passkey; the words to be written down."""
        if device_of(self.journal) is not None:
            raise StateError("this phone has its key already")
        _check_name(name)
        if role not in {"node", "person"}:
            raise UsageError("a phone is a node or a person's device")
        seed = Seed(self._world.random(32))
        device = DeviceRecord(DEVICE_VERSION, role, name, sealed(seed, secret, self._world), passkey)  # type: ignore[arg-type]  # checked above
        await self.journal.commit(things={**keep_device(device), **new_anchor()})
        words = seed.words()
        seed.wipe()
        return {"words": list(words)}

    async def kept(self, link: str) -> Facts:
        """Which lost phone a link would bring back, and the passkey that it had."""
        device = (await self._parcel(GatewayLink.read(link))).device
        return {"name": device.name, "passkey": device.passkey}

    async def recover(self, link: str, file: str, words: str, passkey: bytes, secret: bytes) -> Facts:
        """Make this phone the one that was lost. Only one device may go on with a share; its budgets start used up.

        The papers come from a backup `file`, or by the `link`. The seed comes from the `words`, and is sealed under a
        new passkey; without words the passkey is the one that sealed it.
        """
        if device_of(self.journal) is not None:
            raise StateError("this phone has a key already: bring the lost one back in another browser")
        source = papers_of(file) if file else await self._parcel(GatewayLink.read(link))
        gateway = GatewayLink.read(link).where if link else ""
        seed = (
            unsealed(source.device, secret)
            if isinstance(source, Parcel) and not words
            else Seed.from_words(words)
        )
        try:
            papers = unpacked(source, seed) if isinstance(source, Parcel) else source
            device, records = again(seed, papers, passkey, secret, gateway, self._world)
        finally:
            seed.wipe()
        await self.journal.commit(records, {**keep_device(device), **new_anchor()})
        return {"name": device.name}

    async def _parcel(self, link: GatewayLink) -> Parcel:
        return read_parcel(await called(self._world, link.where, "/kept", link.ticket, greets=False))

    async def sit(self, link: str, secret: bytes, name: str = "") -> Facts:
        """Take the seat at the table, under another `name` if its own was taken; what the owner is to compare."""
        device, progress = self._device(), progress_of(self.journal)
        invitation = _invited(link) if link.strip("#") else Invitation.read(progress.invitation)
        seed = unsealed(device, secret)
        try:
            if progress.agreed is None:
                heard = await look(self._world, invitation)
                device = replace(
                    device,
                    name=_check_name(name or device.name),
                    network=heard.network,
                    door=invitation.where,
                )
                await self.journal.commit(things=keep_device(device))
            self._pairing = Pairing(self._world, self.journal, me_of(device, seed), invitation, self._ready)
        finally:
            seed.wipe()
        return await self._pairing.sit()

    async def agree(self, typed: Mapping[str, str], secret: bytes) -> Facts:
        """The owner's yes, and all that follows from it up to the first address."""
        if self._pairing is None:
            raise StateError("this phone sits at no table: go on joining first")
        seed = unsealed(self._device(), secret)  # a yes takes the passkey, whatever was typed
        wrong = await self._pairing.agree(typed)
        if wrong:
            seed.wipe()
            return {"wrong": wrong}
        found = self._pairing.seat.read
        if not self._pairing.progress.accepted:
            found = await self._pairing.all_agreed()
            await self._accept(found, self._pairing)
        assert found is not None
        await self._pairing.tell()
        running = await self._start(seed)
        result: Facts = {"wallet": "", "address": "", "backup": ""}
        if isinstance(running, PhoneNode):
            with running.lent(seed):
                result = await made(running, found, self.journal, self._world)
        else:
            seed.wipe()
        await self._keep_at_first()
        await self.journal.commit(things={JOINING: b""})
        self._proven = self._world.now()
        return result

    async def _keep_at_first(self) -> None:
        """No address is shown before another device has the sealed seed. Its door may still be opening."""
        self._world.tell("progress", {"what": "leaving a sealed copy with the first device"})
        for _ in range(60):
            try:
                await self.keep()
            except PeerError:
                await self._world.pause(1_000)
            else:
                return
        await self.keep()

    async def differ(self) -> Facts:
        """The owner says no to what all agreed on: the set-up ends on all devices."""
        if self._pairing is not None:
            await self._pairing.differ()
        self._pairing = None
        return {}

    # A member.

    async def live(self, secret: bytes | None) -> Facts:
        """Start from the journal. Once after each start that takes the passkey."""
        if self._running is not None:
            return {"needs_secret": False}
        if secret is None:
            return {"needs_secret": True}
        seed = self._unsealed(secret)
        try:
            await self._start(seed)
        finally:
            seed.wipe()
        return {"needs_secret": False}

    async def ask(self, request: Mapping[str, object], secret: bytes | None) -> Facts:
        """One of the owner's requests, as at any node; with the secret it carries the owner's proof."""
        return await self._need_running().ask(request, None if secret is None else self._unsealed(secret))

    @property
    def paying(self) -> Paying:
        """Its errands at the first device's wallet."""
        if self._paying is None:
            raise AuthenticationError("this phone is locked")
        return self._paying

    @property
    def carrying(self) -> Carrying:
        """Its trips to an offline device."""
        from cluster.phone.airgap import Carrying

        running = self._need_running()
        if not isinstance(running, PhoneNode):
            raise UsageError("a person's device carries no bundles")
        if self._carrying is None:
            self._carrying = Carrying(running, self.journal, self._world)
        return self._carrying

    async def pay(self, draft_id: str, secret: bytes) -> Facts:
        """The owner's yes to the draft that was shown."""
        return await self.paying.pay(draft_id, self._unsealed(secret))

    async def keep(self) -> Facts:
        """Leave the parcel with the first device: once after each start, and when it has changed."""
        running = self._need_running()
        parcel = packed(self._device(), await running.papers(), running.sealing_key)
        if parcel != self._left:
            await self._call("/keep", parcel)
            self._left = parcel
        return {}

    async def subscribe(self, subscription: str) -> Facts:
        """Say where this phone is rung, or nothing; the key to subscribe with."""
        return {"key": (await self._call("/push", subscription.encode())).decode(errors="replace")}

    async def ready(self) -> Facts:
        """The ready policies for this phone's network, for a phone that has none."""
        named = f"network: {self._device().network}"
        return {name: text.replace("network: regtest", named) for name, text in self._ready.items()}

    async def move(self, link: str, secret: bytes) -> Facts:
        """The cluster's door has another address. That takes the passkey, as the parcel will be left there."""
        self._unsealed(secret).wipe()
        self._left = b""
        where = GatewayLink.read(link).where
        await self.journal.commit(things=keep_device(replace(self._device(), door=where)))
        if self._running is not None:
            self._world.connect(where)
        return {"door": where}

    async def lock(self) -> Facts:
        """Forget everything that was unsealed; the page then ends this whole process."""
        if self._running is not None:
            await self._running.take_back()
        self._running = self._paying = self._carrying = None
        self._world.tell("locked", {})
        return {}

    # The line.

    def greet(self, challenge: bytes) -> bytes:
        """The answer to the door's challenge."""
        running = self._need_running()
        return answer_to(challenge, running.roster.coordinators[0].identity, running.identity)

    async def letter(self, message: bytes) -> None:
        """The line brought a signature and a letter."""
        if self._running is not None:
            await self._running.letter(message)

    async def tick(self) -> int:
        """Time has passed; in how many milliseconds to come again."""
        now, then = self._world.now(), self._proven
        # Both clocks: the monotonic one stands while a phone sleeps, and the other can be set back.
        is_over = max(now.wall_ms - then.wall_ms, now.monotonic_ms - then.monotonic_ms) > OPEN_MS
        if is_over and self._running is not None and not self.journal.things.get(JOINING):
            await self.lock()
        return 500 if self._running is None else await self._running.tick()

    # Inside.

    def _device(self) -> DeviceRecord:
        device = device_of(self.journal)
        if device is None:
            raise StateError("this phone has no key yet")
        return device

    def _unsealed(self, secret: bytes) -> Seed:
        seed = unsealed(self._device(), secret)
        self._proven = self._world.now()
        return seed

    async def _call(self, path: str, message: bytes) -> bytes:
        self._need_running()
        return await called(self._world, self._device().door, path, message)

    def _need_running(self) -> PhoneNode | PhonePerson:
        if self._running is None:
            raise AuthenticationError("this phone is locked")
        return self._running

    def _roster_exact(self) -> bytes:
        kept = next((one for one in self.journal.records if one.kind == "roster"), None)
        if kept is None:
            return b""
        entry = read(kept)
        assert isinstance(entry, RosterRecord)
        return entry.roster

    async def _accept(self, found: Read, pairing: Pairing) -> None:
        """Roster, policy and progress in one commit: they are in force together, or not at all."""
        at_ms = self._world.now().wall_ms
        records = [note(RosterRecord(at_ms, found.plan.roster))]
        if self._device().role == "node":
            profiles = Profiles(profile_of_texts, found.roster.network)
            policy = Texts(found.plan.policies[found.place])
            records.append(note(profiles.adopt(policy, NO_WALLET, at_ms=at_ms, policy_ms=at_ms)))
        await self.journal.commit(records, pairing.accepted())

    async def _start(self, seed: Seed) -> PhoneNode | PhonePerson:
        if self._running is None:
            exact = self._roster_exact()
            if not exact:
                raise StateError("this phone is no member of a wallet yet: go on joining")
            kind = PhoneNode if self._device().role == "node" else PhonePerson
            running = kind(seed, decode(exact, Roster), exact, self.journal, self._world)
            await running.start()
            self._running = running
            self._paying = Paying(
                running, self.journal, self._world, lambda phone_request: self._call("/wallet", phone_request)
            )
            self._world.connect(self._device().door)
        return self._running


def _check_name(name: str) -> str:
    if not NAME.fullmatch(name):
        raise UsageError("a name is a-z, 0-9 and -, starts with a letter or digit, and has at most 31")
    return name


def _invited(link: str) -> Invitation:
    invitation = GatewayLink.read(link).invitation
    if invitation is None:
        raise UsageError("this link invites nobody: open the one that the first device shows")
    return invitation
