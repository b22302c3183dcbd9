services:
  cache:
    extends: { file: base.yaml, service: sleeper }
    network_mode: none
