"""Asks the coordinators and the local node which signing requests they have seen.

Start with `activity`. Making a request is in `assent._client.signing`.
"""
