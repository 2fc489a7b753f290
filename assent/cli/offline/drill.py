"""An offline node's drill, at the device that asks: it chooses the challenge, and checks the answer itself."""

from __future__ import annotations

import os
from collections.abc import Sequence

from assent.cli.call import Call
from assent.cli.offline.relay import Post
from cluster.messages.offline import Drilled
from cluster.requests.drills import proves_alone
from cluster.storage.datadir import DataDir
from cluster.storage.files import read_private, write_private

_FILE = "offline-drill"


def challenge(datadir: DataDir) -> bytes:
    """A new one; the answers to earlier ones prove nothing from here on."""
    nonce = os.urandom(32)
    write_private(datadir.path / _FILE, nonce)
    return nonce


def check(call: Call, line: Post, node: bytes, drilled: Sequence[Drilled]) -> dict[str, bool]:
    """For each wallet of that node that is known here, whether it has shown that it signs."""
    file, name = line.datadir.path / _FILE, line.roster.name_of(node)
    nonce = read_private(file) if file.exists() else os.urandom(32)
    found = {}
    for wallet in line.wallets():
        me, its = (
            wallet.charter.participant(node),
            [one for one in drilled if one.wallet_id == wallet.wallet_id],
        )
        if me is not None:
            signs = found[wallet.charter.name] = bool(its) and proves_alone(wallet, me, nonce, its[0])
            said = "signs, and its copy fits" if signs else "IS NOT SHOWN TO SIGN"
            call.output.talk(f"wallet {wallet.charter.name}: {name} {said}")
    return found
