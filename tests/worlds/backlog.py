"""An in-process cluster with the ready policy `solo`, many waiting requests, and links that keep their order."""

from collections import Counter

from profiles.shipped import texts
from worlds.policed import PolicedWorld
from worlds.spends import STRANGER

from cluster.protocol.messages.codec import header_of
from cluster.protocol.messages.kinds import Decision
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

LARGE_SATS, SMALL_SATS = 300_000, 10_000


class BacklogWorld(PolicedWorld):
    """`reads_ms` has the time that a party needs for each message, and `loses` picks the messages that are lost."""

    clients = ("client", "desk")

    def __init__(self, policy="", **options):
        super().__init__(policy or texts("solo").text, **options)
        self.wallet = self.make_wallet()
        self.seats["desk"].disk.extend(self.seats["client"].disk)
        self.restart("desk")
        self.run(ms=6_000)
        self.round_trip_ms, self.bytes_per_ms = 10, 10**6
        self.reads_ms, self.loses = Counter(), lambda envelope: False
        self.log, self.longest_delay_ms = [], 0
        self._free_at_ms, self._asked = Counter(), 0
        self.hook = self._carry

    def slow_down(self):
        self.round_trip_ms, self.bytes_per_ms = 2_000, 50

    def _carry(self, envelope):
        now_ms, link = self.now.monotonic_ms, (envelope.sender, envelope.addressee)
        self.log.append((now_ms, envelope))
        if self.loses(envelope):
            return []
        takes_ms = len(envelope.letter) // self.bytes_per_ms + self.reads_ms[envelope.addressee]
        self._free_at_ms[link] = max(now_ms, self._free_at_ms[link]) + takes_ms
        envelope.delay_ms = self._free_at_ms[link] - now_ms + self.round_trip_ms // 2
        self.longest_delay_ms = max(self.longest_delay_ms, envelope.delay_ms)
        return [envelope]

    def times(self, kind, *, by=None, to=None, about=None):
        """Return when each such message in `log` was sent."""
        return [
            at_ms
            for at_ms, envelope in self.log
            if by in (None, envelope.sender)
            and to in (None, envelope.addressee)
            and envelope.kind is kind
            and (about is None or header_of(envelope.letter).request_id == about.subject.request_id)
        ]

    def ask(self, sats=LARGE_SATS, *, by="client", note=""):
        self._asked += 1
        psbt = build_psbt(
            self.wallet.public,
            coins=[Coin(OutPoint(self.entropy(), 0), 10**6, WalletPath(0, 0))],
            payments=[Payment(STRANGER, sats + self._asked)],
            fee_sats=500,
            change=WalletPath(1, 0),
        )
        client = self.seats[by].machine
        request_id, step = client.request(self.wallet, psbt, note, self.now, self.entropy())
        self.perform(by, step)
        return client.signing[request_id]

    def fill(self, count):
        """Return requests on which every node asks, and clear `log`."""
        views = [self.ask() for _ in range(count)]
        assert self.run(lambda: all(len(view.nodes) == self.n for view in views) and self.all_ask())
        self.run(ms=31_000)
        self.log.clear()
        return views

    def all_ask(self):
        return all(
            [verdict.decision for verdict, _ in job.verdicts.values()] == [Decision.ASK] * self.n
            for job in reversed(self.coordinator.signing.jobs.whole.values())
        )

    def restart_cluster(self):
        for name in ("coord", *self.node_names):
            self.restart(name)
