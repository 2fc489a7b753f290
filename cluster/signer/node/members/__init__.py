"""A node's part in changing the members (start with `members`), and in resharing (start with `dealing`)."""
