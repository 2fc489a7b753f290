"""A CSV file that the owner has chosen in the page, read by the code of `assent pay --batch`."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container
from dataclasses import dataclass
from typing import Self

from assent._client.parsing.entries import Entry
from assent._client.parsing.payees import Payee, uploaded_payees
from assent._client.signing.forbidden import name_row
from assent.ui.acts import Batch
from assent.ui.seats import Facts
from cluster.admin.control.draft_needs import ForbiddenOutput
from cluster.errors import Refused
from cluster.protocol.inputs.destinations import with_invoice
from cluster.protocol.inputs.forms import at_field
from cluster.protocol.requests.service import wallet_payloads as payloads
from cluster.protocol.requests.service.draft_checks import check_payees
from policy.profile.wording import sats, shown
from taproot import Network, Payment, Spend, SpendOutput, script_to_address

__all__ = ["Rows"]


@dataclass(frozen=True, slots=True)
class Rows:
    """The payees of a batch in the order of its file, each with the entry that says where it stands."""

    network: Network
    rows: tuple[tuple[Entry, Payee], ...]
    warnings: tuple[str, ...]

    @classmethod
    def read(cls, act: Batch, network: Network) -> Self:
        """Parse the file. Raise UsageError, which names the line, for the first row that is wrong."""
        with at_field("file"):
            entries, found = uploaded_payees(act.file, shown(act.file_name, 60), network)
        return cls(network, tuple(zip(entries, found.payees, strict=True)), found.warnings)

    def payees(self, new_address: Container[str] = ()) -> tuple[payloads.Payee, ...]:
        """Return the payees for the wallet service. `new_address` has the names whose address has changed."""
        return tuple(
            payloads.Payee(
                with_invoice(self._address(payee), payee.invoice),
                payee.sats,
                payee.name,
                payee.name in new_address,
            )
            for _, payee in self.rows
        )

    def outputs_in(self, spend: Spend) -> list[SpendOutput]:
        """Return each row's output. Raise Misbehaviour unless `spend` pays exactly the rows, and change."""
        check_payees(spend, [Payment(payee.script, payee.sats) for _, payee in self.rows])
        outputs = defaultdict[tuple[bytes, int], list[SpendOutput]](list)
        for output in reversed(spend.outputs):
            outputs[output.script_pubkey, output.amount_sats].append(output)
        return [outputs[payee.script, payee.sats].pop() for _, payee in self.rows]

    def refusal(self, error: Refused) -> Refused:
        """Return an error that names the row which the nodes forbid, or `error` if it is about none."""
        places = {(payee.script, payee.sats): entry.where for entry, payee in reversed(self.rows)}
        return Refused(str(error), code="row-forbidden") if name_row(error, places) else error

    def facts(self, forbidden: ForbiddenOutput | None) -> Facts:
        """Return each row's line and name, in the order of `outputs_in`, and the warnings.

        A row that this device's policy forbids is only a warning, since the other nodes may be a quorum.
        """
        rows = [{"line": entry.line, "name": payee.name} for entry, payee in self.rows]
        refused = [] if forbidden is None else [self._warning(forbidden)]
        return {"rows": rows, "file_warnings": [*refused, *self.warnings]}

    def _warning(self, forbidden: ForbiddenOutput) -> str:
        paid = bytes.fromhex(forbidden.script), forbidden.sats
        entry, payee = next(row for row in self.rows if (row[1].script, row[1].sats) == paid)
        whom = shown(payee.name, 60) or self._address(payee)
        return (
            f"{entry.where}: this device's rules do not allow {sats(payee.sats)} to {whom} "
            f"({shown(forbidden.reason, 200)}); correct or delete that row, unless enough other nodes allow it"
        )

    def _address(self, payee: Payee) -> str:
        return script_to_address(payee.script, self.network) or ""
