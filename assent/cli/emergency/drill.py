"""`assent drill`: check with a test signature that each node's share works and its copy of the wallet matches."""

from __future__ import annotations

from pathlib import Path

import click

from assent._client.coordinator import require_coordinator
from assent._client.drill.drill import NodeOutcome, run_drill
from assent._client.parsing.values import duration_s
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.client import as_client
from assent.events import Level
from cluster.errors import NoQuorum
from cluster.protocol.machine.clock_skew import format_skew

__all__ = ["drill"]

_OUTCOMES = {
    "signs": "signs, and its copy of the wallet matches",
    "silent": "NO ANSWER; its owner must start it with `assent run` (on a phone: open the app; if air-gapped: "
    "`assent offline export --drill` here)",
    "drill-failed": "DID NOT SIGN; its owner must check its log (on a phone: open the app)",
    "drill-copy": "HAS A DIFFERENT COPY of this wallet than this client; its owner must investigate now",
    "drill-locked": "is a phone whose key share is locked; its owner must first choose “Take part in a drill”",
    "drill-too-many": "has reached its policy's daily limit of drills; try again tomorrow",
    "rollback": "WAS ROLLED BACK and signs nothing; its owner must run `assent quarantine show` "
    "(on a phone: open the app)",
    "rollback-unproven": "is waiting for its peers to confirm that its record log is current; try again",
    "request-wallet": "DOES NOT KNOW this wallet",
    "drill-outsiders": "cannot be drilled, because every quorum includes an external co-signer",
}


@click.command()
@common
@passphrase_options
@click.option("--wallet", default="", help="Wallet name (needed only if there are several).")
@click.option(
    "--backup",
    type=click.Path(path_type=Path),
    help=(
        "Also verify the wallet backup in this file. The file may hold the backup itself, or the text "
        "scanned from its QR codes."
    ),
)
@click.option(
    "--timeout", default="60s", show_default=True, help="How long to wait for the nodes, such as 90s or 5m."
)
def drill(call: Call, *, wallet: str, backup: Path | None, timeout: str) -> None:
    """Check that every node can still sign and has the same copy of the wallet. Run this on a client.

    The nodes use their shares to sign a random challenge, under a derived key that holds no funds. No transaction is
    signed, and no spending budget is used.

    \b
    Examples:
      assent drill
      assent drill --backup /media/usb/vault.json
    """
    timeout_s, output = duration_s(timeout, "--timeout"), call.output
    with as_client(call, before_unlock=require_coordinator) as client:
        result = run_drill(client, wallet, backup, timeout_s)
    for node in result.nodes:
        output.talk(f"  {node.node}: {_describe(node)}", Level.APPROVAL if node.signs else Level.WARNING)
    summary, level = (
        ("every node signs", Level.APPROVAL) if result.passed else ("NOT EVERY NODE SIGNS", Level.REFUSAL)
    )
    output.give(
        {
            "wallet": result.wallet,
            "whole": result.passed,
            "nodes": {node.node: node.outcome for node in result.nodes},
        },
        output.styled(f"wallet {result.wallet}: {summary}", level),
    )
    if not result.passed:
        failed = ", ".join(node.node for node in result.nodes if not (node.signs or node.lacked_quorum))
        raise NoQuorum(
            f"the drill (test signature) failed for {failed}; fix this while the other nodes still work",
            code="drill-failed",
        )


def _describe(node: NodeOutcome) -> str:
    if node.clock_off_ms:
        return f"its clock is {format_skew(node.clock_off_ms)}; its owner must correct it"
    if node.lacked_quorum:
        return "is ready, but was not asked to sign, because too few other nodes are"
    if node.other_release and not node.signs:
        return f"NO ANSWER; {node.other_release}"
    return _OUTCOMES.get(node.outcome, node.outcome)
