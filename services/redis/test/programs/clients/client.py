"""redis-py in failover.ts."""
import sys

from redis import Redis, Sentinel
from redis.backoff import ExponentialBackoff
from redis.exceptions import ConnectionError
from redis.retry import Retry

mode, *ports = sys.argv[1:]
options = {"retry": Retry(ExponentialBackoff(cap=1, base=0.05), 20), "retry_on_error": [ConnectionError]}
if mode == "sentinel":
    redis = Sentinel([("127.0.0.1", int(port)) for port in ports]).master_for("quorate", **options)
else:
    redis = Redis.from_url(f"redis://127.0.0.1:{ports[0]}", **options)
push = redis.register_script("return redis.call('RPUSH', KEYS[2], redis.call('GET', KEYS[1]))")

for line in sys.stdin:
    redis.pipeline().delete("list").set("word", line.strip()).execute()
    push(["word", "list"])
    print(redis.blpop("list", 1)[1].decode(), flush=True)
