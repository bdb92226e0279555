package service

import "testing"

func TestWhyMaintenance(t *testing.T) {
	t.Parallel()
	const waits = "waits for its entry handlers"
	for _, tt := range []struct {
		i    Instance
		want MaintenanceCode
	}{
		{Instance{Status: Critical, Output: waits}, ""},
		{Instance{Status: Maintenance, Output: waits, MaintenanceCode: ByOperator}, ByOperator},
		{Instance{Status: Maintenance}, ByOperator},
		{Instance{Status: Maintenance, Output: waits + `: that of "a" has not finished`}, AwaitsHandlers},
		{Instance{Status: Maintenance, Output: waits + ": the release is not installed yet; 'gossip deploy'"}, AwaitsRelease},
	} {
		if got := tt.i.WhyMaintenance(); got != tt.want {
			t.Errorf("%+v: got %q, want %q", tt.i, got, tt.want)
		}
	}
}
