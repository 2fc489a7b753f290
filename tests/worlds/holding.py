"""A `solo` wallet whose home node is restored from an earlier copy of its disk, or from a sheet."""

from __future__ import annotations

from worlds.noting import HOME, PHONE, NotingWorld
from worlds.older_disks import put_back
from worlds.seeded import datadir_in, recovered
from worlds.spends import STRANGER, payment
from worlds.suppliers import DAY_MS, Proposing

from cluster.admin.status.node_facts import heads_facts
from cluster.protocol.members.copies import open_backup
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.holds import HoldBody
from cluster.protocol.wallets.backup_channels import rules_in
from cluster.protocol.wallets.backup_paper import qr_parts
from cluster.signer.judge.grants import GrantBody, id_of_grant, sign_grant
from cluster.signer.node.owner_commands import ClockConfirmed, GrantGiven, QuarantineEnded


class HoldingWorld(Proposing, NotingWorld):
    """Home pays up to 200,000 sat unasked, and is needed for that."""

    def __init__(self, **options):
        super().__init__("solo", **options)
        self.solo = self.ready(HOME, "solo").partition("\ntests:")[0] + "\n"

    @property
    def home(self):
        return self.node(HOME)

    def edit(self, old="sent_up_to: 200_000sat", new="sent_up_to: 1_000sat", **where):
        """Make home's owner set her policy with one change, and return its text."""
        assert old in self.solo
        self.propose_policy(HOME, text := self.solo.replace(old, new), **where)
        return text

    def grant(self, sats=1_000_000):
        now_ms = self.now.wall_ms
        body = GrantBody(
            self.wallet.wallet_id, STRANGER, sats, now_ms + 30 * DAY_MS, 9, "", now_ms, self.entropy()
        )
        encoded, signature = sign_grant(body, self.seats[HOME].identity.sign)
        self.answer(HOME, GrantGiven(encoded, signature))
        return id_of_grant(encoded)

    def ask_to_pay(self, sats=40_000):
        psbt = payment(self.wallet, script=STRANGER, amount_sats=sats, label=self.entropy().hex())
        view = self.request(self.wallet, psbt)
        self.run(lambda: view.final is not None, ms=3_000)
        return view

    def is_paid(self, sats=40_000):
        return self.ask_to_pay(sats).final is not None

    def copy(self):
        self.settle(6_000)
        return list(self.seats[HOME].disk)

    def sheet(self):
        self.settle(6_000)
        file = self.backup(PHONE)
        return "\n".join(qr_parts(open_backup(file)[0], rules_in(file).notes))

    def restore(self, disk):
        """Put a copy back, end the quarantine, and wait until the budgets are free again."""
        self.settle(12_000)
        put_back(self, HOME, disk)
        self.settle(12_000)
        self.answer(HOME, QuarantineEnded())
        self._refill()

    def recover(self, sheet, folder):
        self.settle(12_000)
        folder.mkdir(exist_ok=True)
        (file := folder / "sheet.txt").write_text(sheet)
        recovered(folder, "node", HOME, file, with_policy=True)
        self.take_disk(HOME, datadir_in(folder))
        self.settle(20_000)
        self._refill()

    def _refill(self):
        self.answer(HOME, ClockConfirmed())
        self.wait(DAY_MS + 600_000)

    def shown(self):
        """Return the kinds of decision that home's status lists as restored, and its alarms about them."""
        heads = heads_facts(self.home, self.now)
        alarms = [alarm.code for alarm in heads.alarms if alarm.code == "policy-outdated"]
        return [hold.kind for hold in heads.restored] + alarms

    def holds(self, kind):
        """Return home's holds of a kind that the coordinator has, also released and replaced ones."""
        holds = self.coordinator.board.of_kind(StatementKind.HOLD, self.key(HOME))
        return [hold for hold in holds if hold.read(HoldBody).kind == kind]
