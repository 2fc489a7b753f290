"""Finds the earlier payment that an order means, so that no bill is paid twice.

Start with `bills`. The refusal of a new payment whose bill is paid is in `assent._client.payments.planning.once`.
"""
