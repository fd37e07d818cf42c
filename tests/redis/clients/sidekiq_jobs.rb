# Sidekiq: immediate, scheduled and retried jobs. The worker process loads this file too.
require "sidekiq"
require "sidekiq/api"

ENV["REDIS_URL"] ||= "redis://127.0.0.1:#{ARGV[0]}/14"
Sidekiq.options[:poll_interval_average] = 0.1

class Note
  include Sidekiq::Worker
  sidekiq_retry_in { 1 }

  def perform(number)
    raise "try again" if number == 0 && Sidekiq.redis { |redis| redis.incr("tries") } == 1
    Sidekiq.redis { |redis| redis.rpush("done", number) }
  end
end

unless Sidekiq.server?
  Sidekiq::Client.push_bulk("class" => Note, "args" => (0..198).map { |number| [number] })
  Note.perform_in(0.5, 199)
  worker = spawn("sidekiq", "--require", File.expand_path(__FILE__), "--concurrency", "10")
  begin
    until Sidekiq.redis { |redis| redis.llen("done") } >= 200
      Sidekiq::RetrySet.new.retry_all
      sleep 0.05
    end
    done = Sidekiq.redis { |redis| redis.lrange("done", 0, -1) }.map(&:to_i).sort
    raise "jobs ran: #{done}" unless done == (0..199).to_a
    raise "the worker is not listed" unless Sidekiq::ProcessSet.new.size == 1
  ensure
    Process.kill("TERM", worker)
    Process.wait(worker)
  end
end
