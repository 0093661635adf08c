"""The client-side cache of redis-py. The arguments are the ports of two replicas."""
import sys
import time

from redis import Redis
from redis.cache import CacheConfig

cached = Redis(port=int(sys.argv[1]), protocol=3, cache_config=CacheConfig())
observer = Redis(port=int(sys.argv[1]))
writer = Redis(port=int(sys.argv[2]))


def wait_for(read, wanted):
    while read() != wanted:
        time.sleep(0.01)


writer.set("a", "old")
for _ in range(100):
    assert cached.get("a") == b"old"
print("reads of the replica:", observer.info("commandstats")["cmdstat_get"]["calls"])

writer.set("a", "new")
wait_for(lambda: cached.get("a"), b"new")
print("saw a write")

writer.hset("h", mapping={"kept": 1, "lent": 2})
writer.hpexpire("h", 1000, "lent")
wait_for(lambda: cached.hgetall("h"), {b"kept": b"1"})
print("saw the expiry of a field")
