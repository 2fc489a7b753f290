"""Assent's application layer: the workflows, and the front ends that call them."""
