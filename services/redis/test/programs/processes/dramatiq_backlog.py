"""Returns the messages of a worker to Dramatiq's queue: once as the worker stops, and once after it has died. Prints the counts."""
import json
import os
import time
from concurrent.futures import ThreadPoolExecutor

from dramatiq import Message
from dramatiq.brokers.redis import MAINTENANCE_SCALE, RedisBroker

JOBS = int(os.environ["JOBS"])
# On a loaded machine, a large command takes longer than the default of redis-py.
URL = os.environ["REDIS_URL"] + "?socket_timeout=120"

broker = RedisBroker(url=URL)


def enqueue(number):
    broker.enqueue(Message(queue_name="default", actor_name="double", args=(number,), kwargs={}, options={}))


def take_all():
    consumer = broker.consume("default", prefetch=JOBS)
    messages = []
    while len(messages) < JOBS:
        messages += filter(None, [next(consumer)])
    return consumer, messages


def ready():
    return broker.client.llen("dramatiq:default")


with ThreadPoolExecutor(64) as pool:
    list(pool.map(enqueue, range(JOBS)))

consumer, messages = take_all()
counts = {"taken": ready()}
consumer.requeue(messages)
counts["afterStop"] = ready()

take_all()
counts["takenAgain"] = ready()
time.sleep(0.1)
# For this broker, the first one is dead. It looks for dead workers with each command.
RedisBroker(url=URL, heartbeat_timeout=1, maintenance_chance=MAINTENANCE_SCALE).do_qsize("default")
counts["afterDeath"] = ready()
print(json.dumps(counts))
