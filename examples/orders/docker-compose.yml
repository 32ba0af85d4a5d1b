x-application: &application
  build: {context: ., args: {BASE: "${BASE:-python:3.15-slim-trixie}"}}
  environment: {DB: db, REDIS: redis, PAYMENTS: "payments:9000", DEFECT: "${DEFECT:-}"}
  depends_on: [db, redis, payments]
  deploy: {replicas: 2}

services:
  api:
    <<: *application
    command: python3 api.py
    ports: ["127.0.0.1::8000"]
  worker:
    <<: *application
    command: python3 worker.py
  payments:
    build: {context: ., args: {BASE: "${BASE:-python:3.15-slim-trixie}"}}
    command: python3 payments.py /data
    volumes: [/data]
  db:
    image: ${POSTGRES_IMAGE:-postgres:17}
    environment: {POSTGRES_HOST_AUTH_METHOD: trust}
    volumes: ["./schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro"]
  redis:
    image: ${REDIS_IMAGE:-redis:7}
    # An old snapshot would bring back entries that were deleted from the cache.
    command: redis-server --protected-mode no --save ""
