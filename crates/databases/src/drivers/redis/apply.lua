-- Applies a batch.
-- ARGV: the server id, the number of guards, a name and a value for each guard, and then a name, a
-- version and a rank with its value for each change. An empty value means an absent row. The version
-- can also be `absent`, `any` or `nothing`.
-- Returns the new version, no server id, and for each change `1` or the row that it found.
-- A refusal has version 0, the server id, and the guarded rows.
local info = redis.pcall('INFO', 'server', 'replication')
if type(info) ~= 'string' then return redis.error_reply('NOINFO ' .. tostring(info.err)) end
local function id(field)
  local _, last = info:find(field, 1, true)
  return info:sub(last + 1, last + 40)
end
-- A replica can be configured to accept writes.
if not info:find('\nrole:master', 1, true) then
  return redis.error_reply('READONLY the server is a replica')
end
if not is_whole() then return damaged() end

local guards = tonumber(ARGV[2])
local first_change, wanted = 3 + 2 * guards, {}
for i = 3, first_change - 1, 2 do wanted[#wanted + 1] = ARGV[i] end
for i = first_change, #ARGV, 3 do wanted[#wanted + 1] = ARGV[i] end
local found = #wanted > 0 and redis.call('HMGET', rows, unpack(wanted)) or {}

local server = id('\nrun_id:') .. '/' .. id('\nmaster_replid:')
local is_expected = server == ARGV[1]
for i = 1, guards do
  is_expected = is_expected and (found[i] or ''):sub(RANK_END + 1) == ARGV[2 + 2 * i]
end
if not is_expected then return {0, server, {unpack(found, 1, guards)}} end

local version = redis.call('HINCRBY', rows, '', 1)
local stamp = string.format('%016d', version)
local outcomes, puts, deletes, new_names, new_ranks, old_ranks = {}, {}, {}, {}, {}, {}
local function add(list, first, second)
  local length = #list
  list[length + 1], list[length + 2] = first, second
end
for i = first_change, #ARGV, 3 do
  local name, expected, new = ARGV[i], ARGV[i + 1], ARGV[i + 2]
  local change = #outcomes + 1
  local old = found[guards + change]
  if expected == 'any' or expected == (old and old:sub(1, VERSION_END) or 'absent') then
    outcomes[change] = '1'
    local old_rank = old and old:sub(VERSION_END + 1, RANK_END)
    local new_rank = new ~= '' and new:sub(1, RANK_END - VERSION_END)
    if old_rank ~= new_rank then
      if old_rank then add(old_ranks, old_rank .. name) end
      if new_rank then add(new_ranks, '0', new_rank .. name) end
    end
    if new_rank then
      add(puts, name, stamp .. new)
      if not old then add(new_names, '0', name) end
    elseif old then
      add(deletes, name)
    end
  else
    outcomes[change] = old
  end
end

-- One command for all changes costs much less than one for each.
local writes = {
  {'HSET', rows, puts}, {'HDEL', rows, deletes},
  {'ZADD', names, new_names}, {'ZREM', names, deletes},
  {'ZADD', ranks, new_ranks}, {'ZREM', ranks, old_ranks},
}
-- Redis does not undo a script that fails, so check the rights before the first of them.
for _, write in ipairs(writes) do
  if #write[3] > 0 and not redis.acl_check_cmd(write[1], write[2], '0', '0') then
    return redis.error_reply('NOPERM the user may not run ' .. write[1])
  end
end
for _, write in ipairs(writes) do
  if #write[3] > 0 then redis.call(write[1], write[2], unpack(write[3])) end
end
return {version, '', outcomes}
