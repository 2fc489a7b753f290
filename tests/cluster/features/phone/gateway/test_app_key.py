# tier: quick
"""The TLS key of the app's listener, and its pin."""

import hashlib
import pickle
from types import SimpleNamespace

import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from assent._client.rescue.without_coordinator import PhoneAccess, _open_gateway
from assent._device.directory.datadir import make_datadir, make_part
from assent._device.phone.gateway import app_address
from cluster.errors import StateError
from cluster.features.pairing.protocol.gateway import is_pin
from cluster.features.phone.gateway.address import GatewayAddress
from cluster.features.phone.gateway.app_key import AppKey, certificate_pin, store_pin
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import Config
from cluster.process.settings.gateway_config import app_gateway_at
from cluster.protocol.keys.sealed import MINIMUM_COST
from cluster.protocol.keys.seed import Seed

ENTROPY = bytes(range(32))
PIN = "4698ec1iocehrxxez4ert5gbxomyg9ncikr1lfb7z8uptbrd0y"
ORDER = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551


def test_the_pin_of_a_seed_never_changes() -> None:
    """Phones store the pin. The second half derives it again without our code."""
    assert AppKey(Seed(ENTROPY).keys("mainnet").gateway_key()).pin == PIN
    label = b"\0\x06assent\0\x0fgateway tls key\0\x07mainnet\0\x04\0\0\0\0"
    secret = HKDF(SHA256(), 32, b"assent/seed/1", label).derive(ENTROPY)
    key = ec.derive_private_key(int.from_bytes(secret, "big"), ec.SECP256R1()).public_key()
    digest = hashlib.sha256(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo))
    assert int(PIN, 36) == int(digest.hexdigest(), 16)


def test_each_network_has_its_own_pin() -> None:
    assert AppKey(Seed(ENTROPY).keys("signet").gateway_key()).pin != PIN


@pytest.mark.parametrize("number", [0, 1, ORDER - 1, ORDER, 2**256 - 1])
def test_every_secret_gives_a_key(number: int) -> None:
    key = AppKey(number.to_bytes(32, "big"))
    assert is_pin(key.pin) and key.server_context()


def test_the_key_cannot_be_pickled() -> None:
    with pytest.raises(TypeError):
        pickle.dumps(AppKey(ENTROPY))


@pytest.mark.parametrize("certificate", [b"", b"\x30\x03\x02\x01\x01"])
def test_an_unreadable_certificate_has_no_pin(certificate: bytes) -> None:
    assert certificate_pin(certificate) == ""


def test_a_new_coordinators_address_needs_no_passphrase(tmp_path) -> None:
    datadir, config, seed = DataDir(tmp_path, "mainnet"), Config("coordinator", "c", "mainnet"), Seed(ENTROPY)
    make_datadir(datadir, config, seed, make_part(config, seed, "tcp://127.0.0.1:1", ()), b"x", MINIMUM_COST)
    assert app_address(app_gateway_at("Home.example"), datadir) == f"{PIN}.home.example:7716"


@pytest.mark.parametrize("content", [None, b"", b"\xff" * 50, PIN[1:].encode(), b"z" * 50])
def test_a_missing_or_damaged_pin_gives_no_address_until_it_is_stored_again(tmp_path, content) -> None:
    datadir, app = DataDir(tmp_path, "regtest"), app_gateway_at("home")
    datadir.create()
    if content is not None:
        (datadir.path / "gateway.pin").write_bytes(content)
    with pytest.raises(StateError) as wrong:
        app_address(app, datadir)
    assert wrong.value.code == "no-gateway-pin"
    store_pin(datadir, PIN)
    assert app_address(app, datadir) == f"{PIN}.home:7716"


def test_a_repeated_rescue_offers_the_same_pin() -> None:
    opened = []
    phones = PhoneAccess(GatewayAddress("127.0.0.1", 7712), "#d=localhost:7712", app_gateway_at("localhost"))
    links = _open_gateway(SimpleNamespace(open_gateway=opened.extend), phones, Seed(ENTROPY).keys("mainnet"))
    assert links == ["#d=localhost:7712", f"assent:#d={PIN}.localhost:7716"]
    assert [address.port for address in opened] == [7712, 7716]
