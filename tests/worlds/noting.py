"""A 2-of-3 with ready policies whose nodes sign notes, as real processes and phones do."""

from __future__ import annotations

from msgspec.structs import replace
from worlds.boards import act
from worlds.seeded import SeededNodeWorld, seed_of
from worlds.started import RESCUE

from assent._device.policies.ready import built_in_policy_texts
from cluster.features.pairing.protocol.set_ups import ready_policy
from cluster.features.pairing.protocol.tiers import Tiers, with_tiers
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.messages.changes.board import NEVER, Statement, StatementKind
from cluster.protocol.messages.changes.device_notes import Device, DeviceNote
from cluster.protocol.messages.codec import MessageSigner, decode, encode
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.roster.device_notes import sign_note
from cluster.signer.judge.noted_policy import noted_policy
from taproot import Network, script_to_address

HOME, PHONE, SIGNER = "node0", "node1", "node2"
AMOUNTS = Tiers(50_000, 7_000_000, SIGNER)
THIEF, ACME, BOLT = (script_to_address(b"\x00\x14" + bytes([n]) * 20, Network.REGTEST) for n in (1, 2, 3))


class NotingWorld(SeededNodeWorld):
    """Home and the phone have the ready policy `kind`, and the third node the spare's."""

    def __init__(self, kind="tiers", payees=(), **options):
        self.devices = {HOME: Device.COMPUTER, PHONE: Device.PHONE, SIGNER: Device.COMPUTER}
        self.tiers = AMOUNTS if kind == "tiers" else None
        super().__init__(policy="", **options)
        for name in self.node_names:
            self.set(name, self.ready(name, "drawer" if name == SIGNER else kind, payees=payees))

    def restart(self, name):
        super().restart(name)
        if name in self.devices:
            self.node(name).notes.device = self.devices[name]

    def ready(self, name, kind, *, tiers=None, rescue=RESCUE, payees=()):
        """Return a ready policy's text, by default with this wallet's amounts and rescue address."""
        template = with_tiers(built_in_policy_texts(), tiers or self.tiers)[kind]
        items = "".join(f"    - {payee}\n" for payee in payees)
        return ready_policy(template, name, self.roster, rescue).replace("    - own\n", f"{items}    - own\n")

    def set(self, name, text):
        """Make a policy active at once, as if its cooldown had passed."""
        self.adopt(name, text)
        self.settle(6_000)

    def notes(self, seat):
        """Return the notes that a node or the coordinator holds, by name."""
        return {noted.note.name: noted.note for noted in self.seats[seat].machine.notes.by_node.values()}

    def forged(self, name, text, /, *, by="", **fields):
        """Return the next note of a node as its thief would sign it, for the policy `text`."""
        note = self.notes("coord")[name]
        policy = replace(noted_policy(profile_of_texts(text, "")), **fields)
        identity = seed_of(by or name).keys("regtest").identity()
        signed = sign_note(
            replace(note, changed_ms=note.changed_ms + 1, policy=policy), identity, self.roster.cluster_id
        )
        return replace(signed, node=self.key(name))

    def hand_over(self, signed):
        """Hand the coordinator a note in a statement of its node, dated as the note is."""
        key, changed_ms = signed.node, decode(signed.body, DeviceNote).changed_ms
        body = encode(signed)
        statement = Statement(
            self.roster.cluster_id,
            NO_ID,
            key,
            StatementKind.NOTE,
            key,
            body,
            changed_ms,
            NEVER,
            (),
            bytes(16),
        )
        signer = MessageSigner(self.seats[self._by_key[key]].identity, self.roster.cluster_id, bytes(16))
        act(self, "coord", lambda turn: self.coordinator.board.take([signer.sign_statement(statement)], turn))

    def spread(self, signed):
        """Hand a note to the coordinator, and let it reach the nodes."""
        self.hand_over(signed)
        self.settle(6_000)
