# An empty Rails project, to which test_guides.py adds the files of the guide.
require "rails"
require "active_job/railtie"
require "sidekiq"

class Shop < Rails::Application
  config.root = File.dirname(__dir__)
  config.eager_load = true
  config.cache_classes = true
  config.secret_key_base = "unused"
end
