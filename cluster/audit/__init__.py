"""Audits a cluster's past activity from files alone, against six rules that are each a function of one `Run`.

The package does no I/O and takes no part in signing: it takes `ChainFile` and `SpokenFile` values and returns a
`Report`. It trusts no machine's claims. Messages need valid signatures, wallets need all acknowledgements, and
transaction signatures must finalise their transaction.
"""

from cluster.audit.record_logs import ChainFile, Row
from cluster.audit.report import RULES, Finding, Report, Result
from cluster.audit.rules import audit
from cluster.audit.run import Run, SpokenFile, Unreadable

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
