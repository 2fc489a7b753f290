"""`assent member`: the commands that show and change the members of a cluster."""
