package textfile

import (
	"math"
	"strconv"
	"strings"
)

// Set calls set with a text. If that fails for a number such as 1400.0, 1e+06 or 1e-05, as Python
// and Helm write them, Set tries its plain form. From 2^53 on such a number may have lost digits, and
// stays an error.
func Set(text string, set func(string) error) error {
	err := set(text)
	if err == nil {
		return nil
	}
	if f, e := strconv.ParseFloat(text, 64); e == nil && strings.ContainsAny(text, ".eE") && math.Abs(f) < 1<<53 {
		if set(strconv.FormatFloat(f, 'f', -1, 64)) == nil {
			return nil
		}
	}
	return err
}
