services:
  sleeper:
    image: busybox
    command: sleep 100000
    stop_signal: SIGKILL
