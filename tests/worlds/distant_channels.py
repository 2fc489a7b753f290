"""The in-process channel cluster on links that take time. The client stays beside the host."""

from collections import deque
from dataclasses import replace
from statistics import median

from worlds.channel_members import HOST
from worlds.channels import Cluster

from cluster.features.channels.host import ports
from lightning.wire.messages import UpdateFulfillHtlc

PEER, NEAR_MS, MSAT = "peer", 2, 5_000_000


class Distant(Cluster):
    """`round_trips_ms` has the round trip between the host and each member that is not near, or `PEER`."""

    def __init__(self, t=3, n=4, round_trips_ms=(), **more):
        self.round_trips_ms = dict(round_trips_ms)
        self._under_way = deque()
        self._fulfilled_ms = None
        super().__init__(t, n, **more)
        self.run(ms=15_000)  # members judge no payment until their clocks are confirmed
        self.hook = self._delayed

    def _delayed(self, envelope):
        ends = envelope.sender, envelope.addressee
        return [replace(envelope, delay_ms=max(self.round_trips_ms.get(end, NEAR_MS) for end in ends) // 2)]

    def tell_host(self, event):
        """Delay the peer's messages by the whole round trip. The host cannot tell that from half in each direction."""
        if isinstance(event, ports.Received) and (delay_ms := self.round_trips_ms.get(PEER)):
            self._under_way.append((self.now.monotonic_ms + delay_ms, event))
        else:
            self._arrive(event)

    def _arrive(self, event):
        self._note_preimage(event)
        super().tell_host(event)

    def _note_preimage(self, carried):
        if self._fulfilled_ms is None and isinstance(getattr(carried, "message", None), UpdateFulfillHtlc):
            self._fulfilled_ms = self.now.monotonic_ms

    def _carry(self):
        if self.to_peer:
            self._note_preimage(self.to_peer[0])
        if self._under_way:
            due_ms, host = self._under_way[0][0], self.seats[HOST]
            if due_ms <= self.now.monotonic_ms:
                self._arrive(self._under_way.popleft()[1])
                return True
            host.wake_at_ms = min(host.wake_at_ms or due_ms, due_ms)
        return super()._carry()

    def timed_payment(self, way):
        """Make a payment "out" or "in". Return the milliseconds until the host gets or sends its preimage."""
        invoice = self.peer_invoice(MSAT)[0] if way == "out" else self.invoice(MSAT)
        self.run(ms=2_000)
        began_ms = self.now.monotonic_ms
        self._fulfilled_ms = None
        preimage = self.pay_invoice(invoice).preimage if way == "out" else self.be_paid(invoice)[0]
        assert isinstance(preimage, bytes)
        self.wait(lambda: not self._under_way)
        return self._fulfilled_ms - began_ms


def measure(links):
    """Yield the median wait and entries of a payment, for each named set of round trips and each direction."""
    for name, round_trips_ms in links.items():
        world = Distant(round_trips_ms=round_trips_ms).accept()
        records = world.hosted().parts.records
        for way in ("out", "in"):
            waits_ms, entries = [], []
            for _ in range(3):
                height = records.state.height
                waits_ms.append(world.timed_payment(way))
                entries.append(records.state.height - height)
            yield f"{name}, {way}", (median(waits_ms), median(entries))
