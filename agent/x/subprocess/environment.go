package subprocess

import (
	"os"
	"slices"
)

// withoutSupervisor removes the variables with which a command could report to systemd in place of
// this process, and so feed or change its watchdog.
func withoutSupervisor(env []string) []string {
	for _, name := range []string{"NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"} {
		own := name + "=" + os.Getenv(name)
		env = slices.DeleteFunc(env, func(variable string) bool { return variable == own })
	}
	return env
}
