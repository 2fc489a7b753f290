"""The commands that approve, reject or explain a request, or allow payments in advance."""
