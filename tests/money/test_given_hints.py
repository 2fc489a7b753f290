"""A payee behind an unannounced node puts that node's route hint into its invoices, and a payer follows it."""

import pytest
from money.test_unstored_receipts import hand_over
from msgspec.structs import replace
from worlds.channel_client import Purse, lay_down
from worlds.channel_hosts import Hosts
from worlds.channel_members import HOST, OTHER
from worlds.channels import NODE_ID
from worlds.homely import PASS
from worlds.http_api import ApiClient, new_token
from worlds.unstored import sign

import assent
from assent._client.channels.route_hints import _text, parse_hint
from assent._client.settings.service_config import HttpConfig
from assent.events import ignore
from assent.http.server import serving_http
from cluster.features.channels.protocol.clients.payments import UseHint
from cluster.features.channels.protocol.clients.route_terms import own_alias, own_hop
from cluster.features.channels.protocol.members.forwards import ForwardTerms
from lightning.invoices import Hint, read_payable

FIRST = Hint(NODE_ID, 700 << 40, 1_000, 1, 80)
TEXT = _text(((FIRST, FIRST),))


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    """The peer sends no forwarding terms, as an Assent peer does not."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("worlds.channel_client.send_terms", id)
        return lay_down(root := tmp_path_factory.mktemp("payee"), patch), root


@pytest.fixture
def purse(made, monkeypatch, capsys):
    cluster = made[0]
    cluster.ask_news(UseHint(cluster.channel_id, ()))
    purse, last = Purse(*made, monkeypatch, capsys), Hint(cluster.peer.node_id, 2**64 - 1, 1_000, 1_000, 288)
    purse.id, purse.paths = cluster.channel_id.hex(), ((FIRST, last), (replace(FIRST, scid=1), last))
    return purse


def use(purse, *words, fails=0):
    return purse("channel", "use-hint", purse.id[:8], *words, *PASS, fails=fails)


def hints(purse):
    """Return the hints of a new stored invoice. An unstored one has the same, and is refused without any."""
    found = read_payable(purse.cluster.invoice(5_000_000).invoice, "regtest").hints
    [public] = sign(purse.cluster, msat=5_000_000, has_terms=False)
    assert (
        read_payable(public.text, "regtest").hints == found if found else isinstance(public, assent.Refused)
    )
    return found


def test_all_invoices_have_the_hint_until_it_is_taken_out(purse):
    assert hints(purse) == ()
    shown = use(purse, _text(purse.paths))
    assert (shown["uses_hint"], shown["warnings"], shown["min_receive_msat"]) == (True, [], 3_000_000)
    purse.cluster.restart(HOST)
    purse.cluster.run(ms=5_000)
    assert hints(purse) == purse.paths
    assert [it["code"] for it in use(purse, "--off")["warnings"]] == ["no-hint"]
    assert hints(purse) == ()


def test_a_new_host_gets_the_hint_unless_it_was_taken_out_or_is_damaged(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr("worlds.channel_client.send_terms", id)
    cluster = lay_down(tmp_path, monkeypatch, Hosts)
    purse, paths = (
        Purse(cluster, tmp_path, monkeypatch, capsys),
        ((replace(FIRST, source=cluster.peer.node_id),),),
    )
    purse.id = cluster.channel_id.hex()

    def repaired():
        purse("channel", "host", *PASS)
        return hints(purse)

    use(purse, _text(paths))
    hand_over(cluster, OTHER)
    assert (hints(purse), repaired()) == ((), paths)
    use(purse, "--off")
    assert repaired() == ()
    next(purse.datadir.books_dir.glob("*/*.hint")).write_bytes(b"\xff")
    assert repaired() == () and "use-hint" in purse.said


def test_a_program_sets_the_hint(purse):
    wallet = assent.Wallet.open("client", name="channels", passphrase="correct horse")
    assert wallet.use_route_hint(purse.id, _text(purse.paths)).uses_hint
    assert hints(purse) == purse.paths
    assert not wallet.use_route_hint(purse.id, None).uses_hint
    with pytest.raises(assent.Refused, match=r"forwarding is off.*policy-no-routing"):
        wallet.route_hint(purse.id)


def test_a_token_that_only_receives_cannot_set_the_hint(purse):
    path, body = f"channels/{purse.id}/hint", {"hint": _text(purse.paths)}
    tokens = [new_token(purse.datadir, purse.keys, scope) for scope in ("receive", "pay")]
    with serving_http(ignore, purse.datadir, purse.keys, HttpConfig(port=0)) as port:
        shop, owner = (ApiClient(port, token, "channels") for token in tokens)
        assert shop.post(path, body).status == 403
        assert owner.post(path, {"hint": ""}).error == (422, "invalid-hint")
        assert owner.post(path, {"hint": TEXT}).error == (422, "channel-refused")
        assert owner.post(f"channels/{'0' * 64}/hint", body).error == (404, "unknown-channel")
        assert owner.post(path, body)["channel"]["uses_hint"]
    assert hints(purse) == purse.paths


def test_a_hint_that_does_not_fit_changes_nothing(purse):
    too_large = ((replace(purse.paths[0][1], scid=-1),),)
    assert (
        purse.cluster.ask_news(UseHint(purse.cluster.channel_id, too_large)).refused.tag == "channel-request"
    )
    assert use(purse, TEXT, fails=4)["error"]["code"] == "channel-refused"
    assert use(purse, fails=2) == use(purse, TEXT, "--off", fails=2)
    assert hints(purse) == ()


def test_a_hint_that_is_cut_or_mistyped_is_refused():
    assert parse_hint(f" {TEXT}\n") == ((FIRST, FIRST),)
    wrong = [TEXT[:end] for end in range(len(TEXT))] + [TEXT.replace(":80,", ":81,")]
    wrong += [
        TEXT.replace(str(FIRST.scid), "9" * 20),
        _text(((FIRST,) * 3,)),
        _text(((FIRST,),) * 4),
        _text(()),
    ]
    for text in wrong:
        with pytest.raises(assent.UsageError):
            parse_hint(text)


@pytest.mark.parametrize(
    ("fees", "named"),
    [
        ([(1, 10), (1, 10), (1, 10), (900, 900)], (1_000, 1_000)),
        ([(1, 10), (1, 10), (1, 10), (0, 0)], (1_000, 1_000)),
        ([(5, 10), (1, 20), (1, 10)], (5_000, 2_000)),
        ([(1, 10), (1, 10)], None),
    ],
)
def test_we_name_the_lowest_fee_that_enough_members_accept(fees, named):
    key = bytes(32)
    terms = [ForwardTerms(((key, 0, 1),), 1, *fee) for fee in fees] + [ForwardTerms((), 1, 0, 0)]
    assert own_hop(NODE_ID, key, terms, 3) == (named and Hint(NODE_ID, own_alias(key), *named, 288))
