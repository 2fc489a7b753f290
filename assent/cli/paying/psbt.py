"""`assent psbt`: show a PSBT, and exchange it with external co-signers."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import click

from assent._client.psbt.cosigners import export_psbt, import_on_client, import_on_node
from assent._client.psbt.inspection import inspect
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.client import as_client
from assent.cli.common.options import leaf_option, tx_option
from assent.cli.common.psbt_files import PsbtFile, need_free
from cluster.errors import UsageError
from cluster.process.settings.config import read_config
from policy.profile.spend_words import refund_line, swap_lines
from taproot import Network, PsbtFacts, PsbtRefused
from taproot.spend import Swap

__all__ = ["psbt"]

_file_argument = click.argument("file", type=click.Path(path_type=Path))
_wallet_option = click.option("--wallet", default="", help="Wallet name (needed only if there are several).")


@click.group()
def psbt() -> None:
    """Show a PSBT, and exchange it with external co-signers."""


@psbt.command()
@common
@_file_argument
@click.option(
    "--wallet",
    default="",
    help="Mark the inputs and change outputs that belong to this wallet (default: try every wallet).",
)
def show(call: Call, *, file: Path, wallet: str) -> None:
    """Show the inputs, outputs, fee and signing progress of the PSBT in FILE.

    This is for information only: each node parses and checks the PSBT itself.

    \b
    Examples:
      assent psbt show payment.psbt
    """
    content, datadir = PsbtFile.read(file).psbt, call.locate_if_any("client")
    if datadir is None and call.network is None:
        call.output.talk(
            "no wallet here, so addresses are shown for mainnet; use --network for another network"
        )
    network = Network(call.network or ("mainnet" if datadir is None else datadir.network))
    with _naming_file(file):
        inspection = inspect(content, network, datadir, wallet)
    text = "\n".join([*_lines(inspection.facts), *inspection.unusual.lines()])
    call.output.give({**_facts(inspection.facts), **inspection.unusual.facts()}, call.output.amounts(text))


@psbt.command()
@common
@_file_argument
@_wallet_option
@leaf_option
@click.option(
    "--with",
    "signers",
    default="",
    help=(
        "Comma-separated names of the nodes and co-signers that will sign (default: the first group of "
        "signers that the wallet allows)."
    ),
)
@click.option(
    "--out", type=click.Path(path_type=Path), help="Output file (default: NAME.export.psbt next to FILE)."
)
def export(call: Call, *, file: Path, wallet: str, leaf: str, signers: str, out: Path | None) -> None:
    """Prepare the PSBT in FILE for an external co-signer, such as a hardware wallet.

    This adds the fields that the co-signer needs for MuSig2 signing, or for signing a recovery script. It also
    removes existing nonces and signatures, so that an old signing round is never continued.
    """
    source, names = PsbtFile.read(file), [name.strip() for name in signers.split(",")] if signers else []
    with _naming_file(file):
        exported = export_psbt(call.locate("client"), wallet, source.psbt, leaf, names, call.output.report)
    target = out or source.beside("export")
    source.write(target, exported.psbt)
    call.output.give(
        {"psbt": str(target), "wallet": exported.wallet, "leaf": leaf, "signers": exported.signers},
        f"{target}: for {', '.join(exported.signers)}",
    )


@psbt.command("import")
@common
@passphrase_options
@_file_argument
@_wallet_option
@leaf_option
@click.option(
    "--out", type=click.Path(path_type=Path), help="Output file (default: NAME.signed.psbt next to FILE)."
)
@tx_option
def import_(call: Call, *, file: Path, wallet: str, leaf: str, out: Path | None, tx: bool) -> None:
    """Finalize and verify the PSBT in FILE after an external co-signer has signed it.

    If the nodes signed at this client's request, they are told that the transaction is complete. If the
    co-signer has so far added only its nonces, run `assent sign` instead.
    """
    source = PsbtFile.read(file)
    target = out or (None if tx else source.beside("signed"))
    need_free(target)
    datadir = call.locate("client")
    with _naming_file(file):
        if read_config(datadir).is_client_or_viewer:
            with as_client(call, pays=True) as client:
                imported = import_on_client(client, wallet, source.psbt, leaf)
        else:
            imported = import_on_node(datadir, wallet, source.psbt, leaf, call.output.report)
    final = imported.final
    if target is not None:
        source.write(target, final.psbt)
    call.output.give(
        {
            "wallet": imported.wallet,
            "state": "final",
            "txid": final.txid_hex,
            "transaction": final.tx.hex(),
            "psbt": None if target is None else str(target),
        },
        final.tx.hex() if tx else str(target),
    )


@contextmanager
def _naming_file(file: Path) -> Iterator[None]:
    """Convert PsbtRefused into a UsageError that names the file."""
    try:
        yield
    except PsbtRefused as error:
        raise UsageError(f"{file}: {error}", code="invalid-psbt") from None


def _facts(facts: PsbtFacts) -> dict[str, object]:
    return {
        "stage": facts.stage,
        "psbt_version": facts.version,
        "txid": facts.txid_hex,
        "locktime": facts.locktime,
        "fee_sats": facts.fee_sats,
        "inputs": [
            {
                "coin": coin.outpoint,
                "amount_sats": coin.amount_sats,
                "address": coin.address,
                "path": None if coin.path is None else str(coin.path),
                "sequence": coin.sequence,
                "leaves": coin.leaves,
                "nonces": coin.nonces,
                "partial_signatures": coin.partial_signatures,
                "script_signatures": coin.script_signatures,
                "key_signature": coin.key_signature,
                "final": coin.final,
                **_swap_facts("refund", coin.refund),
            }
            for coin in facts.inputs
        ],
        "outputs": [
            {
                "amount_sats": output.amount_sats,
                "address": output.address,
                "script": output.script.hex(),
                **_swap_facts("swap", output.swap),
                **({"unproven": output.unproven.code} if output.unproven else {}),
                "path": None if output.path is None else str(output.path),
            }
            for output in facts.outputs
        ],
    }


def _swap_facts(key: str, swap: Swap | None) -> dict[str, object]:
    if swap is None:
        return {}
    return {
        key: {
            "payee": f"node:{swap.invoice.payee.hex()}",
            "invoice": swap.invoice.text,
            "refund_height": swap.timeout,
        }
    }


def _lines(facts: PsbtFacts) -> list[str]:
    lines = [f"{facts.stage}; version {facts.version}, transaction {facts.txid_hex}"]
    for index, coin in enumerate(facts.inputs):
        whose = "not known here" if coin.path is None else f"ours at {coin.path}"
        counts = (
            (coin.leaves, "leaf offered"),
            (coin.nonces, "nonces"),
            (coin.partial_signatures, "partial signatures"),
            (coin.script_signatures, "leaf signatures"),
        )
        parts = [f"{count} {label}" for count, label in counts if count]
        parts += ["final"] if coin.final else ["signed"] if coin.key_signature else []
        amount = "unknown amount" if coin.amount_sats is None else f"{coin.amount_sats:_}sat"
        lines.append(f"input {index}: {amount}, {whose}; {', '.join(parts) or 'nothing given'}")
        lines.append(f"  coin {coin.outpoint}")
        lines += [f"  {refund_line(coin.amount_sats or 0, coin.refund)}"] if coin.refund else []
    for index, output in enumerate(facts.outputs):
        whose = "" if output.path is None else f" (ours at {output.path})"
        lines.append(
            f"output {index}: {output.amount_sats:_}sat to {output.address or output.script.hex()[:64]}{whose}"
        )
        lines += [f"  pays node:{output.swap.invoice.payee.hex()}"] if output.swap else []
        lines += swap_lines(output.amount_sats, output.swap, output.unproven)
    lines.append("fee unknown" if facts.fee_sats is None else f"fee {facts.fee_sats:_}sat")
    return lines
