package autohost

import (
	"context"
	"errors"
	"regexp"

	"github.com/ringtail-net/ringtail"
)

// A host's errors name the remedy for programmers and for users of flags, as in "(Config.Addrs, --addr)". The user of an
// unchanged program has only the variables.
var remedy = regexp.MustCompile(`(?:(?:Config\.\w+|SetNames), )*\B--([a-z][a-z-]*)`)

// reword replaces those remedies with the names of the variables.
func reword(text string) string {
	return remedy.ReplaceAllStringFunc(text, func(s string) string { return ringtail.EnvName(remedy.FindStringSubmatch(s)[1]) })
}

// A rewordedError is an error of the host as the program reports it.
type rewordedError struct{ error }

func (e rewordedError) Error() string { return "ringtail: " + reword(e.error.Error()) }
func (e rewordedError) Unwrap() error { return e.error }

// Timeout lets package net report the end of the wait for the host's addresses as a timeout.
func (e rewordedError) Timeout() bool { return errors.Is(e.error, context.DeadlineExceeded) }
