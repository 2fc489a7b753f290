"""A wallet whose leaf refers to another FROST wallet is backed up, recovered and shown with that wallet."""

from __future__ import annotations

import os
from dataclasses import dataclass
from itertools import permutations

import pytest
from msgspec.structs import replace
from worlds.codes import has_code
from worlds.evil import EvilCoordinator
from worlds.wire import Envelope, honest
from worlds.world import World

from cluster.errors import ConfigError
from cluster.protocol.keys.seed import Secrets
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.kinds import KeygenFault, KeygenPropose, Kind
from cluster.protocol.records.journal import WalletRecord
from cluster.protocol.records.table import read
from cluster.protocol.roster.public_part import HOST_KEYS
from cluster.protocol.roster.roster import RosterError, digest
from cluster.protocol.wallets.backup import Backup, backup_of, every_wallet, in_order, read_backup
from cluster.protocol.wallets.backup_paper import qr_parts
from cluster.protocol.wallets.charter import Charter, LeafPlan, check_charter
from cluster.protocol.wallets.charter_summary import leaf_warnings
from cluster.protocol.wallets.leaf_locks import ChainPosition
from cluster.protocol.wallets.wallet import Wallet, check_named_wallets, finished, known_keys
from cluster.signer.node.owner_commands import Answer
from cluster.signer.node.recovery.recovering import recovery_records
from taproot import Network


@dataclass
class Chain:
    """Three wallets: `spare`, `main` whose leaf names it, and `last` whose leaf names `main`."""

    world: World
    wallets: tuple[Wallet, Wallet, Wallet]

    @classmethod
    def made(cls, **kinds: object) -> Chain:
        world = World(**kinds)  # type: ignore[arg-type]
        found = [world.make_wallet(0, "spare")]
        for index, name in ((1, "main"), (2, "last")):
            other = found[-1]
            key = other.public.key.key.public_key
            plan = LeafPlan("other", "frost", (), 0, after=900, wallet=other.wallet_id, thresh_pk=key)
            world.leaves = (plan,)
            found.append(world.make_wallet(index, name))
        return cls(world, (found[0], found[1], found[2]))

    def backup(self, which: int) -> Backup:
        """Return the node's backup of the wallet."""
        wallet = self.wallets[which]
        return backup_of(encode(self.world.roster), wallet, encode(wallet.charter), (), self.wallets)


@pytest.fixture(scope="module")
def chain() -> Chain:
    return Chain.made()


@pytest.mark.parametrize("after", [0, 2_000_000_000], ids=["at once", "later"])
def test_owners_and_commands_tell_of_a_leaf_whose_wallet_asks_fewer(after: int) -> None:
    world = World(1, 3)
    spare = world.make_wallet(0, "spare")
    world.t, key = 2, spare.public.key.key.public_key
    world.leaves = (LeafPlan("other", "frost", (), 0, 0, after, spare.wallet_id, key),)
    charter = world.charter(1, "main")
    subject = digest(encode(charter))
    world.propose(charter)
    assert world.run(lambda: world.node("node0").plan(subject) is not None)
    plan = world.node("node0").plan(subject)
    assert plan is not None
    told = "1 sign there, and elsewhere 2 must"
    [line] = [
        line
        for line in world.node("node0").keygen.question(plan, world.now.wall_ms).lines
        if line.startswith("leaf")
    ]
    assert line.endswith(f"(WARNING: {told})")
    position = ChainPosition.estimated(Network.REGTEST, 1_800_000_000, 0)
    assert leaf_warnings(charter, position, {spare.wallet_id: 1}) == {"other": told}
    assert leaf_warnings(charter, position, {spare.wallet_id: 2}) == {}
    assert leaf_warnings(charter, position, {}) == {}, "nothing is known of it"


def test_a_backup_holds_whatever_it_needs(chain: Chain) -> None:
    for which, wallet in enumerate(chain.wallets):
        backup = chain.backup(which)
        assert len(backup.others) == which
        again, read_again = read_backup("\n".join(qr_parts(backup)).encode())
        assert again == backup
        assert read_again.public.descriptor() == wallet.public.descriptor()


def test_wallets_come_after_those_that_they_need(chain: Chain) -> None:
    spare, main, last = chain.wallets
    for given in ([last, main, spare], [main, last, spare], [spare, main, last]):
        assert in_order(given, lambda wallet: wallet.charter) == [spare, main, last]
    assert in_order([last, spare], lambda wallet: wallet.charter) == [spare, last]


class _Keys:
    """The keys that a node's seed phrase yields in this world."""

    def __init__(self, world: World, name: str) -> None:
        self._world, self._name = world, name

    def secrets(self, index: int) -> Secrets:
        """Return the secrets for one wallet index."""
        return self._world._secrets(self._name, index)

    def sealing_key(self) -> bytes:
        """Return an arbitrary sealing key."""
        return bytes(31) + b"\x01"


def recovered(chain: Chain, *backups: Backup) -> list[Wallet]:
    """Return the wallets of a node recovered from these printed backups, in record order."""
    read_again = [read_backup("\n".join(qr_parts(backup)).encode()) for backup in backups]
    records = recovery_records(
        read_again, _Keys(chain.world, "node0"), chain.world.roster.nodes[0], at_ms=0, random=os.urandom
    )
    kept = [entry.charter for entry in map(read, records) if isinstance(entry, WalletRecord)]
    by_charter = {encode(wallet.charter): wallet for wallet in chain.wallets}
    return [by_charter[charter] for charter in kept]


def test_one_print_is_enough_where_a_leaf_names_another_wallet(chain: Chain) -> None:
    spare, main, last = chain.wallets
    assert recovered(chain, chain.backup(0)) == [spare]
    assert recovered(chain, chain.backup(1)) == [spare, main]
    assert recovered(chain, chain.backup(2)) == [spare, main, last]


def test_a_node_is_recovered_from_prints_in_any_order_each_wallet_once(chain: Chain) -> None:
    for order in permutations(range(3)):
        assert recovered(chain, *map(chain.backup, order)) == list(chain.wallets)


def test_a_late_print_counts_more_than_what_another_holds_of_its_wallet(chain: Chain) -> None:
    """The acknowledgements are kept, whichever backup is given first."""
    plans = chain.world.node("node0").keygen.plans.values()
    acks = {plan.charter.wallet_id: plan.acks for plan in plans}[chain.wallets[0].wallet_id]
    late = replace(chain.backup(0), acks=acks)
    for given in permutations((late, chain.backup(0), chain.backup(1))):
        pairs = every_wallet([(backup, backup.read_wallet()) for backup in given])
        assert [backup.acks for backup, _ in pairs] == [acks, ()]


def test_prints_that_disagree_about_a_wallet_are_refused(chain: Chain) -> None:
    other = replace(chain.wallets[0].charter, name="false")
    false = replace(chain.backup(0), charter=encode(other))
    with pytest.raises(ConfigError, match="disagree about wallet spare", check=has_code("invalid-backup")):
        recovered(chain, false, chain.backup(1))


def test_a_print_holds_as_many_wallets_as_a_node_can_have(chain: Chain) -> None:
    backup = chain.backup(1)
    many = replace(backup, others=backup.others * (HOST_KEYS - 1))
    assert recovered(chain, many) == list(chain.wallets[:2])


@pytest.mark.parametrize("backwards", [False, True])
def test_a_person_takes_each_after_what_it_needs(backwards: bool) -> None:
    """This holds if the coordinator sends them in the wrong order: a wallet that cannot be parsed yet is
    requested again.
    """
    chain = Chain.made(people={"ann": ("treasurer",)})
    world = chain.world
    held: list[Envelope] = []

    def reorder(envelope: Envelope) -> list[Envelope]:
        if envelope.kind is Kind.WALLET_SHOWN and len(held) < 3:
            held.append(envelope)
            return held[::-1] if len(held) == 3 else []
        return [envelope]

    if backwards:
        world.hook = reorder
    world.perform("ann", world.person("ann").look(None, world.now, world.entropy()))
    assert world.run(lambda: len(world.person("ann").wallets) == 3)
    assert not world.person("ann").unread
    world.restart("ann")
    assert world.person("ann").wallets.keys() == {wallet.wallet_id for wallet in chain.wallets}


# Leaves with invalid references.


def named(other: Wallet, **parts: object) -> LeafPlan:
    """Return a leaf that refers to a wallet, as a mistaken or malicious client might write it."""
    key = other.public.key.key.public_key
    return replace(LeafPlan("other", "frost", (), 0, 0, 900, other.wallet_id, key), **parts)


@pytest.fixture
def wrong(fault: str) -> tuple[World, Charter, str]:
    """Return a world, a charter whose leaf has an invalid reference, and the expected error."""
    world = World(2, 3)
    if fault == "unfinished":
        world.hook = lambda envelope: () if envelope.kind is Kind.RECOVERY_ACK else (envelope,)
        with pytest.raises(AssertionError, match="no wallet"):
            world.make_wallet(0, "spare", ms=10_000)
        world.hook = honest
        other = next(iter(world.node("node0").keygen.wallets.values()))
    else:
        world.scheme = "musig2" if fault == "of another scheme" else "frost"
        other = world.make_wallet(0, "spare")
        world.scheme = "frost"
    world.leaves = (named(other),)
    if fault == "of another key":
        world.leaves = (named(other, thresh_pk=other.charter.members[0].host_pubkey),)
    elif fault == "unknown":
        world.leaves = (named(other, wallet=b"\x07" * 32),)
    charter = world.charter(1, "main")
    if fault == "of other members":
        charter = replace(charter, members=charter.members[:2])
    said = {"of another key": "wrong key", "of other members": "different members"}
    return world, charter, said.get(fault, "unknown or unfinished here")


FAULTS = ("unfinished", "of another scheme", "of another key", "unknown", "of other members")


@pytest.mark.parametrize("fault", FAULTS)
def test_a_leaf_that_names_another_wallet_wrongly_is_refused_by_each_before_an_owner_is_asked(
    wrong: tuple[World, Charter, str],
) -> None:
    world, charter, said = wrong
    check_charter(charter, world.roster)  # the charter is valid on its own
    subject = digest(encode(charter))
    view = world.propose(charter)
    assert world.run(lambda: view.state == "rejected")
    assert view.codes == ("keygen-rejected",)
    assert subject not in world.coordinator.keygen.makings
    [answer] = EvilCoordinator(world).tell(
        "node0",
        Kind.KEYGEN_PROPOSE,
        KeygenPropose(view.request),
        wallet_id=charter.wallet_id,
        request_id=subject,
    )
    assert answer.body == KeygenFault("keygen-leaf", ())
    assert world.node("node0").plan(subject) is None
    with pytest.raises(RosterError, match=said):
        check_named_wallets(charter, known_keys(finished(world.node("node0").keygen.wallets)))


@pytest.mark.parametrize("fault", ["of another scheme", "of another key", "unknown"])
def test_a_coordinator_outlives_a_wallet_that_cannot_be_read(
    wrong: tuple[World, Charter, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Even without the earlier check, creating the wallet fails, and still fails after a restart."""
    world, charter, _ = wrong
    for module in ("coordinator.wallets.keygens", "signer.node.wallets.wallet_proposals"):
        monkeypatch.setattr(f"cluster.{module}.check_named_wallets", lambda charter, known: None)
    view = world.propose(charter)
    subject = digest(encode(charter))
    agreed: set[str] = set()

    def over() -> bool:
        for name in world.node_names:
            plan = world.node(name).plan(subject)
            if plan is not None and plan.stage == "proposed" and name not in agreed:
                agreed.add(name)
                world.answer(name, Answer(subject, True))
        return view.state == "failed"

    assert world.run(over)
    assert view.codes == ("wallet-leaf",)
    world.stop("coord")
    world.restart("coord")
    world.run(ms=10_000)
    assert world.coordinator.keygen.makings[subject].stage == "failed"
    assert charter.wallet_id not in world.coordinator.keygen.wallets
