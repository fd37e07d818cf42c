"""Celery with 100,000 waiting jobs, and as many that workers took and never acknowledged.

Jobs that are due later are among those, because Celery keeps them in its workers.
"""

import json
import sys

import celery
import redis

JOBS = 100_000
connection = redis.Redis(port=int(sys.argv[1]), host="127.0.0.1", db=6)
app = celery.Celery(broker=f"redis://127.0.0.1:{sys.argv[1]}/6")
app.send_task("note")
message = connection.lpop("celery")
taken = json.dumps([json.loads(message), "", "celery"])
for first in range(0, JOBS, 1000):
    tags = range(first, first + 1000)
    connection.lpush("celery", *[message] * 1000)
    connection.hset("unacked", mapping=dict.fromkeys(tags, taken))
    connection.zadd("unacked_index", dict.fromkeys(tags, 1))

# It restores jobs one at a time, so some show that the others do not stop it.
with app.connection() as broker:
    broker.default_channel.qos.restore_visible(num=1000, interval=1)
assert app.control.purge() == JOBS + 1000
