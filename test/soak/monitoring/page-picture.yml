# A shop with all that the page can show. Its thumbnails need more memory than their limit allows.
x-idle: &idle
  image: busybox
  init: true
  command: [sh, -c, "while echo ready; do sleep 5; done"]

services:
  web:
    image: hello:${VERSION:-1}
    networks: [front]
    deploy:
      replicas: 4
      labels:
        io.swarmctl.http: https://shop.example.com
      resources:
        limits: { memory: 128M }
      update_config: { order: start-first, delay: 1h }
  api:
    <<: *idle
    networks: [front, back]
    ports: ["8443:8443"]
    environment:
      CART_MINUTES: ${CART_MINUTES:-30}
    deploy:
      replicas: 3
  cache:
    <<: *idle
    networks: [back]
  db:
    <<: *idle
    networks: [back]
    volumes: ["data:/data"]
  thumbnails:
    <<: *idle
    command: [sh, -c, "${THUMBNAILS:-sleep 1d}"]
    networks: [back]
    deploy:
      resources:
        limits: { memory: 32M }
      update_config: { failure_action: continue }
  backup:
    <<: *idle
    command: [echo, saved]
    networks: [back]
    deploy:
      mode: replicated-job
      labels:
        io.swarmctl.schedule: 0 3 * * *

networks:
  front:
  back:

volumes:
  data:
    labels:
      io.swarmctl.copies: "1"
