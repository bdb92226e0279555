package service

import "strings"

// maintenanceCodeOf reads the output of an instance in maintenance. Entries that agents up to 0.5.0
// have stored have no MaintenanceCode.
func maintenanceCodeOf(output string) MaintenanceCode {
	rest, waits := strings.CutPrefix(output, "waits for its entry handlers")
	switch {
	case !waits:
		return ByOperator
	case strings.HasPrefix(rest, ": the release is not installed yet"):
		return AwaitsRelease
	}
	return AwaitsHandlers
}
