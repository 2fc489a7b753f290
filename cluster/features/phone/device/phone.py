"""Unlock, run and lock a phone. `phone/page/ACTS.md` lists the actions that the page can call."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec.structs import replace

from cluster.errors import AuthenticationError, PeerError, StateError, UsageError
from cluster.features.pairing.protocol.gateway import GatewayLink, answer_to
from cluster.features.phone.device.approver.person import PhonePerson
from cluster.features.phone.device.backup import packed
from cluster.features.phone.device.device import (
    ADMISSION,
    COORDINATOR,
    OTHER_GATEWAY,
    OtherGateway,
    coordinator_of,
    device_of,
    keep_device,
    need_device,
    other_gateway,
    stored_roster,
    unsealed,
)
from cluster.features.phone.device.host import ROUND_TRIP, Journal, PhoneHost, called
from cluster.features.phone.device.joining.keygen import generate_key
from cluster.features.phone.device.joining.pairing import JOINING, PhonePairing, is_key_unused
from cluster.features.phone.device.joining.recovering import RESTORED_POLICY, restored_policy
from cluster.features.phone.device.joining.setup import PhoneSetup
from cluster.features.phone.device.node import PhoneNode
from cluster.features.phone.device.uploads import Uploads
from cluster.features.phone.device.wallet.first_device import CLIENT, client_of
from cluster.features.phone.device.wallet.paying import Paying
from cluster.protocol.keys.seed import Seed
from cluster.protocol.members.roster_store import RosterStore, later_roster
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.types import TICKET_BYTES
from cluster.protocol.records.log import Record
from cluster.protocol.roster.roster import Roster

if TYPE_CHECKING:
    from cluster.features.phone.device.airgap import Carrying

__all__ = ["Phone"]

OPEN_MS = 10 * 60_000
"""How long after the last passkey use the phone locks itself and its worker ends."""

SCRIPT_HASH_FILE = Path(__file__).with_name("leave.sha256")
"""The file in which the build puts the hash of `leave.py`, for the sheet."""

Facts = dict[str, object]


class Phone(PhoneSetup):
    """The phone app behind the web page. Each public method is an action that the page or its worker can call."""

    def __init__(
        self,
        world: PhoneHost,
        records: Sequence[Record],
        things: Mapping[str, bytes],
        ready: Mapping[str, str],
    ) -> None:
        """Open the storage. `ready` has the text of each built-in policy, by name."""
        super().__init__(world, Journal(world, records, things), ready)
        self._running: PhoneNode | PhonePerson | None = None
        self._paying: Paying | None = None
        self._carrying: Carrying | None = None
        self._unlocked_at = world.now()
        self._uploaded = b""
        self.uploads = Uploads(self.journal, world, self.keep)

    def state(self) -> Facts:
        """Return this phone's identity and its stage: new, joining or member."""
        device = device_of(self.journal)
        if device is None:
            return {"stage": "new", "role": "", "name": "", "network": "", "passkey": b"", "door": ""}
        is_done = stored_roster(self.journal) != b"" and not self.journal.things.get(JOINING)
        return {
            "stage": "member" if is_done else "joining",
            "role": device.role,
            "name": device.name,
            "network": device.network,
            "passkey": device.passkey,
            "door": device.door,
            "admission": bool(self.journal.things.get(ADMISSION)),
            "first_device": self._first_device_name(),
            "second": self._second_device(),
            "rescuer": self._rescuer_name(),
            "may": self._may(device.role),
            "paper": self.paper.state,
            "restored_policy": restored_policy(self.journal),
            "unused": not is_done and is_key_unused(self.journal),
            "trips": [
                name.removeprefix(ROUND_TRIP)
                for name, value in self.journal.things.items()
                if value and name.startswith(ROUND_TRIP)
            ],
        }

    async def agree(self, typed: Mapping[str, str], secret: bytes) -> Facts:
        """Finish pairing if the `typed` confirmation codes are right, and return the new wallet's first address."""
        if not isinstance(self._pairing, PhonePairing):
            raise StateError("this phone is not in a pairing; continue joining first", code="not-pairing")
        seed = unsealed(need_device(self.journal), secret)  # required, whatever was typed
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
        self._world.tell("progress", {"what": "copy"})
        for _ in range(60):
            try:
                await self.keep()
            except PeerError:
                await self._world.pause(1_000)
            else:
                return
        await self.keep()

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
            from cluster.features.phone.device.members import ask_about_members

            return await ask_about_members(running, request, seed, self._world.now(), self._ready)
        return await self.paying.ask(request, seed)

    async def follow(self) -> Facts:
        """Fetch the changes of members from a gateway that does not accept this phone's greeting."""
        from cluster.features.phone.device.members import follow

        running = self._need_running()
        if running.running.coordinator and not running.running.rescuer:
            await follow(running, self._world, need_device(self.journal).door)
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
        from cluster.features.phone.device.airgap import Carrying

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
        if running.identity.public in running.roster_store.history.removed:
            return {}
        parcel = packed(need_device(self.journal), await running.papers(), running.sealing_key)
        if parcel != self._uploaded:
            await self._call("/keep", parcel)
            self._uploaded = parcel
        return {}

    async def keep_if_due(self) -> None:
        """Upload this phone's backup if it may have changed. The worker calls this, and waits for no result."""
        if self._running is not None and not self._rescuer_name() and not self.journal.things.get(JOINING):
            await self.uploads.run()

    async def check_kept(self) -> Facts:
        """Raise the error of the last upload, if that failed."""
        if self.uploads.error is not None:
            raise self.uploads.error.with_traceback(None)
        return {}

    async def confirm_policy(self, secret: bytes) -> Facts:
        """Store that the owner has seen the policies of this restored phone, and wants them."""
        self._unsealed(secret).wipe()
        if isinstance(running := self._need_running(), PhoneNode):
            await running.confirm_policies()
        await self.journal.commit(things={RESTORED_POLICY: b""})
        return {}

    async def sheet(self, wallet: str) -> Facts:
        """Return a wallet's backup as a page to print."""
        from cluster.devices.backup_sheet import require_share, sheet_html

        backup_file = str((await self.ask({"do": "backup", "wallet": wallet}, None))["file"]).encode()
        require_share(backup_file, self._need_running().identity.public)
        return {"sheet": sheet_html(backup_file, SCRIPT_HASH_FILE.read_text(encoding="ascii"))}

    async def subscribe(self, subscription: str) -> Facts:
        """Register a Web Push subscription, if one is given, and return the public key to subscribe with."""
        return {"key": (await self._call("/push", subscription.encode())).decode(errors="replace")}

    async def bell(self) -> Facts:
        """Return the gateway's address, and the ticket with which the Android app asks it whether something waits."""
        where = need_device(self.journal).door
        ticket = await self._call("/bell", b"")
        if len(ticket) != TICKET_BYTES:
            raise PeerError(
                f"the first device sent a ticket of {len(ticket)} bytes, expected {TICKET_BYTES}; update it",
                code="malformed-reply",
            )
        return {"where": where, "ticket": ticket.hex()}

    async def ready(self) -> Facts:
        """Return the built-in policies that the owner can choose from, as text by name, set to this phone's network."""
        named = f"network: {need_device(self.journal).network}"
        return {name: text.replace("network: regtest", named) for name, text in self._ready.items()}

    async def upgrades(self, wallet: str) -> Facts:
        """Return the newer ready policies that could replace this phone's policy for a wallet."""
        from cluster.features.phone.device.upgrading import offered_upgrades

        running = self._need_running()
        if not isinstance(running, PhoneNode):
            return {"upgrades": []}
        return {"upgrades": offered_upgrades(running.node, wallet, self._ready)}

    async def node_policies(self, wallet: str) -> Facts:
        """Return the policy of each of a wallet's nodes, which only an approver may read."""
        running = self._need_running()
        if not isinstance(running, PhonePerson):
            raise UsageError("nodes show their policies only to approvers; use an approver's device")
        return await running.node_policies(wallet)

    async def propose_payee(self, wallet: str, to: str, name: str, secret: bytes | None) -> Facts:
        """Propose a payee to all nodes. Without `secret`, only return its address and name as they would be sent."""
        from cluster.features.phone.device.new_payees import payee_proposal

        request = payee_proposal(self._need_running(), wallet, to, name)
        if secret is None:
            return {"to": request.addresses, "name": request.name}
        return await self.ask(request.to_json(), secret)

    async def move(self, link: str, secret: bytes) -> Facts:
        """Switch to the coordinator address in `link`. The passkey is required, as backups will be uploaded there.

        If that is another coordinator's, the phone keeps its second gateway, or else the present one as that.
        If a member leads a rescue at that address, it may ask only for a rescue, and only until the phone locks.
        """
        from cluster.features.phone.device.joining.rescuing import rescuer_at
        from cluster.features.phone.device.members import gateway_coordinator

        self._unsealed(secret).wipe()
        where, running = GatewayLink.read(link).where, self._running
        if running is not None and (rescuer := await rescuer_at(running, self._world, where)):
            self._world.connect(where)
            await running.running.restart(rescuer)
            return {"door": where}
        device = need_device(self.journal)
        things = keep_device(replace(device, door=where))
        if running is not None:
            things[COORDINATOR] = await gateway_coordinator(running, self._world, where)
            before = coordinator_of(self.journal, running.roster)
            other = other_gateway(self.journal, running.roster)
            has_other = (
                other is not None and other.coordinator != things[COORDINATOR] and other.where != where
            )
            if before != things[COORDINATOR] and not has_other:
                is_kept = bool(before) and device.door != where
                things[OTHER_GATEWAY] = encode(OtherGateway(before, device.door)) if is_kept else b""
        await self.journal.commit(things=things)
        self._uploaded = b""
        self.uploads.hurry()
        if running is not None:
            self._world.connect(where)
            if things[COORDINATOR] != running.running.coordinator:
                await running.running.restart()
        return {"door": where}

    async def add_gateway(self, link: str, secret: bytes) -> Facts:
        """Exchange messages with the other coordinator in `link` too. Payments and the backup stay at the first."""
        from cluster.features.phone.device.members import other_coordinator

        self._unsealed(secret).wipe()
        where, running = GatewayLink.read(link).where, self._need_running()
        key = await other_coordinator(running, self._world, where)
        if key == coordinator_of(self.journal, running.roster):
            raise UsageError(
                "this code is from the first device; get the code of the second computer",
                code="same-coordinator",
            )
        await self.journal.commit(things={OTHER_GATEWAY: encode(OtherGateway(key, where))})
        await running.running.restart(running.running.rescuer)
        return {"door": where}

    async def client(self) -> Facts:
        """Return the name of the client whose wallet service this phone asks."""
        return {"client": client_of(self.journal, self._need_running().roster)}

    async def use_client(self, name: str, secret: bytes) -> Facts:
        """Ask another client's wallet service from now on, and accept only its answers."""
        from cluster.devices.client_choice import client_to_choose

        self._unsealed(secret).wipe()
        await self.journal.commit(
            things={CLIENT: client_to_choose(self._need_running().roster, name).encode()}
        )
        return await self.client()

    async def lock(self) -> Facts:
        """Drop all decrypted secrets. The page then terminates the worker."""
        if self._running is not None:
            await self._running.take_back()
        self._running = self._paying = self._carrying = None
        self._world.tell("locked", {})
        return {}

    # The connection to the gateway.

    def greet(self, challenge: bytes, *, is_other: bool = False) -> bytes:
        """Sign the random challenge with which the coordinator's WebSocket gateway authenticates this phone."""
        running = self._need_running()
        coordinator = running.running.coordinator_at(is_other=is_other)
        return answer_to(challenge, coordinator or bytes(32), running.identity)

    async def receive(self, message: bytes, *, is_other: bool = False) -> None:
        """Process a signed message from the gateway."""
        if self._running is not None:
            await self._running.receive(message, is_other=is_other)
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

    def _roster(self) -> Roster | None:
        if self._running is not None:
            return self._running.roster
        exact = stored_roster(self.journal)
        return (later_roster(self.journal.records) or decode(exact, Roster)) if exact else None

    def _first_device_name(self) -> str:
        """Return the name of the node after which this phone's coordinator is named, or "" if there is none."""
        roster = self._roster()
        return "" if roster is None else _host_of(roster, coordinator_of(self.journal, roster))

    def _second_device(self) -> Facts | None:
        """Return the other coordinator's computer and its gateway, which is "" until the owner has added it."""
        if (roster := self._roster()) is None or not (own := coordinator_of(self.journal, roster)):
            return None
        other = other_gateway(self.journal, roster)
        keys = [entry.identity for entry in roster.coordinators] if other is None else [other.coordinator]
        if (key := next((key for key in keys if key != own), None)) is None:
            return None
        return {"name": _host_of(roster, key) or roster.name_of(key), "door": other.where if other else ""}

    def _rescuer_name(self) -> str:
        running = self._running
        return running.roster.name_of(running.running.rescuer) if running and running.running.rescuer else ""

    def _may(self, role: str) -> Facts:
        """Return what the first device allows this phone, as far as its refusals have shown."""
        is_barred = self._paying is not None and self._paying.is_barred
        return {"send": role == "node" and not is_barred, "receive": role == "node"}

    def _unsealed(self, secret: bytes) -> Seed:
        seed = unsealed(need_device(self.journal), secret)
        self._unlocked_at = self._world.now()
        return seed

    async def _call(self, path: str, message: bytes) -> bytes:
        if rescuer := self._rescuer_name():
            raise PeerError(
                f"this phone is connected to {rescuer} for a rescue, and not to the first device",
                code="first-device-unreachable",
            )
        if not self._need_running().running.coordinator:
            raise PeerError(
                "the first device was replaced; run `assent phone link` on the new one, and scan its code here",
                code="first-device-replaced",
            )
        return await called(self._world, need_device(self.journal).door, path, message)

    def _need_running(self) -> PhoneNode | PhonePerson:
        if self._running is None:
            raise AuthenticationError("this phone is locked", code="phone-locked")
        return self._running

    async def _start(self, seed: Seed) -> PhoneNode | PhonePerson:
        if self._running is None:
            identity = (
                seed.keys(need_device(self.journal).network).identity()
                if stored_roster(self.journal)
                else None
            )
            roster_store = None if identity is None else RosterStore.of(self.journal.records, identity.public)
            if roster_store is None:
                raise StateError(
                    "this phone has not joined a wallet yet; continue joining first", code="not-paired"
                )
            kind = PhoneNode if need_device(self.journal).role == "node" else PhonePerson
            running = kind(seed, roster_store.roster, stored_roster(self.journal), self.journal, self._world)
            await running.start()
            self._running = running
            self._paying = Paying(
                running, self.journal, self._world, lambda phone_request: self._call("/wallet", phone_request)
            )
            self._world.connect(need_device(self.journal).door)
            if running.running.other is not None:
                self._world.connect_other(running.running.other.where)
        return self._running


def _host_of(roster: Roster, coordinator: bytes) -> str:
    """Return the name of the node after which a coordinator is named, or "" if there is none."""
    name = roster.name_of(coordinator).rpartition("-coordinator")[0] if coordinator else ""
    return name if any(node.name == name for node in roster.nodes) else ""
