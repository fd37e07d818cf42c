"""Seeded sequences of Redis commands on a few keys, whose replies do not depend on timing.

They avoid the differences that differential.py lists.
"""

import hashlib
import random
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

import resp

Words = list[Any]

KEYS = [b"a", b"b", b"ab", b"{a}[b]*", b"\0\xff\r\n '\"", b"k" * 4096]
DATABASES = [0, 1, 15]
FIELDS = [b"f", b"g", b"fg", b"", b"\0\r\n"]
PATTERNS = ["*", "a*", "?", "[a-b]", "[^a]*", "*b*", "\\a", "{a}\\[*", "k*k", "f*", "", "[", "a\\",
            "[b-a]?", b"\0*", b"\xff*", "**?", "[]", "[a"]
MAX, MIN = 2**63 - 1, -2**63
NOT_INTEGERS = ["", "+1", " 1", "1 ", "007", "-0", "1.5", "1e3", "0x10", "x", MAX + 1, MIN - 1]
INTEGERS = [0, 1, -1, 2, 7, -40, 1000, MAX, MAX - 1, MIN, MIN + 1]
FLOATS = ["0.1", "-2.5", "3.0", "1e3", "5e-20", "-0.0", ".5", "1.", "1e30", "1.1e4932", "1e5000",
          "1e-5000", "inf", "-inf", "nan", "0x1p4", "1,5", b"1\0"]
TEXTS = ["", "x", "hello world", b"\0", b"\r\n+OK\r\n", b"\xff\xfe", "it's \"so\"\\", "y" * 300]
# Each time to live of a sequence is another multiple, so GT and LT have only one result.
TTL_STEP_S = 1000
# In Redis, these change a key without aborting the EXEC of a client that watches it. BITFIELD with
# OVERFLOW FAIL lengthens its string even if it then writes no field.
UNWATCHED_WRITES = {b"XGROUP", b"XREADGROUP", b"XACK", b"XCLAIM", b"XAUTOCLAIM", b"XSETID", b"FAIL"}

FORWARDERS = ["return redis.call(unpack(ARGV))", "return redis.pcall(unpack(ARGV))",
              "redis.setresp(3) return redis.pcall(unpack(ARGV))"]
# Only these are loaded and called by their SHA-1.
STORED_SCRIPTS = ["return redis.call('incr', KEYS[1])", "return {KEYS[1], #ARGV}"]
SCRIPTS = [
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0",
    "redis.call('set', KEYS[1], ARGV[1]) return redis.call('hget', KEYS[1], 'f')",
    "redis.call('append', KEYS[1], 'x') error('stop')",
    "redis.call('mset', KEYS[1], 1, KEYS[2], 2) return redis.error_reply('MY own')",
    "local v = redis.pcall('get', KEYS[1]) return {type(v), v and v.err or v}",
    "local v = redis.pcall('rename', KEYS[1], KEYS[2]) return {v.ok or '', v.err or ''}",
    "return {pcall(redis.call, 'incr', KEYS[1])}",
    "return redis.call('mget', KEYS[1], KEYS[2], 'b')",
    "redis.call('set', KEYS[1], tonumber(ARGV[1]) or 0.1) return redis.call('get', KEYS[1])",
    "redis.call('del', KEYS[1]) redis.call('hset', KEYS[1], 'f', 1) "
    "return redis.call('hincrby', KEYS[1], 'f', ARGV[1])",
    "redis.call('incrby', KEYS[1], 2) return redis.call('incrby', KEYS[2], 1e3)",
    "return cjson.encode({ARGV[1], {a = 0.1}})",
    "return {KEYS, ARGV}", "return {1, 2.9, -2.9, true, false, 'x', nil, 3}", "return", "",
    "return true", "return false", "return {}", "return {{{1}}, {ok = 'A'}, {err = 'B c'}}",
    "return redis.status_reply('a\\r\\nb')", "return {err = 'a\\nb'}", "return {double = 1.5}",
    "return {map = {a = 1}}", "return {set = {a = true}}", "return {big_number = '123'}",
    "return redis.error_reply('plain')", "error({err = 'MY table'})", "return redis.error_reply()",
    "return redis.sha1hex(ARGV[1])", "return tostring(10 / 2) .. ' ' .. 2 ^ 53",
    "return cjson.decode('[1, \"a\", {\"b\": null}]')", "return cjson.decode(ARGV[1] .. '}')",
    "return {bit.band(12, 10), bit.tohex(255), string.format('%5.2f', math.pi)}",
    "return #redis.call('time')", "return redis.replicate_commands()",
    "return undefined", "undefined = 1", "return (", "return nil + 1", "return os.time()",
    "return redis.call()", "return redis.call('get', {})", "return redis.pcall('get', true)",
    "return redis.call('nothing')", "return redis.call('multi')",
    "return redis.pcall('eval', 'return 1', 0)",
]

# The arguments of each command. A word in lower case is drawn by the method of that name, "?" makes
# a word optional, and "+" repeats it.
KEY_COMMANDS = [line.split() for line in """
    GET key; SET key value; SET key value set_option+; SET key value set_option+; SETNX key value
    SETEX key seconds value; PSETEX key milliseconds value; GETSET key value; GETDEL key
    GETEX key getex_option? getex_option?; GETEX key getex_option; MGET key+; MSET pair+
    MSETNX pair+; APPEND key value; STRLEN key; GETRANGE key index index; SETRANGE key offset value
    INCR key; DECR key; INCRBY key integer; DECRBY key integer; INCRBYFLOAT key number
    DEL key+; UNLINK key; EXISTS key+; TOUCH key+; TYPE key; RENAME key key; RENAMENX key key
    EXPIRE key seconds condition?; PEXPIRE key milliseconds condition? condition?
    EXPIREAT key date condition?; PEXPIREAT key date_ms condition?; TTL key; PTTL key
    EXPIRETIME key; PEXPIRETIME key; PERSIST key
    HSET key entry+; HSET key entry+; HMSET key entry+; HSETNX key entry; HGET key name
    HMGET key name+; HGETALL key; HDEL key name+; HEXISTS key name; HLEN key; HKEYS key; HVALS key
    HSTRLEN key name; HINCRBY key name integer; HINCRBYFLOAT key name number
    HSCAN key cursor scan_option? scan_option?; PING value?; ECHO value
    """.strip().replace("\n", ";").split(";")]
# By type. A sequence takes those of one or two types, so that most keys have the right one.
COLLECTION_COMMANDS = {name: [line.split() for line in text.strip().replace("\n", ";").split(";")]
                       for name, text in {
    "list": """
    LPUSH key element+; RPUSH key element+; RPUSH key elements; LPUSHX key element+
    RPUSHX key element+; LPOP key count?; RPOP key count?; LLEN key; LRANGE key index index
    LINDEX key index; LSET key index element; LREM key index element; LTRIM key index index
    LPOS key element lpos_option? lpos_option?; LINSERT key place element element
    LMOVE key key side side; RPOPLPUSH key key; LMPOP counted_keys side count_option?
    BLPOP key+ timeout; BRPOP key+ timeout; BLMOVE key key side side timeout
    BRPOPLPUSH key key timeout; BLMPOP timeout counted_keys side count_option?""",
    "set": """
    SADD key element+; SADD key elements; SREM key element+; SCARD key; SISMEMBER key element
    SMISMEMBER key element+; SMEMBERS key; SSCAN key cursor whole_page; SMOVE key key element
    SINTER key+; SUNION key+; SDIFF key+; SINTERSTORE key key+; SUNIONSTORE key key+
    SDIFFSTORE key key+; SRANDMEMBER key sample?; SPOP key none_or_all
    SINTERCARD counted_keys limit_option?""",
    "zset": """
    ZADD key zadd_option? zadd_option? scored+; ZADD key scored+; ZADD key all_scored
    ZREM key element+; ZCARD key; ZSCORE key element; ZMSCORE key element+
    ZINCRBY key score element; ZCOUNT key bound bound; ZRANK key element; ZREVRANK key element
    ZRANGE key index index range_option?; ZRANGE key bound bound BYSCORE range_option+
    ZREVRANGE key index index range_option?; ZRANGEBYSCORE key bound bound range_option?
    ZREVRANGEBYSCORE key bound bound range_option?; ZREMRANGEBYSCORE key bound bound
    ZREMRANGEBYRANK key index index; ZPOPMIN key count?; ZPOPMAX key count?
    BZPOPMIN key+ timeout; BZPOPMAX key+ timeout; ZSCAN key cursor whole_page
    ZUNIONSTORE key counted_keys combining?; ZINTERSTORE key counted_keys combining?
    ZADD lex equally_scored+; ZLEXCOUNT lex name_bound name_bound
    ZRANGEBYLEX lex name_bound name_bound range_option?; ZREMRANGEBYLEX lex name_bound name_bound
    ZREVRANGEBYLEX lex name_bound name_bound range_option?
    ZRANGE lex name_bound name_bound BYLEX range_option?; ZRANDMEMBER key sample?
    ZRANDMEMBER key sample WITHSCORES; ZMPOP counted_keys extreme count_option?
    BZMPOP timeout counted_keys extreme count_option?; ZINTERCARD counted_keys limit_option?
    ZUNION counted_keys combining? with_scores?; ZINTER counted_keys combining? with_scores?
    ZDIFF counted_keys with_scores?; ZDIFFSTORE key counted_keys
    ZRANGESTORE key key index index range_option?
    ZRANGESTORE key key bound bound BYSCORE range_option?""",
    "stream": """
    XADD key trimming? new_id entry+; XADD key new_id entry; XADD key NOMKSTREAM new_id entry
    XADD key new_id name long_text; XLEN key; XDEL key id+; XTRIM key trimming
    XRANGE key id_bound id_bound count_option?; XREVRANGE key id_bound id_bound count_option?
    XREAD count_option? STREAMS key id; XREAD STREAMS key key id id
    XREAD blocking STREAMS key id""",
    "group": """
    XADD stream new_id entry; XADD stream new_id entry; XADD stream new_id entry; XDEL stream id+
    XADD stream new_id name long_text; XTRIM stream trimming; XACK stream group id+
    XGROUP CREATE stream group position MKSTREAM; XGROUP CREATE stream group position entries_read?
    XGROUP SETID stream group position entries_read?; XGROUP group_change
    XREADGROUP GROUP group consumer count_option? STREAMS stream group_cursor
    XREADGROUP GROUP group consumer count_option? STREAMS stream group_cursor
    XREADGROUP GROUP group consumer no_ack? STREAMS stream stream group_cursor group_cursor
    XREADGROUP GROUP group consumer blocking STREAMS stream group_cursor
    XPENDING stream group; XPENDING stream group idle? id_bound id_bound count consumer?
    XCLAIM stream group consumer idle_time id+ claim_option? claim_option?
    XAUTOCLAIM stream group consumer idle_time id_bound count_option? just_id?
    XINFO GROUPS stream; XINFO CONSUMERS stream group; XINFO STREAM stream full?
    XSETID stream id stream_count?""",
    "hash": """
    HSET key element value; HSET key entries; HSETNX key element value; HGET key element
    HMGET key element+; HGETALL key; HDEL key element+; HLEN key; HKEYS key; HVALS key
    HEXISTS key element; HSTRLEN key element; HINCRBY key element integer
    HINCRBYFLOAT key element number; HSCAN key cursor whole_page; HRANDFIELD key sample?
    HRANDFIELD key sample WITHVALUES""",
    "string": """
    BITFIELD key bit_operation+; BITFIELD key bit_operation+; BITFIELD_RO key bit_operation
    GET key; SET key value; SETBIT key bit_offset bit; SETBIT key bit_offset bit
    GETBIT key bit_offset; BITCOUNT key bit_range?; BITPOS key bit bit_range?; BITPOS key bit index
    BITOP bit_operator key key+; PFADD log element?; PFADD log elements; PFADD log many
    PFCOUNT log+; PFMERGE log+; PFCOUNT key""",
}.items()}
ANY_TYPE = [line.split() for line in """
    DEL key; TYPE key; EXISTS key+; RENAME key key; COPY key key copy_option?; EXPIRE key seconds
    TTL key""".strip().replace("\n", ";").split(";")]
ALSO_IN_MULTI = [line.split() for line in """
    SELECT database; SELECT database; SELECT database; UNWATCH; TIME; CLIENT GETNAME
    CLIENT SETNAME name; CONFIG GET DATABASES; NOTHING value?; CLIENT NOTHING
    """.strip().replace("\n", ";").split(";")]
NOT_IN_MULTI = [line.split() for line in """
    KEYS pattern; KEYS pattern; HELLO protocol; HELLO protocol; EXEC; DISCARD; RESET; SCAN X
    SCAN 0 COUNT 0; SCAN 0 X X; FLUSHDB flush_option?; FLUSHALL flush_option?; FUNCTION FLUSH
    SCRIPT LOAD stored_script; SCRIPT EXISTS sha+; SCRIPT NOTHING; EVALSHA sha 1 key
    EVALSHA sha 1 key; EVALSHA_RO sha 1 key; EVAL stored_script 1 key
    """.strip().replace("\n", ";").split(";")]


@dataclass(eq=False)
class Command:
    words: list[bytes]
    inline: bytes = b""  # if set, it is sent as this line

    def encoded(self) -> bytes:
        return self.inline or resp.encode(*self.words)


@dataclass(eq=False)
class Step:
    """Commands that one connection sends before it reads their replies."""
    connection: int
    commands: list[Command]
    cuts: list[float] = field(default_factory=list)  # fractions of the bytes at which it pauses
    # The one command is SCAN 0. Its reply is the set of the keys of all pages.
    whole_scan: bool = False


# Steps that make sense only together.
Episode = list[Step]


def command(*words: resp.Argument) -> Command:
    return Command([resp.to_bytes(word) for word in words])


def quoted(word: bytes) -> str:
    """As in an inline command, or at the prompt of redis-cli."""
    if re.fullmatch(rb"[\w.*+-]+", word):
        return word.decode()
    return '"' + "".join(chr(c) if 32 <= c < 127 and c not in b'"\\' else f"\\x{c:02x}"
                         for c in word) + '"'


class Arguments:
    """Each method draws the words of one kind of argument."""

    def __init__(self, source: random.Random, now_s: int) -> None:
        self.random = source
        self.now_s = now_s
        self.keys = source.sample(KEYS, source.randint(2, len(KEYS)))
        self.multiples = source.sample(range(1, 300_000), 5000)
        self.allow_past = True
        self.last_ms = 1

    def one(self, *choices: Sequence[Any]) -> Words:
        return [self.random.choice(self.random.choice(choices))]

    def fill(self, template: Sequence[str]) -> Words:
        words: Words = []
        for word in template:
            if not word.islower():
                words.append(self.random.choice([word, word, word.lower(), word.title()]))
                continue
            counts = {"?": (0, 1), "+": (1, 1, 2, 3)}.get(word[-1], (1,))
            for _ in range(self.random.choice(counts)):
                words += getattr(self, word.rstrip("?+"))()
        return words

    def either(self, *templates: str) -> Words:
        return self.fill(self.random.choice(templates).split())

    def key(self) -> Words:
        return self.one(self.keys)

    def name(self) -> Words:
        return self.one(FIELDS)

    def value(self) -> Words:
        if self.random.random() < 0.01:
            return [self.random.randbytes(70_000)]
        return self.one(TEXTS, TEXTS, INTEGERS, range(10), range(10), FLOATS, NOT_INTEGERS)

    def pair(self) -> Words:
        return self.key() + self.value()

    def entry(self) -> Words:
        return self.name() + self.value()

    def integer(self) -> Words:
        return self.one(INTEGERS, INTEGERS, range(-5, 5), NOT_INTEGERS)

    def number(self) -> Words:
        return self.one(FLOATS, FLOATS, INTEGERS, NOT_INTEGERS)

    def index(self) -> Words:
        return self.one(range(-4, 4), range(-15, 15), range(-15, 15), INTEGERS + NOT_INTEGERS)

    def offset(self) -> Words:
        return self.one(range(4), range(20), [-1, 5000, 2**29, MAX, MIN, "x", "01"])

    def time(self, origin_s: int, unit: int, extremes: Words) -> Words:
        if self.random.random() < 0.8:
            return [(origin_s + self.multiples.pop() * TTL_STEP_S) * unit]
        past = [1, (origin_s - TTL_STEP_S) * unit] if origin_s and self.allow_past else []
        return self.one([0, -1, -5000, MIN] + extremes + 2 * past, NOT_INTEGERS)

    def seconds(self) -> Words:
        return self.time(0, 1, [MAX, MAX // 1000])

    def milliseconds(self) -> Words:
        return self.time(0, 1000, [MAX])

    def date(self) -> Words:
        return self.time(self.now_s, 1, [MAX])

    def date_ms(self) -> Words:
        return self.time(self.now_s, 1000, [])

    def expiry(self) -> Words:
        return self.either("EX seconds", "PX milliseconds", "EXAT date", "PXAT date_ms")

    def set_option(self) -> Words:
        return self.either("NX", "XX", "GET", "GET", "KEEPTTL", "expiry", "expiry", "expiry")

    def getex_option(self) -> Words:
        return self.either("expiry", "expiry", "expiry", "PERSIST", "PERSIST", "KEEPTTL")

    def condition(self) -> Words:
        return self.either("NX", "XX", "GT", "LT")

    def pattern(self) -> Words:
        return self.one(PATTERNS)

    def cursor(self) -> Words:
        return self.one([0] * 9 + ["x"])

    def scan_option(self) -> Words:
        return self.either("MATCH pattern", "MATCH pattern", "COUNT 1000", "COUNT 0", "TYPE HASH")

    def flush_option(self) -> Words:
        return self.either("SYNC", "ASYNC")

    def database(self) -> Words:
        return self.one(DATABASES, DATABASES, DATABASES, [16, -1, "x", "01", 2**31])

    def protocol(self) -> Words:
        return self.one([2, 3, 2, 3, 1, 4, "x"])

    def element(self) -> Words:
        return self.one(FIELDS, range(5), range(200), [b"e" * 600, b"e" * 599 + b"f"])

    def long_text(self) -> Words:
        return [b"t" * self.random.choice([400, 500, 3000])]

    def elements(self) -> Words:
        padding = b"." * self.random.choice([0, 20, 450])
        return [b"%d%b" % (self.random.randrange(200), padding) for _ in range(150)]

    def entries(self) -> Words:
        return self.elements()

    def count(self) -> Words:
        return self.one(range(4), range(100), [-1, "x", MAX])

    def sample(self) -> Words:
        return self.one(range(-3, 4), range(-300, 300), ["x", 10**6])

    def none_or_all(self) -> Words:
        return self.one([0, 0, 10**6, -1, "x"])

    def count_option(self) -> Words:
        return self.fill(["COUNT", "count"])

    def counted_keys(self) -> Words:
        keys = self.fill(["key+"])
        return [self.random.choice([len(keys)] * 9 + [0, 9]), *keys]

    def side(self) -> Words:
        return self.either("LEFT", "RIGHT")

    def place(self) -> Words:
        return self.either("BEFORE", "AFTER")

    def timeout(self) -> Words:
        return self.one(["0.002"] * 5 + ["-1", "x"])

    def blocking(self) -> Words:
        return ["BLOCK", *self.one([1, 1, 1, -1, "x"])]

    def lpos_option(self) -> Words:
        return self.either("RANK small", "COUNT count", "MAXLEN count")

    def small(self) -> Words:
        return self.one(range(-3, 4))

    def whole_page(self) -> Words:
        return ["COUNT", 100_000, *self.either("", "MATCH pattern"), "COUNT", 100_000]

    def score(self) -> Words:
        return self.one(range(-3, 4), range(50), ["0.1", "-2.5", "1e30", "inf", "-inf", "nan", ""])

    def scored(self) -> Words:
        return self.score() + self.element()

    def all_scored(self) -> Words:
        return [word for one in self.elements() for word in (self.random.randrange(50), one)]

    def equally_scored(self) -> Words:
        return [0, *self.element()]

    def lex(self) -> Words:
        return ["lex"]

    def zadd_option(self) -> Words:
        return self.either("NX", "XX", "GT", "LT", "CH", "INCR")

    def bound(self) -> Words:
        number = self.one(["-inf", "+inf", "-1e400", "1e400"], self.score())
        return [self.random.choice(["", "", "("]) + str(*number)]

    def name_bound(self) -> Words:
        name = resp.to_bytes(*self.element())
        return self.one([b"-", b"+", b"[" + name, b"[" + name, b"(" + name, b"x"])

    def range_option(self) -> Words:
        return self.either("WITHSCORES", "WITHSCORES", "REV", "LIMIT small small")

    def combining(self) -> Words:
        return self.either("WEIGHTS small", "WEIGHTS small small", "AGGREGATE MIN", "AGGREGATE MAX")

    def new_id(self) -> Words:
        self.last_ms += self.random.choice([0, 1, 1])
        return self.one([f"{self.last_ms}-*", f"{self.last_ms}-1", self.last_ms, "0-0", "1-x"])

    def id(self) -> Words:
        ms = self.random.randint(0, self.last_ms)
        return self.one([ms, f"{ms}-0", f"{ms}-1"], [0, ms, ms, "x"])

    def id_bound(self) -> Words:
        return self.one(["-", "+"], self.id(), [f"({self.id()[0]}"])

    def trimming(self) -> Words:
        return self.either("MAXLEN count", "MAXLEN = count", "MINID id")

    def bit_operation(self) -> Words:
        field = self.one(["u1", "u8", "i8", "i5", "u16", "i64", "u63", "u64"]) + self.one(
            range(20), ["#0", "#3", -1])
        return self.random.choice([
            ["GET", *field], ["SET", *field, *self.integer()], ["INCRBY", *field, *self.integer()],
            ["OVERFLOW", *self.either("WRAP", "SAT", "FAIL"), "INCRBY", *field, *self.integer()]])

    def limit_option(self) -> Words:
        return self.fill(["LIMIT", "count"])

    def extreme(self) -> Words:
        return self.either("MIN", "MAX")

    def with_scores(self) -> Words:
        return ["WITHSCORES"]

    def stream(self) -> Words:
        return self.one(self.keys[:1], self.keys[:1], self.keys[:2])

    def group(self) -> Words:
        return self.one(["g"] * 5 + ["", "gg"])

    def consumer(self) -> Words:
        return self.one(["c", "d", "", "c" * 600])

    def position(self) -> Words:
        return self.one(["$", 0], self.id())

    def entries_read(self) -> Words:
        return self.fill(["ENTRIESREAD", "small"])

    def group_change(self) -> Words:
        return self.either("DESTROY stream group", "CREATECONSUMER stream group consumer",
                           "DELCONSUMER stream group consumer")

    def group_cursor(self) -> Words:
        return self.one([">"] * 9 + ["$"], [">", 0], self.id())

    def no_ack(self) -> Words:
        return ["NOACK"]

    def idle_time(self) -> Words:
        return self.one([0, 0, 0, -1, 10**6, "x"])

    def idle(self) -> Words:
        return self.fill(["IDLE", "idle_time"])

    def just_id(self) -> Words:
        return ["JUSTID"]

    def claim_option(self) -> Words:
        return self.either("FORCE", "JUSTID", "IDLE 5000000", "TIME 1", "RETRYCOUNT small",
                           "LASTID id")

    def full(self) -> Words:
        return self.either("FULL", "FULL count_option")

    def stream_count(self) -> Words:
        return self.either("ENTRIESADDED count", "MAXDELETEDID id")

    def bit(self) -> Words:
        return self.one([0, 1] * 5 + [2, "x"])

    def bit_offset(self) -> Words:
        return self.one(range(40), range(40), [3000, -1, 2**32, "x"])

    def bit_range(self) -> Words:
        return self.either("index index", "index index BYTE", "index index BIT")

    def bit_operator(self) -> Words:
        return self.either("AND", "OR", "XOR", "NOT")

    def log(self) -> Words:
        """Their bytes differ from those in Redis, so no other command gets these keys."""
        return self.one(["log1", "log2", "log3"])

    def many(self) -> Words:
        return self.random.sample(range(10**6), 2500)

    def copy_option(self) -> Words:
        return self.either("REPLACE", "DB database")

    def stored_script(self) -> Words:
        return self.one(STORED_SCRIPTS)

    def sha(self) -> Words:
        sha = hashlib.sha1(self.random.choice(STORED_SCRIPTS).encode()).hexdigest()
        return self.one([sha, sha, sha, sha.upper(), sha[1:], "0" * 40])


class Generator:
    def __init__(self, seed: int, now_s: int) -> None:
        self.random = random.Random(seed)
        self.arguments = Arguments(self.random, now_s)
        self.commands = KEY_COMMANDS
        if seed % 2 == 0:
            kinds = list(COLLECTION_COMMANDS.values())
            main = kinds[seed // 2 % len(kinds)]
            self.commands = 4 * main + self.random.choice(kinds) + ANY_TYPE

    def sequence(self, length: int) -> list[Episode]:
        """Uses connections 0 and 1, and at its end reads every key through connection 2."""
        database = self.random.choice(DATABASES)
        start = [Step(n, [command("HELLO", self.random.choice([2, 3])),
                          command("SELECT", database)]) for n in (0, 1)]
        kinds = self.random.choices([self.plain, self.transaction, self.watch, self.scan,
                                     self.flush_scripts], [60, 15, 20, 4, 1], k=length)
        return [start, *(kind(self.random.randrange(2)) for kind in kinds), final_state()]

    def plain(self, connection: int) -> Episode:
        count = self.random.choice([1, 1, 1, 2, 5, 20])
        return [self.step(connection, [
            self.draw(NOT_IN_MULTI) if self.random.random() < 0.1 else self.queueable()
            for _ in range(count)])]

    def transaction(self, connection: int) -> Episode:
        queued = [self.queueable() for _ in range(self.random.randrange(6))]
        if self.random.random() < 0.1:
            queued.append(self.arguments.either("MULTI", "WATCH key"))
        end = self.arguments.either(*["EXEC"] * 12, "DISCARD", "RESET", "EXEC X")
        commands = [["MULTI"], *queued, end]
        if self.random.random() < 0.7:
            return [self.step(connection, commands)]
        return [self.step(connection, [words]) for words in commands]

    def watch(self, connection: int) -> Episode:
        """One command comes between WATCH and MULTI, so no key returns to its watched state."""
        self.arguments.allow_past = False
        between = self.random.choices(
            [self.draw(self.commands), self.forwarded(), ["FLUSHDB"], ["UNWATCH"]], [20, 4, 1, 1])
        self.arguments.allow_past = True
        if UNWATCHED_WRITES & {resp.to_bytes(word).upper() for word in between[0]}:
            between = [["PING"]]
        watch = self.arguments.fill(["WATCH", "key+"])
        if self.random.random() < 0.2:
            queued = self.queueable()
            return [self.step(connection, [watch, *between, ["MULTI"], queued, ["EXEC"]])]
        return [self.step(connection, [watch]), self.step(1 - connection, between),
                *self.transaction(connection)]

    def scan(self, connection: int) -> Episode:
        options = self.arguments.either("", "MATCH pattern", "TYPE STRING", "TYPE HASH COUNT 1",
                                        "COUNT 1000 MATCH pattern", "TYPE LIST", "TYPE X")
        # Redis counts an expired key until a command such as SCAN meets it.
        return [Step(connection, [command("SCAN", 0, *words)], whole_scan=True)
                for words in (options, [])] + [self.step(connection, [["DBSIZE"]])]

    def flush_scripts(self, connection: int) -> Episode:
        return [self.step(n, [self.arguments.fill(["SCRIPT", "FLUSH", "flush_option?"])])
                for n in (connection, 1 - connection)]

    def queueable(self) -> Words:
        kind = self.random.random()
        if kind < 0.1:
            return self.forwarded()
        if kind < 0.2:
            return self.script()
        return self.draw(ALSO_IN_MULTI if kind < 0.25 else self.commands)

    def forwarded(self) -> Words:
        declared = self.arguments.fill(["key?", "key?"])
        commands = [words for words in self.commands if not {"timeout", "blocking"} & set(words)]
        name = self.random.choice(["EVAL", "EVAL", "EVAL", "EVAL_RO"])
        script, words = self.random.choice(FORWARDERS), self.draw(commands)
        # PFCOUNT stores its result in Redis, which therefore rejects it in EVAL_RO.
        if resp.to_bytes(words[0]).upper() == b"PFCOUNT":
            name = "EVAL"
        return [name, script, len(declared), *declared, *words]

    def script(self) -> Words:
        key_count = self.random.choice([2] * 20 + [-1, 4, "x"])
        return ["EVAL", self.random.choice(SCRIPTS), key_count,
                *self.arguments.fill(["key", "key", "value"])]

    def draw(self, templates: Sequence[Sequence[str]]) -> Words:
        """Sometimes an argument is missing, extra or wrong, but never a short time to live."""
        words = self.arguments.fill(self.random.choice(templates))
        damage = self.random.randrange(40)
        # Without its count, SPOP would remove a random member.
        if damage == 0 and len(words) > 1 and words[0].upper() not in ("HELLO", "SPOP"):
            words.pop()
        elif damage == 1:
            words.append("junk")
        elif damage == 2 and len(words) > 1:
            words[self.random.randrange(1, len(words))] = "junk"
        return words

    def step(self, connection: int, lines: Sequence[Words]) -> Step:
        commands = [command(*words) for words in lines]
        for one in commands:
            if self.random.random() < 0.15 and len(one.encoded()) < 10_000:
                one.inline = self.inline(one.words)
        cuts = self.random.choice([0, 0, 0, 1, 4])
        return Step(connection, commands, sorted(self.random.random() for _ in range(cuts)))

    def inline(self, words: Sequence[bytes]) -> bytes:
        def spelled(word: bytes) -> str:
            if re.fullmatch(rb"[ -\[\]-~]*", word) and self.random.random() < 0.3:
                return "'" + word.decode().replace("'", "\\'") + "'"
            return quoted(word).replace("\\x0a", "\\n").replace("\\x22", '\\"')
        pick = self.random.choice
        line = pick([" ", " \t "]).join(map(spelled, words))
        return (pick(["", "", "\r\n", " ", "*0\r\n"]) + line + pick(["\r\n", "\n", " \n"])).encode()


def final_state() -> Episode:
    lines = ["TYPE", "GET", "HGETALL", "PTTL", "SMEMBERS", "LRANGE 0 -1", "ZRANGE 0 -1 WITHSCORES",
             "XRANGE - +"]
    reads = [command(name, key, *rest) for key in [*KEYS, b"lex"]
             for name, *rest in map(str.split, lines)]
    return [Step(2, [command("SELECT", database), command("KEYS", "*"), *reads])
            for database in DATABASES]
