"""Shows what a held client has missed, and lets its owner end the hold.

`review` lists the held payments and `resuming` ends the hold. `assent._client.payment_state.missed` recognises a
missed spend, and `assent._client.datadir.held_programs` says whether a client is held.

An old copy goes unnoticed if it has missed only addresses, channel payments, or revocations that no coordinator got.
So does a missed payment that is unconfirmed or has no change, if no coordinator or node lists its request, and for a
week after a change of members the client may not recognise its own spend. Another client's spend can hold this one
needlessly if other software built its PSBT. The list does not show withdrawals that are older than 7 days.
"""
