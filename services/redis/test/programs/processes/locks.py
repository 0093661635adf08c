"""Locks of redis-py: threads increment a number by reading and writing it, so each increment needs the lock."""
import json
import os
import threading
import time

from redis.exceptions import LockError

from connection import connect

JOBS = int(os.environ["JOBS"])
PAUSE = float(os.environ["PAUSE"])
THREADS = 4


def increment(redis):
    lock = redis.lock("door", timeout=30, sleep=0.01)
    lock.acquire()
    number = int(redis.get("number") or 0)
    time.sleep(PAUSE)
    redis.set("number", number + 1)
    try:
        lock.release()
    except LockError:
        # The connection ended after the lock was released, and redis-py sent the command again.
        pass


def work(count):
    redis = connect()
    for _ in range(count):
        increment(redis)


redis = connect()
redis.delete("number")
threads = [threading.Thread(target=work, args=(JOBS // THREADS,)) for _ in range(THREADS)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
print(json.dumps({"number": int(redis.get("number"))}))
