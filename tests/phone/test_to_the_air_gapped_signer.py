"""The phone carries a bundle to the air-gapped signer and its answer back, in a simulated world."""

import asyncio
import json
import shutil
import subprocess
from contextlib import closing
from functools import partial
from types import SimpleNamespace

import pytest
from handset.standin import MEMBER, Home, Server, Worker
from worlds.air_gapped import DAY_MS, SafeWorld, needing
from worlds.air_gapped_nodes import SPARE, DealingWorld
from worlds.air_gapped_oracles import SafeOracleWorld, answers
from worlds.pairings import raises_code
from worlds.proof_texts import PLAIN, part

from cluster.errors import PeerError, UsageError
from cluster.features.airgap.encodings import armour
from cluster.features.airgap.encodings.collector import Collector
from cluster.features.airgap.encodings.series import series
from cluster.features.phone.device.airgap import Carrying
from cluster.features.phone.device.browser import round_trip_acts
from cluster.features.phone.device.host import ROUND_TRIP, Journal
from cluster.protocol.members.nodes import Exit
from cluster.protocol.requests.proof_requests import write_claim
from cluster.signer.node.owner_commands import Answer
from taproot import Claim


class Three(SafeWorld):
    node_names = Home.node_names


class Pocket:
    """The phone's view of the world, with one open request."""

    def __init__(self, world=None, view=None, seat="phone"):
        self.world, self.seat = world or Three(policy=needing("role2")).with_wallet(), seat
        self.view = view or self.world.asks()
        self.request = self.view.subject.request_id.hex()
        self.things, self.is_online = {}, True
        self.open()

    def open(self):
        world = self.world
        identity = world.seats[self.seat].identity
        node = SimpleNamespace(
            node=world.node(self.seat), roster=world.node(self.seat).roster, identity=identity, running=self
        )
        self.carrying = Carrying(node, Journal(self, (), self.things), self)

    async def do(self, act):
        step = act(self.world.now, self.world.entropy())
        if self.is_online:
            self.world.perform(self.seat, step)

    async def commit(self, records, things):
        self.things |= things

    async def pause(self, ms):
        self.world.run(ms=ms)

    def now(self):
        return self.world.now

    def act(self, name, **given):
        return asyncio.run(round_trip_acts(lambda: self.carrying, {"request": self.request, **given})[name]())

    def export(self):
        self.act("export", to="")
        return bytes.fromhex(self.act("trip")["file"])

    def take(self, data):
        self.act("take", data=data.hex(), first=True, all=True)

    def hand_in(self):
        self.act("hand-in")
        return self.act("trip")["outcome"]


def trips_in(pocket):
    names = (name for name, stored in pocket.things.items() if stored and name.startswith(ROUND_TRIP))
    return [name.removeprefix(ROUND_TRIP) for name in names]


@pytest.fixture
def pocket():
    return Pocket()


def test_a_scanned_answer_outlasts_a_lock_and_a_silent_line(pocket):
    shown = series(pocket.world.visit(pocket.export()), "ur", 11)
    for step in range(shown.count):
        assert pocket.act("trip")["outcome"] == ""
        pocket.act("take", data=shown.frame(step).encode().hex(), first=step == 0, all=False)
    pocket.is_online = False
    with raises_code(PeerError, "first-device-unreachable"):
        pocket.hand_in()
    pocket.is_online = True
    pocket.open()
    assert pocket.hand_in() == "final"
    assert pocket.world.is_paid(pocket.view)


def test_the_phone_shows_the_refusal_that_its_bundle_carries(pocket):
    pocket.world.answer("home", Answer(pocket.view.subject.request_id, False))
    pocket.world.run(ms=1_000)
    pocket.export()
    assert pocket.act("trip")["warnings"] == ("REFUSED ELSEWHERE: this payment was refused on home",)


def test_the_phone_carries_a_proof_and_calls_it_one():
    world = Three().with_wallet()
    view = world.request(world.wallet, write_claim(Claim(PLAIN, tuple(part(0)))))
    world.run(ms=1_500)
    world.answer("home", Answer(view.subject.request_id, False))
    world.answer("phone", Answer(view.subject.request_id, True))
    world.run(ms=1_000)
    pocket = Pocket(world, view)
    pocket.take(world.visit(pocket.export()))
    trip = pocket.act("trip")
    assert trip["is_proof"] and trip["warnings"] == ("REFUSED ELSEWHERE: this text was refused on home",)
    assert pocket.hand_in() == "final"


def test_a_retiring_signer_is_told_from_its_successor_also_in_a_second_export():
    world = DealingWorld().with_wallet()
    edits = world.node_edits("node0", world.new_node("new", replaces=SPARE), node2=Exit.RETIRED)
    world.approves(edits, "node1")
    world.switch_off("node1")
    world.wallet = world.current(world.wallet)
    pocket = Pocket(world, seat="node0")
    assert pocket.act("export", to="node2") == {"which": ["node1", "node2.old"]}
    assert pocket.act("export", to="node2.old") == {}
    assert pocket.act("export", to=pocket.act("trip")["to"]) == {}
    pocket.take(world.visit(bytes.fromhex(pocket.act("trip")["file"])))
    assert pocket.hand_in() == "final"


def test_a_wrong_answer_is_refused_at_once_and_the_right_one_stays(pocket):
    world, bundle = pocket.world, pocket.export()
    answer = world.visit(bundle)
    pocket.take(answer)
    other = world.visit(world.export(world.asks(label="other")))
    wrong = {
        b"hello": "not-a-bundle",
        bundle: "not-an-answer",
        answer[:-1]: "bundle-damaged",
        other: "wrong-request",
    }
    for data, code in wrong.items():
        with raises_code(UsageError, code):
            pocket.take(data)
    assert pocket.hand_in() == "final"


def test_it_carries_the_statements_that_the_signers_policy_needs():
    world = SafeOracleWorld()
    pocket = Pocket(world, world.told_and_asked(more_sats=900_000), "node0")
    bundle = pocket.export()
    assert len(answers(bundle)) == 3
    pocket.take(world.visit(bundle))
    assert pocket.hand_in() == "final"


@pytest.mark.parametrize("is_home_on", [True, False])
def test_it_warns_only_if_the_bundle_depends_on_its_own_approval(is_home_on):
    world = Three(policy=needing("role2")).with_wallet()
    if not is_home_on:
        world.stop("home")
    pocket = Pocket(world)
    pocket.act("export", to="offline")
    assert pocket.act("trip")["needs_own"] != is_home_on


def test_an_answer_that_comes_too_late_has_ended(pocket):
    pocket.take(pocket.world.visit(pocket.export()))
    pocket.world.later(8 * DAY_MS)
    assert pocket.hand_in() == "ended"


@pytest.mark.skipif(not shutil.which("zbarimg"), reason="zbarimg is not installed")
def test_the_codes_on_the_screen_lead_to_a_signed_payment(pocket, browser, tmp_path, looked):
    acts = {name: partial(pocket.act, name) for name in round_trip_acts(None, {})}
    held = {"step": 0}  # pause the animation for each screenshot
    acts["frame"] = lambda **given: pocket.act("frame", **given | held)
    acts["state"] = lambda: MEMBER | {"trips": trips_in(pocket)}
    worker = Worker(pocket.world, acts)
    acts = {name: partial(_in_turn, worker, act) for name, act in acts.items()}
    worker.acts |= acts
    with Server(worker) as server, closing(browser.phone(server.url)) as phone:
        phone.at("home")
        _line(worker, phone, up=True)
        subject = pocket.view.subject
        at = json.dumps(
            {
                "name": "payment",
                "args": {"wallet": subject.wallet.charter.name, "request": subject.request_id.hex()},
            }
        )
        phone.run(f"void dispatchEvent(new PopStateEvent('popstate', {{ state: {at} }}))")
        phone.at("payment")
        phone.run("document.querySelectorAll('details').forEach((one) => { one.open = true; })")
        phone.press("Carry to the air-gapped signer")
        phone.reads("Approved by")
        assert "another device too" not in phone.text
        looked(phone, "carry-codes")
        _line(worker, phone, up=False)
        collector = Collector()
        for _ in range(30):
            phone.picture(tmp_path / "frame.png", whole=False)
            zbar = [
                "zbarimg",
                "-q",
                "--raw",
                "--nodbus",
                "-Sdisable",
                "-Sqrcode.enable",
                tmp_path / "frame.png",
            ]
            progress = collector.add(subprocess.run(zbar, capture_output=True, check=False).stdout)
            if progress.is_complete:
                break
            held["step"] = progress.have
            phone.run(NEXT_FRAMES)
        phone.press("Take its answer")
        phone.type("Or its text", armour.write(pocket.world.visit(collector.bundle())))
        looked(phone, "carry-answer")
        phone.press("Take the file or text")
        phone.sees("The answer is on this phone")
        looked(phone, "carry-held")
        assert pocket.view.final is None
        _line(worker, phone, up=True)
        phone.sees("The payment is signed")
        looked(phone, "carry-signed")
        phone.press("Done")
        phone.at("home")
        assert not trips_in(pocket)
        assert phone.faults()[0] == []
        server.shutdown()


NEXT_FRAMES = """new Promise((done) => {
  let left = 2;
  new MutationObserver(() => --left || done(true)).observe(document.querySelector('.frames'), { childList: true });
})"""


def _in_turn(worker, act, **given):
    with worker._turn:
        return act(**given)


def _line(worker, phone, *, up):
    worker.events.put({"event": "line", "up": up})
    phone.reads("Connected" if up else "Offline")
