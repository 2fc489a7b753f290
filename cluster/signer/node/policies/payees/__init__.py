"""Proposals to all nodes, which add a payee, remove one, or change amounts. Start with `payees`."""
