# Starts a node of an OVSDB cluster. Arguments: its address, its data folder, all nodes.
# The server and its libraries come from the unpacked packages whose folders are on the PATH.
packages=$(echo "$PATH" | tr : '\n' | sed -n 's|/bin$||p')
for package in $packages; do
    [ -d "$package/share/doc/openvswitch-common" ] || [ -d "$package/share/doc/libssl1.1" ] || continue
    PATH=$package/sbin:$PATH
    libraries=$package/lib/openvswitch-common:$package/lib/x86_64-linux-gnu${libraries:+:$libraries}
    # Debian's installer makes this link, which an unpacked package lacks.
    for library in "$package"/lib/openvswitch-common/libopenvswitch-*.so.0.0.0; do
        [ -e "$library" ] && ln -sf "$library" "$PWD/$(basename "$library" .0.0)"
    done
done
export LD_LIBRARY_PATH="$PWD:$libraries"
me=tcp:$1:6643 first=${3%%,*}
if [ ! -e "$2/db" ]; then
    if [ "$me" = "$first" ]; then
        ovsdb-tool create-cluster "$2/db" "$(dirname "$0")/schema.json" "$me"
    else
        ovsdb-tool join-cluster "$2/db" test "$me" "$first"
    fi
fi
exec ovsdb-server --remote="ptcp:6640:$1" --unixctl=none -vsyslog:off "$2/db"
