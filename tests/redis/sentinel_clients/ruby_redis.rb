# A client of sentinel.py, which describes its arguments and output.
require "openssl"
require "redis"

token, *hosts = ARGV
tls = token.empty? ? {} : {ssl: true, ssl_params: {ca_file: "ca.crt"}}
redis = Redis.new(url: "redis://mymaster", timeout: 2, password: (token unless token.empty?),
                  sentinels: hosts.map { |host| {host: host, port: 26379} }, **tls)
$stdout.sync = true
$stdin.each_line do
  redis.incr("ruby")
  puts redis.call("client", "info").strip
rescue Redis::BaseError, SystemCallError, OpenSSL::SSL::SSLError => error
  puts error.inspect
end
