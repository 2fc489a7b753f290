"""Tries a draft policy against past requests and against the test cases in its file."""
