"""redis-py in proxy.all.test.ts. The arguments are the name of the client, and a URL."""
import sys
import threading
import time

from redis import Redis

name, url = sys.argv[1:]
redis = Redis.from_url(url)
subscriber = redis.pubsub()
subscriber.subscribe(name)
events = subscriber.listen()
next(events)
printing = threading.Lock()


def show(line):
    with printing:
        print(line, flush=True)


def receive():
    for event in events:
        show(f"message {event['data'].decode()}" if event["type"] == "message" else event)


threading.Thread(target=receive, daemon=True).start()
while True:
    count = redis.incr(name)
    show(count if redis.publish(name, count) > 0 else "no subscriber")
    time.sleep(0.002)
