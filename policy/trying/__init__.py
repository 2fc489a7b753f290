"""Drafts tried on the past and on the golden cases in the file."""
