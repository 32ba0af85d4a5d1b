# The whole harness, with its compiled core and the tools for network faults.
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

# The compiler stays in this stage. It is not needed if the base's PIP_FIND_LINKS has the core.
# Debian's Rust is too old, so maturin downloads the latest one, unless the base has cargo.
FROM tools AS wheels
COPY native /native
RUN pip download --no-index --dest /wheels quorum-harness-native >/dev/null 2>&1 || { \
        apt-get update && \
        DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends gcc libc6-dev && \
        pip wheel --no-deps --wheel-dir /wheels /native; \
    }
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
