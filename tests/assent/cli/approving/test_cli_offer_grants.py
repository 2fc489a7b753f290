"""`assent grant make --to OFFER --sum 10USD --for 2d`, with a price server on loopback."""

import io
import re

import pytest
from worlds import homely
from worlds.channel_members import Nodes
from worlds.homely import AT_NODE, PASS, Home
from worlds.offers import Issuer
from worlds.paying_members import policy
from worlds.policed import FRIENDS

from assent._client.price.cache import use_source
from assent._client.price.source import source_of
from assent.cli.commands import run
from assent.node import Node
from cluster.errors import UsageError
from taproot import Network
from tests.money import test_price

OFFER = Issuer().offer()
server = test_price.server


class Members(Nodes, homely.Homely):
    __init__ = homely.Homely.__init__


@pytest.fixture
def home(tmp_path, monkeypatch):
    """Yield a running node that has an ordinary wallet and a channel wallet."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(homely, "Homely", Members)
    made = Home.make(tmp_path, FRIENDS)
    made.world.make_channel_wallet(1)
    with made.running():
        yield made


def make(*more, to=OFFER, total="10USD"):
    return run(["grant", "make", "--to", to, "--sum", total, "--for", "2d", *more, *AT_NODE, *PASS])


def test_ten_dollars_are_converted_at_a_fresh_price_and_confirmed(
    home, server, monkeypatch, capsys, last_error
):
    node = Node(home.datadir)
    use_source(home.datadir, source_of(server.url, "USD"))
    server.status = 500
    assert make("--yes") and last_error() == "no-price"
    server.status, server.body = 200, '{"USD": 30000}'
    for total in ("10EUR", "1,000USD", "1.000USD", "0USD", "9999999999999999USD"):
        assert make("--yes", total=total) and last_error() == "invalid-amount"
    monkeypatch.setattr("sys.stdin", io.StringIO("no\nyes\n"))
    assert make() and last_error() == "not-confirmed"
    assert not node.grants()
    assert make() == 0
    [grant] = node.grants()
    assert (grant.wallet, grant.sum_sats, grant.here.left_sats) == ("channels", 33_333, 33_333)
    assert round((grant.until_ms - grant.made_at_ms) / 86_400_000) == 2
    assert make(total="5sat") == 0 and run(["grant", "list", *AT_NODE]) == 0
    out, err = capsys.readouterr()
    assert "at most 33_333sat in all, fees included" in err and err.count("ADDS") == 1
    assert grant.to in out and "payments" not in out


@pytest.mark.parametrize("fees", [(), ("--fees", "0"), ("--fees", "700sat")])
def test_the_advice_for_another_computer_gives_the_same_total(home, server, capsys, fees):
    use_source(home.datadir, source_of(server.url, "USD"))
    server.body = '{"USD": 30000}'
    payee = f"node:{Issuer().node_id.hex()}"
    assert make("--payments", "2", "--yes", *fees, to=payee) == 0
    [advice] = (line for line in capsys.readouterr().err.splitlines() if "another computer" in line)
    total, *more = advice.partition("--sum")[2].split()
    assert make("--payments", "2", *more, to=payee, total=total) == 0
    first, second = Node(home.datadir).grants()
    assert first.sum_sats == second.sum_sats


def test_bad_terms_get_one_line_and_grant_nothing(home, capsys):
    for more, terms, hint in (
        ((), {}, "assent price use"),
        ((), {"to": Issuer().offer(expires_s=5)}, "expired"),
        ((), {"to": Issuer(network=Network.MAINNET).offer()}, "mainnet"),
        ((), {"to": f"bitcoin:?lno={Issuer().offer(expires_s=5)}"}, "expired"),
        (("--for", "9999999d"), {"total": "5sat"}, "three years"),
        ((), {"to": "shop@example.com"}, "for an offer"),
        ((), {"to": f"node:{Issuer().node_id.hex()}"}, "number of payments"),
        (("--wallet", "vault"), {}, "channel wallets"),
        (("--until", "2029-01-01"), {}, "either"),
    ):
        capsys.readouterr()
        assert make(*more, **terms)
        [line] = capsys.readouterr().err.splitlines()
        assert hint in line
    assert not Node(home.datadir).grants()


def test_a_program_makes_a_grant_in_one_call(home):
    sign, until_ms = home.world.keys["node0"].identity().sign, home.world.now.wall_ms + 3_600_000
    grant = Node(home.datadir).make_grant(OFFER, sign, sum_sats=700, until_ms=until_ms)
    assert (grant.wallet, grant.to[:6], grant.here.left_sats) == ("channels", "offer:", 700)
    with pytest.raises(UsageError, match="number of payments"):
        Node(home.datadir).make_grant(f"node:{Issuer().node_id.hex()}", sign, sum_sats=7, until_ms=until_ms)


def test_a_link_with_only_an_offer_is_that_offer(home, capsys):
    for to in (OFFER, f"bitcoin:?lno={OFFER}&amount=1", f"bitcoin:?lno={OFFER}".upper()):
        assert make(to=to, total="5sat") == 0 and "coffee" in capsys.readouterr().err
    grants = Node(home.datadir).grants()
    assert len({grant.to for grant in grants}) == 1
    for grant in grants:
        assert run(["grant", "revoke", grant.id, *AT_NODE]) == 0
        assert ("asks you" if grant is grants[-1] else "still covers") in capsys.readouterr().err


def test_no_offer_is_allowed_in_a_policy_without_channels(home, capsys):
    assert run(["policy", "allow", OFFER, "--yes", *AT_NODE, *PASS]) == 2
    [line] = capsys.readouterr().err.splitlines()
    assert "--wallet" in line


def test_a_member_without_a_client_takes_a_price_source_for_its_grants(home, server, capsys):
    server.body = '{"USD": 100000}'
    assert run(["price", "use", server.url, "--currency", "USD", *AT_NODE]) == 0
    assert "only for grants" in capsys.readouterr().err
    assert make("--yes") == 0
    assert [grant.sum_sats for grant in Node(home.datadir).grants()] == [10_000]


def test_a_currency_without_its_code_gets_an_example(home, capsys):
    for total in ("$10", "10€", "10 dollars"):
        assert make(total=total) == 2 and "10USD" in capsys.readouterr().err


def test_no_grant_is_below_the_price_of_its_offer(home, last_error):
    offer, sign = Issuer().offer(5_000_001), home.world.keys["node0"].identity().sign
    assert make(to=offer, total="5000sat") == 2 and last_error() == "invalid-amount"
    with pytest.raises(UsageError, match="5_001sat"):
        Node(home.datadir).make_grant(offer, sign, sum_sats=5_000, until_ms=home.world.now.wall_ms + 60_000)
    assert make(to=offer, total="5001sat") == 0


def test_the_budgets_leave_out_limits_that_cannot_apply(home, capsys):
    assert make(total="700sat") == 0
    assert run(["policy", "show", "--budgets", "--wallet", "channels", *AT_NODE]) == 0
    out = capsys.readouterr().out
    assert "700sat left" in out and "payments left" not in out
    kinds = set(re.findall(r"tier `(.*?)`.* \((through channels|in transactions)\)", out))
    assert ("savings", "in transactions") in kinds and len(dict(kinds)) == len(kinds) > 1


@pytest.mark.parametrize(("t", "n", "w"), [(2, 3, 3), (3, 4, 3), (3, 5, 4), (1, 2, 1)])
def test_who_can_counts_the_verdicts_that_channels_need(t, n, w, tmp_path, capsys):
    file, roles = tmp_path / "a.yaml", ",".join("abcde"[:n])
    file.write_text(
        policy("{name: all, when: {pays_only: anyone}, then: approve}", more=f"lists: {{shop: [{OFFER}]}}")
    )
    assert run(["policy", "who-can", *[str(file)] * n, "--roles", roles, "--threshold", str(t)]) == 0
    tables = dict(part.partition("\n")[::2] for part in capsys.readouterr().out.split("\n\n"))
    assert f"themselves: any {t}" in tables["Pay a stranger"]
    for title in ("Pay offers in shop", "Pay a stranger through channels"):
        assert f"themselves: any {w}" in tables[title] and f"steals {t} " in tables[title]


def test_a_sum_and_its_unit_may_be_two_words(home, server):
    server.body = '{"USD": 100000}'
    use_source(home.datadir, source_of(server.url, "USD"))
    for words in ("--sum 10 USD", "--sum=10000 sat", "--sum 0.0001 BTC"):
        assert make(*words.split(), "--yes") == 0
    for words in ("--sum 10 000sat", "--sum 10sat BTC", "--sum 10 --yes BTC", "--sum 10 stas"):
        assert make(*words.split(), "--yes") == 2
    assert [grant.sum_sats for grant in Node(home.datadir).grants()] == [10_000] * 3


def test_the_advice_for_a_policy_without_a_list_works(home, tmp_path, capsys):
    assert run(["policy", "allow", OFFER, "--wallet", "channels", "--yes", *AT_NODE, *PASS]) == 2
    [line] = capsys.readouterr().err.splitlines()
    grant, show, tier, change = re.findall("`(?:assent )?(.*?)`", line)
    assert run([*grant.replace("AMOUNT", "9sat").split(), *AT_NODE, *PASS]) == 0
    capsys.readouterr()
    assert run([*show.split()[:-2], *AT_NODE]) == 0
    text = capsys.readouterr().out.replace("tiers:\n", f"tiers:\n  {tier.replace('AMOUNT', '1btc')}\n")
    (tmp_path / "FILE").write_text(text)
    run([*change.split(), *AT_NODE, *PASS])
    assert [each.wallet for each in Node(home.datadir).changes()] == ["channels"]
