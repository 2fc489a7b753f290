"""A client fetches its cluster's wallets from coordinators that may lie, withhold wallets or run an old release."""

from __future__ import annotations

from collections.abc import Callable, Iterable

import pytest
from msgspec.structs import replace
from worlds.evil import resigned
from worlds.losing import codes
from worlds.spends import payment
from worlds.wire import Envelope
from worlds.world import World

from cluster.devices.client import Client
from cluster.devices.client_wallets import ClientWallets, full_name
from cluster.devices.queries.wallet_search import MAX_FETCHED, WalletSearch
from cluster.devices.taking import find_by_name, import_records, lacks, unambiguous
from cluster.protocol.messages.codec import decode, encode, open_message
from cluster.protocol.messages.kinds import Kind, Status, WalletShown
from cluster.protocol.roster.roster import digest
from cluster.protocol.wallets.backup import Backup, BackupError
from cluster.protocol.wallets.charter import Charter, LeafPlan
from cluster.protocol.wallets.wallet import Wallet, read_wallet
from cluster.signer.node.wallets.wallet_proposals import WalletProposals
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

MINUTE_MS = 60_000


class Clients(World):
    """A world whose second client knows no wallet."""

    clients = ("client", "other")

    alone = False

    def charter(self, index: int = 0, name: str = "vault") -> Charter:
        """Return a charter, with the first node as its only member if that node is malicious."""
        charter = super().charter(index, name)
        return replace(charter, t=1, members=charter.members[:1]) if self.alone else charter

    @property
    def other(self) -> Client:
        machine = self.seats["other"].machine
        assert isinstance(machine, Client)
        return machine

    def looks(self, *, ms: int = 10_000) -> WalletSearch:
        search, step = self.other.look_for_wallets(self.now, self.entropy())
        self.perform("other", step)
        self.run(lambda: search.is_whole, ms=ms)
        return search

    def shows(self, search: WalletSearch) -> list[tuple[Backup, Wallet]]:
        book = self.other.book
        return [one for one in search.found(book.by_id) if lacks(book, *one)]

    def make_alone(self, monkeypatch: pytest.MonkeyPatch, index: int = 0) -> Wallet:
        """Have a stolen first node make a 1-of-1 wallet with the usual name."""
        self.alone = True
        monkeypatch.setattr(WalletProposals, "consider", lambda plans, exact, wall_ms: decode(exact, Charter))
        return self.make_wallet(index=index)

    def takes(self, read: list[tuple[Backup, Wallet]], search: WalletSearch) -> None:
        """Store the wallet and reload it at the next start, as the command does."""
        book = self.other.book
        records = import_records(read, book, self.now.wall_ms, lambda one: search.used(one.charter) or (0, 0))
        self.seats["other"].disk.extend(records)
        self.restart("other")


def far(wallet: Wallet, index: int) -> bytes:
    """A payment from the address of this index to the next one, with change."""
    coin = Coin(OutPoint(bytes([index]) * 32, 0), 100_000, WalletPath(0, index))
    pays = Payment(wallet.public.script(WalletPath(0, index + 1)), 40_000)
    return build_psbt(wallet.public, coins=[coin], payments=[pays], fee_sats=500, change=WalletPath(1, 3))


def test_any_client_takes_the_wallet_and_pays_from_it() -> None:
    world = Clients()
    wallet = world.make_wallet()
    world.stop("client")
    search = world.looks()
    world.takes(world.shows(search), search)
    found = world.other.book.wallets["vault"].wallet
    assert found == wallet
    assert found is not None
    assert found.may_receive
    request_id, step = world.other.request(found, payment(found), "", world.now, world.entropy())
    world.perform("other", step)
    assert world.run(lambda: world.other.signing[request_id].final is not None)
    assert not world.shows(world.looks()), "nothing is left to take"
    assert not codes(world)


def test_used_addresses_are_known_by_the_word_of_the_nodes() -> None:
    """This includes addresses used since the nodes last reported them, and does not rely on the coordinator."""
    world = Clients()
    wallet = world.make_wallet()
    world.run(ms=5 * MINUTE_MS)
    view = world.request(wallet, far(wallet, 41))
    assert world.run(lambda: view.final is not None)

    def hook(envelope: Envelope) -> Iterable[Envelope]:
        lies = envelope.addressee == "other" and envelope.kind is Kind.WALLET_SHOWN
        return [resigned(world, envelope, next_receive=90_000) if lies else envelope]

    world.hook = hook
    search = world.looks()
    assert world.run(lambda: search.used(wallet.charter) is not None)
    assert search.used(wallet.charter) == (43, 4)
    world.takes(world.shows(search), search)
    taken_ = world.other.book.wallets["vault"].wallet
    assert taken_ is not None
    assert taken_.next_indexes == (43, 4)


def test_an_old_word_of_nodes_counts_for_nothing() -> None:
    """The coordinator replays the nodes' reports from before forty addresses were used."""
    world = Clients()
    wallet = world.make_wallet()
    search = world.looks()
    kept: list[Status] = []

    def keeps(envelope: Envelope) -> Iterable[Envelope]:
        if envelope.addressee == "other" and envelope.kind is Kind.STATUS:
            kept.append(_body(world, envelope))
        return [envelope]

    world.hook = keeps
    assert world.run(lambda: search.used(wallet.charter) is not None)
    world.run(ms=5 * MINUTE_MS)
    old = tuple(node for one in kept for node in one.nodes if node.heard is not None)
    assert old

    def shows_old(envelope: Envelope) -> Iterable[Envelope]:
        if envelope.addressee == "other" and envelope.kind is Kind.STATUS:
            return [resigned(world, envelope, nodes=old[: world.n])]
        return [envelope]

    world.hook = shows_old
    again = world.looks()
    world.run(ms=20_000)
    assert again.used(wallet.charter) is None
    assert "held-old" in world.other.trouble


def _body(world: World, envelope: Envelope) -> Status:
    body = open_message(
        envelope.letter, envelope.signature, world.seats[envelope.sender].identity.public
    ).body
    assert isinstance(body, Status)
    return body


def with_a_leaf_more(shown: WalletShown) -> WalletShown:
    charter = decode(shown.charter, Charter)
    mine = LeafPlan("mine", "pk", (0,), 1, older=1)
    return replace(shown, charter=encode(replace(charter, leaves=(mine,))))


@pytest.mark.parametrize(
    "lie",
    [
        with_a_leaf_more,
        lambda shown: replace(shown, acks=(bytes(64),) * 3),
        lambda shown: replace(shown, acks=shown.acks[:1]),
        lambda shown: replace(shown, acks=shown.acks[::-1]),
        lambda shown: replace(shown, charter=b"no"),
        lambda shown: replace(shown, recovery_data=b"no"),
    ],
)
@pytest.mark.parametrize("scheme", ["frost", "musig2"])
def test_what_the_members_have_not_signed_is_no_wallet(
    lie: Callable[[WalletShown], WalletShown], scheme: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(World, "scheme", scheme)
    world = Clients(coordinators=("coord", "honest"))
    wallet = world.make_wallet()
    world.run(ms=10_000)

    def hook(envelope: Envelope) -> Iterable[Envelope]:
        if (envelope.sender, envelope.addressee, envelope.kind) != ("coord", "other", Kind.WALLET_SHOWN):
            return [envelope]
        machine = world.coordinator
        said = lie(machine.keygen.kept.shown(wallet.wallet_id))
        fields = {name: getattr(said, name) for name in said.__struct_fields__}
        return [resigned(world, envelope, **fields)]

    world.hook = hook
    search = world.looks()
    coord = world.seats["coord"].identity.public
    assert search._shown.keys() == set(search.coordinators)
    del search._shown[next(one for one in search.coordinators if one != coord)]
    assert not search.found({})
    # It does not block the wallet from another coordinator either.
    [(_, found)] = world.looks().found({})
    assert (found, found.may_receive) == (wallet, True)


def test_enough_acknowledgements_let_it_spend_and_all_show_an_address() -> None:
    """A coordinator that was rebuilt while a member is offline has only some of them. The rest are added later."""
    world = Clients()
    wallet = world.make_wallet()

    def hook(envelope: Envelope) -> Iterable[Envelope]:
        if envelope.kind is not Kind.WALLET_SHOWN:
            return [envelope]
        shown = world.coordinator.keygen.kept.shown(wallet.wallet_id)
        return [resigned(world, envelope, acks=(shown.acks[0], shown.acks[2]))]

    world.hook = hook
    search = world.looks()
    world.takes(world.shows(search), search)
    kept = world.other.book.wallets["vault"]
    assert kept.wallet is not None
    assert (kept.wallet.acked, kept.wallet.may_receive, kept.stage) == ({0, 2}, False, "copied")
    assert not world.shows(world.looks())
    world.hook = lambda envelope: [envelope]
    search = world.looks()
    world.takes(world.shows(search), search)
    assert world.other.book.wallets["vault"].stage == "complete"


def test_a_stolen_node_cannot_pass_off_its_own_wallet(monkeypatch: pytest.MonkeyPatch) -> None:
    """The first device, which is a node and the coordinator, shows only a 1-of-1 wallet under the true name."""
    world = Clients()
    false = world.make_alone(monkeypatch)
    search = world.looks()
    assert [wallet for _, wallet in search.valid({})] == [false]
    assert world.shows(search) == []


def test_the_threshold_of_a_wallet_is_no_majority_of_the_nodes() -> None:
    """Two stolen nodes of five can name the others as members, but cannot sign for them."""
    world = Clients(2, 5)
    wallet = world.make_wallet()
    acks = world.coordinator.keygen.kept.shown(wallet.wallet_id).acks
    for count, is_offered in ((2, False), (3, True)):
        world.hook = lambda envelope, count=count: [
            resigned(world, envelope, acks=acks[:count]) if envelope.kind is Kind.WALLET_SHOWN else envelope
        ]
        search = world.looks()
        assert (len(search.valid({})), bool(search.found({}))) == (1, is_offered)


def test_a_wallet_of_few_nodes_is_found_if_its_charter_came_another_way(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A backup, the client's own proposal or a receiver's link."""
    world = Clients()
    small = world.make_alone(monkeypatch)
    search = world.looks()
    assert search.found({small.wallet_id: small}) == search.valid({})
    assert search.found({}, {digest(encode(small.charter))}) == search.valid({})
    assert not search.found({}, {bytes(32)})


def test_of_two_wallets_of_one_name_the_person_chooses(monkeypatch: pytest.MonkeyPatch) -> None:
    """Malicious nodes create a valid wallet and give it the name of another wallet."""
    world = Clients()
    wallet = world.make_wallet()
    monkeypatch.setattr(WalletProposals, "consider", lambda plans, exact, wall_ms: decode(exact, Charter))
    false = world.make_wallet(index=1)
    assert false.charter.name == "vault"
    search = world.looks()
    new, book = world.shows(search), world.other.book
    assert len(new) == 2
    assert unambiguous(book, new) == find_by_name("vault", book, new) == []
    full = full_name(wallet.charter)
    chosen = find_by_name(full, book, new)
    assert [one for _, one in chosen] == [wallet]
    world.takes(chosen, search)
    # The stored wallet keeps its name, whatever arrives later.
    left = world.shows(world.looks())
    assert unambiguous(world.other.book, left) == find_by_name("vault", world.other.book, left) == []
    world.takes(find_by_name(full_name(false.charter), world.other.book, left), search)
    wallets = world.other.book.wallets
    assert {name: one.wallet for name, one in wallets.items()} == {
        "vault": wallet,
        full_name(false.charter): false,
    }


def test_a_name_stays_with_the_wallet_that_had_it_first(monkeypatch: pytest.MonkeyPatch) -> None:
    """A client proposes a wallet and imports another with the same name. Then the first is completed after all."""
    world = Clients()
    wallet = world.make_wallet()
    proposed, *finished = (one for one in world.seats["client"].disk if one.wallet_id == wallet.wallet_id)
    other = world.make_alone(monkeypatch, index=1)
    [read] = [one for one in world.looks().valid({}) if one[1] == other]
    book = ClientWallets.of([proposed])
    assert not unambiguous(book, [read])
    book = ClientWallets.of([proposed, *import_records([read], book, 0, lambda one: (0, 0)), *finished])
    assert {name: one.wallet for name, one in book.wallets.items()} == {
        "vault": other,
        full_name(wallet.charter): wallet,
    }


def test_another_wallet_under_the_id_of_one_that_is_here_is_refused() -> None:
    world = Clients()
    wallet = world.make_wallet()
    search = world.looks()
    [(backup, _)] = read = world.shows(search)
    world.takes(read, search)
    other = replace(wallet.charter, name="other")
    with pytest.raises(BackupError, match="backup of other conflicts with a stored wallet"):
        lacks(
            world.other.book,
            replace(backup, charter=encode(other)),
            read_wallet(other, wallet.recovery_data, {}),
        )


def test_wallets_that_leaves_name_come_with_those_that_name_them() -> None:
    """Stored wallets keep their acknowledgements and the addresses that were handed out."""
    world = Clients()
    spare = world.make_wallet(0, "spare")
    search = world.looks()
    world.takes(world.shows(search), search)
    key = spare.public.key.key.public_key
    world.leaves = (LeafPlan("other", "frost", (), 0, 0, 900, spare.wallet_id, key),)
    main = world.make_wallet(1, "main")
    search = world.looks()
    [(backup, found)] = world.shows(search)
    assert (found, len(backup.others)) == (main, 1)
    world.takes([(backup, found)], search)
    kept = {name: one.stage for name, one in world.other.book.wallets.items()}
    assert kept == {"spare": "complete", "main": "complete"}
    assert len(import_records([(backup, found)], world.other.book, 0, lambda one: (0, 0))) == 0


def test_more_wallets_than_are_asked_for_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("cluster.devices.queries.wallet_search.MAX_FETCHED", 2)
    world = Clients()
    for index in range(4):
        world.make_wallet(index, f"vault{index}")
    began_ms = world.now.monotonic_ms
    search = world.looks()
    assert len(search.found({})) == 4
    assert world.now.monotonic_ms - began_ms < 1_000, "none waits until it is asked for again"


def test_a_coordinator_that_lists_without_end_is_asked_for_its_first_list() -> None:
    world = Clients()
    world.make_wallet()
    asked: list[Kind] = []

    def hook(envelope: Envelope) -> Iterable[Envelope]:
        if envelope.sender != "client":  # which does not search
            asked.append(envelope.kind)
        if envelope.kind is Kind.OPEN_LIST:
            return [resigned(world, envelope, wallets=tuple(world.entropy() for _ in range(64)))]
        return [envelope]

    world.hook = hook
    search = world.looks(ms=30_000)
    assert len(search.listed) == 64
    assert not search.found({})
    assert MAX_FETCHED < asked.count(Kind.STATUS_QUERY) <= 17 * (MAX_FETCHED + 2)
