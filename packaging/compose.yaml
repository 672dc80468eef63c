# A cluster of three nodes on one host; see docs/guides/deployment.md.
#   echo "WELLHEAD_TOKEN=$(docker run --rm wellhead cluster token --new)" > .env
#   docker compose up -d
# Containers connect to wellhead-1:19092, programs on the host to localhost:9092.
x-node: &node
  image: wellhead
  command:
    - serve
    - --data=/data
    - --admin=0.0.0.0:9644
    # Only this host and the containers of this project can connect.
    - --allow-unauthenticated
    - --join=wellhead-1:19092,wellhead-2:19092,wellhead-3:19092
  restart: unless-stopped
  stop_grace_period: 60s

x-environment: &environment
  WELLHEAD_TOKEN: ${WELLHEAD_TOKEN:?make one with wellhead cluster token --new}
  KAFKA_LISTENERS: HOST://:9092,INTERNAL://:19092
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,INTERNAL:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
  KAFKA_DEFAULT_REPLICATION_FACTOR: "3"
  KAFKA_MIN_INSYNC_REPLICAS: "2"

services:
  wellhead-1:
    <<: *node
    environment:
      <<: *environment
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9092,INTERNAL://wellhead-1:19092
    ports: ["127.0.0.1:9092:9092"]
    volumes: ["data-1:/data"]
  wellhead-2:
    <<: *node
    environment:
      <<: *environment
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9093,INTERNAL://wellhead-2:19092
    ports: ["127.0.0.1:9093:9092"]
    volumes: ["data-2:/data"]
  wellhead-3:
    <<: *node
    environment:
      <<: *environment
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9094,INTERNAL://wellhead-3:19092
    ports: ["127.0.0.1:9094:9092"]
    volumes: ["data-3:/data"]

volumes:
  data-1:
  data-2:
  data-3:
