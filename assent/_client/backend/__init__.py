"""The chain backend: choosing it, explaining its failures, and reporting a sync's progress.

The backends themselves are in `chain`, and a wallet's sync is in `assent._client.syncing`.
"""
