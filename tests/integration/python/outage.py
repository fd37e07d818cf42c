"""Says "ready" and puts until the servers of CLUSTER are stopped; then it checks
what the calls say."""

import os
import threading
from typing import Callable, List

import kv739

client = kv739.connect(os.environ["CLUSTER"])


def failure(call: Callable[[], object]) -> kv739.Error:
    """Of a call that is repeated until it fails."""
    while True:
        try:
            call()
        except kv739.Error as error:
            return error


client.put("outage", "")
lock = client.lock("outage/lock", 2)
assert lock.acquire()
watch = client.watch("outage/quiet", timeout=1)
print("ready", flush=True)
unknown = failure(lambda: client.put("outage", "", timeout=1))
assert isinstance(unknown, kv739.OutcomeUnknown), unknown
assert unknown.maybe_applied and unknown.retryable
late = failure(lambda: client.get("outage", timeout=0.2))
assert isinstance(late, kv739.Timeout), late
assert late.retryable and not late.maybe_applied

# A holder notices the loss without a server, and a dead watch does not look like a quiet one.
assert lock.wait_lost(60)
assert failure(lambda: next(watch)).retryable

# Closing the client beside a call does not hide what became of it.
ended: List[kv739.Error] = []
thread = threading.Thread(
    target=lambda: ended.append(failure(lambda: client.put("outage", "", timeout=1)))
)
thread.start()
while client.stats().in_flight == 0:
    assert thread.is_alive(), ended
client.close()
thread.join()
# The write is not sent if it is the turn of a server without a connection.
assert isinstance(ended[0], (kv739.OutcomeUnknown, kv739.Timeout, kv739.Unavailable)), ended
