-- Starts one Tarantool server with lists in its disk engine: server.lua ADDRESS FOLDER
box.cfg({ work_dir = arg[2], wal_mode = "fsync" })
box.schema.user.grant("guest", "super", nil, nil, { if_not_exists = true })
local lists = box.schema.space.create("lists", { engine = "vinyl", if_not_exists = true })
lists:create_index("key", { parts = { 1, "string" }, if_not_exists = true })

function append(key, element)
    return box.atomic(function()
        local row = lists:get(key)
        local list = row and row[2] or {}
        list[#list + 1] = element
        lists:replace({ key, list })
        return list
    end)
end

-- A plain read can see a write that is not on disk yet. So a read writes the same list again.
function read(key)
    return append(key, nil)
end

box.cfg({ listen = arg[1] .. ":3301" })
