-- Rebuilds the sorted sets from one page of the hash. Returns the next cursor, which is 0 at the end.
-- ARGV: the cursor, which is 0 at first, and the size of a page.
-- The sizes differ until the last row is indexed, so no batch runs in between.
if ARGV[1] == '0' then
  if is_whole() then return '0' end
  redis.call('UNLINK', names, ranks)
end
local cursor, page = unpack(redis.call('HSCAN', rows, ARGV[1], 'COUNT', ARGV[2]))
local newest = 0
for i = 1, #page, 2 do
  local name, row = page[i], page[i + 1]
  if name ~= '' then
    newest = math.max(newest, tonumber(row:sub(1, VERSION_END)))
    redis.call('ZADD', names, '0', name)
    redis.call('ZADD', ranks, '0', row:sub(VERSION_END + 1, RANK_END) .. name)
  end
end
if newest > tonumber(redis.call('HGET', rows, '') or 0) then
  redis.call('HSET', rows, '', string.format('%d', newest))
end
return cursor
