package observe

import "testing"

func TestCrashed(t *testing.T) {
	t.Parallel()
	for steps, want := range map[string]bool{
		"": false, "exit@1": false, "stop@1 fail@1": false, "recycle@1 start@1 recycle@2 start@2": false, "recycle@1 start@1 overflow": false,
		"fail@1": true, "fail@1 overflow": true, "crash@1 start@1": true, "crash@1 start@1 crash@2 start@2 overflow": true,
	} {
		if Crashed(lived(steps)) != want {
			t.Errorf("%q: want %t", steps, want)
		}
	}
}
