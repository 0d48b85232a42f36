package main

import (
	"flag"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringtail-net/ringtail/internal/contract/settings"
)

// newSettingsTopic returns the page of "ringtail help settings", which is no command.
func newSettingsTopic() *cobra.Command {
	return &cobra.Command{
		Use:   "settings",
		Short: "The flags, variables and config keys of a host",
		Long: `These settings are flags of every command that has --hal. Each is also an environment
variable (--max-conns is RINGTAIL_MAX_CONNS), and a key of the JSON file that --config
names. A flag overrides its variable, and a variable overrides the file.

Programs of ringtail build read only the variables. If another program's help has sent
you here, that program has only the flags that its help names: Ringtail gives it neither
--config nor --debug. It reads the variables only if its help says so.

A size may have the unit K, M or G, or a form such as Mi or MiB; all are powers of 1024.
A boolean is true, yes or on, or their opposite. Commas or spaces separate the items of a
list.

--hal kernel: takes a service back to the kernel's sockets. It names the tuning and the
limits that it ignores. See docs/reference/settings.md.`,
	}
}

// runsHost reports whether a command has the settings of a host as flags.
func runsHost(c *cobra.Command) bool { return c.Flags().Lookup("hal") != nil }

// isHostSetting reports whether a flag of c belongs to its host. The flag --quiet of ping does not.
func isHostSetting(c *cobra.Command, name string) bool {
	return runsHost(c) && slices.ContainsFunc(settings.All(), func(s settings.Setting) bool { return spellFlag(s) == "--"+name })
}

// settings writes the sections that come from tables outside of the command.
func (p *helpPage) settings(c *cobra.Command) {
	switch path := strings.TrimPrefix(c.CommandPath(), "ringtail "); {
	case path == "settings":
		for _, g := range settings.Table {
			p.section(g.Title, settingItems(g, spellSetting))
		}
	case path == "sim test":
		first, others := simulatorItems()
		p.section("Flags of a search", first)
		p.section("More flags of the simulator", others)
	case path == "build", path == "run":
		p.summary("Variables of the program", func(s settings.Setting) string { return settings.Variable(s.Name) })
	case runsHost(c):
		p.summary("Flags of the host", spellFlag)
	}
}

// summary describes the first group of settings, and only names the others, so that they do not bury a
// command's own flags. spell returns the name to show, or "" to leave a setting out.
func (p *helpPage) summary(title string, spell func(settings.Setting) string) {
	p.section(title, settingItems(settings.Table[0], spell))
	var groups []helpItem
	for _, g := range settings.Table[1:] {
		var names []string
		for _, s := range g.Settings {
			if name := spell(s); name != "" {
				names = append(names, name)
			}
		}
		groups = append(groups, helpItem{g.Title, strings.Join(names, ", ")})
	}
	p.section(`More of them, which "ringtail help settings" describes`, groups)
}

// spellFlag returns the flag of a setting, or "" if it has none.
func spellFlag(s settings.Setting) string {
	if s.Scope == settings.Built {
		return ""
	}
	return "--" + s.Name
}

// spellSetting returns the flag of a setting, or else its variable.
func spellSetting(s settings.Setting) string {
	if s.Scope == settings.Built {
		return settings.Variable(s.Name)
	}
	return spellFlag(s)
}

func settingItems(g settings.Group, spell func(settings.Setting) string) (items []helpItem) {
	for _, s := range g.Settings {
		items = append(items, itemOfHelp(spell(s), s.Help))
	}
	return items
}

// firstSimFlags are all that a newcomer needs, in the order of their use.
var firstSimFlags = []string{"sim.all", "sim.runs", "sim.replay"}

// simulatorItems returns the items for firstSimFlags, and for the other flags of package sim.
func simulatorItems() (first, others []helpItem) {
	item := func(f *flag.Flag) helpItem { return itemOfHelp("-"+f.Name, withDefault(f.Usage, f.DefValue)) }
	for _, name := range firstSimFlags {
		first = append(first, item(settings.Simulator.Lookup(name)))
	}
	settings.Simulator.VisitAll(func(f *flag.Flag) {
		if !slices.Contains(firstSimFlags, f.Name) {
			others = append(others, item(f))
		}
	})
	return first, others
}

// itemOfHelp returns the item for a help text in which a word in back quotes may name the value.
func itemOfHelp(name, help string) helpItem {
	if parts := strings.Split(help, "`"); len(parts) >= 3 {
		name += " " + parts[1]
	}
	return helpItem{name, strings.ReplaceAll(help, "`", "")}
}
