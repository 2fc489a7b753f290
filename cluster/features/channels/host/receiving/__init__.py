"""The host's part in being paid: invoices, route hints, and what becomes of an incoming HTLC."""
