ARG BASE=python:3.15-slim-trixie
FROM ${BASE}
COPY store.py /
ENTRYPOINT ["python3", "/store.py", "--nodes", "a:8000,b:8000,c:8000"]
