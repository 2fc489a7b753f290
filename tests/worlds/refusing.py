"""A company under its ready policy, in which payments are refused, drafted again and repeated."""

from __future__ import annotations

from pathlib import Path

from worlds.company import DAY_MS
from worlds.policed import PolicedWorld
from worlds.spends import STRANGER

from cluster.admin.signing.answered import Answered
from cluster.admin.signing.precedent_lines import precedents_at_approver
from cluster.admin.signing.request_shown import request_shown
from cluster.devices.client_views import SigningView
from cluster.protocol.messages.kinds import Decision
from cluster.signer.node.owner_commands import ClockConfirmed
from curve import tagged_hash
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

READY = (Path(__file__).parents[2] / "configs/company.yaml").read_text().partition("\ntests:")[0]
PEOPLE = {"ann": ("treasurer",), "bob": ("treasurer",), "tom": ("treasurer",), "eve": ("intern",)}
OTHER = b"\x00\x14" + bytes(range(20))


def draft(wallet, *paid, coins="a", fee_sats=500) -> bytes:
    """Return a PSBT that spends one coin for each letter of `coins`, and by default pays STRANGER 40,000 sat."""
    inputs = [
        Coin(OutPoint(tagged_hash("test/coin", c.encode()), 0), 100_000, WalletPath(0, 0)) for c in coins
    ]
    payments = [Payment(*payment) for payment in paid or [(STRANGER, 40_000)]]
    return build_psbt(
        wallet.public, coins=inputs, payments=payments, fee_sats=fee_sats, change=WalletPath(1, 0)
    )


class Office:
    def __init__(self, policy: str = READY, **more) -> None:
        self.world = PolicedWorld(policy, people=PEOPLE, **more)
        self.wallet = self.world.make_wallet()

    def pay(self, *paid, psbt: bytes = b"", **terms) -> SigningView:
        view = self.world.request(self.wallet, psbt or draft(self.wallet, *paid, **terms), life_ms=7 * DAY_MS)
        self.world.run(ms=1_000)
        return view

    def approve(self, view: SigningView, *names: str, yes: bool = True) -> bool:
        """Make approvers reply, and return True if the request is then signed."""
        for name in names:
            self.world.says(name, view.subject.request_id, yes)
            self.world.run(ms=3_000)
        return view.final is not None

    def refused(self, *paid, by: str = "ann", **terms) -> SigningView:
        view = self.pay(*paid, **terms)
        self.approve(view, by, yes=False)
        return view

    def awaited(self, view: SigningView) -> set[str]:
        """Return the approvers whom the nodes' verdicts demand by name."""
        verdicts = [node.verdict for node in view.nodes.values() if node.verdict is not None]
        assert verdicts
        assert Decision.REFUSE not in {verdict.decision for verdict in verdicts}
        return {name for verdict in verdicts for name in verdict.report.people}

    def later(self, ms: int) -> None:
        self.world.advance(ms)
        self.world.run(ms=8_000)

    def restart(self, *, archives: bool = False) -> None:
        for name in self.world.node_names:
            if archives:
                self.world.snapshot(name)
            self.world.restart(name)
            self.world.answer(name, ClockConfirmed())
        self.world.run(ms=8_000)

    def warnings(self, view: SigningView, name: str) -> list[str]:
        """Return the warnings that a node's owner or an approver sees with a request."""
        world, request_id = self.world, view.subject.request_id
        if name in world.node_names:
            node = world.node(name)
            return request_shown(node, world.watch.judges[name], node.ticket(request_id), world.now).warnings
        person = world.person(name)
        world.perform(name, person.look(None, world.now, world.entropy()))
        world.run(ms=1_000)
        answered = Answered(world.seats[name].identity.public).add(world.seats[name].disk)
        return precedents_at_approver(person, person.views[request_id], answered, world.now.wall_ms)
