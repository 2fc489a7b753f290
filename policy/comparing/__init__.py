"""Which of two profiles is stricter, and what changes between them."""
