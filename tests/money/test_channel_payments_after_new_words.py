# tier: all
"""A client that takes a new key finishes its payments through channels, and pays none twice."""

from types import SimpleNamespace

from msgspec.structs import replace
from worlds.channel_client import Hosted, Purse, lay_down
from worlds.members import MemberWorld

from assent._client.payments.driving.renewing import reissue_instructions
from assent._client.payments.results.listing import find_payment
from assent._device.renewal.companions import share_roster_store
from cluster.process.party import opened, public_file
from cluster.protocol.roster.public_part import write_public_part


class Renewing(Hosted, MemberWorld):
    settle = MemberWorld.settle


def change_over(purse, cluster, member):
    identity = cluster.seats["new-client"].identity
    purse.keys = SimpleNamespace(identity=lambda: identity, transport=purse.keys.transport)
    with opened(purse.datadir) as party:
        share_roster_store(cluster.roster_store("node0"), party)
        reissue_instructions(party, purse.keys)
        part = replace(party.part, identity=member.identity, transport=member.transport)
    public_file(purse.datadir).write_bytes(write_public_part(part, identity))
    cluster.admit_client("new-client", member)
    cluster.stop("client")


def test_waiting_sent_and_undecided_payments_all_end(tmp_path, monkeypatch, capsys):
    cluster = lay_down(tmp_path, monkeypatch, Renewing)
    purse = Purse(cluster, tmp_path, monkeypatch, capsys)
    member = cluster.newcomer("new-client", "client", name="client", replaces="client")
    amounts = {"sent": 1_000_000, "undecided": 60_000_000, "waiting": 2_000_000}
    invoices = {key: cluster.peer_invoice(msat)[0] for key, msat in amounts.items()}
    before = cluster.channel.ours[-1].balances.ours_msat

    def statuses(wallet, *keys):
        return [find_payment(wallet, key).status for key in keys]

    cluster.peer.network.is_holding = True
    purse.queue({key: invoices[key] for key in ("sent", "undecided")})
    purse.serve(lambda wallet: statuses(wallet, "sent", "undecided") == ["broadcast", "awaiting_approval"])
    purse.queue({"waiting": invoices["waiting"]})
    cluster.vote(cluster.propose_members("node0", cluster.edits(member)), *cluster.node_names[1:])
    assert cluster.run(lambda: cluster.epochs() == {2}, ms=15_000)
    cluster.settle(11_000)
    change_over(purse, cluster, member)
    cluster.peer.release()
    purse.serve(lambda wallet: all(find_payment(wallet, key).final for key in amounts))
    with purse.opened() as (_, wallet):
        assert statuses(wallet, *amounts) == ["confirmed", "failed", "confirmed"]
    cluster.wait(lambda: cluster.peer.is_quiet)
    assert before - cluster.channel.ours[-1].balances.ours_msat == 3_000_000
