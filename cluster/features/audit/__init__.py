"""Audits a cluster's past activity against the rules N1 to N7, using only its databases and message
transcripts.

Start with `rules`, the entry point. The loose modules are the input, the report, and the rules other than N4 and
N7. `assent._device.auditing` loads the files.

The package does no I/O and takes no part in signing: it takes `ChainFile` and `SpokenFile` values and returns a
`Report`. It trusts no machine's claims: a message must have a valid signature, a wallet must be acknowledged by
all its members, and stored signatures must finalise their transaction.

It cannot check delays, cooldowns, rejections, the expiry of approvals, a channel wallet's tiers, or conditions on the
time, the chain or the requester. No record names the tier that decided, so a signature need only fit some tier.
An owner's approval, a grant and a first policy are that node's own word. A node dates its own spends and signs its own
clock readings, which other machines' records only bound. Whoever has a machine's disk can rewrite its newest records
until another machine has recorded their hash. Each file is trusted to come from the machine of its `public.json`.
"""

from cluster.features.audit.record_logs import ChainFile, Row
from cluster.features.audit.report import RULES, Finding, Report, Result
from cluster.features.audit.rules import audit
from cluster.features.audit.run import Run, SpokenFile
from cluster.features.audit.sources import Unreadable

__all__ = [
    "ChainFile",
    "Row",
    "SpokenFile",
    "Run",
    "Unreadable",
    "audit",
    "RULES",
    "Report",
    "Result",
    "Finding",
]
