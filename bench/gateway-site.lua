-- The script of wrk for gateway-site.ts. Its arguments are a host, the prefix of the paths, and their number.
local requests = {}

function init(args)
  for number = 1, tonumber(args[3]) do
    requests[number] = wrk.format("GET", args[2] .. (number - 1) .. ".js", { Host = args[1] })
  end
end

function request()
  return requests[math.random(#requests)]
end

function done(summary)
  local errors = summary.errors
  local failed = errors.connect + errors.read + errors.write + errors.status
  print(string.format("%d %d %d %d", summary.requests, summary.bytes, summary.duration, failed))
end
