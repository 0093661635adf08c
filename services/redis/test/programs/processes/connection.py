"""A connection of redis-py that survives the end of a replica, as docs/reference/redis.md recommends."""
import os

from redis import Redis
from redis.backoff import ExponentialBackoff
from redis.exceptions import ConnectionError
from redis.retry import Retry


def connect():
    retry = Retry(ExponentialBackoff(cap=1, base=0.05), 20)
    return Redis.from_url(os.environ["REDIS_URL"], retry=retry, retry_on_error=[ConnectionError])
