"""A thief of the first device gets no more signed in a day than `who-can` says, fees included.

He takes the pocket money first, if there is any, and then pays the wallet itself at a high fee.
"""

import json
import re

import pytest
from worlds.pairings import READY
from worlds.policed import PolicedWorld
from worlds.spends import STRANGER

from assent.cli.commands import run
from cluster.features.pairing.protocol.set_ups import node_policies
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

PEOPLE = dict.fromkeys(("ann", "ben", "cara"), ("treasurer",))
SIGNS_ANYTHING = """\
schema: 1
name: stolen
network: regtest
limits: {amount: {sent: unlimited}, velocity: unlimited}
tiers: [{name: all, when: {pays_only: anyone}, then: approve}]
"""


def told(texts, threshold, folder, capsys):
    """Return the total that the command prints, and its JSON for the same loss."""
    files = [folder / f"{number}.yaml" for number in range(len(texts))]
    for file, text in zip(files, texts, strict=True):
        file.write_text(text)
    roles = ",".join(f"role{number}" for number in range(len(texts)))
    command = ["policy", "who-can", *map(str, files), "--roles", roles, "--threshold", str(threshold)]
    assert run([*command, "--stolen", "role0"]) == 0
    total = re.search(r"in 24h: (?:at most )?([\d_]+)", capsys.readouterr().out)[1]
    assert run([*command, "--stolen", "role0", "--json"]) == 0
    losses = json.loads(capsys.readouterr().out)["worst_losses"]
    return int(total), next(loss for loss in losses if (loss["window"], loss["place"]) == ("24h", "any"))


def times_signed(world, wallet, script, sats, fee_sats):
    """Repeat a payment from new coins until it is no longer signed."""
    for times in range(30):
        txid = world.entropy()[:32]
        coins = [Coin(OutPoint(txid, at), 1_000_000, WalletPath(0, 0)) for at in range(4)]
        paid = [Payment(script, sats)]
        psbt = build_psbt(
            wallet.public, coins=coins, payments=paid, fee_sats=fee_sats, change=WalletPath(1, 0)
        )
        view = world.request(wallet, psbt)
        if not world.run(lambda view=view: view.final is not None, ms=2_000):
            return times
    raise AssertionError("nothing limits the thief")


@pytest.mark.parametrize(("set_up", "t", "n"), [("solo", 2, 3), ("couple", 2, 3), ("company", 3, 5)])
def test_no_more_leaves_than_is_told(set_up, t, n, tmp_path, capsys):
    world = PolicedWorld("", t, n, people=PEOPLE)
    texts = node_policies(set_up, world.roster, READY, last=world.node_names[-1])
    for name, text in zip(world.node_names, (SIGNS_ANYTHING, *texts[1:]), strict=True):
        world.adopt(name, text)
    wallet = world.make_wallet()
    payments = times_signed(world, wallet, STRANGER, 165_000, 1_000)
    transfers = times_signed(world, wallet, wallet.public.script(WalletPath(0, 1)), 1_000_000, 48_000)
    burnt = payments * 1_000 + transfers * 48_000
    left = payments * 165_000 + burnt

    total_sats, loss = told(texts, t, tmp_path, capsys)
    assert loss["sats"] < left <= total_sats == loss["total_sats"]
    assert burnt <= loss["fees_sats"]
