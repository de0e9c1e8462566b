-- The start of each script: the three keys of a ledger.
-- `rows` is a hash. A row is its version (16 digits), its rank (8 bytes) and its value. The field
-- with the empty name counts the versions. The sorted set `names` has each name, and `ranks` has
-- each rank followed by its name. All scores are 0, so both sort by bytes.
local rows, names, ranks = KEYS[1], KEYS[2], KEYS[3]
local VERSION_END, RANK_END = 16, 24

-- Redis evicts whole keys, so the sizes reveal it.
local function is_whole()
  local count = math.max(redis.call('HLEN', rows) - 1, 0)
  return redis.call('ZCARD', names) == count and redis.call('ZCARD', ranks) == count
end

local function damaged()
  return redis.error_reply('DAMAGED a part of the ledger was evicted or deleted')
end
