"""`assent prove`: its options, and which of its forms they choose."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from assent.cli.common.call import Call, common, passphrase_options
from cluster.errors import UsageError

__all__ = ["prove"]

_FILE = click.Path(path_type=Path)

_ASKING = frozenset({"wallet", "bare", "again", "out", "timeout", "expires"})
_BACKEND = frozenset({"chain", "cookie_file", "password_file", "certificate", "socks"})


@click.command()
@common
@passphrase_options
@click.argument("address", required=False)
@click.option(
    "--message",
    metavar="TEXT",
    help="Text to sign, or with --reserves the auditor's challenge. With --check, the one that the proof must have.",
)
@click.option("--reserves", is_flag=True, help="Prove all confirmed coins of the wallet. This needs --out.")
@click.option("--out", type=_FILE, help="File for the proof, which --check reads.")
@click.option("--bare", is_flag=True, help="Leave out the prefix `smp`, which older verifiers do not accept.")
@click.option("--wallet", default="", metavar="NAME", help="Wallet to use, if there are several.")
@click.option(
    "--timeout", default="10m", show_default=True, metavar="DURATION", help="How long to wait for the nodes."
)
@click.option(
    "--expires",
    default="7d",
    show_default=True,
    metavar="DURATION",
    help="How long the request stays open for approval.",
)
@click.option("--again", is_flag=True, help="Ask for a new proof, even if this one was signed before.")
@click.option("--withdraw", is_flag=True, help="Withdraw this waiting proof. `assent cancel ID` does so too.")
@click.option("--list", is_flag=True, help="List this client's open requests for proofs, with their ids.")
@click.option("--check", type=_FILE, metavar="FILE", help="Check the proof in this file.")
@click.option("--signature", metavar="BASE64", help="Check this signature of ADDRESS and --message.")
@click.option(
    "--chain",
    multiple=True,
    metavar="URL",
    help=(
        "Chain backend for --check, as for `assent chain use`; several must agree (default: this device's, or else "
        "public Bitcoin nodes)."
    ),
)
@click.option("--cookie-file", type=_FILE, help="Bitcoin Core's RPC cookie file, for --chain.")
@click.option(
    "--password-file", type=_FILE, help="File with USER:PASSWORD for Bitcoin Core's RPC, for --chain."
)
@click.option(
    "--certificate", default="", metavar="SHA256", help="Hash of the Electrum server's TLS certificate."
)
@click.option("--socks", default="", metavar="HOST:PORT", help="SOCKS5 proxy for --check, such as Tor.")
def prove(call: Call, **options: Any) -> None:
    """Prove that an address or the reserves are yours, or check such a proof (BIP 322).

    A proof moves no coins, but people must approve it, since a signed text can be a login or a contract. If the
    command is interrupted or times out, run it again to resume. The text has at most 1,000 bytes, and a challenge 800.

    A check needs no wallet. It exits with 4 if the proof is wrong, and with 9 if the chain backend cannot confirm
    its coins.

    \b
    Examples:
      assent prove bc1p... --message "Withdrawal 5f1c"
      assent prove --reserves --message "Audit 2027, 9d41" --out proof.json
      assent prove --check proof.json --message "Audit 2027, 9d41" --chain 127.0.0.1:8333
    """
    if options["check"] is not None or options["signature"] is not None:
        _check(call, options)
    elif options["list"]:
        from assent.cli.open_proofs import list_open

        _allow_only(options, {"list"}, "--list")
        list_open(call)
    else:
        _ask(call, options)


def _check(call: Call, options: dict[str, Any]) -> None:
    from assent.cli.prove import checking

    if options["check"] is not None:
        _allow_only(options, {"check", "message", *_BACKEND}, "--check")
        backend = checking.Backend(**{key: options[key] for key in _BACKEND})
        checking.check_file(call, options["check"], backend, options["message"])
        return
    _allow_only(options, {"signature", "address", "message"}, "--signature")
    if options["address"] is None or options["message"] is None:
        raise UsageError("--signature needs ADDRESS and --message", code="missing-option")
    checking.check_pasted(call, options["address"], options["message"], options["signature"])


def _ask(call: Call, options: dict[str, Any]) -> None:
    from assent.cli.prove import proving

    address, message, wallet = options["address"], options["message"], options["wallet"]
    if address is None and not options["reserves"]:
        raise UsageError("give ADDRESS, --reserves or --check FILE", code="missing-option")
    form = "reserves" if options["reserves"] else "address"
    _allow_only(options, {form, "message", "withdraw", *_ASKING}, _spelled(form))
    if message is None and options["withdraw"]:
        raise UsageError(
            "--withdraw needs --message; to withdraw by an id from `assent prove --list`, run `assent cancel ID`",
            code="missing-option",
        )
    if message is None:
        raise UsageError("give the text to sign with --message", code="missing-option")
    if options["withdraw"]:
        proving.withdraw(call, wallet, address, message)
        return
    out = options["out"]
    if address is None and out is None:
        raise UsageError("--reserves needs a file for the proof: --out proof.json", code="missing-option")
    asking = proving.asking_of(
        options["timeout"], options["expires"], out, bare=options["bare"], again=options["again"]
    )
    if address is None:
        proving.reserves(call, wallet, message, out, asking)
    else:
        proving.address(call, wallet, address, message, out, asking)


def _allow_only(options: dict[str, Any], allowed: set[str], form: str) -> None:
    context = click.get_current_context()
    for name in sorted(options.keys() - allowed):
        if context.get_parameter_source(name) is ParameterSource.COMMANDLINE:
            raise UsageError(
                f"{_spelled(name)} does not go with {form}; leave one out", code="conflicting-options"
            )


def _spelled(name: str) -> str:
    return "ADDRESS" if name == "address" else f"--{name.replace('_', '-')}"
