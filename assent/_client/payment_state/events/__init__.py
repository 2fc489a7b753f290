"""A wallet's log of events, and what finds the changes that belong in it.

`reporting` writes the log and `event_log` reads it. These stored events are not the progress events that a workflow
reports to its caller, which are in `assent.events`.
"""
