"""Counts how often it was asked."""

import os
import time

import bottle
import redis

cache = redis.Redis.from_url(os.environ["REDIS_URL"])


@bottle.get("/")
def hello():
    return {"version": "1", "visits": cache.incr("hits")}


# as programs do that load much; it has no health check that would tell
time.sleep(5)
bottle.run(host="0.0.0.0", port=5000, quiet=True)
