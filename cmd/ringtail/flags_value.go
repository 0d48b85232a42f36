package main

import (
	"errors"
	"strings"

	"github.com/spf13/pflag"
)

// wantedValues describes the values of flags by their type. Their own errors have the words of
// package strconv.
var wantedValues = map[string]string{
	"bool":   "want true or false",
	"int":    "want a whole number",
	"uint16": "want a whole number from 0 to 65535",
	"uint64": "want a whole number from 0 to 18446744073709551615",
}

// explainValue returns err, with the values that the flag accepts if err is about a wrong one.
func explainValue(err error) error {
	var wrong *pflag.InvalidValueError
	if !errors.As(err, &wrong) {
		return err
	}
	want, ok := wantedValues[wrong.GetFlag().Value.Type()]
	if !ok {
		return err
	}
	return errors.New(strings.TrimSuffix(err.Error(), wrong.Unwrap().Error()) + want)
}
