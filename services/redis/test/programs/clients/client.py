"""redis-py in failover.ts."""
import sys
import time

from redis import Redis, Sentinel
from redis.backoff import ExponentialBackoff, NoBackoff
from redis.exceptions import ConnectionError, TimeoutError
from redis.retry import Retry

mode, *ports = sys.argv[1:]
if mode == "sentinel":
    options = {"retry": Retry(NoBackoff(), 0), "socket_timeout": 3}
    redis = Sentinel([("127.0.0.1", int(port)) for port in ports], sentinel_kwargs=options, **options).master_for("quorate")
else:
    options = {"retry": Retry(ExponentialBackoff(cap=1, base=0.05), 20), "retry_on_error": [ConnectionError]}
    redis = Redis.from_url(f"redis://127.0.0.1:{ports[0]}", **options)
push = redis.register_script("return redis.call('RPUSH', KEYS[2], redis.call('GET', KEYS[1]))")

for line in sys.stdin:
    while True:
        try:
            redis.pipeline().delete("list").set("word", line.strip()).execute()
            push(["word", "list"])
            print(redis.blpop("list", 1)[1].decode(), flush=True)
            break
        except (ConnectionError, TimeoutError):
            if mode != "sentinel":
                raise
            time.sleep(0.05)
