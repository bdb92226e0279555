package service

import "strings"

// earlierMaintenanceCode reads the output of an instance in maintenance, as agents up to 0.5.0 write it.
func earlierMaintenanceCode(output string) MaintenanceCode {
	rest, waits := strings.CutPrefix(output, "waits for its entry handlers")
	switch {
	case !waits:
		return ByOperator
	case strings.HasPrefix(rest, ": the release is not installed yet"):
		return AwaitsRelease
	}
	return AwaitsHandlers
}
