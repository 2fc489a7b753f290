"""Analysis of a wallet's policies together: who can sign what, and the worst-case loss."""
