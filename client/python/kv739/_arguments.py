"""Converts numbers for the C calls. ctypes would silently truncate those that do not fit."""

import math
from datetime import timedelta
from typing import Optional

from ._errors import InvalidArgument
from ._values import Duration

_FOREVER = -1  # KV739_FOREVER


def _seconds(name: str, duration: Duration) -> float:
    if isinstance(duration, timedelta):
        return duration.total_seconds()
    if isinstance(duration, bool) or not isinstance(duration, (int, float)):
        raise TypeError(f"{name} must be seconds or a timedelta, not {type(duration).__name__}")
    return duration


def ttl_ms(ttl: Duration) -> int:
    """Rounds up, so that no key expires early. The library checks the exact limits."""
    seconds = _seconds("ttl", ttl)
    if not 0 < seconds < 2**50:
        raise InvalidArgument(f"the time to live must be from 1 ms to 10 years, not {seconds} s")
    return max(1, math.ceil(round(seconds * 1000, 3)))  # 1.1 * 1000 is above 1100


def wait_seconds(name: str, wait: Optional[Duration]) -> float:
    """None means no limit."""
    seconds = math.inf if wait is None else _seconds(name, wait)
    if not seconds >= 0:
        raise InvalidArgument(f"{name} must be 0 or more seconds, or None for no limit")
    return seconds


def wait_ms(wait: Optional[Duration]) -> int:
    milliseconds = wait_seconds("wait", wait) * 1000
    return _FOREVER if milliseconds > 0x7FFFFFFF else math.ceil(milliseconds)


def unsigned(name: str, number: int) -> int:
    if isinstance(number, bool) or not isinstance(number, int):
        raise TypeError(f"{name} must be an int, not {type(number).__name__}")
    if not 0 <= number < 2**64:
        raise InvalidArgument(f"{name} must be between 0 and 2**64 - 1")
    return number
