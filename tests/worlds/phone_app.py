"""The page's real Python (`BrowserPhone`) beside the real wallet service, a simulated cluster and an in-memory chain.

    app = PhoneApp.make(tmp_path, monkeypatch, capsys)      # the phone is node1; with seat="tess" it is a treasurer
    with app.pocket.serving():
        draft = app.act("draft", wallet="vault", to=ADDRESS, amount="5000 sat", within=6)
        app.act("pay", spend=draft["spend"], proven=True)
        app.serve()                                         # node0 signs too, and the service broadcasts
        app.pocket.node.confirm()

`act` returns the reply, or the whole error with its code. All clocks of the process become the world's.
"""

from __future__ import annotations

import json

from worlds.counter import Counter
from worlds.homely import Home
from worlds.paper_money import POLICY
from worlds.paper_service import ServedPocket
from worlds.seated_phone import SECRET, SeatedPhone

from cluster.errors import ClusterError
from cluster.features.pairing.protocol.gateway import DONE, failure_reply
from cluster.features.phone.device.browser import BrowserPhone


class PhoneApp(SeatedPhone):
    """Set `answer` to a function of the signed request to play a compromised first device."""

    @classmethod
    def make(cls, root, patch, capsys, *, policy=POLICY, seat="node1", coins=(100_000,) * 3) -> PhoneApp:
        patch.chdir(root)
        patch.setattr(
            "cluster.features.phone.device.wallet.paying.PATIENCE_MS", 0
        )  # the world stands still during an act
        seated = []
        home = Home.make(
            root,
            policy,
            people={"tess": ("treasurer",)},
            before_wallet=lambda world: seated.append(cls(world, seat, patch)),
        )
        home.lay_down_client()
        [app] = seated
        home.world.settle = lambda: home.world.run(ms=300)
        app.pocket = ServedPocket(home, patch, capsys)
        app.pocket.earn(*coins)
        app.counter = Counter(app.pocket)
        app.answer = lambda question: app.counter.wallet_service.answer(question)
        app.host.call = app._call
        app.open()
        return app

    def open(self) -> None:
        super().open()
        self.browser = BrowserPhone(None, [], [])
        self.browser.phone = self.phone
        self.world.run(ms=12_000)

    def shut(self) -> None:
        """Close the app."""
        self.world.seats[self.seat].machine = None

    def act(self, act: str, *, proven: bool = False, **arguments) -> dict:
        answer = json.loads(
            self.does(self.browser.act(act, json.dumps(arguments), SECRET if proven else None))
        )
        return answer.get("reply", answer)

    def serve(self, seconds: float = 5) -> None:
        self.pocket.serve(seconds)

    async def _call(self, where, path, message, *, greets) -> bytes:
        try:
            return DONE + (self.answer(message) if path == "/wallet" else b"")
        except ClusterError as error:
            return failure_reply(error)
