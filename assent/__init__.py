"""Assent's Python API (docs/reference/python.md). `_public.py` lists the names, which load on first use.

This package is the application. `_client` and `_device` have the workflows; `cli`, `http`, `phone` and `ui` are
front ends, and `service` is the wallet service. The loose modules are the API, the entry point, events and the log.
"""


def __getattr__(name: str) -> object:
    from assent._loading import public_name

    return public_name(name)


def __dir__() -> list[str]:
    return [*globals(), *__getattr__("__all__")]
