# Sidekiq in proxy.all.test.ts. As a program, this file sends as many jobs as each line of its input says, and repeats none.
require "sidekiq"

class Counted
  include Sidekiq::Worker
  sidekiq_options retry: false

  def perform(number)
    Sidekiq.redis { |redis| redis.hincrby("runs", number, 1) }
  end
end

if $PROGRAM_NAME == __FILE__
  sent = 0
  $stdin.each_line do |count|
    Array.new(Integer(count)) { [sent += 1] }.each_slice(10) { |args| Sidekiq::Client.push_bulk("class" => Counted, "args" => args) }
  end
end
