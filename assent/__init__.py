"""Assent's Python API (docs/reference/python.md). `_public.py` lists the names, which load on first use."""


def __getattr__(name: str) -> object:
    from assent._loading import public_name

    return public_name(name)


def __dir__() -> list[str]:
    return [*globals(), *__getattr__("__all__")]
