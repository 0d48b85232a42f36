-- Gives wrk a warm-up, and a measured time of a fraction of a second. The arguments are the
-- number of connections, and the seconds of both. The script writes "begin" and "end", the
-- requests between them, and at last the percentiles and the errors of the whole run.
local ffi = require("ffi")
ffi.cdef([[
struct timespec { long sec, nsec; };
int clock_gettime(int clock, struct timespec *t);
int getpid(void);
int kill(int pid, int signal);
void *signal(int signal, intptr_t handler);
]])
local CLOCK_MONOTONIC, SIGINT, SIG_IGN = 1, 2, 1
ffi.C.signal(SIGINT, SIG_IGN) -- wrk installs its handler only after it has started the load
io.stdout:setvbuf("line")

local time = ffi.new("struct timespec")
local function now()
	ffi.C.clock_gettime(CLOCK_MONOTONIC, time)
	return tonumber(time.sec) + tonumber(time.nsec) / 1e9
end

local message, conns, warm, span
local phase, since, count = "connect", 0, 0

function init(args)
	message, conns, warm, span = wrk.format(), tonumber(args[1]), tonumber(args[2]), tonumber(args[3])
end

-- wrk calls request whenever a connection has received its last response.
function request()
	count = count + 1
	if phase == "connect" and count > 4 * conns then -- TLS handshakes can take longer than the warm-up
		phase, since = "warm", now()
	elseif phase == "warm" and now() - since >= warm then
		print("begin")
		phase, since, count = "measure", now(), 0
	elseif phase == "measure" and now() - since >= span then
		print(("end\nmeasured %d %f"):format(count, now() - since))
		phase = "over"
	elseif phase == "over" then
		ffi.C.kill(ffi.C.getpid(), SIGINT)
	end
	return message
end

function done(summary, latency)
	local e = summary.errors
	print(("whole %d %d %d"):format(latency:percentile(50), latency:percentile(99), e.connect + e.read + e.write + e.status))
end
