package ringtail

import (
	"flag"
	"os"

	"github.com/ringtail-net/ringtail/internal/contract/settings"
)

// FromEnv sets fields of c from environment variables. Each flag of [Config.RegisterAllFlags] has a
// variable: RINGTAIL_HAL for --hal, RINGTAIL_MAX_CONNS for --max-conns, and so on (see [EnvName]).
// Empty variables are ignored. lookup is usually [os.LookupEnv].
//
// Call FromEnv before defining the flags, so that flags override the environment and --help shows
// the environment's values as defaults.
//
// [Open] then warns of each RINGTAIL_ variable of the process that lookup reports and that is no
// setting. A program that reads such a variable itself can hide it from lookup. RINGTAIL_DEBUG gets
// no warning, because programs pass it to debug.Serve.
//
// After FromEnv, a host without a Logger writes its warnings to standard error: see [Config].Logger.
func (c *Config) FromEnv(lookup func(string) (string, bool)) error {
	return c.FromEnvWithPrefix("", lookup)
}

// FromEnvWithPrefix is like FromEnv for flags with a prefix: with "lan-", the variables are
// RINGTAIL_LAN_HAL and so on.
func (c *Config) FromEnvWithPrefix(prefix string, lookup func(string) (string, bool)) error {
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	defined := c.flags
	c.RegisterAllFlags(prefix, fs)
	if defined.output != nil { // the program's own flags choose where warnings go; the output of fs is standard error
		c.flags = defined
	}
	c.flags.hasFlags = defined.hasFlags
	c.flags.halVariable = EnvName(prefix + "hal")
	env := settings.Environment{Lookup: lookup, Entries: os.Environ()}
	c.unusedVariables = env.Warning(prefix, append(settings.Variables(fs), EnvName(prefix+"debug")))
	if err := env.Read(fs); err != nil {
		return configError{err}
	}
	return nil
}

// EnvName returns the name of the environment variable for a flag:
// RINGTAIL_MAX_CONNS for max-conns.
func EnvName(flag string) string { return settings.Variable(flag) }
