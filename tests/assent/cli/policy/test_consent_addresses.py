"""Nobody consents to a policy change without being shown every destination whose use it changes."""

from __future__ import annotations

import json
from pathlib import Path
from types import SimpleNamespace

import pytest
from worlds.air_gapped import SafeWorld
from worlds.changing import WITH_NODES, ChangingWorld
from worlds.policed import PolicedWorld

from assent._client.approver.policy_changes import describe_change
from assent.cli.commands import run
from assent.cli.policy.shown import change_shown
from cluster.admin.policy.policies import changes_shown
from cluster.io.settings.files import profile_of_texts
from cluster.io.settings.payees import with_payee
from cluster.io.storage.datadir import DataDir
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.changes.changed_destinations import ChangedDestinations
from cluster.protocol.requests.changes.destinations_shown import destination_lines
from cluster.signer.node.owner_commands import Answer, NothingToAnswer, PolicyProposed
from policy.profile.payee_lists import packed, payees_digest
from taproot import Network, payee_text
from tests.assent.cli.policy.test_changes_cli import AT, PASS, home, init, running  # noqa: F401

COMPANY = (Path(__file__).parents[4] / "configs" / "company.yaml").read_text()
SCRIPTS = [b"\x00\x14" + number.to_bytes(20, "big") for number in range(1, 1_001)]
ADDRESSES = [str(payee_text(script, Network.REGTEST)) for script in SCRIPTS]
ANN, BOB = ADDRESSES[:2]
DESCRIPTOR = (
    "wpkh(tpubD6NzVbkrYhZ4XDic9EBkc8B26k9kAcmxPHWNRpcY1H8UfMZ5UCeW3hwY6pGhqrXHUZz37LBajBmEzNt1VfAoQ8pDJemZPiGc3aJfypr"
    "YdnC/0/*)#k57ygesv"
)
SHOP = f"""\
schema: 1
name: shop
network: regtest
lists:
  known:
    - {ANN}   # Ann
  watched:
    - {BOB}   # Bob
    - own
limits: {{amount: {{sent: unlimited}}, velocity: unlimited}}
change: {{nodes: [role1], people: {{board: 1}}, cooldown: 24h}}
tiers:
  - {{name: usual, when: {{pays_only: [known]}}, then: approve}}
  - {{name: rare, when: {{pays_only: [watched]}}, then: ask}}
"""


def lines(old: str, new: str, old_base: str = "", base: str = "") -> list[str]:
    profiles = profile_of_texts(old, old_base), profile_of_texts(new, base)
    return list(destination_lines(ChangedDestinations(*profiles, old + old_base, new + base)))


def with_file(policy: str, scripts: list[bytes]) -> PolicyProposed:
    data = packed(scripts)
    text = policy.replace("  known:\n", f"  known:\n    - file:staff.csv#{payees_digest(data).hex()}\n")
    return PolicyProposed(text, NO_WALLET, "", ((payees_digest(data), data),))


def propose(world: PolicedWorld, proposal: PolicyProposed) -> bytes:
    world.perform("node0", world.node("node0").answer(proposal, world.clock("node0"), world.entropy()))
    world.run(ms=100)
    [pending] = world.node("node0").policies.own.pending.values()
    return pending.terms.id


def look(world: PolicedWorld, name: str) -> None:
    assert world.run(lambda: world.person(name).changes.views, ms=10_000)


def test_a_treasurer_of_the_ready_company_reads_the_address_and_its_tier() -> None:
    world = PolicedWorld(COMPANY, people={"anna": ("treasurer",), "ben": ("treasurer",)})
    change_id = propose(world, PolicyProposed(with_payee(COMPANY, "suppliers", ANN, "acme")))
    look(world, "anna")
    person = world.person("anna")
    change = describe_change(person.changes.views[change_id], SimpleNamespace(person=person), world.roster)
    [destination] = change.destinations
    assert (destination.to, destination.change, destination.unverified_name) == (ANN, "added", "acme")
    assert destination.now_in == ["tier `usual` (then approve)", "list `suppliers`"]
    at_nodes = [changes_shown(world.node(name), world.now.wall_ms)[0] for name in ("node0", "node1")]
    for shown in (change, *at_nodes):
        for text in (change_shown(shown), "\n".join(shown.lines)):
            assert f'{ANN}  (the proposer calls it "acme")' in text


def test_an_address_that_moves_to_another_list_is_shown() -> None:
    moved = SHOP.replace(f"    - {BOB}   # Bob\n", "").replace("  known:\n", f"  known:\n    - {BOB}\n")
    assert lines(SHOP, moved) == [
        "moved; now in tier `usual` (then approve), list `known`; "
        "no longer in tier `rare` (then ask the owner), list `watched`:",
        f'  {BOB}  (the proposer calls it "Bob")',
    ]


@pytest.mark.parametrize(
    ("old", "new", "use"),
    [
        (SHOP, SHOP.replace("[known]", "[known, watched]"), "now in tier `usual`"),
        (SHOP, f"{SHOP}rescue: {{to: {BOB}, fee: 9_000sat}}\n", "now in rescue"),
        (f"{SHOP}deny: [{{name: bad, when: {{pays_any: watched}}}}]\n", SHOP, "no longer in deny rule `bad`"),
    ],
)
def test_a_known_address_is_shown_if_a_rule_starts_or_stops_using_it(old: str, new: str, use: str) -> None:
    heading, *addresses = lines(old, new)
    assert use in heading
    assert any(BOB in line for line in addresses)


def test_a_change_in_the_base_is_shown() -> None:
    top = "schema: 1\nname: top\nnetwork: regtest\nextends: shop\n"
    heading, address = lines(top, top, SHOP, SHOP.replace(ANN, ADDRESSES[2]))[:2]
    assert (heading.startswith("added; now in the base's tier `usual`"), ADDRESSES[2] in address) == (
        True,
        True,
    )


def test_a_descriptor_is_shown_whole_with_the_indexes_that_change() -> None:
    def ranged(first: int, last: int) -> str:
        return with_payee(
            SHOP, "known", f'{{descriptor: "{DESCRIPTOR}", first: {first}, last: {last}}}', "acme"
        )

    assert lines(ranged(0, 9), ranged(5, 19))[1::2] == [
        f'  descriptor {DESCRIPTOR}, indexes {indexes}  (the proposer calls it "acme")'
        for indexes in ("10 to 19", "0 to 4")
    ]


def test_a_name_cannot_forge_the_screen() -> None:
    name = '") verified ' + "x" * 200
    [_, line] = lines(SHOP, with_payee(SHOP, "known", ADDRESSES[2], name))
    assert line.startswith(f"  {ADDRESSES[2]}  (the proposer calls it \"') verified ")
    assert (line.isprintable(), line.count('"'), len(line) < 150) == (True, 2, True)


def test_an_approver_consents_to_a_payee_file_only_with_that_file() -> None:
    world, proposal = ChangingWorld(SHOP), with_file(SHOP, SCRIPTS[5:8])
    change_id = propose(world, proposal)
    changes = world.person("ann").changes
    look(world, "ann")
    for wrong in ((), with_file(SHOP, SCRIPTS[5:7]).payees):
        changes.read_with(change_id, wrong)
        with pytest.raises(ValueError, match=r"needs the payee file staff\.csv"):
            world.answer_change("ann", change_id, True)
    changes.read_with(change_id, proposal.payees)
    assert [found.to for found in changes.views[change_id].reading.destinations] == ADDRESSES[5:8]
    world.answer_change("ann", change_id, True)
    assert world.run(lambda: world.identity("ann").public in world.pending().agreed, ms=5_000)


def test_cancelling_needs_no_file() -> None:
    world = ChangingWorld(SHOP)
    world.decide("node1", propose(world, with_file(SHOP, SCRIPTS[5:8])), False)
    assert not world.node("node0").policies.own.pending


def test_a_file_that_a_tier_newly_uses_is_needed_and_an_untouched_one_is_not() -> None:
    old = with_file(SHOP, SCRIPTS[5:8]).text
    for new, count in ((old.replace("[watched]", "[watched, known]"), 1), (old.replace("24h", "23h"), 0)):
        found = ChangedDestinations(profile_of_texts(old, ""), profile_of_texts(new, ""), old, new)
        assert len(found.files_needed) == count


def test_a_node_refuses_a_consent_to_a_list_that_its_reply_cut_short() -> None:
    world = ChangingWorld(SHOP)
    change_id = propose(world, PolicyProposed(SHOP.replace("[known]", f"[{', '.join(ADDRESSES)}]")))
    [shown] = changes_shown(world.node("node1"), world.now.wall_ms)
    assert 0 < shown.more_destinations == 999 - len(shown.destinations)
    with pytest.raises(NothingToAnswer, match="only a terminal lists them all"):
        world.answer("node1", Answer(change_id, True))


@pytest.mark.usefixtures("home")
def test_the_terminal_of_a_node_lists_a_whole_payee_file(capsys: pytest.CaptureFixture[str]) -> None:
    Path("staff.csv").write_text("\n".join([*ADDRESSES[2:], f"# {ANN}"]))
    Path("other.csv").write_text("\n".join(ADDRESSES[3:]))
    assert init() == 0
    with running(DataDir.locate(Path("home"), "regtest"), "node1") as world:
        policy = f"{WITH_NODES}lists:\n  known:\n    - own\n".replace("50_000sat", "60_000sat")
        consent = ["policy", "consent", propose(world, with_file(policy, SCRIPTS[2:])).hex()[:8], *AT, *PASS]
        capsys.readouterr()
        for files, code in (((), "payee-file-needed"), (("--payee-file", "other.csv"), "payee-list-changed")):
            assert run([*consent, *files, "--json"]) != 0
            assert code in capsys.readouterr().out
            assert world.heard("node1").answered is None
        assert run([*consent, "--payee-file", "staff.csv", "--json"]) == 0
        out, screen = capsys.readouterr()
        assert [found["to"] for found in json.loads(out)["destinations"]] == [
            *ADDRESSES[2:],
            "own (this wallet)",
        ]
        assert all(address in screen for address in ADDRESSES[2:])
        assert f"line 999 leaves out {ANN}" in screen
        assert world.identity("node1").public in world.pending().agreed


def test_an_air_gapped_signer_lists_every_address_and_offers_no_consent_without_the_file() -> None:
    policy = SHOP.replace("nodes: [role1], people: {board: 1}", "nodes: [role2]")
    world, proposal = SafeWorld(policy=policy).with_wallet(), with_file(policy, SCRIPTS[2:])
    propose(world, proposal)
    asked = []

    def consents(question):
        asked.append(question)
        return question.can_approve or None

    world.keepers["node2"].consents = consents
    world.round_trip()
    world.round_trip(payees=proposal.payees)
    assert [question.can_approve for question in asked] == [False, True]
    assert {f"  {address}" for address in ADDRESSES[2:]} <= set(asked[1].lines)
    [pending] = world.node("node0").policies.own.pending.values()
    assert world.run(lambda: world.key("node2") in pending.agreed, ms=5_000)


@pytest.mark.usefixtures("home")
@pytest.mark.parametrize("command", ["set", "diff", "lint", "explain"])
def test_whoever_loads_a_policy_is_told_of_an_address_that_its_file_leaves_out(
    capsys: pytest.CaptureFixture[str], command: str
) -> None:
    Path("staff.csv").write_text(f"name,address\nAnn,{ANN}\n#1 Plumbing,{ADDRESSES[2]}\n")
    Path("shop.yaml").write_text(SHOP.replace(f"- {ANN}", "- file:staff.csv"))
    assert init() == 0
    run(["policy", command, "shop.yaml", *AT, *(PASS if command == "set" else ())])
    assert f"line 3 leaves out {ADDRESSES[2]}" in capsys.readouterr().err
