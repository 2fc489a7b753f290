"""The options that `assent member add` and `replace` share."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, fields
from functools import wraps
from pathlib import Path
from typing import Any

import click

from assent.cli.common.call import Call
from assent.cli.drive.folder_relay import out_option
from assent.cli.member.options import spare_option, threshold_option, unreviewed_option
from cluster.errors import UsageError

__all__ = ["NewcomerOptions", "newcomer_options", "refuse_given"]

_OPTIONS = (
    click.option(
        "--listen",
        default="",
        metavar="HOST:PORT",
        help="The address at which a new coordinator is reached.",
    ),
    click.option("--phone", is_flag=True, help="Also show a link for the newcomer's phone."),
    click.option(
        "--app",
        is_flag=True,
        help="Like --phone, for the Android app. It offers to set up the app's listener if there is none.",
    ),
    click.option(
        "--phone-link",
        default="",
        metavar="LINK",
        help="Like --phone, on a device without the gateway. LINK is what `assent phone link` shows there.",
    ),
    click.option(
        "--air-gapped",
        is_flag=True,
        help="The new node is an air-gapped signer, and joins by files or QR codes.",
    ),
    click.option(
        "--policy",
        type=click.Path(path_type=Path),
        metavar="FILE",
        help="A new node's policy (default: its predecessor's, or else like this node's).",
    ),
    out_option,
    threshold_option,
    unreviewed_option,
    spare_option,
)


@dataclass(frozen=True, slots=True)
class NewcomerOptions:
    """How newcomers are invited, and what new nodes get. A `threshold` of 0 keeps the present one."""

    listen: str = ""
    phone: bool = False
    phone_link: str = ""
    air_gapped: bool = False
    policy: Path | None = None
    threshold: int = 0
    accept_unreviewed: bool = False
    spares: tuple[str, ...] = ()
    out: Path | None = None
    app: bool = False

    @property
    def is_phone(self) -> bool:
        """True if a phone may join."""
        return self.phone or self.app or bool(self.phone_link)

    @property
    def phone_option(self) -> str:
        """The name of the option that asks for a phone, for an error."""
        return "--app" if self.app else "--phone"

    def check_not_for_nodes(self) -> None:
        """Raise UsageError if an option is given that only a new node can use."""
        given = {"--threshold": self.threshold, "--policy": self.policy, "--air-gapped": self.air_gapped}
        refuse_given(given, "is only for nodes")


def newcomer_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add the shared options to a command, which gets them as its argument `options`."""

    @wraps(command)
    def wrapped(call: Call, **given: Any) -> None:
        options = NewcomerOptions(**{field.name: given.pop(field.name) for field in fields(NewcomerOptions)})
        if not options.air_gapped:
            refuse_given({"--out": options.out}, "needs --air-gapped")
        command(call, options=options, **given)

    decorated: Callable[..., None] = wrapped
    for option in reversed(_OPTIONS):
        decorated = option(decorated)
    return decorated


def refuse_given(options: Mapping[str, object], why: str) -> None:
    """Raise UsageError for the first of these options that has a value. `why` ends the sentence about it."""
    for option, value in options.items():
        if value:
            raise UsageError(f"{option} {why}", code="conflicting-options")
