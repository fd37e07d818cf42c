# Increments a counter for each line of its input. The arguments are the ports of the sentinels.
require "redis"

sentinels = ARGV.map { |port| {host: "127.0.0.1", port: port.to_i} }
redis = Redis.new(url: "redis://mymaster", sentinels: sentinels, reconnect_attempts: 3)
$stdout.sync = true
$stdin.each_line(chomp: true) { |key| puts redis.incr(key) }
