# The whole harness, with the tools for network faults.
# container/run builds and starts this image. See docs/container.md.

# Debian 13, or an image that is built on it.
ARG BASE=debian:13-slim

# A base that has all these programs needs no package manager.
FROM ${BASE} AS tools
RUN for program in git ip iptables make nft pip setpriv tc; do \
        command -v $program >/dev/null || missing=yes; \
    done; \
    if [ -n "$missing" ]; then \
        apt-get update && \
        DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends \
            ca-certificates git iproute2 iptables make nftables python3-pip python3-venv && \
        rm -rf /var/lib/apt/lists/*; \
    fi

# The sources stay in this stage.
FROM tools AS wheels
COPY . /source
RUN pip wheel --no-deps --wheel-dir /wheels /source

# The system's Python has the harness, so that clients can import packages from both pip and apt.
FROM tools
ENV LANG=C.UTF-8 PIP_BREAK_SYSTEM_PACKAGES=1 PIP_ROOT_USER_ACTION=ignore
ARG EXTRAS=hypothesis,serve,systems
COPY --from=wheels /wheels /source/container/as-owner /opt/quorum-harness/
RUN pip install --no-cache-dir /opt/quorum-harness/*.whl "quorum-harness[$EXTRAS]" pytest
ENTRYPOINT ["sh", "/opt/quorum-harness/as-owner"]
CMD ["bash"]
