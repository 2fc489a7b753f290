"""The actions that the page can call, one method each. `phone/page/ACTS.md` lists them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from cluster.errors import AuthenticationError, PeerError, StateError, UsageError
from cluster.joining.admission.messages import is_admission
from cluster.joining.gateway import GatewayLink, answer_to
from cluster.joining.invitation import Invitation
from cluster.joining.pairing import check_name
from cluster.keys.seed import Seed
from cluster.members.board import Board
from cluster.phone.backup import PhoneBackup, packed, read_parcel, unpacked
from cluster.phone.device import (
    ADMISSION,
    COORDINATOR,
    DEVICE_VERSION,
    DeviceRecord,
    device_of,
    keep_device,
    me_of,
    sealed,
    unsealed,
)
from cluster.phone.host import ROUND_TRIP, Journal, PhoneHost, called
from cluster.phone.keygen import generate_key
from cluster.phone.node import PhoneNode, new_anchor
from cluster.phone.pairing import (
    JOINING,
    PhonePairing,
    acknowledge,
    ask_table,
    is_key_unused,
    mainnet_warning,
    present,
    progress_of,
)
from cluster.phone.paying import Paying
from cluster.phone.person import PhonePerson
from cluster.phone.recovering import again, papers_of
from cluster.records.journal import RosterRecord, read
from cluster.records.log import Record

if TYPE_CHECKING:
    from cluster.phone.admission import PhoneAdmission
    from cluster.phone.airgap import Carrying

__all__ = ["Phone"]

OPEN_MS = 10 * 60_000
"""How long after the last passkey use the phone locks itself and its worker ends."""

Facts = dict[str, object]


class Phone:
    """The phone app behind the web page. Each public method is an action that the page or its worker can call."""

    def __init__(
        self,
        world: PhoneHost,
        records: Sequence[Record],
        things: Mapping[str, bytes],
        ready: Mapping[str, str],
    ) -> None:
        """Open the storage. `ready` has the text of each built-in policy, by name."""
        self._world, self._ready = world, ready
        self.journal = Journal(world, records, things)
        self._running: PhoneNode | PhonePerson | None = None
        self._pairing: PhonePairing | PhoneAdmission | None = None
        self._paying: Paying | None = None
        self._carrying: Carrying | None = None
        self._unlocked_at = world.now()
        self._uploaded = b""

    # Set-up and recovery.

    def state(self) -> Facts:
        """Return this phone's identity and its stage: new, joining or member."""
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
            "admission": bool(self.journal.things.get(ADMISSION)),
            "unused": not is_done and is_key_unused(self.journal),
            "trips": [
                name.removeprefix(ROUND_TRIP)
                for name, value in self.journal.things.items()
                if value and name.startswith(ROUND_TRIP)
            ],
        }

    async def look(self, link: str) -> Facts:
        """Return the network and the devices that have joined so far for an invitation `link`, without joining."""
        reply = await ask_table(self._world, _invitation_in(link), b"")
        if is_admission(reply):
            from cluster.phone.admission import offer_in, offer_shown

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
        await self.journal.commit(things={**keep_device(device), **new_anchor()})
        return _words_of(seed)

    async def words(self, secret: bytes) -> Facts:
        """Return the seed phrase again, for an owner who was interrupted. Raise StateError once the key is in use."""
        if not is_key_unused(self.journal):
            raise StateError("this phone's key is in use, so its seed phrase is not shown", code="key-exists")
        return _words_of(self._unsealed(secret))

    async def give_up(self, secret: bytes) -> Facts:
        """Stop waiting for the change of members that would add this phone."""
        self._unsealed(secret).wipe()
        await self.journal.commit(things={ADMISSION: b""})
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
        if not is_key_unused(self.journal):
            raise StateError(
                "this phone already has a key; restore the lost phone in another browser", code="key-exists"
            )
        source = papers_of(file) if file else await self._parcel(GatewayLink.read(link))
        gateway = GatewayLink.read(link).where if link else ""
        seed = (
            unsealed(source.device, secret)
            if isinstance(source, PhoneBackup) and not words
            else Seed.from_words(words)
        )
        try:
            papers = unpacked(source, seed) if isinstance(source, PhoneBackup) else source
            device, records = again(seed, papers, passkey, secret, gateway, self._world)
        finally:
            seed.wipe()
        # The gateway that had the backup is that of a coordinator of its epoch; `move` corrects a wrong choice.
        board = Board.of(records, b"")
        coordinator = b"" if board is None else board.roster.coordinators[0].identity
        things = {**keep_device(device), **new_anchor(), COORDINATOR: coordinator, JOINING: b""}
        await self.journal.commit(records, things)
        return {"name": device.name}

    async def _parcel(self, link: GatewayLink) -> PhoneBackup:
        return read_parcel(await called(self._world, link.where, "/kept", link.ticket, greets=False))

    async def sit(self, link: str, secret: bytes, name: str = "") -> Facts:
        """Join the pairing that `link` invites to. Return the proposed wallet and the confirmation codes to compare."""
        device, progress = self._device(), progress_of(self.journal)
        if self.journal.things.get(ADMISSION):  # the name, network and gateway below would replace its own
            raise StateError("this phone still waits to join another wallet", code="key-exists")
        invitation = _invitation_in(link) if link.strip("#") else Invitation.read(progress.invitation)
        seed = unsealed(device, secret)
        try:
            if progress.agreed is None:
                heard = present(await ask_table(self._world, invitation, b""))
                if warning := mainnet_warning(self.journal, heard.network):
                    return warning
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

    async def agree(self, typed: Mapping[str, str], secret: bytes) -> Facts:
        """Finish pairing if the `typed` confirmation codes are right, and return the new wallet's first address."""
        if not isinstance(self._pairing, PhonePairing):
            raise StateError("this phone is not in a pairing; continue joining first", code="not-pairing")
        seed = unsealed(self._device(), secret)  # approving requires the passkey, whatever was typed
        try:
            plan = await self._pairing.approve(typed)
            if isinstance(plan, str):
                seed.wipe()
                return {"wrong": plan}
            running = await self._start(seed)
        except BaseException:
            seed.wipe()
            raise
        result: Facts = {"wallet": "", "address": "", "backup": ""}
        if isinstance(running, PhoneNode):
            with running.lent(seed):
                result = await generate_key(running, plan, self.journal, self._world)
        else:
            seed.wipe()
        await self._upload_first_backup()
        await self.journal.commit(things={JOINING: b""})
        self._unlocked_at = self._world.now()
        return result

    async def _upload_first_backup(self) -> None:
        """Upload the phone's encrypted backup after pairing, retrying for a minute while the coordinator starts."""
        self._world.tell("progress", {"what": "storing an encrypted backup on the first device"})
        for _ in range(60):
            try:
                await self.keep()
            except PeerError:
                await self._world.pause(1_000)
            else:
                return
        await self.keep()

    async def admit(self, link: str, secret: bytes) -> Facts:
        """Answer an invitation to join a running cluster. Return the confirmation codes to compare."""
        from cluster.phone.admission import PhoneAdmission, offer_in

        if self._roster_exact():
            raise StateError("this phone is a member already; join in another browser", code="key-exists")
        invitation = _invitation_in(link)
        welcome = offer_in(await ask_table(self._world, invitation, b""))
        if warning := mainnet_warning(self.journal, welcome.network):
            return warning
        seat, network = welcome.seats[0], welcome.network
        device = replace(
            self._device(), role=seat.kind, name=seat.name, network=network, door=invitation.where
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
        self._unsealed(secret).wipe()
        return await admission.confirm(typed)

    async def admit_terms(self, *, accept_unreviewed: bool) -> Facts:
        """Accept a new node's terms, and return once the inviter has proposed to add this phone."""
        return await self._admission().accept(accepts_unreviewed=accept_unreviewed)

    def _admission(self) -> PhoneAdmission:
        if self._pairing is None or isinstance(self._pairing, PhonePairing):
            raise StateError("this phone is not answering an invitation; open its link", code="not-pairing")
        return self._pairing

    async def admitted(self) -> Facts:
        """Become a member if the change that adds this phone has been made, or else return its fingerprint."""
        from cluster.phone.admission import check_admitted

        if self._roster_exact():
            return {"admitted": True}
        return await check_admitted(self._world, self.journal, self._device().door)

    async def differ(self) -> Facts:
        """Abort the pairing on all devices, because the owner declined or saw confirmation codes that differ."""
        if self._pairing is not None:
            await self._pairing.reject()
        self._pairing = None
        return {}

    # After pairing.

    async def live(self, secret: bytes | None) -> Facts:
        """Start this phone's node or approver. If it is not running and no passkey `secret` is given, ask for one."""
        if self._running is not None:
            return {"needs_secret": False}
        if secret is None:
            return {"needs_secret": True}
        seed = self._unsealed(secret)
        try:
            await self._start(seed)
        except BaseException:
            seed.wipe()
            raise
        await self.paying.resume(seed)
        return {"needs_secret": False}

    async def ask(self, request: Mapping[str, object], secret: bytes | None) -> Facts:
        """Run a node command such as `status`. Pass the passkey's `secret` if it needs the owner's authorisation."""
        running, seed = self._need_running(), None if secret is None else self._unsealed(secret)
        if str(request.get("do")).endswith("members"):
            from cluster.phone.members import ask_about_members

            return await ask_about_members(running, request, seed, self._world.now())
        return await running.ask(request, seed)

    async def follow(self) -> Facts:
        """Fetch the changes of members from a gateway that does not accept this phone's greeting."""
        from cluster.phone.members import follow

        running = self._need_running()
        if running.running.coordinator:
            await follow(running, self._world, self._device().door)
        return {}

    @property
    def paying(self) -> Paying:
        """The phone's actions for fetching a balance and making a payment. They require the phone to be unlocked."""
        if self._paying is None:
            raise AuthenticationError("this phone is locked", code="phone-locked")
        return self._paying

    @property
    def carrying(self) -> Carrying:
        """The phone's actions for relaying a signing request to an air-gapped signer by QR code or file."""
        from cluster.phone.airgap import Carrying

        running = self._need_running()
        if not isinstance(running, PhoneNode):
            raise UsageError("an approver's device cannot carry bundles; use a phone that holds a key share")
        if self._carrying is None:
            self._carrying = Carrying(running, self.journal, self._world)
        return self._carrying

    async def pay(self, draft_id: str, secret: bytes) -> Facts:
        """Approve the draft of a payment or cancellation that was displayed."""
        return await self.paying.pay(draft_id, self._unsealed(secret))

    async def keep(self) -> Facts:
        """Upload this phone's encrypted backup to the gateway, unless the same backup was uploaded since start-up."""
        running = self._need_running()
        if running.identity.public in running.board.history.removed:
            return {}
        parcel = packed(self._device(), await running.papers(), running.sealing_key)
        if parcel != self._uploaded:
            await self._call("/keep", parcel)
            self._uploaded = parcel
        return {}

    async def subscribe(self, subscription: str) -> Facts:
        """Register a Web Push subscription, if one is given, and return the public key to subscribe with."""
        return {"key": (await self._call("/push", subscription.encode())).decode(errors="replace")}

    async def ready(self) -> Facts:
        """Return the built-in policies that the owner can choose from, as text by name, set to this phone's network."""
        named = f"network: {self._device().network}"
        return {name: text.replace("network: regtest", named) for name, text in self._ready.items()}

    async def upgrades(self, wallet: str) -> Facts:
        """Return the newer ready policies that could replace this phone's policy for a wallet."""
        from cluster.phone.upgrading import offered_upgrades

        running = self._need_running()
        if not isinstance(running, PhoneNode):
            return {"upgrades": []}
        return {"upgrades": offered_upgrades(running.node, wallet, self._ready)}

    async def move(self, link: str, secret: bytes) -> Facts:
        """Switch to the coordinator address in `link`. The passkey is required, as backups will be uploaded there."""
        from cluster.phone.members import gateway_coordinator

        self._unsealed(secret).wipe()
        where, running = GatewayLink.read(link).where, self._running
        things = keep_device(replace(self._device(), door=where))
        if running is not None:
            things[COORDINATOR] = await gateway_coordinator(running, self._world, where)
        await self.journal.commit(things=things)
        self._uploaded = b""
        if running is not None:
            self._world.connect(where)
            if things[COORDINATOR] != running.running.coordinator:
                await running.running.restart()
        return {"door": where}

    async def lock(self) -> Facts:
        """Drop all decrypted secrets. The page then terminates the worker."""
        if self._running is not None:
            await self._running.take_back()
        self._running = self._paying = self._carrying = None
        self._world.tell("locked", {})
        return {}

    # The connection to the gateway.

    def greet(self, challenge: bytes) -> bytes:
        """Sign the random challenge with which the coordinator's WebSocket gateway authenticates this phone."""
        running = self._need_running()
        return answer_to(challenge, running.running.coordinator or bytes(32), running.identity)

    async def receive(self, message: bytes) -> None:
        """Process a signed message from the gateway."""
        if self._running is not None:
            await self._running.receive(message)
        if self._paying is not None:
            await self._paying.apply_approvals()

    async def tick(self) -> int:
        """Lock the phone if it has been idle, and run timers. Return the milliseconds until the next call."""
        now, then = self._world.now(), self._unlocked_at
        # Check both clocks: the monotonic clock stops while a phone sleeps, and the wall clock can be set back.
        is_over = max(now.wall_ms - then.wall_ms, now.monotonic_ms - then.monotonic_ms) > OPEN_MS
        if is_over and self._running is not None and not self.journal.things.get(JOINING):
            await self.lock()
        return 500 if self._running is None else await self._running.tick()

    # Helpers.

    def _device(self) -> DeviceRecord:
        device = device_of(self.journal)
        if device is None:
            raise StateError("this phone has no key yet", code="no-key")
        return device

    def _unsealed(self, secret: bytes) -> Seed:
        seed = unsealed(self._device(), secret)
        self._unlocked_at = self._world.now()
        return seed

    async def _call(self, path: str, message: bytes) -> bytes:
        if not self._need_running().running.coordinator:
            raise PeerError(
                "the first device was replaced; run `assent phone link` on the new one, and open its link here",
                code="first-device-replaced",
            )
        return await called(self._world, self._device().door, path, message)

    def _need_running(self) -> PhoneNode | PhonePerson:
        if self._running is None:
            raise AuthenticationError("this phone is locked", code="phone-locked")
        return self._running

    def _roster_exact(self) -> bytes:
        record = next((record for record in self.journal.records if record.kind == "roster"), None)
        if record is None:
            return b""
        entry = read(record)
        assert isinstance(entry, RosterRecord)
        return entry.roster

    async def _start(self, seed: Seed) -> PhoneNode | PhonePerson:
        if self._running is None:
            identity = seed.keys(self._device().network).identity() if self._roster_exact() else None
            board = None if identity is None else Board.of(self.journal.records, identity.public)
            if board is None:
                raise StateError(
                    "this phone has not joined a wallet yet; continue joining first", code="not-paired"
                )
            kind = PhoneNode if self._device().role == "node" else PhonePerson
            running = kind(seed, board.roster, self._roster_exact(), self.journal, self._world)
            await running.start()
            self._running = running
            self._paying = Paying(
                running, self.journal, self._world, lambda phone_request: self._call("/wallet", phone_request)
            )
            self._world.connect(self._device().door)
        return self._running


def _words_of(seed: Seed) -> Facts:
    words = seed.words()
    seed.wipe()
    return {"words": list(words)}


def _invitation_in(link: str) -> Invitation:
    invitation = GatewayLink.read(link).invitation
    if invitation is None:
        raise UsageError(
            "this link contains no invitation; open the link that the first device shows", code="invalid-link"
        )
    return invitation
