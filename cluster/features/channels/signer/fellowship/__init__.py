"""Keeps members in step with each other, so that they can exit and claim without a host."""
