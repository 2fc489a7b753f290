"""`assent policy allow` replaces editing, proposing and consenting with one command on each node."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from worlds.homely import AT_NODE, PASS, Home

from assent._device.policies.ready import built_in_policy_texts
from assent.cli.commands import run
from cluster.io.settings.payees import with_payee
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.owner_commands import PolicyProposed

FRIEND = "bcrt1pzfahdtfmx7zflc0dd4eqrrpwan5j2ut6gpfhyxsdxpxasf3dz5sqsja65d"
BOB = "bcrt1qqqqsyqcyq5rqwzqfpg9scrgwpugpzysnard0ew"
CAROL = "bcrt1qpzkfkf0usl6dmp2tatykfrg5rrt7re5cm3tygg"
POLICY = f"""\
schema: 1
name: personal
network: regtest
lists:
  friends:
    - {FRIEND}
  blocked: [bcrt1q44erg00w93c2rd78gue87fyhuntmpwff5cm26a]
  rescue: [bcrt1qsf800p6p285u338hc0yzr589mftr5s9m9wknx2]
limits: {{amount: {{sent: unlimited}}, velocity: unlimited}}
deny:
  - {{name: never, when: {{pays_any: blocked}}}}
tiers:
  - {{name: friends, when: {{pays_only: [friends, own]}}, then: approve}}
rescue: {{to: rescue, fee: 200_000sat}}
change: {{nodes: [node0, role1], cooldown: 24h}}
"""


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Home:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("assent._device.policies.allow_payee.POLL_S", 0.05)
    monkeypatch.setattr("assent._device.policies.allow_payee.LINGER_S", 0.1)
    made = Home.make(tmp_path, POLICY)
    made.world.run(ms=10_000)
    return made


def allow(capsys: pytest.CaptureFixture[str], *words: str) -> tuple[int, dict[str, object], str]:
    capsys.readouterr()
    code = run(["policy", "allow", *words, "--timeout", "1s", "--json", *AT_NODE, *PASS])
    out, err = capsys.readouterr()
    return code, json.loads(out), err


def test_it_proposes_and_agrees_to_what_allows_the_same_payee_and_no_more(
    home: Home, capsys: pytest.CaptureFixture[str]
) -> None:
    world = home.world
    only_bob = with_payee(POLICY, "friends", BOB)
    for name, text in {
        "node1": only_bob,
        "node2": with_payee(only_bob, "friends", CAROL),
    }.items():
        world.answer(name, PolicyProposed(text))
    world.run(ms=5_000)
    with home.running():
        code, said, told = allow(capsys, BOB, "--name", "bob")
        assert code == 5
        assert said["agreed"] == ["node1"]
        assert "waiting for the owner of role1; they run: assent approve " in told
        assert "who wants the payee too runs: assent policy allow" in told
        [pending] = world.node("node0").policies.own.pending.values()
        assert pending.texts == Texts(with_payee(POLICY, "friends", BOB, "bob"))
        assert allow(capsys, BOB)[1]["change"]["id"] == pending.terms.id.hex(), "given again, it goes on"
        code, _, told = allow(capsys, CAROL)
        assert "a combined change replaces it" in told
        [pending] = world.node("node0").policies.own.pending.values()
        assert BOB in pending.texts.text
        assert CAROL in pending.texts.text
    world.run(ms=5_000)
    changes = {name: [*world.node(name).policies.own.pending.values()] for name in ("node1", "node2")}
    agreed = {name: len(one.agreed) for name, [one] in changes.items()}
    assert agreed == {"node1": 2, "node2": 1}


@pytest.mark.parametrize(
    ("words", "code", "says"),
    [
        (("bc1qar0srrr7xfkvy5l643lydnw9re59gtzzwf5mdq",), 2, "invalid-address"),
        (("wpkh(nonsense)",), 2, "invalid-address"),
        ((BOB, "--list", "foes"), 2, "unknown-payee-list"),
        ((BOB, "--list", "blocked"), 2, "payee-list-allows-nothing"),
        ((FRIEND,), 0, ""),
        ((FRIEND, "--list", "friends"), 0, ""),
    ],
)
def test_what_cannot_be_allowed_says_why(
    home: Home, capsys: pytest.CaptureFixture[str], words: tuple[str, ...], code: int, says: str
) -> None:
    with home.running():
        found, facts, told = allow(capsys, *words)
    assert (found, facts.get("error", {}).get("code", "")) == (code, says), told
    assert not home.world.node("node0").policies.own.pending


def test_the_wallet_of_a_friend_is_allowed_by_its_descriptor(
    home: Home, capsys: pytest.CaptureFixture[str]
) -> None:
    theirs = home.wallet.public.descriptor(branch=0)
    with home.running():
        assert allow(capsys, theirs)[0] == 5
        assert allow(capsys, theirs.partition("#")[0])[0] == 2
    [pending] = home.world.node("node0").policies.own.pending.values()
    assert f'    - {{descriptor: "{theirs}", first: 0, last: 99}}\n' in pending.texts.text


def test_a_policy_without_lists_is_not_asked_for_one(tmp_path: Path, monkeypatch, capsys) -> None:
    monkeypatch.chdir(tmp_path)
    with Home.make(tmp_path, built_in_policy_texts()["drawer"]).running():
        code, facts, told = allow(capsys, BOB)
    assert (code, facts["error"]["code"]) == (2, "no-payee-list"), told
