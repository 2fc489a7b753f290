"""A replay never repeats a nonce in another session, even where the device's randomness is stuck."""

from itertools import permutations

import pytest
from worlds.air_gapped import SafeWorld
from worlds.spends import payment

from cluster.protocol.messages.kinds import NO_ID, Request
from cluster.protocol.requests.subject import read_once
from cluster.protocol.wallets.scheme import Signer
from curve import SecretScalar


def nonce(number):
    return SecretScalar.from_bytes(number.to_bytes(32)).point().to_bytes() * 2


@pytest.mark.parametrize("scheme", ["frost", "musig2"])
def test_another_signer_set_order_nonce_or_message_is_another_nonce(scheme):
    world = SafeWorld(3, 4, scheme=scheme).with_wallet()
    vault, wallet, met = world.premises("node3").vault, world.wallet, {}
    for amount in (1_000, 1_001):
        subject = read_once(wallet, Request(payment(wallet, amount_sats=amount, coins=2), "", NO_ID), NO_ID)
        for who in permutations(range(3), 2):
            for numbers in [(1, 2), (2, 1), (1, 3)]:
                others = [Signer(one, (nonce(number),) * 2) for one, number in zip(who, numbers, strict=True)]
                tasks = subject.tasks(frozenset({*who, 3}))
                pubnonces, psigs = vault.sign_last(wallet, "", 3, others, tasks, bytes(32))
                subject.route.group.check([*others, Signer(3, pubnonces)], {3: psigs}, tasks)
                for task, pubnonce, psig in zip(tasks, pubnonces, psigs, strict=True):
                    session = (frozenset(who), sum(numbers), task.sighash, psig)
                    assert met.setdefault(pubnonce, session) == session
    assert len(met) >= 2 * 3 * 2 * 2
    assert not met.keys() & set(vault.sign_last(wallet, "", 3, others, tasks, b"\x01" * 32)[0]), (
        "fresh randomness"
    )
