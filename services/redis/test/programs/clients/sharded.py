"""redis-py in cluster mode, in proxy.all.test.ts. The arguments are the name of the client, and a URL."""
import sys
import threading
import time

from redis.cluster import RedisCluster

name, url = sys.argv[1:]
redis = RedisCluster.from_url(url, socket_timeout=60, socket_connect_timeout=60)
increment = redis.register_script("return redis.call('INCR', KEYS[1])")
subscriber = redis.pubsub()
subscriber.ssubscribe(name)
while subscriber.get_sharded_message(timeout=1) is None:
    pass
printing = threading.Lock()


def show(line):
    with printing:
        print(line, flush=True)


def receive():
    while True:
        if event := subscriber.get_sharded_message(timeout=1):
            show(f"message {event['data'].decode()}" if event["type"] == "smessage" else event)


threading.Thread(target=receive, daemon=True).start()
while True:
    replies = {*redis.pipeline().incr(f"{name}:a").incr(f"{name}:b").execute(), increment([f"{name}:c"])}
    counts = ",".join(map(str, replies))
    show(counts if redis.spublish(name, counts) > 0 else "no subscriber")
    time.sleep(0.002)
