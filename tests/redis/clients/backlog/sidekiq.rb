# Sidekiq with 100,000 waiting, due and failed jobs.
require "sidekiq"
require "sidekiq/api"
require "sidekiq/scheduled"

JOBS = 100_000
Redis.silence_deprecations = true
ENV["REDIS_URL"] = "redis://127.0.0.1:#{ARGV[0]}/14"

def push(more)
  (1..JOBS).each_slice(1000) do |numbers|
    Sidekiq::Client.push_bulk({"class" => "Note", "args" => numbers.map { |n| [n] }}.merge(more))
  end
end

push({})
push("at" => 1.0)
# Its poller takes due jobs one at a time, so some show that the others do not stop it.
poller = fork { Sidekiq::Scheduled::Enq.new.enqueue_jobs }
sleep 0.1 while Sidekiq::Queue.new.size < JOBS + 2000
Process.kill("KILL", poller)
Process.wait(poller)

Sidekiq.redis { |redis| redis.rename("schedule", "dead") }
Sidekiq::DeadSet.new.kill(Sidekiq.dump_json("class" => "Note", "args" => [], "jid" => "1"),
                          notify_failure: false)
raise "old failed jobs stay" unless Sidekiq::DeadSet.new.size == 1
Sidekiq::Queue.new.clear
raise "waiting jobs stay" unless Sidekiq::Queue.new.size == 0
