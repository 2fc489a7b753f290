"""Changes a client's store or writer, and rebuilds what derives from its log.

Start with `taking`. The everyday upload is in `assent._client.stored_log`.

A standby cannot tell that the store was restored to a point after it last read it; only the usual signs of an old copy
then hold the new writer. If the writer and the store are lost together, only that hold prevents a second payment.
"""
