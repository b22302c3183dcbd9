version: "3.8"
services:
  web:
    image: nginx
    ports: ["8080:80"]
    networks: [default, small, asked, plain]
networks:
  small: { driver_opts: { com.docker.network.driver.mtu: 1300 } }
  asked: { driver_opts: { encrypted: "" } }
  plain: { driver_opts: { encrypted: "false" } }
