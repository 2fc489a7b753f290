"""`assent channel`: the commands for Lightning channels."""
