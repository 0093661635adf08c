"""Celery: `celery -A celery_jobs worker` runs the tasks; this file as a program sends them."""
import os
import time

from celery import Celery

from results import collect

url = os.environ["REDIS_URL"]
app = Celery("celery_jobs", broker=f"{url}/0", backend=f"{url}/1")


@app.task
def double(number, pause):
    time.sleep(pause)
    return 2 * number


if __name__ == "__main__":
    collect(send=double.delay, result=lambda job, seconds: job.get(timeout=seconds))
