package dpdk

import (
	"fmt"
	"strings"
	"unicode"
)

// debianPackage returns the name of the Debian package that has one of DPDK's drivers, such as net_tap.
// version is a result of linkedVersion.
func debianPackage(driver, version string) string {
	if driver == "net_bonding" {
		driver = "net_bond"
	}
	name := "librte-" + strings.ReplaceAll(strings.TrimSuffix(driver, "_user"), "_", "-")
	if unicode.IsDigit(rune(name[len(name)-1])) {
		name += "-"
	}
	year, month := parseVersion(version)
	if year == 0 {
		return "'" + name + "*'"
	}
	// The name ends with the version of the ABI. Each November's release begins the ABI of the next year.
	if month >= 11 {
		year++
	}
	return fmt.Sprint(name, year)
}

// parseVersion returns the release in a result of linkedVersion, or zeros.
func parseVersion(version string) (year, month int) {
	if _, err := fmt.Sscanf(version, "DPDK %d.%d", &year, &month); err != nil {
		return 0, 0
	}
	return year, month
}
