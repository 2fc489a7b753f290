"""A wallet's log gets payments only when every known member reads them, and older machines are told why."""

import pytest
from msgspec.structs import replace
from worlds.channel_members import HOST
from worlds.channels import Cluster

from cluster.channels.payments import AddInvoices, AskQuote, PayInvoices
from cluster.messages.codec import seal_message
from cluster.messages.hello import REVISION
from cluster.messages.kinds import PROTOCOL_VERSION, Hello, Kind
from cluster.wallets.scheme_table import SCHEMES

pytestmark = pytest.mark.slow

RELEASE_10 = (6).to_bytes(32)


class Mixed(Cluster):
    """The machines in `older` greet the host as release 10."""

    older = frozenset()

    def deliver(self, envelope):
        if envelope.kind is Kind.HELLO and envelope.sender in self.older:
            hello, identity = self._open(envelope), self.seats[envelope.sender].identity
            signed = seal_message(replace(hello.header, session_id=RELEASE_10), hello.body, identity)
            envelope.letter, envelope.signature = signed.letter, signed.signature
        super().deliver(envelope)

    def run_as(self, *older):
        changed, self.older = self.older ^ set(older), frozenset(older)
        for name in changed:
            self.restart(name)
        self.run(ms=8_000)

    def greet_as_client(self, revision):
        hello = Hello(PROTOCOL_VERSION, SCHEMES, self.roster_digest, 0, bytes(32), self.now.wall_ms, ())
        signed, key = (
            self.signed("client", Kind.HELLO, HOST, hello, session_id=revision),
            self.seats["client"],
        )
        self.coordinator.receive(
            key.identity.public, signed.letter, signed.signature, self.now, self.entropy()
        )


def test_a_cluster_upgrades_one_machine_at_a_time():
    cluster = Mixed(3, 4).accept()
    cluster.run_as("node3")
    invoice = cluster.peer_invoice(1_000)[0]
    for asks in (
        AskQuote(invoice, 0),
        PayInvoices((cluster.order(invoice)[1],)),
        AddInvoices((cluster.new_invoice(1_000),)),
    ):
        refused = cluster.ask_news(asks).refused
        assert refused.tag == "channel-member-old" and refused.reason.endswith("node3")
    cluster.exchange()
    cluster.run_as()
    assert cluster.ask_news(AskQuote(invoice, 0)).quote
    cluster.greet_as_client(RELEASE_10)
    assert cluster.status().state.rules == 1
    assert not any(record.kind == "channel-item" for record in cluster.seats[HOST].disk)

    ours = cluster.invoice(4_000_000)
    cluster.run(ms=500)
    status = cluster.status()
    assert status.refused.tag == "channel-client-old" and not status.state.channels
    cluster.greet_as_client(REVISION)

    cluster.run_as("node3")
    asked = []
    cluster.on_message = lambda sender, addressee: asked.append(addressee)
    assert isinstance(cluster.be_paid(ours)[0], bytes) and "node3" not in asked
    assert "upgrade" in dict(cluster.status().troubles)[3]
