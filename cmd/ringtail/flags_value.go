package main

import (
	"errors"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/ringtail-net/ringtail/internal/base/spelling"
)

// A valueType adapts one of pflag's types of values to the spellings that the settings of a host accept.
type valueType struct {
	plain func(string) string // returns the spelling that pflag parses
	want  string              // replaces pflag's error, which has the words of package strconv
}

var valueTypes = map[string]valueType{
	"bool":        {plainBool, "want true or false"},
	"int":         {spelling.Number, "want a whole number"},
	"uint":        {spelling.Number, "want a whole number from 0"},
	"uint16":      {spelling.Number, "want a whole number from 0 to 65535"},
	"uint64":      {spelling.Number, "want a whole number from 0 to 18446744073709551615"},
	"stringSlice": {plainList, "want a list, separated by commas"},
}

func plainBool(text string) string {
	if b, err := spelling.Bool(text); err == nil {
		return strconv.FormatBool(b)
	}
	return text
}

func plainList(text string) string { return strings.Join(spelling.List(text), ",") }

// acceptSpellings makes a flag accept the usual spellings of its type.
func acceptSpellings(f *pflag.Flag) {
	if t, ok := valueTypes[f.Value.Type()]; ok {
		f.Value = spelledValue{f.Value, t}
	}
}

type spelledValue struct {
	pflag.Value
	valueType
}

func (v spelledValue) Set(text string) error {
	if v.Value.Set(v.plain(text)) != nil {
		return errors.New(v.want)
	}
	return nil
}
