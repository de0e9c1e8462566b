-- Makes all later versions higher than ARGV[1].
if tonumber(redis.call('HGET', rows, '') or 0) < tonumber(ARGV[1]) then
  redis.call('HSET', rows, '', ARGV[1])
end
return 1
