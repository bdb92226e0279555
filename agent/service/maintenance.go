package service

// MaintenanceCode is why an instance has the status Maintenance.
type MaintenanceCode string

// The values of MaintenanceCode. If several apply, the last one counts.
const (
	AwaitsHandlers MaintenanceCode = "awaits-handlers" // the entry handlers of its host have not caught up
	AwaitsRelease  MaintenanceCode = "awaits-release"  // its host has not installed the release of the service
	ByOperator     MaintenanceCode = "operator"
)

// WhyMaintenance returns the MaintenanceCode, also for a stored entry without one. It is "" for any
// other status.
func (i Instance) WhyMaintenance() MaintenanceCode {
	switch {
	case i.Status != Maintenance:
		return ""
	case i.MaintenanceCode == "":
		return maintenanceCodeOf(i.Output)
	}
	return i.MaintenanceCode
}
