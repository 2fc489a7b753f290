"""Parsing and verification of requests (spends, drills and policy changes) and of the signed replies to them.

Start with `subject`, a parsed request. The loose modules are about signing; the structs that are sent are in
`cluster.protocol.messages.spending`.
"""
