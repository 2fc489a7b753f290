"""A phone confirms, names and revokes its grants, and still signs only with its owner."""

from datetime import UTC, datetime
from pathlib import Path

import pytest
from worlds.members import DAY_MS, MemberWorld
from worlds.offers import Issuer
from worlds.pairings import raises_code
from worlds.seated_phone import SeatedPhone
from worlds.spends import STRANGER

from cluster.errors import AuthenticationError, StateError, UsageError, WrongPassphrase
from cluster.signer.judge.grants import GrantBody, sign_grant
from cluster.signer.node.owner_commands import ClockConfirmed, GrantGiven
from taproot import Coin, Network, OutPoint, Payment, WalletPath, build_psbt, script_to_address

TO = script_to_address(STRANGER, Network.REGTEST)
TIERS = (Path(__file__).parents[5] / "configs" / "tiers.yaml").read_text().partition("\ntests:")[0]


class Owner(SeatedPhone):
    """The owner of a computer (node0), a phone (node1) and a signer that is off (node2)."""

    def __init__(self, monkeypatch):
        super().__init__(MemberWorld(TIERS.replace("[offline]", "[role2]")), "node1", monkeypatch)
        self.wallet = self.world.make_wallet()
        self.open()
        self.world.run(ms=12_000)
        self.world.stop("node2")
        self.world.answer("node0", ClockConfirmed())
        self.asks("confirm-clock", proven=True)
        self.world.run(ms=6_000)

    def drafts(self, **changed):
        day = datetime.fromtimestamp((self.world.now.wall_ms + 30 * DAY_MS) / 1000, UTC).date().isoformat()
        form = {"to": TO, "amount": "600000 sat", "payments": "12", "until": day, "must_sign": "role0"}
        return self.asks("draft-grant", wallet="", **form | changed)

    def grants(self, **changed):
        return self.asks("confirm-grant", id=self.drafts(**changed)["id"], proven=True)

    def grants_at_home(self):
        now_ms = self.world.now.wall_ms
        body = GrantBody(
            self.wallet.wallet_id, STRANGER, 10**9, now_ms + 9 * DAY_MS, 9, "role0", now_ms, bytes(32)
        )
        signed = sign_grant(body, self.world.seats["node0"].identity.sign)
        self.world.answer("node0", GrantGiven(*signed))
        return signed

    def requests(self, sats, script=STRANGER):
        coins = [Coin(OutPoint(self.world.entropy(), 0), 10**8, WalletPath(0, 0))]
        psbt = build_psbt(
            self.wallet.public,
            coins=coins,
            payments=[Payment(script, sats)],
            fee_sats=500,
            change=WalletPath(1, 0),
        )
        self.view = self.world.request(self.wallet, psbt)
        self.world.run(ms=6_000)
        return self.cause()

    def cause(self):
        [shown] = [
            it for it in self.asks("pending")["pending"] if it["id"] == self.view.subject.request_id.hex()
        ]
        return shown["asked_because"][0]

    def approves(self):
        self.asks("answer", id=self.view.subject.request_id.hex(), yes=True, proven=True)
        return self.world.run(lambda: self.view.final is not None, ms=40_000)


@pytest.fixture
def owner(monkeypatch):
    made = Owner(monkeypatch)
    yield made
    made.close()


def test_a_covered_request_names_the_grant_and_still_needs_the_passkey(owner):
    owner.grants_at_home()
    name = owner.grants()["id"][:16]
    assert owner.requests(300_000) == {
        "why": "grant",
        "grant": name,
        "left_sats": 660_000,
        "left_payments": 12,
    }
    assert owner.view.final is None and not owner.is_unlocked
    assert owner.approves()
    assert owner.requests(300_000)["left_sats"] == 359_500
    assert "grant" not in owner.requests(359_001)
    assert "grant" not in owner.requests(300_000, b"\x00\x14" + b"\x42" * 20)


def test_after_an_unlock_the_grant_is_named_and_counts_once_the_date_is_confirmed(owner):
    owner.grants_at_home()
    owner.grants()
    owner.open()
    assert owner.requests(300_000)["why"] == "grant"  # the approval confirms the date
    owner.asks("confirm-date", shown_ms=owner.asks("status")["date_to_confirm_ms"], proven=True)
    assert owner.approves()
    assert owner.asks("grants")["grants"][0]["here"]["left_sats"] == 359_500


def test_the_computers_grant_does_not_count_on_the_phone(owner):
    grant, signature = owner.grants_at_home()
    with raises_code(StateError, "command-not-applicable"):
        owner.asks("give-grant", grant=grant.hex(), signature=signature.hex(), proven=True)
    assert "grant" not in owner.requests(300_000)
    assert owner.asks("grants")["grants"] == []


def test_only_the_terms_shown_last_are_confirmed_and_only_with_the_passkey(owner):
    earlier, shown = owner.drafts(amount="1 btc"), owner.drafts()
    with raises_code(AuthenticationError, "passkey-required"):
        owner.asks("confirm-grant", id=shown["id"])
    with pytest.raises(WrongPassphrase):
        owner.does(owner.phone.ask({"do": "confirm-grant", "id": shown["id"]}, bytes(32)))
    with raises_code(StateError, "command-not-applicable"):
        owner.asks("confirm-grant", id=earlier["id"], proven=True)
    owner.asks("confirm-grant", id=shown["id"], amount="1 btc", proven=True)
    [stored] = owner.asks("grants")["grants"]
    assert all(shown[key] == value for key, value in stored.items() if key != "id")
    assert (shown["sum_sats"], shown["fees_sats"]) == (660_000, 60_000)
    assert not shown["is_additional"] and owner.drafts()["is_additional"]


def test_a_revoked_grant_covers_nothing_and_cannot_be_confirmed_again(owner):
    draft_id = owner.drafts()["id"]
    made = owner.asks("confirm-grant", id=draft_id, proven=True)
    assert "grant" in owner.requests(300_000)
    owner.asks("end-grant", id=made["id"])
    with raises_code(StateError, "command-not-applicable"):
        owner.asks("confirm-grant", id=draft_id, proven=True)
    assert "grant" not in owner.cause()


@pytest.mark.parametrize("amounts", [[10_000_001], [9_000_000] * 3])
def test_grants_on_both_devices_do_not_replace_the_top_tiers_signer(owner, amounts):
    assert "the signature of role2" in owner.drafts(amount="10 btc")["demands"][0]
    owner.grants_at_home()
    owner.grants(amount="10 btc")
    paid = [owner.requests(sats)["why"] == "grant" and owner.approves() for sats in amounts]
    assert all(paid[:-1]) and not paid[-1]
    for node in (owner.world.node("node0"), owner.phone._running.node):
        judgement = node.ticket(owner.view.subject.request_id).judgement
        assert judgement.grant and "role2" in judgement.conditions.roles


def test_bad_terms_are_reported_at_their_field(owner):
    bad = {
        "to": ["", "nobody", "\ud800", "bc1qar0srrr7xfkvy5l643lydnw9re59gtzzwf5mdq"],
        "amount": ["", "0 sat", "22000000 btc"],
        "payments": ["", "0", "1.5", "9" * 10],
        "until": ["", "2020-01-01", "2099-01-01", "9999-12-31"],
    }
    for field, text in ((field, text) for field, texts in bad.items() for text in texts):
        with pytest.raises(UsageError) as raised:
            owner.drafts(**{field: text})
        assert raised.value.facts["field"] == field
    for changed in ({"must_sign": "nobody"}, {"must_sign": "", "payments": "1"}):
        with raises_code(UsageError, "invalid-field"):
            owner.drafts(**changed)


def test_a_phone_makes_no_grant_for_an_offer_since_it_never_judges_one(monkeypatch):
    owner = Owner(monkeypatch)
    for to in (Issuer().offer(), f"offer:{'ab' * 32}", "shop@example.com"):
        with raises_code(UsageError, "invalid-field"):
            owner.drafts(to=to)
