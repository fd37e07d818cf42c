"""RQ with 100,000 waiting, due and failed jobs."""

import sys

import redis
import rq
import rq.scheduler

JOBS = 100_000
connection = redis.Redis(port=int(sys.argv[1]), host="127.0.0.1", db=7)
queue = rq.Queue("backlog", connection=connection)
template = connection.hgetall(queue.enqueue("operator.mul", 1, 2).key)
for first in range(0, JOBS, 1000):
    batch = connection.pipeline(transaction=False)
    ids = {f"job{n}": 1 for n in range(first, first + 1000)}
    for name in ids:
        batch.hset(rq.job.Job.key_for(name), mapping=template)
    batch.zadd(queue.scheduled_job_registry.key, ids).zadd(queue.failed_job_registry.key, ids)
    batch.execute()

# The scheduler moves 1,000 due jobs in each round.
scheduler = rq.scheduler.RQScheduler([queue], connection)
scheduler.acquire_locks()
while queue.scheduled_job_registry.count > 0:
    scheduler.enqueue_scheduled_jobs()
assert queue.count == JOBS + 1
assert queue.failed_job_registry.count == 0  # their time to live is over
assert queue.empty() == JOBS + 1
