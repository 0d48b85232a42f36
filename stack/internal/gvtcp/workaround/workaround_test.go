package workaround

import "testing"

func TestSupported(t *testing.T) {
	if err := Supported(); err != nil {
		t.Errorf("gVisor's own fields: %v", err)
	}
}
