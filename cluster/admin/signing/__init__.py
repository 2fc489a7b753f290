"""Describes signing requests and drafts for whoever must approve them."""
