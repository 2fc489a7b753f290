"""The subset of PyYAML that `cluster.io.settings.strict_yaml` uses: libyaml's event stream."""

from ctypes import POINTER, byref, c_char_p, c_size_t, c_void_p, string_at
from struct import Struct

from cface import lib

from yaml.error import Mark, MarkedYAMLError, YAMLError
from yaml.events import (
    AliasEvent,
    DocumentEndEvent,
    DocumentStartEvent,
    MappingEndEvent,
    MappingStartEvent,
    ScalarEvent,
    SequenceEndEvent,
    SequenceStartEvent,
    StreamEndEvent,
    StreamStartEvent,
)

__all__ = ["CSafeLoader", "MarkedYAMLError", "YAMLError"]
__with_libyaml__ = True

_HEAD = Struct("<10I")
_ANCHOR, _TAG, _DIRECTIVE, _ERROR = 1, 2, 4, 99
_STYLES = {0: "", 1: "", 2: "'", 3: '"', 4: "|", 5: ">"}
_PLAIN = {
    1: StreamStartEvent,
    2: StreamEndEvent,
    4: DocumentEndEvent,
    8: SequenceEndEvent,
    10: MappingEndEvent,
}

_open = lib.assent_yaml_open
_open.restype, _open.argtypes = c_void_p, [c_char_p, c_size_t]
_events = lib.assent_yaml_events
_events.restype, _events.argtypes = c_void_p, [c_void_p, POINTER(c_size_t)]
_free = lib.assent_yaml_free
_free.restype, _free.argtypes = None, [c_void_p]


class CSafeLoader:
    """A YAML event parser. The caller decides which events are allowed."""

    def __init__(self, text):
        self._text = text.encode()  # libyaml reads this buffer in place, so keep it alive
        self._reading = _open(self._text, len(self._text))
        if not self._reading:
            raise MemoryError("out of memory creating the YAML parser")
        self._data, self._at = b"", 0

    def _more(self) -> bytes:
        used = c_size_t()
        pointer = _events(self._reading, byref(used))
        if not pointer:
            raise MemoryError("out of memory parsing YAML")
        return string_at(pointer, used.value)

    def get_event(self):
        """Return the next event, or None after the last."""
        if self._reading and self._at == len(self._data):
            self._data, self._at = self._more(), 0
        if not self._data:
            return None
        kind, style, flags, *marks, size = _HEAD.unpack_from(self._data, self._at)
        begins = self._at + _HEAD.size
        self._at = begins + size
        start, end = Mark("", *marks[:3], None, None), Mark("", *marks[3:], None, None)
        if kind == _ERROR:
            raise _fault(self._data[begins : self._at].decode(), start, end, is_marked=style)
        anchor, tag = flags & _ANCHOR or None, flags & _TAG or None
        if kind == 6:
            value = self._data[begins : self._at].decode()
            return ScalarEvent(anchor, tag, (True, True), value, start, end, _STYLES[style])
        if kind in _PLAIN:
            return _PLAIN[kind](start, end)
        if kind == 3:
            return DocumentStartEvent(start, end, tags=flags & _DIRECTIVE or None)
        if kind == 5:
            return AliasEvent(anchor, start, end)
        return (SequenceStartEvent if kind == 7 else MappingStartEvent)(anchor, tag, True, start, end)

    def dispose(self):
        """Free the parser."""
        _free(self._reading)
        self._reading, self._data, self._at = None, b"", 0


def _fault(text, context_mark, mark, *, is_marked):
    problem, context = text.split("\n", 1)
    if not is_marked:
        return YAMLError(problem)
    return MarkedYAMLError(context or None, context_mark if context else None, problem, mark)
