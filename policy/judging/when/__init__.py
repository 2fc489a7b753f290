"""The conditions of `when:` and `unless:`, one module for each subject, and their table. Start with `conditions`."""
