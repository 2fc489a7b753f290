"""A client's records of its owner's labels, and of whether programs may use it after a recovery."""

from __future__ import annotations

from cluster.protocol.records.log import Body


class LabelRecord(Body, frozen=True):
    """The label and the flag that `ref`, of the BIP 329 type `kind`, has from now on. With neither, it is removed."""

    kind: str
    ref: str
    label: str
    spendable: bool | None


class ProgramsHeld(Body, frozen=True):
    """This client was recovered or replaces another, so it knows neither the earlier keys nor the unpaid addresses."""


class ProgramsResumed(Body, frozen=True):
    """The owner has set the next address of this record's wallet, and accepts that earlier keys are forgotten."""


OWN_KINDS: dict[str, type[Body]] = {
    "label": LabelRecord,
    "programs-held": ProgramsHeld,
    "programs-resumed": ProgramsResumed,
}
