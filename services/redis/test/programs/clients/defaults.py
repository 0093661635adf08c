"""redis-py in defaults.all.test.ts. The argument is a URL."""
import sys
import time

from redis import Redis
from redis.cache import CacheConfig

redis = Redis.from_url(sys.argv[1])
cache = Redis.from_url(sys.argv[1], protocol=3, cache_config=CacheConfig())
print(redis.set("word", "old"))
print(redis.pipeline().hset("hash", "field", "1").hgetall("hash").zadd("scores", {"a": 1.5}).execute())
print(redis.register_script("return {redis.call('INCR', KEYS[1]), ARGV[1]}")(["count"], ["argument"]))
with redis.lock("lock") as lock:
    print(lock.owned())
print(cache.get("word"))
print(redis.set("word", "new", ifeq="old"))
while cache.get("word") != b"new":
    time.sleep(0.01)
subscriber = redis.pubsub()
subscriber.subscribe("news")
messages = subscriber.listen()
print(next(messages))
redis.publish("news", "hello")
print(next(messages))
