"""RQ: results, a dependency and a failed job."""

import sys

import redis
import rq

connection = redis.Redis(port=int(sys.argv[1]), host="127.0.0.1", db=7)
queue = rq.Queue(connection=connection)
jobs = [queue.enqueue("operator.mul", n, 2) for n in range(20)]
last = queue.enqueue("operator.add", 1, 2, depends_on=jobs[-1])
failing = queue.enqueue("operator.truediv", 1, 0)

rq.Worker([queue], connection=connection).work(burst=True, logging_level="CRITICAL")

assert [job.return_value() for job in [*jobs, last]] == [*range(0, 40, 2), 3]
assert queue.failed_job_registry.get_job_ids() == [failing.id]
