"""The rows of the books that `assent._client.export` writes (docs/howto/keep-the-books.md)."""
