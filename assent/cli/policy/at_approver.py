"""`assent policy show` on an approver's device."""

from __future__ import annotations

from collections.abc import Iterator

from assent._client.approver.policies import read_policies
from assent.cli.approver_reader import reading
from assent.cli.common.call import Call
from assent.cli.common.output import Output
from assent.events import Level
from cluster.admin.policy.node_policies import NodePolicies
from cluster.errors import one_line

__all__ = ["show_policies", "warn_of_gaps"]


def show_policies(call: Call, wallet: str) -> None:
    """Print each node's policy under that node's name. Equal texts are printed once."""
    with reading(call, wallet) as reader:
        shown = read_policies(reader.connection, reader.wallet)
    shown.require_any()
    call.output.give(shown, "\n\n".join(_blocks(shown)))
    call.output.talk(
        f"each node has just signed its own policy; any {shown.threshold} nodes whose policies allow a payment "
        "can sign it"
    )
    warn_of_gaps(call.output, shown)


def warn_of_gaps(output: Output, shown: NodePolicies) -> None:
    """Name the nodes whose policy is unknown or unreadable."""
    for entry in shown.missing:
        output.talk(str(entry), Level.WARNING)
    for policy in shown.policies:
        if policy.digest is None:
            output.talk(f"the policy of {policy.node} is invalid, or needs an upgrade here", Level.WARNING)


def _blocks(shown: NodePolicies) -> Iterator[str]:
    for group in shown.groups():
        nodes = ", ".join(f"{policy.node} (version {policy.version})" for policy in group)
        yield _block(f"policy of {nodes}: {group[0].digest or 'unreadable'}", group[0].text)
    for base in dict.fromkeys(filter(None, (policy.base for policy in shown.policies))):
        heirs = ", ".join(policy.node for policy in shown.policies if policy.base == base)
        yield _block(f"base policy of {heirs}, which applies as well", base)


def _block(heading: str, text: str) -> str:
    """Indent and escape a text, so that a hostile node cannot write another's heading or hide a rule."""
    return "\n".join((heading, *(f"  {one_line(line)}".rstrip() for line in text.splitlines())))
