# A project with the keys that people use. recorded.json is Compose's output for it.
name: shop
include: [cache.yaml]

x-logging: &logging
  options: { max-size: 1m, max-file: 3 }

services:
  db:
    extends: { file: base.yaml, service: sleeper }
    container_name: postgres
    command: sh -c "sleep 2; touch /data/ready; exec sleep 100000"
    healthcheck: { test: test -e /data/ready, interval: 1s, retries: 100 }
    volumes: ["data:/data"]
    shm_size: 32m
    restart: unless-stopped
    logging: *logging

  migrate:
    image: busybox
    command: echo migrated
    depends_on:
      db: { condition: service_healthy }

  app.test:
    extends: { file: base.yaml, service: sleeper }
    entrypoint: []
    depends_on:
      migrate: { condition: service_completed_successfully }
      debug: { condition: service_started, required: false }
    links: ["db:database"]
    env_file: [app.env]
    environment:
      PASSWORD: ${PASSWORD}
      SHELL_TEXT: $$HOME $${HOME} $$$$
      FORMAT: "{{.Level}} {{{ }}"
      TERM: ""
      ODD: "no \x7f\x85\u2028 \"é😀\"\n\t: #"
    labels: { "price$": 5$$ }
    devices: ["/dev/zero:/dev/source:r"]
    security_opt: ["no-new-privileges:true"]
    mem_limit: 64m
    cpus: 0.5
    pids_limit: 100
    ulimits: { core: 0, nofile: { soft: 1000, hard: 2000 } }
    tmpfs: ["/scratch:size=1m,noexec"]
    extra_hosts: ["printer:192.0.2.7"]
    configs: [{ source: settings, target: /etc/settings, mode: 0440 }]
    secrets: [password]
    cpuset: "0"

  web:
    build: .
    ports: ["127.0.0.1:8080:80", "8081:80", "0.0.0.0:8082:80"]
    expose: [80]
    restart: always

  monitor:
    extends: { file: base.yaml, service: sleeper }
    network_mode: host
    pid: host

  debug:
    image: busybox
    profiles: [debug]

volumes:
  data:

configs:
  settings:
    content: "cost=$$5 password=${PASSWORD}\n"

secrets:
  password:
    environment: PASSWORD
