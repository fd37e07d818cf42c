"""Django's cache and sessions with django-redis, and with the backend of Django 4 and later."""

import sys

import django
import redis
from django.conf import settings
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import caches

URL = f"redis://127.0.0.1:{sys.argv[1]}"
BACKENDS = {"default": "django_redis.cache.RedisCache"}
if django.VERSION >= (4, 0):
    BACKENDS["built-in"] = "django.core.cache.backends.redis.RedisCache"
settings.configure(SECRET_KEY="tests", CACHES={
    name: {"BACKEND": backend, "LOCATION": f"{URL}/1"} for name, backend in BACKENDS.items()})
database_0 = redis.Redis.from_url(URL)
database_0.set("django:bystander", "kept")

for name in BACKENDS:
    cache = caches[name]
    cache.set("user", {"name": "Ann"}, 1000)
    assert not cache.add("user", "other") and cache.get("user") == {"name": "Ann"}
    cache.set_many({f"page:{n}": n for n in range(100)}, 1000)
    assert cache.get_many(["page:7", "missing"]) == {"page:7": 7}
    assert cache.incr("page:7", 3) == 10 and cache.decr("page:7") == 9
    assert cache.touch("user", 2000) and not cache.touch("missing")
    assert cache.get_or_set("computed", lambda: 42) == 42
    cache.delete_many(["page:1", "page:2"])
    assert cache.get("page:1") is None
    cache.clear()
    assert cache.get("user") is None and database_0.get("django:bystander") == b"kept"

cache = caches["default"]
cache.set_many({"a:1": 1, "a:2": 2, "b:1": 3}, 1000)
assert 0 < cache.ttl("a:1") <= 1000 and cache.persist("a:1") and cache.ttl("a:1") is None
assert sorted(cache.keys("a:*")) == ["a:1", "a:2"]
assert cache.delete_pattern("a:*") == 2 and list(cache.iter_keys("*")) == ["b:1"]
with cache.lock("lock"):
    assert not cache.lock("lock").acquire(blocking=False)

session = SessionStore()
session["user"] = "Ann"
session.create()
key = session.session_key
assert SessionStore(key)["user"] == "Ann"
session.flush()
assert "user" not in SessionStore(key)
