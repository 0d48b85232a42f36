// Package autohost runs package net on the host that the RINGTAIL_ variables of the environment describe. The commands
// "ringtail build" and "ringtail run" add its import to a program, together with the overlay of the standard library that it
// needs. Do not import it yourself. It exports nothing, and is outside of the directory internal only because other modules
// must be allowed to import it.
//
//	ringtail build -o /tmp/server .
//	RINGTAIL_HAL='tap:rt0?host=10.77.0.1/24' RINGTAIL_ADDR=10.77.0.2/24 /tmp/server
//
// Without RINGTAIL_HAL, or with the value "kernel:", the package only names the variables that it ignores.
// docs/guides/build.md describes how such a program behaves.
package autohost

import (
	"errors"
	"os"

	"github.com/ringtail-net/ringtail"
	_ "github.com/ringtail-net/ringtail/hal/wgquick" // an unchanged program cannot import it
	"github.com/ringtail-net/ringtail/internal/contract/settings"
	"github.com/ringtail-net/ringtail/internal/plainnet"
)

func init() {
	if spec := settings.Spec(os.Getenv(ringtail.EnvName("hal"))); spec == "" || spec == "kernel:" {
		if warning := warningWithoutDevice(); warning != "" {
			warn(errors.New(warning))
		}
		return
	}
	overlay := findHooks()
	if overlay == nil {
		panic(`ringtail: compile this program with "ringtail build", in the version of the Ringtail module that the program links`)
	}
	p := newProgram(overlay)
	plainnet.Install(func() *plainnet.Host {
		if p.machine.hasCaller() {
			return nil
		}
		return &p.sockets
	})
}
