"""redis-py in proxy.all.test.ts. The arguments are the name of the client, and a URL."""
import sys
import time

from redis import Redis

name, url = sys.argv[1:]
redis = Redis.from_url(url)
while True:
    print(redis.incr(name), flush=True)
    time.sleep(0.002)
