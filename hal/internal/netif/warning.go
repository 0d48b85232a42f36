package netif

import "fmt"

// JoinWarnings returns the warnings that are not empty as one line, for hal.Info.Warning. A turn
// calls Info, so JoinWarnings allocates only if there are several warnings.
func JoinWarnings(warnings ...string) string {
	joined := ""
	for _, warning := range warnings {
		if joined != "" && warning != "" {
			joined += "; also, "
		}
		joined += warning
	}
	return joined
}

// GrownMTUWarning returns a warning if the current MTU of an interface exceeds the initial MTU, and
// otherwise "". It is for a device whose receive buffers were sized for the initial MTU.
func GrownMTUWarning(name string, initial, current int) string {
	if current <= initial {
		return ""
	}
	return fmt.Sprintf("the MTU of interface %s has grown from %d to %d, "+
		"so the host loses the packets that do not fit its buffers: "+
		"restart the program with the new MTU, or run: ip link set %[1]s mtu %[2]d",
		name, initial, current)
}
