# Three nodes, for clients on this machine at ports 7001, 7002 and 7003:
#
#   export MINIDB_PASSWORD=... MINIDB_CLUSTER_SECRET=...
#   docker compose -f dist/container/compose.yaml up --build --wait
name: minidb

x-node: &node
  image: minidb
  pull_policy: never
  environment:
    MINIDB_REQUIREPASS: ${MINIDB_PASSWORD:?is the password of clients}
    MINIDB_CLUSTER_SECRET: ${MINIDB_CLUSTER_SECRET:?is what nodes know each other by}
    # Clients on the host cannot reach db-1.  Say "yes" if all of them are on this network.
    MINIDB_MAINT_NOTIFICATIONS: "no"
    MINIDB_MOVING_ENDPOINT: peer
  restart: unless-stopped
  stop_grace_period: 1m
  mem_limit: 1g
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  db-0:
    <<: *node
    build: {context: ../.., dockerfile: dist/container/Dockerfile}
    command: [minidb-member, db-0, "db-0,db-1,db-2"]
    ports: ["127.0.0.1:7001:7001", "127.0.0.1:9121:9121"]
    volumes: ["db-0:/data"]
  db-1:
    <<: *node
    command: [minidb-member, db-1, "db-0,db-1,db-2"]
    ports: ["127.0.0.1:7002:7001", "127.0.0.1:9122:9121"]
    volumes: ["db-1:/data"]
  db-2:
    <<: *node
    command: [minidb-member, db-2, "db-0,db-1,db-2"]
    ports: ["127.0.0.1:7003:7001", "127.0.0.1:9123:9121"]
    volumes: ["db-2:/data"]

volumes:
  db-0:
  db-1:
  db-2:
