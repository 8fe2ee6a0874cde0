# Scrapes the nodes of one cluster: start each with --metrics-port 9121.
#
#   promtool check config prometheus.yml
#   prometheus --config.file prometheus.yml

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: minidb
    static_configs:
      - targets: ["10.0.0.1:9121", "10.0.0.2:9121", "10.0.0.3:9121"]

  # minidb-cli backup --follow --metrics 10.0.0.9:9122.  A fixed target is missed when it is gone.
  - job_name: minidb-backup
    static_configs:
      - targets: ["10.0.0.9:9122"]

  # The node exporter of that machine, whose textfile collector has the file of minidb-offsite.
  # - job_name: minidb-offsite
  #   static_configs:
  #     - targets: ["10.0.0.9:9100"]
