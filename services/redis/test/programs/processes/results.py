"""Sends jobs and waits for their results. Jobs without a result are sent again, because Redis queues can lose a job
between a worker's BRPOP and its reply. Prints the results, and how many jobs were sent again."""
import json
import os
import sys


def attempt(action):
    try:
        return action()
    except Exception as error:
        print(f"{type(error).__name__}: {error}", file=sys.stderr)
        return None


def collect(send, result):
    count = int(os.environ["JOBS"])
    pause = float(os.environ["PAUSE"])
    patience = float(os.environ["PATIENCE"])
    results = {}
    again = -count
    while len(results) < count:
        missing = [number for number in range(count) if number not in results]
        again += len(missing)
        jobs = {number: attempt(lambda: send(number, pause)) for number in missing}
        for number, job in jobs.items():
            value = None if job is None else attempt(lambda: result(job, patience))
            if value is not None:
                results[number] = value
    print(json.dumps({"results": [results[number] for number in range(count)], "again": again}))
