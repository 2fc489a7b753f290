"""Our lockups and claims, and the test provider's, against those of boltz-core (reverse_swaps.mjs)."""

import json
from pathlib import Path

import pytest
from btclib.tx import Tx
from coincurve import PublicKeyXOnly
from msgspec.structs import replace
from worlds.reverse_provider import reverse_tree

from assent._client.channels.loop_out.rules import CLAIM_VSIZE, claim_tx
from assent._client.channels.loop_secrets import LoopSecrets
from lightning.bolt3.tx import Output
from taproot import Network, script_to_address
from taproot.lightning.reverse_swaps import reverse_lockup
from taproot.spend import LoopTerms

SWAPS = json.loads(Path(__file__).with_name("reverse_swaps.json").read_text())


@pytest.mark.parametrize("swap", SWAPS, ids=lambda swap: str(swap["timeout"]))
def test_scripts_address_and_claim_equal_those_of_boltz_core(swap):
    secrets, provider = (
        LoopSecrets(bytes.fromhex(swap["preimage"] + swap["secret"])),
        bytes.fromhex(swap["provider"]),
    )
    key, timeout = secrets.claim_key, swap["timeout"]
    lockup = reverse_lockup(LoopTerms(provider, key, timeout, 100_000, 300), secrets.payment_hash)
    expected = bytes.fromhex(swap["claim_leaf"]), bytes.fromhex(swap["refund_leaf"]), swap["address"]
    assert (
        lockup.claim.script,
        lockup.refund.script,
        script_to_address(lockup.script, Network.REGTEST),
    ) == expected
    assert reverse_tree(secrets.payment_hash, key, provider, timeout) == expected

    theirs = Tx.parse(swap["claim"])
    claim = claim_tx((theirs.vin[0].prev_out.tx_id[::-1], 1), 99_700, b"\x51\x20" + key[1:])
    claim = replace(claim, spent=(Output(100_000, lockup.script),))
    ours = secrets.signed(claim, lockup.claim)
    # boltz-core signs with random nonces, so the signatures differ, but must be of one digest.
    signatures = [tx.vin[0].script_witness.stack[0] for tx in (Tx.parse(ours), theirs)]
    assert all(
        PublicKeyXOnly(key[1:]).verify(each, claim.digest(0, lockup.claim.script)) for each in signatures
    )
    assert (ours.replace(*signatures).hex(), theirs.vsize) == (swap["claim"], CLAIM_VSIZE)
