"""Blocking calls that still let signal handlers, such as Ctrl-C's, run.

Python runs signal handlers in the main thread, and only between C calls.
"""

import _thread
import math
import threading
import time
from typing import Callable, Iterator, List, TypeVar

T = TypeVar("T")

# The longest time that a signal handler has to wait.
STEP_MS = 50


def steps(seconds: float) -> Iterator[int]:
    """Divides a wait, which may be infinite, into at least one step, in milliseconds."""
    deadline = time.monotonic() + seconds
    while True:
        yield math.ceil(min(seconds * 1000, STEP_MS))
        seconds = deadline - time.monotonic()
        if seconds <= 0:
            return


def interruptible(work: Callable[[], T]) -> T:
    """Returns work(), which blocks in C and takes much longer than a thread switch.

    The main thread leaves it to a helper thread, which finishes it even if a signal
    handler raises meanwhile. So `work` must own everything that the C call uses.
    """
    if threading.get_ident() != threading.main_thread().ident:
        return work()
    results: List[T] = []
    errors: List[BaseException] = []
    running = threading.Lock()
    running.acquire()

    def run() -> None:
        try:
            results.append(work())
        except BaseException as error:
            errors.append(error)
        finally:
            running.release()

    try:
        _thread.start_new_thread(run, ())
    except RuntimeError:  # no threads are left, or Python is exiting
        run()
    while not running.acquire(timeout=STEP_MS / 1000):
        pass  # a signal that another thread received does not end the wait
    if errors:
        raise errors.pop()
    return results.pop()
