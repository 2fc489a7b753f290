"""The forms of `assent prove` that check a proof."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from msgspec.structs import asdict

from assent._client.proofs.chain_check import ChainAccess, CheckedReserves, check_reserves
from assent._client.proofs.checking import check_address_proof, invalid
from assent._client.proofs.events import counted
from assent._client.proofs.proof_file import AddressProof, ReservesText, read_proof
from assent._client.proofs.refusals import outer_space, pasted_character
from assent._device.directory.locating import NETWORKS, find_datadir
from assent.cli.common.call import Call
from assent.cli.common.output import btc_and_sat
from assent.cli.money.backend_urls import Credentials, backends_of, proxy_of
from cluster.admin.dates import local_date
from cluster.admin.signing.proof_shown import text_rows
from cluster.errors import Refused, one_line
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import read_config
from taproot import Network
from taproot.scripts import address_in

__all__ = ["Backend", "check_file", "check_pasted"]

_MOST_NAMED = 50


@dataclass(frozen=True, slots=True)
class Backend:
    """The options that choose the chain backend of a check."""

    chain: tuple[str, ...]
    cookie_file: Path | None
    password_file: Path | None
    certificate: str
    socks: str


def check_pasted(call: Call, address: str, text: str, signature: str) -> None:
    """Check a signature, which a mail program may have broken into lines."""
    try:
        _check_address(call, AddressProof(1, address_in(address), text, "".join(signature.split())))
    except Refused as error:
        if error.code == "proof-signature" and (advice := _typing_advice(text)):
            raise Refused(f"{error}{advice}", code=error.code) from None
        raise


def check_file(call: Call, file: Path, backend: Backend, expected: str | None) -> None:
    """Check the proof in a file. If `expected` is given, it must be the proof's text, or for reserves its challenge."""
    proof = read_proof(file)
    if isinstance(proof, AddressProof):
        _compare("text", proof.message, expected)
        _check_address(call, proof)
        return
    if (text := ReservesText.parse(proof.message)) is not None:  # the check refuses any other text
        _compare("challenge", text.challenge, expected)
    access = _access(call, proof.network, backend)
    checked = check_reserves(call.output.report, proof, access, _network(call))
    lines = _reserves_lines(checked, is_compared=expected is not None)
    call.output.give({"kind": "reserves", **asdict(checked)}, "\n".join(lines))


def _compare(what: str, signed: str, expected: str | None) -> None:
    if expected is not None and signed != expected:
        reason = f"its {what} is “{one_line(signed[:200])}”, not that of --message{_typing_advice(expected)}"
        raise Refused(invalid(reason), code="proof-other-text")


def _typing_advice(text: str) -> str:
    unseen = pasted_character(text) or outer_space(text)
    return f"; --message has {unseen}, so remove that and check again" if unseen else ""


def _network(call: Call) -> Network | None:
    return None if call.network is None else Network(call.network)


def _check_address(call: Call, proof: AddressProof) -> None:
    check_address_proof(proof, _network(call))
    lines = [
        f"valid: {proof.address} has signed this text",
        *text_rows(proof.message),
        "This shows control of the address. No coin was looked up, whatever the text says.",
    ]
    call.output.give(
        {"kind": "address", "address": proof.address, "message": proof.message}, "\n".join(lines)
    )


def _access(call: Call, network: Network, backend: Backend) -> ChainAccess:
    """Use this device's settings where no option is given, so that a check never bypasses its proxy."""
    credentials = Credentials(backend.cookie_file, backend.password_file, backend.certificate)
    backends, access = backends_of(backend.chain, network, credentials), ChainAccess()
    for name in sorted(NETWORKS, key=lambda name: name == network.value):
        if exists(DataDir.locate(call.datadir, name).config_file):
            datadir = find_datadir(call.datadir, name, "client")
            config = read_config(datadir)
            access = ChainAccess(socks=config.socks or access.socks)
            if name == network.value:
                headers_file = datadir.headers_file if config.is_client_or_viewer else None
                access = ChainAccess(config.chain, config.socks, headers_file)
    if backend.chain:
        access = ChainAccess(backends, access.socks)
    return replace(access, socks=proxy_of(backend.socks)) if backend.socks else access


def _reserves_lines(checked: CheckedReserves, *, is_compared: bool) -> Iterator[str]:
    network = checked.network
    yield f"valid: a proof of reserves on {network.value}" + (
        "" if network is Network.MAINNET else ", a test network whose coins have no value"
    )
    yield from text_rows(checked.message)
    yield f"block {checked.height:,} of {_date(checked.block_time_s)} is in the best chain"
    yield (
        f"at that block: {btc_and_sat(checked.proven_sats)}, in {counted(checked.coins, 'coin')} on "
        f"{counted(checked.addresses, 'address', 'addresses')}"
    )
    for coin in checked.spent_since[:_MOST_NAMED]:
        yield f"  spent since, in block {coin.height:,}: {coin.coin}, {coin.sats:,} sat"
    if (more := len(checked.spent_since) - _MOST_NAMED) > 0:
        yield f"  and {more:,} more, which --json lists"
    yield (
        f"still unspent at block {checked.tip_height:,} of {_date(checked.tip_time_s)}: "
        f"{btc_and_sat(checked.unspent_sats)}"
    )
    if checked.immature_sats:
        yield f"  of that, newly mined and not yet spendable: {btc_and_sat(checked.immature_sats)}"
    challenge = "The challenge is" if is_compared else "Compare the challenge with"
    yield f"The chain is as {one_line(checked.backend)} shows it. {challenge} the one that you gave."
    yield "This shows control of these coins, but not debts, and not that the coins were not borrowed."


def _date(time_s: int) -> str:
    return local_date(time_s * 1000, with_zone=True)
