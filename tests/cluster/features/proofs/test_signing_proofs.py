"""A cluster signs a text once its people have approved it."""

from worlds.message_proofs import TEXT, prove, signatures_of
from worlds.policed import FRIENDS, PolicedWorld

from taproot.message_proofs import verify_message


def test_a_frost_wallet_signs_a_text_with_each_address():
    world = PolicedWorld(FRIENDS)
    signatures = signatures_of(prove(world, world.make_wallet()))
    assert len(signatures) == 2
    for address, signature in signatures.items():
        assert verify_message(address, TEXT, signature)
        assert not verify_message(address, TEXT + ".", signature)
