"""A phone pairs with two computers through a link, creates a wallet with them, and signs when its owner approves."""

from __future__ import annotations

from pathlib import Path

import pytest
from e2e.joined import COMMON, FRIEND, OWN, Devices, type_codes
from e2e.tour import free_port
from worlds.phone_owner import PhoneOwner

from assent.demo.regtest import RegtestChain
from cluster.errors import AuthenticationError
from cluster.features.pairing.protocol.participant import NameTaken
from cluster.features.phone.device.phone import OPEN_MS
from cluster.protocol.machine.step import Now
from cluster.protocol.wallets.backup import read_backup
from taproot import Coin, Network, OutPoint, Payment, WalletPath, address_to_script, build_psbt


def test_a_phone_joins_signs_and_signs_again_after_it_was_closed(tmp_path: Path) -> None:
    gateway = f"127.0.0.1:{free_port()}"
    devices = Devices(tmp_path, names=("home", "offline", "phone"))
    owner = PhoneOwner()
    try:
        home = devices.start("--phone", "--page", "http://127.0.0.1:8080/", "--door", gateway)
        link = home.see(r"\n    (http://\S+)\n")[1]
        offline = devices.join("offline")
        made = _joined(owner, link, home, offline)
        assert {at.see(r"\n(bcrt1\w+)\n")[1] for at in (home, offline)} == {made["address"]}
        assert home.end() == offline.end() == 0

        chain = RegtestChain(tmp_path / "chain")
        public = read_backup(made["backup"].encode())[1].public
        txid, vout, sats = chain.fund(address_to_script(made["address"], Network.REGTEST))
        coin = Coin(OutPoint(txid, vout), sats, WalletPath(0, 0))
        assert devices.run("offline", "stop").returncode == 0
        chain.mine([_paid(devices, owner, public, coin, "first")])

        # Reopen the phone. Its journal and passkey are enough to sign the next payment.
        again = PhoneOwner(owner.closes())
        owner = again
        assert owner.phone.state()["stage"] == "member"
        assert owner.does(lambda: owner.phone.live(None)) == {"needs_secret": True}
        owner.does(lambda: owner.phone.live(owner.secret))
        assert _paid(devices, owner, public, coin, "second")

        # With the third device off, the phone's clock is in doubt. It proposes a change, and home times it.
        assert owner.asks({"do": "status"})["clock_missing"] == ("offline",)
        text = owner.asks({"do": "policy"})["policies"][0]["text"].replace("cooldown: 48h", "cooldown: 1h")
        owner.asks({"do": "set-policy", "text": text, "base": "", "wallet": ""}, proven=True)
        [age] = owner.until(lambda: list(owner.phone._running.node.policies.own.ages.values()))
        assert len(age.witnesses) == 1

        # The idle phone sleeps, so only its wall clock advances.
        clock = owner.world.now
        owner.world.now = lambda: Now(clock().wall_ms + OPEN_MS, clock().monotonic_ms)
        owner.until(lambda: ("locked", {}) in owner.world.events)
        with pytest.raises(AuthenticationError):
            owner.asks({"do": "pending"})
    finally:
        owner.closes()
        devices.close()


def _joined(owner: PhoneOwner, link: str, home, offline) -> dict:
    """Take the phone through pairing to the first address."""
    phone = owner.phone
    found = owner.does(lambda: phone.look(link))
    assert (found["host"], found["network"], found["wanted"]) == ("home", "regtest", 3)
    assert len(owner.does(lambda: phone.create(owner.secret, b"passkey", "home", "node"))["words"]) == 24
    with pytest.raises(NameTaken):
        owner.does(lambda: phone.sit(link, owner.secret))
    plan = owner.does(lambda: phone.sit(link, owner.secret, "phone"))
    assert plan["names"] == ["home", "offline", "phone"]
    assert not any(policy["foreign"] for policy in plan["policies"])
    assert {at.see(COMMON)[1] for at in (home, offline)} == {" ".join(plan["common"])}
    own = {"home": home.see(OWN)[1], "offline": offline.see(OWN)[1], "phone": " ".join(plan["own"])}
    for at in (home, offline):
        type_codes(at, own)
    assert plan["asked"] == ["home", "offline"]
    mistyped = {**own, "offline": "abandon ability"}
    assert owner.does(lambda: phone.agree(mistyped, owner.secret)) == {"wrong": "offline"}
    return owner.does(lambda: phone.agree(own, owner.secret), 180)


def _paid(devices: Devices, owner: PhoneOwner, public, coin: Coin, note: str) -> bytes:
    """Request a payment on home, and approve it on the phone with the passkey."""
    sats = 20_000 if note == "first" else 30_000  # home approves such small amounts automatically
    psbt = build_psbt(
        public,
        coins=[coin],
        payments=[Payment.to_address(FRIEND, sats, Network.REGTEST)],
        fee_sats=1_000,
        change=WalletPath(1, 0),
    )
    file = devices.root / f"{note}.psbt"
    file.write_bytes(psbt)
    at = devices.begin("home", "sign", str(file), "--note", note, "--tx")
    at.answer("Passphrase: ", "the passphrase of home")
    [asked] = owner.until(lambda: owner.asks({"do": "pending"})["pending"])
    assert (asked["sent_sats"], asked["note"], asked["payments"][0]["to"]) == (sats, note, FRIEND)
    assert not owner.phone._running._vault.is_open
    owner.asks({"do": "answer", "id": asked["id"], "yes": True}, proven=True)
    transaction = bytes.fromhex(at.see(r"\n(0[12]0000000001[0-9a-f]+)\n")[1])
    assert at.end() == 0, at.screen
    owner.until(lambda: not owner.phone._running._vault.is_open)
    return transaction
