ARG BASE=python:3.13-slim-trixie
FROM ${BASE}
COPY store.py /
ENTRYPOINT ["python3", "/store.py", "--nodes", "a:8000,b:8000,c:8000"]
