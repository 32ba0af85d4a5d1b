services:
  a:
    build: {context: ., args: {BASE: "${BASE:-python:3.15-slim-trixie}"}}
    image: example-store
    command: --me a:8000
    ports: ["127.0.0.1:8000:8000"]
  b:
    image: example-store
    command: --me b:8000
  c:
    image: example-store
    command: --me c:8000
