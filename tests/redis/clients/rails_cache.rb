# Rails' cache store, on ruby-redis.
require "active_support"
require "active_support/cache"
require "active_support/core_ext/numeric/time"

def expect(actual, wanted)
  raise "got #{actual.inspect}, not #{wanted.inspect}" unless actual == wanted
end

# By default the store treats an error, or a second without a reply, as a cache miss.
cache = ActiveSupport::Cache::RedisCacheStore.new(
  url: "redis://127.0.0.1:#{ARGV[0]}/4", namespace: "rails", read_timeout: 60,
  error_handler: ->(exception:, **) { raise exception })

expect cache.fetch("user", expires_in: 1.hour) { { name: "Ann" } }, { name: "Ann" }
expect cache.fetch("user") { raise "not cached" }, { name: "Ann" }
expect cache.write("user", "other", unless_exist: true), false
expect cache.redis.ttl("rails:user").between?(1, 3600), true

cache.write_multi({ "page/1" => "a", "page/2" => "b" * 100_000 })
expect cache.read_multi("page/1", "missing"), { "page/1" => "a" }
expect cache.fetch_multi("page/2", "page/3") { "c" }.values, ["b" * 100_000, "c"]
expect cache.increment("visits", 5, expires_in: 1.hour), 5
expect cache.decrement("visits"), 4

cache.write("brief", 1, expires_in: 0.05)
sleep 0.01 while cache.redis.exists?("rails:brief")

cache.delete_matched("page/*")
expect [cache.exist?("page/1"), cache.exist?("user")], [false, true]
cache.clear
expect cache.redis.dbsize, 0
