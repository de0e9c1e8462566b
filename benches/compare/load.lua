-- Sends the requests of one case, and prints a line of figures at the end.
-- Arguments: get, post, fresh, content, hot, replay or steady; a prefix for the keys; the number of keys to
-- replay, or to send per second with steady.
-- With hot, every tenth request has a key that others use at the same time.
-- Replays can add a file of tokens, and then send its first. If the number of threads follows, they
-- send each of the others once, and stop.

local body = '{"amount":1250,"currency":"eur","to":"acct_1MmlLrLkdIwHu7ix","note":"a hundred bytes of json, really"}'
local threads = {}

-- A function that returns the time in microseconds.
local function clock()
  local ffi = require("ffi")
  ffi.cdef("typedef struct { long s, us; } time; int gettimeofday(time *now, void *zone);")
  local now = ffi.new("time")
  return function()
    ffi.C.gettimeofday(now, nil)
    return tonumber(now.s) * 1e6 + tonumber(now.us)
  end
end

-- A function that returns a new key every 20 ms, the same in every process.
local function hot_keys()
  local now = clock()
  return function() return string.format("hot-%.0f", math.floor(now() / 20000)) end
end

-- Lets all connections together send `rate` requests per second. After a pause, they catch up on a
-- second at most.
local function keep_to(rate)
  local now = clock()
  local due = now()
  function delay()
    local time = now()
    due = math.max(due + 1e6 / rate, time - 1e6)
    return math.max(0, (due - time) / 1000)
  end
end

-- Sends each request once, and notes the times of the first and the last.
local function send_once(requests)
  local now, count = clock(), 0
  function request()
    count = count + 1
    -- wrk asks for one request before it starts.
    if count <= 2 then started = now() end
    ended = now()
    if count >= #requests then wrk.thread:stop() end
    return requests[math.min(count, #requests)]
  end
end

function setup(thread)
  thread:set("id", #threads)
  table.insert(threads, thread)
end

function init(args)
  local mode, nonce, keys = args[1], args[2], tonumber(args[3])
  wrk.headers["X-Api-Key"] = "sk_test_4eC39HqLyjWDarjtT1zdp7dc"
  local tokens, sharers = args[4] and io.lines(args[4]), tonumber(args[5])
  if tokens and not sharers then wrk.headers["Authorization"] = "Bearer " .. tokens() end
  if mode == "get" then return end
  -- The same request at every gateway.
  if mode == "hot" then wrk.headers["Host"] = "api.example.com" end
  wrk.method, wrk.body = "POST", body
  wrk.headers["Content-Type"] = "application/json"
  if mode == "post" then return end
  if mode == "content" then
    -- The note changes but keeps its length, so the request is formatted only once.
    local head, tail = string.match(wrk.format(), '^(.-)a hundred bytes of json, really(.*)$')
    local count = 0
    head = head .. string.format("%18s%3d", string.sub(nonce, -18), id)
    function request()
      count = count + 1
      return head .. string.format("%10d", count) .. tail
    end
    return
  end

  -- Formats the request only once and inserts the key, so that new keys take little time.
  local head, tail = string.match(
    wrk.format(nil, nil, { ["Idempotency-Key"] = "@", ["X-Api-Key"] = wrk.headers["X-Api-Key"],
      ["Content-Type"] = "application/json", ["Host"] = wrk.headers["Host"],
      ["Authorization"] = wrk.headers["Authorization"] }),
    "^(.-)@(.*)$")
  local count = 0
  if mode == "fresh" or mode == "steady" then
    function request()
      count = count + 1
      return head .. nonce .. "-" .. id .. "-" .. count .. tail
    end
    if mode == "steady" then keep_to(keys) end
  elseif mode == "hot" then
    local hot_key = hot_keys()
    function request()
      count = count + 1
      local is_hot = count % 10 == 0
      return head .. (is_hot and hot_key() or nonce .. "-" .. id .. "-" .. count) .. tail
    end
  elseif sharers then
    local requests = {}
    for token in tokens do
      if count > 0 and count % sharers == id then
        local key = nonce .. "-" .. count % keys
        table.insert(requests, head .. key .. "\r\nAuthorization: Bearer " .. token .. tail)
      end
      count = count + 1
    end
    send_once(requests)
  elseif keys == 1 then
    wrk.headers["Idempotency-Key"] = nonce .. "-0"
  else
    local requests = {}
    for key = 0, keys - 1 do requests[key] = head .. nonce .. "-" .. key .. tail end
    function request()
      count = count + 1
      return requests[count % keys]
    end
  end
end

function done(summary, latency)
  local e = summary.errors
  local duration, started, ended = summary.duration, threads[1]:get("started"), 0
  if started then
    for _, thread in ipairs(threads) do ended = math.max(ended, thread:get("ended")) end
    duration = ended - started
  end
  io.write(string.format("figures %d %d %d %d %d\n", summary.requests, duration,
    e.connect + e.read + e.write + e.status + e.timeout,
    latency:percentile(50), latency:percentile(99)))
end
