"""Builds the phone's page from packages of the usual registries, each held to a hash."""
