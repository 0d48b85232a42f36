package udpgso

import (
	"testing"
	"testing/fstest"
)

func TestReleaseWithoutProc(t *testing.T) {
	if got, want := releaseIn(fstest.MapFS{}), runningRelease(); got != want || got == "" {
		t.Errorf("without /proc/sys the release is %q, want %q", got, want)
	}
}
