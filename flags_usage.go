package ringtail

import (
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Usage returns a function that prints a short help for fs:
//
//	flag.Usage = ringtail.Usage(flag.CommandLine)
//
// The help explains the program's own flags, --hal, --addr and --gateway, and only names the other
// flags of [Config.RegisterAllFlags]. Package flag also prints the help after a bad value, whose
// message the full list would scroll away. Flags may be defined before or after the call of Usage.
//
// If the program has called [Config.FromEnv], the help says that it reads variables too.
func Usage(fs *flag.FlagSet) func() {
	return func() {
		var rare, variables []string
		fs.VisitAll(func(f *flag.Flag) {
			if addr, ok := f.Value.(*addrFlag); ok {
				rare = append(rare, addr.rareFlags...)
				if name := addr.c.flags.halVariable; name != "" {
					variables = append(variables, name)
				}
			}
		})
		var explained flag.FlagSet
		explained.SetOutput(fs.Output())
		fs.VisitAll(func(f *flag.Flag) {
			if !slices.Contains(rare, f.Name) {
				explained.Var(f.Value, f.Name, f.Usage)
				explained.Lookup(f.Name).DefValue = f.DefValue // f.Value may have been set since
			}
		})
		if fs.Name() == "" {
			fmt.Fprintln(fs.Output(), "Usage:")
		} else {
			fmt.Fprintf(fs.Output(), "Usage of %s:\n", fs.Name())
		}
		explained.PrintDefaults()
		printRareFlags(fs.Output(), rare)
		if len(variables) > 0 {
			fmt.Fprintf(fs.Output(), "A host's flags are also variables, such as %s.\n", strings.Join(variables, " and "))
		}
	}
}

// printRareFlags prints the names of flags, in lines that fit a terminal.
func printRareFlags(w io.Writer, names []string) {
	if len(names) == 0 {
		return
	}
	const width = 80
	fmt.Fprintln(w, `More flags, which "ringtail help settings" explains:`)
	line := " "
	for _, name := range names {
		if len(line)+len(" -")+len(name) > width {
			fmt.Fprintln(w, line)
			line = " "
		}
		line += " -" + name
	}
	fmt.Fprintln(w, line)
}
