"""The rows of the books that `assent._client.books.export` writes (docs/howto/keep-the-books.md)."""
