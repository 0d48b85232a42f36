package stack

import (
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

var (
	needs   = stacktest.NeedTAP
	openTAP = stacktest.OpenTAP
)
