# For job_loss.py: adds ARGV[0] jobs, or is loaded by a worker. Prints the number of each job once
# it has been added, or has run.
require "json"
require "sidekiq"

Sidekiq.redis = JSON.parse(ENV["CONNECTION"], symbolize_names: true).merge(size: 30)
Sidekiq.logger.level = :error
$stdout.sync = true
Redis.silence_deprecations = true

class Report
  include Sidekiq::Worker

  def perform(number)
    $stdout.write("job #{number}\n")
  end
end

unless Sidekiq.server?
  8.times.map do |first|
    Thread.new do
      (first...ARGV[0].to_i).step(8).each_slice(5) do |numbers|
        Sidekiq::Client.push_bulk("class" => Report, "args" => numbers.zip)
        numbers.each { |number| Report.new.perform(number) }
      rescue Redis::BaseError
        sleep 0.05
        retry
      end
    end
  end.each(&:join)
end
