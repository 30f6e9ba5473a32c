# A site with HTTPS on every node, and a part of it for private addresses only:
#
#   swarmctl stack deploy -c compose-examples/https.yml shop
#   swarmctl route ca > ca.pem
#   curl --cacert ca.pem --resolve shop.example.com:443:127.0.0.1 https://shop.example.com
#
# DOMAIN selects the host, HELLO_IMAGE the image. docs/guides/https.md says how to get certificates that browsers trust.
services:
  web:
    image: ${HELLO_IMAGE:-nginx:alpine}
    deploy:
      replicas: 2
      labels:
        io.swarmctl.http: https://${DOMAIN:-shop.example.com}
        io.swarmctl.http.www: "on"
  admin:
    image: ${HELLO_IMAGE:-nginx:alpine}
    deploy:
      labels:
        io.swarmctl.http: https://${DOMAIN:-shop.example.com}/admin
        io.swarmctl.http.strip-prefix: "on"
        io.swarmctl.http.allow: 10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16
