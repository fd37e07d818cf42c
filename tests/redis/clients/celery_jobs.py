"""Celery with its broker and results in Redis: a chord, a delayed task and remote control."""

import sys

from celery import Celery, chord
from celery.contrib.testing.worker import start_worker

URL = f"redis://127.0.0.1:{sys.argv[1]}/6"
app = Celery(broker=URL, backend=URL)
app.conf.task_acks_late = True


@app.task
def double(number):
    return 2 * number


@app.task
def total(numbers):
    return sum(numbers)


with start_worker(app, pool="threads", concurrency=4, perform_ping_check=False):
    assert chord(double.s(n) for n in range(50))(total.s()).get(timeout=60) == 2450
    assert double.apply_async([4], countdown=0.3).get(timeout=60) == 8
    assert len(app.control.ping(timeout=60, limit=1)) == 1
