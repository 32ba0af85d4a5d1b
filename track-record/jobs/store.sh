[ "$LIBRARY" != dbos ] || exec sh "$1" "$2" "$2"
exec redis-server --protected-mode no --save ''
