# Sidekiq and `rails runner` start the project through this file.
require_relative "application"
Shop.initialize!
