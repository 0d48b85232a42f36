package report

import (
	"fmt"
	"os"
	"regexp"
	"runtime"
)

// machine returns the CPUs and the versions of Linux and Go, in words. A fact that it cannot
// read is a question mark.
func machine() string {
	find := func(file, pattern string) string {
		data, _ := os.ReadFile(file)
		if m := regexp.MustCompile(pattern).FindSubmatch(data); m != nil {
			return string(m[1])
		}
		return "?"
	}
	cpu := func(field string) string { return find("/proc/cpuinfo", `(?m)^`+field+`\s*: (.*)`) }
	return fmt.Sprintf("%d CPUs: %s (family %s, model %s), Linux %s, %s", runtime.NumCPU(),
		cpu("model name"), cpu("cpu family"), cpu("model"), find("/proc/sys/kernel/osrelease", `(\d+\.\d+)`), runtime.Version())
}
