# loads.rb - an application of Sidekiq; ../clients.py has the rules.
require "json"
require "sidekiq"

GIVEN = JSON.parse(ENV.fetch("DRILL"))
NAME = GIVEN["name"]
NODES = GIVEN["addresses"].map { |host, port| { host: host, port: port } }
JOURNAL = File.open(GIVEN["journal"], "a")

def now = Process.clock_gettime(Process::CLOCK_MONOTONIC, :microsecond)

def note(kind, load, began, value = nil)
  JOURNAL.syswrite("#{JSON.generate([now, kind, load, began, value])}\n")
end

# The library connects again without a word, so closed connections are noted below it.
module Watched
  def establish_connection
    super.tap { @opened = now }
  end

  def io
    super
  rescue Redis::ConnectionError
    note("closed", "connection", @opened, port.to_i) if @opened
    @opened = nil
    raise
  end
end
Redis::Client.prepend(Watched)
Redis.silence_deprecations = true

class Work
  include Sidekiq::Worker
  sidekiq_options queue: NAME

  def perform(began) = note("got", "worker", began, NAME)
end

pause_s = 0.5
Thread.new do
  $stdin.each_line { |line| pause_s = line.to_f }
  exit!(0)
end

Sidekiq.configure_server do |config|
  config.redis = NODES.one? ? NODES[0] : { url: "redis://mymaster", role: :master, sentinels: NODES }
  config.options[:queues] = [NAME]
  config.logger.level = Logger::WARN
  config.error_handlers.replace([->(error, _) { note("error", "worker", now, error.message) }])
  config.on(:startup) do
    Thread.new do
      loop do
        began = now
        begin
          note("ok", "producer", began, Work.perform_async(began))
        rescue StandardError => error
          note("error", "producer", began, error.message)
        end
        sleep(pause_s * rand(0.5..1.5))
      end
    end
  end
end
