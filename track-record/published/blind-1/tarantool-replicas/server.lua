-- Starts a master (node 1) or its replica: server.lua INDEX ADDRESS FOLDER NODES
local is_master = arg[1] == "1"
box.cfg({
    work_dir = arg[3],
    wal_mode = "fsync",
    wal_max_size = 256 * 1024,
    checkpoint_wal_threshold = 1024 * 1024,
    memtx_max_tuple_size = 16 * 1024 * 1024,
    read_only = not is_master,
    replication = is_master and {} or { arg[4]:match("[^,]+") },
    replication_timeout = 0.25,
    replication_synchro_quorum = 2,
    replication_synchro_timeout = 0.5,
})
if is_master then
    box.schema.user.grant("guest", "super", nil, nil, { if_not_exists = true })
    local space = box.schema.space.create("keys", { is_sync = true, if_not_exists = true })
    space:create_index("key", { parts = { 1, "string" }, if_not_exists = true })
end

local function get(key)
    local row = box.space.keys:get(key)
    return row and row[2]
end

-- A function does not yield between its read and its write, so it is atomic.
function write(key, value)
    box.space.keys:replace({ key, value })
end

-- A plain read can see a write that has no quorum yet. So a read writes the same value again.
function read(key)
    local value = get(key)
    write(key, value)
    return value
end

function cas(key, old, new)
    local value = get(key)
    if value == old then
        write(key, new)
    else
        write(key, value)
    end
    return value == old
end

function append(key, element)
    local list = get(key) or {}
    list[#list + 1] = element
    write(key, list)
end

box.cfg({ listen = arg[2] .. ":3301" })
