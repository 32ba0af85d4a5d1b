ARG BASE=python:3.15-slim-trixie
FROM ${BASE}
WORKDIR /app
COPY requirements.txt .
RUN python3 -m pip install -r requirements.txt
COPY *.py ./
