"""`assent member replace`. The dialogues are imported late, so that the other member commands start fast."""

from __future__ import annotations

import click

from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.member.newcomer_options import NewcomerOptions, newcomer_options

__all__ = ["replace"]


@click.command()
@common
@passphrase_options
@click.option(
    "--with", "successor", default="", metavar="NEW", help="The successor's name (default: the same)."
)
@click.option(
    "--lost", is_flag=True, help="The old device is gone for good, so a node's change does not wait for it."
)
@click.option(
    "--stolen",
    is_flag=True,
    help="Like --lost. Also freezes a node's wallets, and says how to stop the thief.",
)
@click.option(
    "--retire", is_flag=True, help="The old node still works, and stays on until the change is done."
)
@click.option(
    "--new-words", is_flag=True, help="Make this node or client its own successor, with a new seed phrase."
)
@click.option(
    "--since",
    default="",
    metavar="TIME",
    help="With --new-words --stolen for a client: when its seed was last surely safe, such as 2026-03-01T18:00.",
)
@click.option(
    "--keys",
    default="",
    metavar="KEYS",
    help="Propose the keys that --new-words printed on a client's computer without a node.",
)
@click.option(
    "--kdf-memory", type=int, help="With --new-words: memory of the passphrase hash, in MiB (default: 256)."
)
@newcomer_options
@click.argument("names", metavar="NAME...", nargs=-1, required=True)
def replace(
    call: Call,
    *,
    names: tuple[str, ...],
    successor: str,
    lost: bool,
    stolen: bool,
    retire: bool,
    new_words: bool,
    since: str,
    keys: str,
    kdf_memory: int | None,
    options: NewcomerOptions,
) -> None:
    """Invite the successor of a node, person, client, viewer or coordinator, and propose the exchange.

    The successor keeps the roles. A person's clients are removed too, unless the name stays. Give two names to replace
    a coordinator and a client with one device; that works even if no coordinator is left. A node is replaced with the
    client and coordinator on its device, and all nodes get new shares of the same key.

    Old seed phrases and an old backup give the old shares for ever. Replacing a node repairs a loss; after a theft the
    coins must still move (`assent wallet move`).

    With --app, a phone that still works moves from the web page to the Android app, with a new seed phrase and its
    policy. The page's host may know the old share, so move the coins afterwards. You are asked whether the old phone
    is still yours alone; a script says so with --retire.

    \b
    Examples:
      assent member replace phone --lost --phone
      assent member replace phone --app
      assent member replace home --lost --listen 192.168.1.30:7711
      assent member replace spare --lost --air-gapped
      assent member replace home --new-words
      assent member replace home-client --new-words --stolen --since 2026-03-01T18:00
      assent member replace office --retire
      assent member replace ben --with cara
      assent member replace home-coordinator home-client --listen 192.168.1.30:7711
    """
    from assent.cli.member.replacing import Replacement, run_replacement

    run_replacement(
        call, Replacement(names, successor, lost, stolen, new_words, kdf_memory, retire, since, keys), options
    )
