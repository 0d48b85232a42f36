package settings

import (
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/ringtail-net/ringtail/internal/base/typo"
)

// Variable returns the name of a flag's environment variable: RINGTAIL_MAX_CONNS for max-conns.
func Variable(flag string) string {
	return "RINGTAIL_" + strings.ToUpper(strings.NewReplacer("-", "_", ".", "_").Replace(flag))
}

// Variables returns the variables of all flags in fs.
func Variables(fs *flag.FlagSet) (names []string) {
	fs.VisitAll(func(f *flag.Flag) { names = append(names, Variable(f.Name)) })
	return names
}

// An Environment is a set of variables.
type Environment struct {
	Lookup func(name string) (string, bool) // as os.LookupEnv

	// Entries are as from os.Environ. Only their names are used, since Lookup cannot list the variables.
	Entries []string
}

// value returns the value of a variable. A blank one counts as not set, because programs that make an
// environment write it so.
func (e Environment) value(name string) (text string, isSet bool) {
	text, ok := e.Lookup(name)
	return text, ok && strings.TrimSpace(text) != ""
}

// Read sets each flag in fs from its variable. It stops at the first error, which names the variable.
func (e Environment) Read(fs *flag.FlagSet) (err error) {
	fs.VisitAll(func(f *flag.Flag) {
		name := Variable(f.Name)
		text, isSet := e.value(name)
		if !isSet || err != nil {
			return
		}
		if wrong := f.Value.Set(text); wrong != nil {
			err = fmt.Errorf("%s=%q: %w", name, text, wrong)
		}
	})
	return err
}

// Unused returns the sorted names of the variables that are set for the flags with a prefix, which may be
// empty, but are not among the known ones. It leaves out the variables that have another reader.
func (e Environment) Unused(prefix string, known []string) (names []string) {
	for _, entry := range e.Entries {
		name, _, _ := strings.Cut(entry, "=")
		if !strings.HasPrefix(strings.ToUpper(name), Variable(prefix)) || slices.Contains(known, name) {
			continue
		}
		if _, isSet := e.value(name); isSet && !isForTools(name) && !e.isForOtherHost(prefix, name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// testWords mark the variables of the simulator and of tests, which their child processes inherit.
var testWords = []string{"SIM", "TEST", "CHILD", "REQUIRE", "INTEROP", "RDMA"}

// commandVariables are those of the command that operators export in the shell from which they also start services.
var commandVariables = []string{"RINGTAIL_HOST", "RINGTAIL_TRACE"}

// isForTools reports whether a variable belongs to the command, the simulator or a test.
func isForTools(name string) bool {
	isTestWord := func(word string) bool { return slices.Contains(testWords, word) }
	return slices.Contains(commandVariables, name) || slices.ContainsFunc(strings.Split(name, "_"), isTestWord)
}

// isForOtherHost reports whether a variable has a longer prefix for which a device is set, as
// RINGTAIL_LAN_MTU has beside RINGTAIL_LAN_HAL.
func (e Environment) isForOtherHost(prefix, name string) bool {
	for i := len(Variable(prefix)); i < len(name); i++ {
		if name[i] != '_' {
			continue
		}
		if _, isSet := e.value(name[:i] + "_HAL"); isSet {
			return true
		}
	}
	return false
}

// Warning returns one line about the [Environment.Unused] variables, or "" if there are none. It shows
// no value, which might be a secret.
func (e Environment) Warning(prefix string, known []string) string {
	unused := e.Unused(prefix, known)
	if len(unused) == 0 {
		return ""
	}
	for i, name := range unused {
		unused[i] += hint(name, prefix, known)
	}
	return "ignoring variables that are no settings here: " + strings.Join(unused, ", ") + "; see ringtail help settings"
}

// hint names the known variable that was probably meant. It compares only what follows the common prefix,
// which would make all short names seem alike.
func hint(name, prefix string, known []string) string {
	common := Variable(prefix)
	var endings []string
	for _, k := range known {
		endings = append(endings, strings.TrimPrefix(k, common))
	}
	if near := typo.Nearest(strings.TrimPrefix(strings.ToUpper(name), common), endings); near != "" {
		return " (did you mean " + common + near + "?)"
	}
	return ""
}
