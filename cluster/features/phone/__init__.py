"""Phones: the app's logic, and the coordinator's gateway for them."""
