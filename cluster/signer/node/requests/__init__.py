"""What a node remembers of each signing request, from its arrival to its end. Start with `ticket` and `tickets`."""
