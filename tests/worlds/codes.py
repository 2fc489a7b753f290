"""Matches a `ClusterError` by its stable code."""


def has_code(code):
    """Return a `check` for `pytest.raises` that accepts only an error with this code."""

    def check(error):
        assert error.code == code, f"expected {code}, got {error.code}: {error}"
        return True

    return check
