"""Options that commands of several groups share."""

from __future__ import annotations

from pathlib import Path

import click

kdf_memory_option = click.option(
    "--kdf-memory",
    type=int,
    help=(
        "Memory that the passphrase hash uses, in MiB. More memory makes guessing slower (default: 256, "
        "minimum: 19)."
    ),
)

members_option = click.option(
    "--members",
    default="",
    help="Comma-separated names of the nodes that will hold the wallet's keys (default: all nodes of the roster).",
)

key_index_option = click.option(
    "--index",
    type=int,
    help=(
        "Index at which each node derives its key for this wallet from its seed (default: the lowest "
        "unused index)."
    ),
)

keygen_timeout_option = click.option(
    "--timeout",
    default="1h",
    show_default=True,
    help=(
        "How long to wait for the nodes' owners to approve the wallet and verify their backups. After a "
        "timeout, run the command again to resume."
    ),
)

keygen_expires_option = click.option(
    "--expires",
    default="24h",
    show_default=True,
    help="How long the wallet proposal stays open for the owners' approval.",
)

leaf_option = click.option(
    "--leaf",
    default="",
    metavar="NAME",
    help=(
        "Spend through the recovery script (Taproot leaf) with this name, instead of with the usual keys. "
        "`assent wallet show` lists the names."
    ),
)

roster_compared_option = click.option(
    "--yes",
    is_flag=True,
    help=(
        "Do not ask you to compare the roster's fingerprint with the other members. Use this only if you "
        "have already done so."
    ),
)

cookie_file_option = click.option(
    "--cookie-file",
    type=click.Path(path_type=Path),
    help="Bitcoin Core's RPC cookie file (default: in Core's data directory).",
)

password_file_option = click.option(
    "--password-file",
    type=click.Path(path_type=Path),
    help="File with USER:PASSWORD for Bitcoin Core's RPC; it must have mode 600.",
)

tx_option = click.option(
    "--tx",
    is_flag=True,
    help="Print the signed transaction as hex. No PSBT file is written unless you also give --out.",
)

air_gapped_option = click.option(
    "--to",
    default="",
    metavar="NAME",
    help="Name of the air-gapped signer (needed only if there are several).",
)

cosigners_option = click.option(
    "--with",
    "others",
    multiple=True,
    metavar="NAME",
    help=(
        "If several air-gapped signers must sign this request, name each additional signer here "
        "(repeatable). Name the first with --to."
    ),
)
