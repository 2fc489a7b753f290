# tier: all
"""A seed phrase and the newest backup give that member's current share, after 1 and after 20 changes.

The wallet comes from a simulated key generation, and the links are made directly with the members' keys. The
recovered nodes then sign a payment. `ASSENT_LARGE_RECOVERY=1` adds a 15-of-20 after 20 changes.

With `-s`, this prints how backups grow. After 20 replacements, that of a 2-of-3 has 127 kB or 61 QR codes, and that
of a 15-of-20 has 445 kB or 207. By extrapolation, the limit of 3 MiB holds 1,024 replacements in the first, and about
330 in the second.
"""

import os

import pytest
from msgspec.structs import replace
from worlds.nodes import OPEN
from worlds.seeded import SeededNodeWorld, datadir_in, recovered, seed_of

from cluster.protocol.members.copies import MAX_RESHARED_BYTES, open_backup, with_history
from cluster.protocol.members.history import id_of
from cluster.protocol.members.node_edits import node_edits
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.quorum import majority
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.share_chain import wrapped
from cluster.protocol.members.statements import ACKNOWLEDGEMENT, LINK, NewNode, proposal_of
from cluster.protocol.messages.changes.members import Link
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.members import LinkRecord
from cluster.protocol.wallets.backup import Sharing, write_backup
from cluster.protocol.wallets.backup_paper import qr_parts
from cluster.protocol.wallets.origin import origin_of
from cluster.protocol.wallets.scheme_table import secret_scheme_of
from frost.reshare import ReshareLink, certify, deal, make_link, read_contribution, recover_share

LARGE = pytest.mark.skipif(not os.environ.get("ASSENT_LARGE_RECOVERY"), reason="set ASSENT_LARGE_RECOVERY=1")


class Changes:
    """Replaces one lost node after another in a world whose machines are off."""

    def __init__(self, world):
        self.world, self.origin = world, origin_of(world.wallet)
        self.roster_store = RosterStore(world.roster, b"")
        self.history = self.roster_store.history
        self.seats = list(world.node_names)

    def replace(self, position, seat):
        world, old = self.world, self.history.nodes[self.world.key(self.seats[position])]
        dealers = [name for name in self.seats if name != self.seats[position]][-world.t :]
        new = NewNode(
            replace(world.new_node(seat).entry, name=old.name, role=old.role), bytes(32), old.identity
        )
        edits = node_edits(
            self.roster_store,
            world.now.wall_ms,
            [self.origin],
            joining=[new],
            leaving={old.identity: Exit.LOST},
        )
        proposal = self.history.signatures.statement(proposal_of(1, edits), world.seats[dealers[0]].identity)
        link = Link(self.history.current.id, self.history.current.number + 1, proposal, ())
        assert len(dealers) >= majority(self.history.current.roster)
        self.seats[position] = seat
        self.add(replace(link, signatures=self.signed(LINK, id_of(link), dealers)), id_of(link))
        self.reshare(dealers)

    def reshare(self, dealers):
        key_id = self.origin.key_id
        parent, target = self.history.shares[key_id].current, self.history.current.targets[key_id]
        proposal = parent.proposal_for(target)
        sent = [deal(parent.public, self.share(parent, s), host_key(s), proposal) for s in dealers]
        dealt = [read_contribution(parent.public, proposal, raw) for raw in sent]
        certified = [certify(parent.public, proposal, dealt, host_key(seat)) for seat in self.seats]
        link = make_link(certified[0][0], dealt, [certificate for _, certificate in certified])
        self.add(wrapped(target, link), link.transcript.id)

    def share(self, epoch, seat):
        wallet, secrets = self.world.wallet, seed_of(seat).keys("regtest").secrets(0)
        if epoch.parent is None:
            return (
                secret_scheme_of(wallet.charter)
                .recover(wallet.charter, secrets, wallet.recovery_data)
                .key_share
            )
        return recover_share(epoch.public.key.thresh_pk, ReshareLink.read(epoch.link), secrets.host_key)

    def signed(self, purpose, key, seats):
        return tuple(self.history.signatures.sign(purpose, key, self.world.seats[s].identity) for s in seats)

    def add(self, link, key):
        link = replace(link, acknowledgements=self.signed(ACKNOWLEDGEMENT, key, self.seats))
        self.roster_store.apply(LinkRecord(0, self.history.verified(link)))


def host_key(seat):
    return seed_of(seat).keys("regtest").secrets(0).host_key


@pytest.mark.parametrize(
    ("t", "n", "count"),
    [(2, 3, 1), (2, 3, 20), pytest.param(15, 20, 1, marks=LARGE), pytest.param(15, 20, 20, marks=LARGE)],
)
def test_seed_phrases_and_the_newest_backup_sign(tmp_path, monkeypatch, t, n, count):
    monkeypatch.setattr("cluster.protocol.roster.roster.WORDS_MEMORY_BYTES", 64 * 1024)
    world = SeededNodeWorld(t, n)
    first, _ = open_backup(world.backup())
    for seat in world.seats:
        world.stop(seat)
    changes = Changes(world)
    for number in range(count):
        changes.replace(1 + number % (n - 1), f"new{number}")  # node0 stays, and its share changes each time
    backup = with_history(first, changes.history)
    assert backup.sharing == Sharing(count + 1, t, world.node_names, True)
    file, paper = tmp_path / "vault.json", tmp_path / "paper.txt"
    file.write_bytes(write_backup(backup))
    paper.write_text("\n".join(qr_parts(backup)))
    size = sum(len(encode(link)) for link in backup.links)
    print(
        f"{t}-of-{n}, {count} changes: links {size}, file {file.stat().st_size}, codes {len(qr_parts(backup))}"
    )
    if count > 1:  # the documented number of replacements fits
        assert size / count * (300 if n == 20 else 1_024) < MAX_RESHARED_BYTES

    newest = f"new{count - 1}"
    signers = list(dict.fromkeys(("node0", newest, *changes.seats)))[:t]
    world.node_names = tuple(signers)
    for number, seat in enumerate(("coord", "client", *signers)):
        root, role = tmp_path / seat, {"coord": "coordinator", "client": "client"}.get(seat, "node")
        root.mkdir(mode=0o700)
        name = changes.history.nodes[world.key(seat)].name if role == "node" else seat
        recovered(root, role, name, (file, paper)[number % 2], seat=seat)
        world.take_disk(seat, datadir_in(root))
        if role == "node":
            world.adopt(seat, OPEN)
    world.settle(12_000)
    assert world.current(world.wallet).holders.number == count + 1
    assert world.signers(world.wallet) == set(signers)
