"""Like main.cc, for batches of gets from one Python thread, with the module kv739 or redis-py."""

import random
import sys
import time
from collections.abc import Callable
from typing import Any


def connect(interface: str, address: str) -> Callable[[list[str]], Any]:
    """Returns a function from keys to their values."""
    if interface == "redis":
        import redis

        return redis.Redis(*address.split(":")).mget
    import kv739

    client = kv739.connect(address)
    return lambda keys: [one.value for one in client.batch([kv739.Operation.get(k) for k in keys])]


def main() -> None:
    row = dict(word.split("=", 1) for word in sys.argv[1:])
    size, keys, batch = (int(row[name]) for name in ("size", "keys", "batch"))
    get_many = connect(row["interface"], row["address"])
    for line in sys.stdin:
        times = [time.perf_counter()]
        while times[-1] < times[0] + float(line):
            first = random.randrange(keys)
            names = ["%s%09d" % (row["prefix"], (first + 37 * n) % keys) for n in range(batch)]
            assert sum(map(len, get_many(names))) == size * batch
            times.append(time.perf_counter())
        micros = sorted((end - start) * 1e6 for start, end in zip(times, times[1:]))
        print(len(micros), times[-1] - times[0], micros[len(micros) // 2],
              micros[len(micros) * 99 // 100], flush=True)


if __name__ == "__main__":
    main()
