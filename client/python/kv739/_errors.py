"""What calls raise: a class for each error code of lib739kv.h."""

from typing import Dict, List, Type, Union

from ._values import Answer


class Error(Exception):
    """A call failed; str() is a sentence that says why."""

    # Of lib739kv.h: KV739_E_...
    code: int = 0
    # The write may have taken effect, or may yet.
    maybe_applied: bool = False
    # Asking again later may succeed.
    retryable: bool = False


class InvalidArgument(Error, ValueError):
    """An argument is wrong or over a limit."""

    code = -2


class Timeout(Error):
    """The deadline passed, and nothing took effect."""

    code = -3
    retryable = True


class OutcomeUnknown(Error):
    """The deadline passed, and nobody could say whether the write was done.

    It takes effect once or not at all, perhaps later. Read the key to find out.
    """

    code = -4
    maybe_applied = True
    retryable = True


class Unavailable(Error):
    """No server could be reached."""

    code = -5
    retryable = True


class ConfigError(Error):
    """The cluster file is missing or malformed."""

    code = -6


class Closed(Error):
    """The client is closed."""

    code = -8


class Forked(Error):
    """The client belongs to the parent of this process, or the call needs its gRPC."""

    code = -9


class Denied(Error):
    """The server refuses this from here."""

    code = -10


class Overloaded(Error):
    """Too many operations wait in this client."""

    code = -11
    retryable = True


class InternalError(Error):
    """Something went wrong that should not."""

    code = -12


class Refused(Error):
    """The servers cannot do this."""

    code = -13


# By code.
CLASSES: Dict[int, Type[Error]] = {kind.code: kind for kind in Error.__subclasses__()}


class BatchError(Error):
    """Some operations of a batch failed; `outcomes` has what became of each."""

    # An Answer, or the Error that this operation ended with.
    outcomes: "List[Union[Answer, Error]]"
