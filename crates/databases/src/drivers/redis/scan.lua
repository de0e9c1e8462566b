-- Returns a page of names, each with its row.
-- ARGV: `names` or `ranks`, 1 for whole rows or 0 for none of their values, and the arguments of ZRANGE.
if not is_whole() then return damaged() end
local is_by_rank = ARGV[1] == 'ranks'
local page = redis.call('ZRANGE', is_by_rank and ranks or names, unpack(ARGV, 3))
for i, entry in ipairs(page) do
  local name = is_by_rank and entry:sub(RANK_END - VERSION_END + 1) or entry
  local row = redis.call('HGET', rows, name)
  if not row then return damaged() end
  page[i] = {name, ARGV[2] == '1' and row or row:sub(1, RANK_END)}
end
return page
