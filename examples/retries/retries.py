# Usage: python3 retries.py HOST:PORT ...
import os
import random
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import redis
from redis.backoff import NoBackoff
from redis.exceptions import ConnectionError, ResponseError, TimeoutError, TryAgainError
from redis.retry import Retry

COUNT = int(os.environ.get("COUNT", 10_000))

replicas = [
    redis.Redis.from_url(f"redis://{address}", decode_responses=True, socket_timeout=15, retry=Retry(NoBackoff(), 0))
    for address in sys.argv[1:]
]


def once(*command, request_id=None):
    """The cluster applies the command once, however often it arrives."""
    return send("ONCE", request_id or uuid.uuid4().hex, *command)


def send(*command):
    """Sends a command to random replicas until one answers."""
    # Stop long before the cluster forgets the id.
    deadline = time.monotonic() + 120
    pause = 0.005
    while True:
        try:
            return random.choice(replicas).execute_command(*command)
        except (ConnectionError, TimeoutError, ResponseError) as error:
            is_final = isinstance(error, ResponseError) and not isinstance(error, TryAgainError)
            if (is_final and not str(error).startswith("INDETERMINATE")) or time.monotonic() > deadline:
                raise
        time.sleep(pause)
        pause = min(2 * pause, 1)


def increment(_):
    request_id = uuid.uuid4().hex
    number = once("INCR", "python:count", request_id=request_id)
    # As if the reply had been lost.
    assert once("INCR", "python:count", request_id=request_id) == number
    if number % (COUNT // 4) == 0:
        print(f"has counted to {number}", flush=True)
    return number


print(f"sends {COUNT} INCR commands, each at least twice", flush=True)
with ThreadPoolExecutor(100) as threads:
    numbers = sorted(threads.map(increment, range(COUNT)))
assert numbers == list(range(1, COUNT + 1))
print(f"the counter is {once('GET', 'python:count')}")

# Ann stops for longer than her lease of 100 ms lasts.
ann = once("LOCK.TRY", "python:door", "ann", 100)
while (bob := once("LOCK.TRY", "python:door", "bob", 600_000)) is None:
    time.sleep(0.05)
once("FENCE", "python:door", bob, "RPUSH", "python:room", "bob")
try:
    once("FENCE", "python:door", ann, "RPUSH", "python:room", "ann")
except ResponseError as error:
    print(f"ann is too late: {error}")
assert once("LRANGE", "python:room", 0, -1) == ["bob"]

# Without ONCE, a retry could open a second vote. A ballot is safe to repeat without it.
once("PANEL.SET", "python:release", "VOTERS", "ann", "bob", "cy")
vote = once("VOTE.OPEN", "python:release", "ship it", 600_000, "THEN", 2, "INCR", "python:releases")
states = [send("VOTE.CAST", vote, voter, "yes") for voter in ("ann", "cy")]
print(f"the vote is {states[0]}, then {states[1]}; releases: {once('GET', 'python:releases')}")
