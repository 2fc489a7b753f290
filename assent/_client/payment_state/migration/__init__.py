"""Turns what releases 2 and 3 stored about payments into records. Only `payment_state.upgrade` loads this package."""
