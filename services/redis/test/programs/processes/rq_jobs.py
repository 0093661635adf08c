"""rq: `rq worker` runs the jobs; this file as a program sends them."""
import time

from rq import Queue

from connection import connect
from results import collect


def double(number, pause):
    time.sleep(pause)
    return 2 * number


def wait(job, seconds):
    end = time.monotonic() + seconds
    while job.get_status() != "finished":
        if time.monotonic() > end:
            raise TimeoutError
        time.sleep(0.05)
    return job.result


if __name__ == "__main__":
    # The module has another name when it runs as a program.
    from rq_jobs import double

    queue = Queue(connection=connect())
    collect(send=lambda number, pause: queue.enqueue(double, number, pause), result=wait)
