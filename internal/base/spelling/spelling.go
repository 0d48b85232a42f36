// Package spelling parses values as people and their tools write them: yes for true, 256Mi for a
// size, 1e+06 for a number, and lists with spaces. It accepts a spelling only if that has one possible
// meaning. All functions ignore white space around a value, and the case of letters.
//
// The errors begin with "want", and follow the name of the setting in a message.
package spelling

import (
	"errors"
	"math"
	"strconv"
	"strings"
	"unicode"
)

// Word returns a keyword in its plain form, which is in lower case.
func Word(text string) string { return strings.ToLower(strings.TrimSpace(text)) }

// Bool parses true, yes, on or 1, and their opposites.
func Bool(text string) (bool, error) {
	switch Number(Word(text)) {
	case "true", "t", "yes", "y", "on", "1":
		return true, nil
	case "false", "f", "no", "n", "off", "0":
		return false, nil
	}
	return false, errors.New("want true or false")
}

// Number returns the plain form of a number such as 1400.0, 1e+06 or 1e-05, as Python and Helm write
// them. It only trims any other text, and any number from 2^53 on, which may have lost digits.
func Number(text string) string {
	text = strings.TrimSpace(text)
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || !strings.ContainsAny(text, ".eE") || math.Abs(f) >= 1<<53 {
		return text
	}
	return strconv.FormatFloat(f, 'f', -1, 64)
}

// sizeUnits has the bytes of each unit. As in Docker, PostgreSQL and Redis, MB is a power of 1024 too.
var sizeUnits = map[string]int{
	"": 1, "b": 1,
	"k": 1 << 10, "ki": 1 << 10, "kb": 1 << 10, "kib": 1 << 10,
	"m": 1 << 20, "mi": 1 << 20, "mb": 1 << 20, "mib": 1 << 20,
	"g": 1 << 30, "gi": 1 << 30, "gb": 1 << 30, "gib": 1 << 30,
}

var errSize = errors.New("want a number of bytes such as 65536, 64K, 512M or 1G")

// Size parses a positive number of bytes, such as 65536, 256Mi or 1.5G. Its units are powers of 1024.
func Size(text string) (int, error) {
	text = Word(text)
	number := strings.TrimRightFunc(text, unicode.IsLetter)
	unit, ok := sizeUnits[text[len(number):]]
	if !ok {
		return 0, errSize
	}
	number = Number(number)
	if n, err := strconv.Atoi(number); err == nil && n > 0 && n <= math.MaxInt/unit {
		return n * unit, nil
	}
	fraction, err := strconv.ParseFloat(number, 64)
	bytes := fraction * float64(unit)
	if err != nil || unit == 1 || !(bytes >= 1 && bytes < math.MaxInt) { // NaN is not in the range
		return 0, errSize
	}
	return int(bytes), nil
}

// Port parses a port other than 0, which may be written as for a listener (:9090) or for a container
// (9090/tcp).
func Port(text string) (port uint16, ok bool) {
	number, protocol, hasProtocol := strings.Cut(Word(text), "/")
	if hasProtocol && protocol != "tcp" && protocol != "udp" {
		return 0, false
	}
	for _, everyAddr := range []string{":", "0.0.0.0:", "[::]:"} {
		if rest, found := strings.CutPrefix(number, everyAddr); found {
			number = rest
			break
		}
	}
	n, err := strconv.ParseUint(number, 10, 16)
	return uint16(n), err == nil && n != 0
}

// List returns the items of a list, which commas or white space separate. A text without items has one
// empty item, so that the caller rejects it as it rejects any other wrong item.
func List(text string) []string {
	items := strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	if len(items) == 0 {
		return []string{""}
	}
	return items
}
