"""Remembers and finds the channel that replaces another in a renewal.

The workflow that opens the successor is in `assent._client.channels.renewal`.
"""
