"""An in-process cluster under the enterprise's base policy, in one week of Berlin time."""

from __future__ import annotations

from datetime import datetime
from zoneinfo import ZoneInfo

from msgspec.structs import replace
from profiles.shipped import shipped, texts
from worlds.policed import PolicedWorld
from worlds.spends import STRANGER

from cluster.protocol.messages.codec import MessageSigner
from cluster.protocol.requests.intents import sign_intent
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

DAY_MS = 86_400_000
SUPPLIER = min(shipped("enterprise/base").lists["suppliers"].scripts)
DAYS = {"wed": 20, "thu": 21, "fri": 22, "sat": 23, "sun": 24, "mon": 25}


def at(text):
    day, hour, minute = text.replace(":", " ").split()
    moment = datetime(2027, 1, DAYS[day], int(hour), int(minute), tzinfo=ZoneInfo("Europe/Berlin"))
    return int(moment.timestamp()) * 1000


class Office(PolicedWorld):
    clients = ("client", "desk")

    def __init__(self, text=""):
        people = {"ann": ("treasurer",), "ben": ("treasurer",), "sue": ("security",)}
        people |= dict.fromkeys(("dora", "emil"), ("board",))
        super().__init__(text or texts("enterprise/base").text, *((2, 3) if text else (3, 5)), people=people)
        self.payee = STRANGER if text else SUPPLIER
        self.wallet = self.make_wallet()
        self.run(ms=10_000)

    def name_nodes(self):
        return ("treasury", "operations", "security", "audit", "cold")[: self.n]

    def _roster(self):
        roster = super()._roster()
        return replace(roster, nodes=tuple(replace(node, role=node.name) for node in roster.nodes))

    def is_signed_by(self, *times):
        for time in times:
            self.advance(at(time) - self.now.wall_ms)
            self.run(ms=25_000)
        return self.view.final is not None

    def pays(self, time, days=6):
        self.advance(at(time) - self.now.wall_ms)
        self.run(ms=1_000)
        coin, sats = Coin(OutPoint(self.entropy(), 0), 400_000_000, WalletPath(0, 0)), 300_000_000
        paying = {"coins": [coin], "payments": [Payment(self.payee, sats)], "change": WalletPath(1, 0)}
        signer = MessageSigner(self.seats["desk"].identity, self.roster.cluster_id, bytes(16))
        meant = self.wallet.wallet_id, coin.outpoint, ((self.payee, sats),)
        life = {"made_at_ms": at(time), "expires_at_ms": at(time) + days * DAY_MS}
        intent = sign_intent(signer, *meant, max_fee_sats=500, nonce=self.entropy(), **life)
        psbt = build_psbt(self.wallet.public, fee_sats=500, **paying)
        self.view = self.request(self.wallet, psbt, intent=intent, life_ms=days * DAY_MS)
        self.run(ms=5_000)
        return self

    def reply(self, *people, yes=True):
        for person in people:
            self.says(person, self.view.subject.request_id, yes)
        self.run(ms=5_000)

    @property
    def verdict(self):
        verdicts = (node.verdict for node in self.view.nodes.values() if node.verdict)
        return max(verdicts, key=lambda verdict: verdict.decision)
