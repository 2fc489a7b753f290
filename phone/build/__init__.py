"""Builds the phone's page from registry packages, each pinned by hash."""
