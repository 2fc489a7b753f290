"""The rows of the books that `assent._client.books.export` writes (docs/guides/keep-the-books.md)."""
