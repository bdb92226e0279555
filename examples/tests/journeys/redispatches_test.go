package journeys

import (
	"strconv"
	"strings"
	"time"
)

// If a server is gone, a load balancer sends the request to another one. Clients cannot
// distinguish that from a busy machine. So the journeys ask the load balancers.

// connectTimeout is how long a load balancer waits for a dead host before it counts a request.
const connectTimeout = 2 * time.Second

// countRedispatches has scripts that print the identity of a counter, and its value.
var countRedispatches = map[string]string{
	edge: `sudo python3 -c '
import csv, socket
def ask(command):
    s = socket.socket(socket.AF_UNIX)
    s.connect("/run/haproxy/admin.sock")
    s.sendall(command)
    return s.makefile()
web, = csv.DictReader(ask(b"show stat web 2 -1\n"))
pid, = (line.split()[1] for line in ask(b"show info\n") if line.startswith("Pid:"))
print(pid, int(web["wredis"]) + int(web["wretr"]))'`,
	edge2: `log=/var/log/nginx/error.log; sudo stat --printf '%i ' $log
		sudo awk '/while connecting to upstream/ { n++ } END { print n + 0 }' $log`,
}

// redispatches returns a function that counts how often, from now on, the load balancer of a host
// has failed to connect to a server of web.
func (j *journey) redispatches(host string) func() int {
	j.Helper()
	read := func() (string, int) {
		j.Helper()
		counter, value, _ := strings.Cut(j.run(host, countRedispatches[host]), " ")
		n, err := strconv.Atoi(value)
		check(j.T, err)
		return counter, n
	}
	first, before := read()
	return func() int {
		j.Helper()
		counter, after := read()
		if counter != first {
			j.Errorf("the load balancer on %s has restarted its count of redispatches", host)
		}
		return after - before
	}
}

// noRedispatches returns a function that fails the test if there has been one since this call.
func (j *journey) noRedispatches(host string) func() {
	j.Helper()
	count := j.redispatches(host)
	return func() {
		j.Helper()
		if n := count(); n > 0 {
			j.Errorf("the load balancer on %s has tried %d times to use a server that is gone", host, n)
		}
	}
}
