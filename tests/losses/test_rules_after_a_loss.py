"""After each loss in a ready set-up, no fewer people must approve a payment, and the same once budgets have refilled.

`ASSENT_LOSSES=all` runs every cell.
"""

from __future__ import annotations

import os
from collections.abc import Callable

import pytest
from losses.approvers import Table, fewer, who_must_approve
from losses.first_device import STICK, replace_first_device, restore_first_device
from losses.owners import DAY_S, HOUR_S, Owners, opened
from losses.page import section
from losses.restoring import recover, restore_device, restore_phone, wipe
from losses.routines import NEW_ADDRESS, await_question, pay_largest_without_signer
from losses.set_ups import COMPANY, COUPLE, READY, SOLO_IN_HAND, TIERS_IN_HAND, Made, SetUp
from losses.successors import replace_node
from pages.typed_commands import typed
from worlds.waiting import eventually

from cluster.protocol.requests.subject import request_number

Story = Callable[[Owners, str], None]
HEADLINE: list[tuple[SetUp, str, Story]] = [
    (TIERS_IN_HAND, "home", restore_first_device),
    (TIERS_IN_HAND, "home", replace_first_device),
]
CELLS = [
    *HEADLINE,
    (TIERS_IN_HAND, "phone", restore_phone),
    (TIERS_IN_HAND, "offline", restore_device),
    (SOLO_IN_HAND, "home", restore_first_device),
    (SOLO_IN_HAND, "home", replace_first_device),
    *(
        (set_up, name, story)
        for set_up in READY
        for name in set_up.nodes
        for story in (
            (restore_first_device, replace_first_device)
            if name == set_up.nodes[0]
            else (restore_device, replace_node)
        )
    ),
]
MOST_COMMANDS = {restore_first_device: 5, replace_first_device: 10}
SECTIONS = {
    restore_first_device: ("restore-a-device", "Restore the first device"),
    replace_first_device: ("replace-a-device", "Replace the first device"),
}


@pytest.mark.parametrize(
    ("set_up", "lost", "story"),
    CELLS if os.environ.get("ASSENT_LOSSES") == "all" else HEADLINE,
    ids=lambda value: getattr(value, "__name__", str(value)),
)
def test_a_loss_leaves_the_approvals_as_they_were(
    set_up: SetUp,
    lost: str,
    story: Story,
    made: Callable[[SetUp], Made],
    tmp_path_factory: pytest.TempPathFactory,
) -> None:
    with opened(made(set_up), tmp_path_factory.mktemp("cell")) as owners:
        before = who_must_approve(owners)
        assert before["large", "at once"] == approvers_of_a_large_payment(set_up)
        owners.typed.clear()
        story(owners, lost)
        if story in MOST_COMMANDS:
            check_count(owners, SECTIONS[story], MOST_COMMANDS[story])
        assert not fewer(before, who_must_approve(owners))
        refill(owners, before)
        if (set_up, lost) == (TIERS_IN_HAND, "home"):
            pay_largest_without_signer(owners)


def test_pay_shows_the_number_that_a_restored_first_device_asks_for(made, tmp_path_factory) -> None:
    with opened(made(TIERS_IN_HAND), tmp_path_factory.mktemp("cell")) as owners:
        restore_first_device(owners, "home")
        paying = owners.begins(f"pay {NEW_ADDRESS} 0.001btc --fee 2sat/vB", "home")
        request_id, number = paying.see(r"(?s)request (\w+).*?verification number: (\d{6})").groups()
        await_question(owners, "home", request_id)
        [request] = owners.looks("pending", "home")["pending"]
        assert request["number"] and number == request_number(bytes.fromhex(request["id"]))


def test_devices_that_are_given_another_policy_are_found_out(
    made: Callable[[SetUp], Made], tmp_path_factory: pytest.TempPathFactory
) -> None:
    with opened(made(TIERS_IN_HAND), tmp_path_factory.mktemp("cell")) as owners:
        before, file = who_must_approve(owners), owners.root / "solo.yaml"
        for name in ("home", "phone"):
            wipe(owners, name)
            recover(owners, f"recover --name {name} --backup copy.json", name, owners.first_backup, reply="n")
        owners.handset = None
        owners.types(f"policy new solo --out {file}", "home")
        for name in ("home", "phone"):
            owners.types(f"policy set {file}", name)
        assert fewer(before, who_must_approve(owners))["large", "at once"] == [{"home", "phone"}]


def approvers_of_a_large_payment(set_up: SetUp) -> set[frozenset[str]]:
    """Return what the manual promises, so that a comparison of two wrong tables cannot pass."""
    first, second, third = set_up.treasurers or set_up.nodes
    if set_up == COUPLE:
        return {frozenset((first, second))}
    with_third = {frozenset((first, third)), frozenset((second, third))}
    return with_third if set_up.name == "tiers" else {*with_third, frozenset((first, second))}


def check_count(owners: Owners, place: tuple[str, str], most: int) -> None:
    """Check that only the section's commands were typed, and count all but those that carry a file.

    A company has an owner for each device, so there each one's commands are counted.
    """
    page = typed(section(*place))
    assert all(any(line.startswith(own) for own in page) for line, _ in owners.typed), owners.typed
    devices = [at for line, at in owners.typed if STICK not in line and at not in owners.air_gapped]
    print(f"{len(devices)} commands")
    assert (max(map(devices.count, devices)) if owners.set_up == COMPANY else len(devices)) <= most


def refill(owners: Owners, before: Table) -> None:
    """Let the budgets' day pass, and wait until the same approvals are needed as `before`."""
    for name in owners.running:  # a restored node dates its used-up budgets some seconds after its start
        owners.until(lambda name=name: owners.looks("quarantine show", name)["settled"], f"{name} signs")
    owners.let_pass(DAY_S + HOUR_S)
    for name in owners.running:
        owners.looks("status", name)
    if owners.handset:  # a phone counts the day once its owner confirms the date, as any approval does
        owners.handset.open()
        owners.handset.taps("confirm-clock")
    differences = {}

    def is_same() -> bool:
        after = who_must_approve(owners)
        differences.clear()
        differences.update({key: (before[key], after[key]) for key in before if before[key] != after[key]})
        return not differences

    eventually(is_same, lambda: differences, pause_s=1)
