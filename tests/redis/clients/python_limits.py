"""The rate limiter of Flask-Limiter and SlowAPI. Its moving window needs lists."""

import sys
from concurrent.futures import ThreadPoolExecutor

from limits import parse, storage, strategies

store = storage.storage_from_string(f"redis://127.0.0.1:{sys.argv[1]}")
limiter = strategies.FixedWindowRateLimiter(store)
limit = parse("25/hour")
assert store.check()

with ThreadPoolExecutor(8) as pool:
    assert sum(pool.map(lambda _: limiter.hit(limit, "ann"), range(60))) == 25
assert limiter.hit(limit, "bob") and limiter.get_window_stats(limit, "bob")[1] == 24
limiter.clear(limit, "ann")
assert limiter.hit(limit, "ann")
