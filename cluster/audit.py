"""An alias that keeps the offered names of `cluster.features.audit` working."""

from cluster.features.audit import (
    RULES,
    ChainFile,
    Finding,
    Report,
    Result,
    Row,
    Run,
    SpokenFile,
    Unreadable,
    audit,
)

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
