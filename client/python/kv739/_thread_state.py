"""Keeps Python's state for the library's thread between callbacks.

Python creates a thread state for each callback and destroys it afterwards, which
takes longer than the callback. One more PyGILState_Ensure() keeps it. Only its own
thread may release a state, so it is kept only while another callback is due.
"""

import ctypes
import threading
from typing import Optional

_python = ctypes.PyDLL(None)


class ThreadState:
    """The Python state of the thread that runs one client's callbacks."""

    def __init__(self) -> None:
        self._thread: Optional[int] = None
        self._token = 0

    def keep(self, wanted: bool) -> None:
        """Called in a callback. Sets whether the state outlives that callback."""
        if wanted and self._thread is None:
            self._thread = threading.get_ident()
            self._token = _python.PyGILState_Ensure()
        elif not wanted and self._thread == threading.get_ident():
            self._thread = None
            _python.PyGILState_Release(self._token)
