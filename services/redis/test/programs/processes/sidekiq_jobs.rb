# Sidekiq: `sidekiq -r ./sidekiq_jobs.rb` runs the jobs; this file as a program sends them, and those without a result again.
require "json"
require "sidekiq"

class Double
  include Sidekiq::Worker

  def perform(number, pause)
    sleep pause
    Sidekiq.redis { |redis| redis.hset("results", number, 2 * number) }
  end
end

def attempt
  yield
rescue Redis::BaseError => error
  warn "#{error.class}: #{error.message}"
  nil
end

if $PROGRAM_NAME == __FILE__
  jobs = Integer(ENV.fetch("JOBS"))
  pause = Float(ENV.fetch("PAUSE"))
  patience = Float(ENV.fetch("PATIENCE"))
  again = -jobs
  results = {}
  sleep 0.1 until attempt { Sidekiq.redis { |redis| redis.del("results") } }
  while results.size < jobs
    missing = (0...jobs).reject { |number| results.key?(number.to_s) }
    again += missing.size
    missing.each { |number| attempt { Double.perform_async(number, pause) } }
    deadline = Process.clock_gettime(Process::CLOCK_MONOTONIC) + patience
    while results.size < jobs && Process.clock_gettime(Process::CLOCK_MONOTONIC) < deadline
      results = attempt { Sidekiq.redis { |redis| redis.hgetall("results") } } || results
      sleep 0.05
    end
  end
  puts JSON.generate(results: (0...jobs).map { |number| Integer(results[number.to_s]) }, again: again)
end
