"""valkey-glide in failover.ts."""
import os
import sys
import time

from glide_sync import Batch, GlideClient, GlideClientConfiguration, NodeAddress, RequestError, Script

# The library logs warnings to standard output, where the test would take them for answers.
answers = os.fdopen(os.dup(sys.stdout.fileno()), "w")
os.dup2(sys.stderr.fileno(), sys.stdout.fileno())

port = int(sys.argv[2])
client = GlideClient.create(GlideClientConfiguration([NodeAddress("127.0.0.1", port)], request_timeout=10_000))
push = Script("return redis.call('RPUSH', KEYS[2], redis.call('GET', KEYS[1]))")


def echo(word):
    while True:
        try:
            client.exec(Batch(is_atomic=True).delete(["list"]).set("word", word), raise_on_error=True)
            client.invoke_script(push, keys=["word", "list"])
            return client.blpop(["list"], 1)[1].decode()
        except RequestError as lost:
            print(repr(lost), file=sys.stderr)
            time.sleep(0.1)


for line in sys.stdin:
    print(echo(line.strip()), file=answers, flush=True)
