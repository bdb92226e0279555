package install

import "testing"

func TestSavedProject(t *testing.T) {
	t.Parallel()
	dir := t.TempDir() + "/new"
	for _, tt := range []struct{ saved, file, want string }{{"", "/a", ""}, {"shop", "/a", "shop"}, {"shop", "/b", ""}, {"", "/a", ""}} {
		in := Installer{Spec: Spec{Service: "web", Compose: "/a", Project: tt.saved}, StateDir: dir}
		must(t, in.SaveProject())
		in.Compose, in.Project = tt.file, ""
		if got, err := in.SavedProject(); got != tt.want || err != nil {
			t.Errorf("%+v: got %q, %v", tt, got, err)
		}
	}
}
