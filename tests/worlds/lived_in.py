"""A ready set-up that its owners have used for a while, and what its screens say about a payment."""

from __future__ import annotations

import os
import traceback
import warnings
from collections.abc import Callable
from types import SimpleNamespace

from worlds.members import DAY_MS
from worlds.nodes import NodeWorld
from worlds.spends import STRANGER
from worlds.started import StartedWorld

from assent._client.signing.verdicts import Verdicts
from cluster.admin.signing.draft_facts import needs_of
from cluster.admin.signing.request_details import approvals_at_approver
from cluster.admin.signing.request_shown import request_shown
from cluster.features.phone.device.vault import AskingJudge
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.members.nodes import Exit
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.table import note
from cluster.protocol.requests.service.draft_checks import read_draft
from cluster.protocol.requests.subject import request_number
from cluster.signer.node.owner_commands import Answer, ClockConfirmed
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

LISTED = STRANGER
UNLISTED = STRANGER[:-1] + bytes([STRANGER[-1] ^ 1])


class LivedInWorld(StartedWorld, NodeWorld):
    """A ready set-up with its wallet, whose lists have the payee `LISTED`. Methods take the roster's names.

    The node called "phone" judges as a phone does. The spare is switched off.
    """

    def __init__(self, set_up: str, seed: int = 1) -> None:
        super().__init__(set_up, seed=seed)
        self.seat_of = {name: name for name in self.node_names}
        self.wallet = self.make_wallet()
        self.settle(6_000)
        self.switch_off("spare")

    def adopt(self, name, policy):
        super().adopt(name, policy.replace("    - own\n", f'    - own\n    - "script:{LISTED.hex()}"\n'))

    def judge(self, name):
        if not name.startswith("phone"):
            return super().judge(name)
        roster = self.roster_store_on_disk(name).roster
        judge = AskingJudge(roster, self.key(name), profile_of_texts, self.seats[name].chain)
        judge.vault = SimpleNamespace(is_open=True)
        return judge

    def restart(self, name):
        super().restart(name)
        if name.startswith("phone"):
            self.node(name).policies.run_on_phone()

    # What happens to the devices.

    @property
    def running(self) -> list[str]:
        return [name for name, seat in self.seat_of.items() if self.seats[seat].machine is not None]

    def at(self, name):
        return self.node(self.seat_of[name])

    def switch_off(self, *names):
        for name in names:
            self.stop(self.seat_of[name])
        self.wait(61_000)

    def switch_on(self, *names):
        for name in sorted(set(names) - set(self.running)):
            self.restart(self.seat_of[name])
        self.settle(7_000)

    def pass_time(self, ms, *, asleep=("phone",)):
        """Let time pass, during which some devices are off."""
        sleepers = [name for name in asleep if name in self.running]
        for name in sleepers:
            self.stop(self.seat_of[name])
        self.wait(ms)
        self.switch_on(*sleepers)

    def restore(self, name):
        """Start a node again with the record by which a recovery from its seed phrase uses up its budgets."""
        self.stop(self.seat_of[name])
        self.seats[self.seat_of[name]].disk.append(note(RecoveredRecord(self.now.wall_ms, confirmed=False)))
        self.switch_on(name)

    def replace(self, name):
        """Replace a lost node. Those that are off run only while the shares are dealt."""
        old, off = self.seat_of[name], sorted(self.seat_of.keys() - {name, *self.running})
        self.stop(old)
        self.switch_on(*off)
        voters = [seat for seat in self.seat_of.values() if seat != old]
        seat = f"{name}-{len(self.seats)}"
        edits = self.node_edits(voters[0], self.new_node(seat, replaces=old), **{old: Exit.LOST})
        self.change_nodes(edits, self.policies[name], *voters)
        self.seat_of[name] = seat
        self.wallet = self.current(self.wallet)
        assert self.is_final(seat, self.wallet)
        self.switch_off(*off)

    def suspend_everywhere(self, name):
        """Suspend a node or an approver on every other running node, but not the client that the stories pay with."""
        self.suspend_alone(
            self.seat_of.get(name, name), *(self.seat_of[n] for n in self.running if n != name)
        )
        self.settle()

    def suspended_at(self, name) -> set[str]:
        node = self.at(name)
        return set(map(node.roster.name_of, node.judge.suspensions.keys))

    # Payments.

    def draft(self, sats, payee=UNLISTED) -> bytes:
        coins = [Coin(OutPoint(self.entropy(), 0), sats + 500, WalletPath(0, 0))]
        return build_psbt(self.wallet.public, coins=coins, payments=[Payment(payee, sats)], fee_sats=500)

    def send_draft(self, psbt):
        view = self.request(self.wallet, psbt, life_ms=7 * DAY_MS)
        self.settle(3_000)
        return view

    def confirm_date(self, name):
        self.answer(self.seat_of[name], ClockConfirmed())

    def approve(self, view, name, *, confirms_date=True):
        """Approve as an approver, or as an owner who types the number only if the screen asks for it."""
        request_id = view.subject.request_id
        if view.final is not None:
            return
        if name in self.people:
            self.says(name, request_id, True)
        elif (ticket := self.at(name).ticket(request_id)) is not None and ticket.judgement.asks_owner:
            has_number = self.approval_screen(view, name).number or not confirms_date
            if confirms_date and self.at(name).clocks.lacks_one_voucher(self.now):
                self.confirm_date(name)
            number = request_number(request_id) if has_number else ""
            self.answer(self.seat_of[name], Answer(request_id, True, number))
        self.settle(600)

    def is_signed(self, view) -> bool:
        return self.run(lambda: view.final is not None, ms=8_000)

    def withdraw(self, view):
        self.perform("client", self.client.give_up(view.subject.request_id, self.now, self.entropy()))
        self.settle()

    # Screens.

    def draft_screen(self, psbt, name):
        node = self.at(name)
        draft = read_draft(node.keygen.wallets[self.wallet.wallet_id], psbt, self.key("client"))
        return needs_of(node, node.judge, draft, self.now)

    def approval_screen(self, view, name):
        node = self.at(name)
        return request_shown(node, node.judge, node.ticket(view.subject.request_id), self.now)

    def approver_screen(self, view, name):
        person = self.person(name)
        self.perform(name, person.look(None, self.now, self.entropy()))
        self.settle()
        return approvals_at_approver(person, person.views[view.subject.request_id])

    def pay_screen(self, view):
        """Return what `assent pay` has worked out about a request, and its events."""
        verdicts = Verdicts(self.client.roster)
        return verdicts, verdicts.events(view)


def in_copy(story: Callable[[], bool]) -> bool:
    """Return what `story` returns in a copy of this process, so that a world can have several futures."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # the copy uses no other thread's locks
        pid = os.fork()
    if not pid:
        code = 2
        try:
            code = int(story())
        except BaseException:
            os.write(2, traceback.format_exc().encode())
        finally:
            os._exit(code)
    code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    assert code in (0, 1), "the story failed; see its stderr"
    return bool(code)
