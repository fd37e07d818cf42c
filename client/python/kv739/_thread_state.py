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
    """Of the thread that runs the callbacks of one client."""

    def __init__(self) -> None:
        self._thread: Optional[int] = None
        self._token = 0

    def keep(self, wanted: bool) -> None:
        """In a callback: whether the state is to outlive it."""
        if wanted and self._thread is None:
            self._thread = threading.get_ident()
            self._token = _python.PyGILState_Ensure()
        elif not wanted and self._thread == threading.get_ident():
            self._thread = None
            _python.PyGILState_Release(self._token)
