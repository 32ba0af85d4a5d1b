# Runs a program of an unpacked Debian package, which needs a newer C library than the host has.
# The libraries and the loader come from the packages whose folders are on the PATH.
libraries=$(echo "$PATH:" | sed 's|/bin:|/lib/x86_64-linux-gnu:|g; s|:$||')
loader=$(PATH=$libraries command -v ld-linux-x86-64.so.2)
program=$(PATH=$(echo "$PATH" | sed -E 's,([^:]*)/bin:,&\1/sbin:,g') command -v "$1")
shift
exec "$loader" --library-path "$libraries" "$program" "$@"
