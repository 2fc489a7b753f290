"""A ready set-up in memory whose owners do what docs/guides/recover.md says after a loss."""

from __future__ import annotations

from collections.abc import Sequence
from types import SimpleNamespace

from worlds.air_gapped import Keeper, SafeWorld
from worlds.members import DAY_MS
from worlds.nodes import NodeWorld
from worlds.policed import PolicedWorld
from worlds.rescuing import Rescue, RescueWorld
from worlds.spends import STRANGER
from worlds.started import RESCUE, TREASURERS, StartedWorld

from cluster.devices.approver.approver_records import ApproverRecords
from cluster.devices.approver.person import Person
from cluster.devices.client_views import SigningView
from cluster.features.airgap.device.members import ask_about_changes, without_bundle
from cluster.features.phone.device.vault import AskingJudge
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.members.exchange import accept, assembled, everything
from cluster.protocol.members.nodes import Exit
from cluster.protocol.records.log import Anchored
from cluster.protocol.records.members import LinkRecord
from cluster.protocol.records.table import note
from cluster.protocol.requests.subject import request_number
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.owner_commands import Answer, Suspend
from taproot import Coin, Network, OutPoint, Payment, WalletPath, address_to_script, build_psbt

SPARE = "spare"
BALANCE_SATS = 2_000_000_000
"""More than any ready policy pays without asking."""


class _Bundles(SafeWorld):
    """The round trips of `SafeWorld`, without its roster and policies."""

    __init__ = PolicedWorld.__init__


class BereftWorld(StartedWorld, NodeWorld, RescueWorld, _Bundles):
    """A set-up with its wallet. The spare is a computer that is switched off, or else `air_gapped`.

    The node that `phone` names judges as a phone does.
    """

    def __init__(
        self,
        set_up: str,
        *,
        air_gapped: bool = False,
        phone: str = "",
        treasurers: Sequence[str] = TREASURERS,
    ) -> None:
        self.phone, self.offline = phone, (SPARE,) if air_gapped else ()
        self.keepers, self.visits = {SPARE: Keeper()}, 0
        super().__init__(set_up, offline=self.offline, treasurers=treasurers)
        self.wallet = self.make_wallet()
        for name in self.people:  # as `assent join` does, which shows a treasurer the first address
            self.perform(name, self.person(name).look(None, self.now, self.entropy()))
        self.settle()
        self._spare_head = self.node(SPARE).head
        self.stop(SPARE)

    def judge(self, name: str) -> Judge:
        if name != self.phone:
            return super().judge(name)
        roster = self.roster_store_on_disk(name).roster
        judge = AskingJudge(roster, self.key(name), profile_of_texts, self.seats[name].chain)
        judge.vault = SimpleNamespace(is_open=True)
        return judge

    @property
    def running(self) -> list[str]:
        """The nodes that run."""
        return [name for name in self.node_names if self.seats[name].machine]

    @property
    def approvers(self) -> list[str]:
        """The treasurers who are left, the newest last."""
        return [name for name in self.people if self.seats[name].machine]

    @property
    def needs_spare(self) -> bool:
        return len(self.running) < self.t

    def lose_and_suspend(self, name: str) -> None:
        """Lose a node's device, switch on the spare if it must sign, and suspend that device on the running nodes."""
        self.lose(name)
        if self.needs_spare and not self.offline:
            self.restart(SPARE)
        for seat in self.parties_of(name):
            self.suspend(seat, *self.running)
        if self.needs_spare:
            run = without_bundle(self.premises(SPARE))
            for seat in self.parties_of(name):
                run.apply_owner_command(Suspend(self.key(seat)))
        self.settle(20_000)

    def replace_first_device(self) -> None:
        """Give the first device's coordinator and client to a new computer. `carry` stands for `member connect`."""
        first = self._joined[0]
        coordinator = self.newcomer("new", "coordinator", name=f"{first}-coordinator", replaces="coord")
        client = self.newcomer("new-client", "client", name=f"{first}-client", replaces="client")
        proposer, *others = self.running
        change = self.propose_members(proposer, self.edits(client, coordinator))
        for name in others[: self.t - 1]:
            self.carry(proposer, name)
            self.vote(change, name)
            self.carry(name, proposer)
        if self.needs_spare:
            self._approve_by_file(proposer)
        for link in assembled(self.roster_store_on_disk(proposer), tuple):  # the new coordinator does this
            self.seats[proposer].disk.append(note(LinkRecord(self.now.wall_ms, link)))
        self.restart(proposer)
        self.admit("new", coordinator, proposer)
        for name in (*others, *self.approvers):
            self.carry(proposer, name)
        self.admit_client("new-client", client, proposer)
        self.settle(12_000)

    def _approve_by_file(self, source: str) -> None:
        roster_store = self.roster_store_on_disk(SPARE)

        def store(entry) -> None:
            self.seats[SPARE].disk.append(note(entry))
            roster_store.apply(entry)

        accept(roster_store, everything(self.roster_store(source)), self.now.wall_ms, store)
        ask_about_changes(without_bundle(self.premises(SPARE)), self.keepers[SPARE])
        self.carry(SPARE, source)

    def propose_node_successor(self, lost: str) -> bytes:
        """Propose `new-node` in the place of a lost node, with the approval of those who are asked first."""
        proposer, *others = self.running[: self.t]
        spares = [SPARE] if lost != SPARE and SPARE not in self.running else []
        successor = self.new_node("new-node", replaces=lost, source=proposer)
        change = self.propose_members(
            proposer, self.node_edits(proposer, successor, spares=spares, **{lost: Exit.LOST})
        )
        self.vote(change, *others, *self.approvers[:2])
        return change

    def visit_spare(self, *, is_needed: bool = True) -> None:
        """Take a bundle to an air-gapped spare and back, or switch a spare that is a computer on."""
        if self.offline and is_needed:
            self.round_trip(None, SPARE)
        elif is_needed and SPARE not in self.running:
            self.carry(self.running[0], SPARE)  # it may not know the present coordinator
        self.settle(12_000)

    def propose_successor(self, lost: str) -> None:
        """Have a threshold of owners and the remaining treasurers approve `cara` in the place of a treasurer."""
        self.successor = self.newcomer("cara", "person", replaces=lost, roles=self.people[lost])
        proposer, *others = self.running[: self.t]
        change = self.propose_members(proposer, self.edits(self.successor, spares=[SPARE]))
        self.vote(change, *others, *self.approvers)

    def admit_successor(self) -> None:
        for name in ("client", *self.approvers):
            self.look_up(name)
        self.admit("cara", self.successor, self.running[0])

    def request_everything(self) -> SigningView:
        """Request that the whole balance go to an address that no policy names, and approve it wherever asked."""
        view = self.request(self.wallet, self._sweep(STRANGER), life_ms=7 * DAY_MS)
        self.settle(2_500)
        request_id = view.subject.request_id
        for name in self.approvers[-2:]:
            self.says(name, request_id, True)
        for name in () if self.people else self.running:
            self.answer(name, Answer(request_id, True, request_number(request_id)))
        self.settle()
        return view

    def is_signed(self, view: SigningView) -> bool:
        """Return True if a request is signed now, after a round trip to an air-gapped spare that must sign."""
        if self.needs_spare:
            self.round_trip(view, SPARE)
        return self.run(lambda: view.final is not None, ms=6_000)

    def is_rescued(self, signers: Sequence[str] = ()) -> bool:
        """Return True if the fewest nodes sign a rescue that one of them coordinates."""
        signers = signers or self._joined[1:][: self.t]
        for name in signers:  # `assent join` gives each node an anchor
            self.seats[name].anchor = Anchored(
                self.node(name).head if name in self.running else self._spare_head, fault=""
            )
        self.open(signers[0], *signers)
        rescue = Rescue(self, self.wallet, self._sweep(address_to_script(RESCUE, Network.REGTEST)))
        rescue.greet(*signers)
        request_id = rescue.subject.request_id
        for name in self.approvers[:1]:
            self._approve_rescue(rescue, name)
        for name in signers:
            step = self.node(name).answer(
                Answer(request_id, True, request_number(request_id)), self.now, self.entropy()
            )
            self.perform(name, step)
            rescue.receive(name, step)
        rescue.greet(*signers)
        return rescue.state == "final"

    def _approve_rescue(self, rescue: Rescue, name: str) -> None:
        seat = self.seats[name]
        seat.machine = person = Person(
            roster=self.roster, roster_digest=self.roster_digest, identity=seat.identity, boot_id=self.entropy()[:16],
            coordinators=(rescue.public,), book=ApproverRecords.of(seat.disk), read_texts=profile_of_texts,
            records=seat.disk,
        )  # fmt: skip
        rescue.receive(name, person.start(self.now, self.entropy()))
        rescue.receive(name, person.says(rescue.subject.request_id, True, self.now, self.entropy()))

    def _sweep(self, script: bytes) -> bytes:
        coins = [Coin(OutPoint(self.entropy(), 0), BALANCE_SATS, WalletPath(0, 0))]
        payments = [Payment(script, BALANCE_SATS - 500)]
        return build_psbt(self.wallet.public, coins=coins, payments=payments, fee_sats=500)
