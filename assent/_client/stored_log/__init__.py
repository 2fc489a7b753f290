"""Keeps a client's record log in a state store, so that a standby can take over. It is loaded only with a store."""
