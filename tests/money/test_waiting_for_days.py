# tier: all
"""A payment that waits over a weekend, and one that is queued behind it."""

import pytest
from worlds.homely import Home
from worlds.http_api import PaperApi
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket, script_of

import assent
from taproot import Network, script_to_address

HOUR_MS = 3_600_000
ONE, TWO = (script_to_address(script_of(number), Network.REGTEST) for number in (1, 2))
NOW = ("--fee", "2sat/vB", "--wait", "0s")
LARGE, SMALL = ("pay", ONE, "600_000sat", *NOW), ("pay", TWO, "50_000sat", *NOW)
ON_THE_CLOCK = """\
intents: required
zone: UTC
deny: [{name: closed, unless: {days: [mon, tue, wed, thu, fri, sat, sun]}, when: {pays_any: anyone}}]
"""


@pytest.fixture
def make(tmp_path, monkeypatch, capsys):
    def made(then="ask"):
        tiers = "  - {name: small, when: {pays_only: anyone, sent_up_to: 100_000sat}, then: approve}\n"
        tiers += f"  - {{name: large, when: {{pays_only: anyone}}, then: {then}}}\n"
        policy = POLICY[: POLICY.index("  - {name: any")] + tiers
        pocket = QueuePocket(a_home(tmp_path, policy=policy), monkeypatch, capsys)
        pocket.earn(1_000_000)
        pocket("balance")
        return pocket

    return made


def hours_left(pocket, payment) -> int:
    return round((payment["deadline_ms"] - pocket.world.now.wall_ms) / HOUR_MS)


def test_a_delay_extends_no_chosen_deadline(make):
    pocket = make("{wait: {delay: 5h}}")
    assert hours_left(pocket, pocket(*LARGE, "--expires", "2h", fails=5)["payment"]) == 2
    with pocket.serving():
        pocket.serve(5)
        pocket.skip(6)
        pocket.serve(5)
    assert (pocket.payments()[0]["reason"], pocket.payees(), pocket.count_requests()) == ("expired", [], 1)


def test_a_policy_with_a_shorter_limit_ends_the_wait_and_says_so(make):
    pocket = make("{ask: {owner: true}, wait: {delay: 1h, expires: 48h}}")
    pocket(*LARGE, "--expires", "5d", fails=5)
    pocket.skip(49)
    assert "wait no longer" in pocket(*LARGE, "--expires", "5d", fails=4)["error"]["text"]


def test_a_repeat_keeps_the_request_unless_it_has_another_expiry(make):
    pocket = make()
    first = pocket(*LARGE, fails=5)["payment"]
    longer = pocket(*LARGE, "--expires", "3d", fails=5)["payment"]
    assert (longer["id"], hours_left(pocket, first), hours_left(pocket, longer)) == (first["id"], 24, 72)
    pocket.skip(30)
    for more in ((), ("--expires", "3d")):
        assert pocket(*LARGE, *more, fails=5)["payment"]["request_id"] == longer["request_id"]
    dearer = pocket(*LARGE, "--fee", "3sat/vB", fails=5)["payment"]
    assert hours_left(pocket, dearer) == 42
    pocket.skip(43)
    assert (pocket.payments()[0]["reason"], pocket.questions()) == ("expired", [])
    assert pocket("balance")["reserved_sats"] == 0


@pytest.mark.parametrize("expires", ["8d", "169h", "0s", "3", ""])
def test_an_expiry_beyond_the_limit_stores_nothing(make, expires):
    pocket = make()
    assert pocket(*LARGE, "--expires", expires, fails=2)["error"]["code"] == "invalid-duration"
    assert pocket.payments() == []


def test_programs_choose_an_expiry_and_share_a_batch_only_with_the_same(make):
    pocket = make()
    pocket.configure("batch_every: 1s\n")
    with assent.Wallet.open("client", passphrase="correct horse") as wallet:
        with pytest.raises(assent.UsageError):
            wallet.pay(ONE, 600_000, key="long", expires_s=8 * 86_400)
        with pytest.raises(assent.Waiting):
            wallet.pay(ONE, 600_000, key="python", fee="2sat/vB", expires_s=3 * 86_400)
    with PaperApi(pocket).running() as api, pocket.serving():
        shop = api.client()
        assert shop.pay("long", expires_s=604_801).error == (422, "invalid-duration")
        for key, more in (("a", {"expires_s": 604_800}), ("b", {}), ("c", {"expires_s": 604_800})):
            assert shop.pay(key, batch=True, **more).status == 201
        pocket.serve(10)
        assert pocket.info("a").batch == pocket.info("c").batch != pocket.info("b").batch
        pocket.skip(30)
        pocket.serve(5)
        statuses = [pocket.info(key).status for key in ("python", "a", "b", "c")]
        assert statuses == ["awaiting_approval", "queued", "failed", "queued"]


@pytest.mark.parametrize(
    ("end", "paid"), [("approved", [1, 2]), ("refused", [2]), ("withdrawn", [2]), ("expired", [2])]
)
def test_a_queued_payment_is_paid_once_however_the_first_one_ends(make, end, paid):
    pocket = make()
    first = pocket(*LARGE, "--expires", "3d", fails=5)["payment"]
    short = pocket(*SMALL, fails=9)
    assert (short["can_queue"], short["outcome"]) == (True, "not_paid")
    assert "--queue" in pocket.said
    queued = pocket(*SMALL, "--queue", fails=5)
    assert (queued["error"]["code"], queued["outcome"]) == ("payment-queued", "pending")
    assert first["id"][:12] in queued["payment"]["explanation"]
    assert pocket(*SMALL, "--queue", fails=5)["payment"]["id"] == queued["payment"]["id"]
    pocket.skip(73 if end == "expired" else 60)
    with pocket.serving():
        if end == "withdrawn":
            pocket("cancel", first["id"])
        elif end != "expired":
            pocket.answer(bytes.fromhex(first["request_id"]), yes=end == "approved")
        assert pocket.serve(60, lambda: pocket.payees() == paid)
        pocket.mine()
    assert pocket(*SMALL, "--queue")["outcome"] == "already_paid"
    assert pocket.payees(mined=True) == paid


def test_a_queued_payment_can_be_cancelled_or_finished_by_a_repeat(make):
    pocket = make()
    first = pocket(*LARGE, fails=5)["payment"]
    pocket(*SMALL, "--queue", "--key", "dropped", fails=5)
    assert pocket("cancel")["payment"]["key"] == "dropped"
    other = ("pay", TWO, "60_000sat", *NOW, "--queue")
    pocket(*other, fails=5)
    pocket("cancel", first["id"])
    assert pocket(*other)["outcome"] == "paid"
    with pocket.serving():
        pocket.serve(10)
    assert pocket.payees() == [2]


def test_only_what_the_change_can_pay_is_queued(make):
    pocket = make()
    assert pocket(*SMALL, "--queue")["outcome"] == "paid"
    pocket(*LARGE, fails=5)
    pocket("pay", TWO, "300_000sat", *NOW, "--queue", fails=5)
    short = pocket("pay", TWO, "90_000sat", *NOW, "--queue", fails=9)
    assert (short["error"]["code"], "can_queue" in short) == ("insufficient-funds", False)
    assert pocket(*SMALL, "--queue", "--sign-intent", fails=2)["error"]["code"] == "invalid-payment"
    assert len(pocket.payments()) == 3


@pytest.mark.parametrize("restarts", [False, True])
def test_an_approval_of_friday_and_one_of_monday_pay_it(tmp_path, monkeypatch, capsys, restarts):
    monkeypatch.chdir(tmp_path)
    policy = POLICY.replace("then: approve", "then: {ask: {people: {treasurer: 2}}}") + ON_THE_CLOCK
    home = Home.make(tmp_path, policy, people={"ann": ("treasurer",), "ben": ("treasurer",)})
    home.lay_down_client()
    pocket, world = QueuePocket(home, monkeypatch, capsys), home.world
    pocket.earn(1_000_000)
    payment = pocket(*LARGE, "--expires", "4d", "--sign-intent", fails=5)["payment"]
    request_id = bytes.fromhex(payment["request_id"])
    world.says("ann", request_id, True)
    for _ in range(3):
        with pocket.serving():
            pocket.serve(5)
            pocket.skip(24)
            pocket.serve(5)
        for name in ("coord", *world.node_names, "ann", "ben") if restarts else ():
            world.restart(name)
            world.run(ms=5_000)
    assert pocket("balance")["reserved_sats"] == 1_000_000
    with pocket.serving():
        pocket.serve(10)
        world.says("ben", request_id, True)
        assert pocket.serve(60, lambda: pocket.payees() == [1])
    assert pocket.count_requests() == 1
