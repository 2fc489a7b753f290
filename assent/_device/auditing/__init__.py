"""Checks a cluster's history, and evidence against a member, from files.

This package loads the files. The rules are in `cluster.features.audit` and `cluster.protocol.evidence`.
"""
