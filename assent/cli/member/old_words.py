"""`assent member forget-old-words`: the last step of `assent member replace --new-words`."""

from __future__ import annotations

import click

from assent.cli.common.call import Call, common
from assent.cli.member.options import yes_option

__all__ = ["forget_old_words"]

_NEXT = """\
destroy the paper with the OLD seed phrase, and every copy of the old data directory, such as disk images and the \
old state store. Deleted files can often be read back from a disk, so keep this one's passphrase secret."""


@click.command("forget-old-words")
@common
@click.option(
    "--moved",
    multiple=True,
    metavar="WALLET",
    help="A wallet that got no new shares, and whose coins have all been moved. Repeatable.",
)
@yes_option
def forget_old_words(call: Call, *, moved: tuple[str, ...], yes: bool) -> None:
    """Delete the node of this device's old seed phrase, once `member replace --new-words` is final.

    Until then this refuses, and says what still needs the old seed phrase.

    \b
    Examples:
      assent member forget-old-words
    """
    from assent._device.renewal.old_node import stop_retired
    from assent._device.renewal.renewal import check_forgettable, delete_retired
    from assent.cli.common.owner import confirm

    datadir = call.locate()
    check_forgettable(datadir, moved)
    confirm(
        call,
        "Have you the NEW seed phrase on paper, and the new backups? Delete the old node?",
        "not deleted",
        skip=yes,
    )
    stop_retired(datadir)
    delete_retired(datadir)
    call.output.give({"deleted": True}, "the old node has been deleted from this device")
    call.output.talk(f"Now {_NEXT}")
