"""Audits a cluster's past activity against the rules N1 to N7, using only its databases and message
transcripts.

The package does no I/O and takes no part in signing: it takes `ChainFile` and `SpokenFile` values and returns a
`Report`. It trusts no machine's claims: a message must have a valid signature, a wallet must be acknowledged by
all its members, and stored signatures must finalise their transaction.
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
