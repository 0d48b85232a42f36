package typo

import (
	"strings"
	"unicode/utf8"
)

// The longest word or quotation, and the longest message, that Shorten leaves unchanged, in bytes.
const (
	maxQuotation = 300
	maxMessage   = 4000
)

// Shorten returns an error message without the middle of any overlong word or double-quoted string.
// It works on the finished message, because other packages, such as strconv and flag, quote their
// input in full. If the message is still too long, Shorten also removes the middle of the message.
func Shorten(message string) string {
	var short strings.Builder
	for message != "" {
		n := tokenLen(message)
		short.WriteString(omitMiddle(message[:n], maxQuotation))
		message = message[n:]
	}
	return omitMiddle(short.String(), maxMessage)
}

// ShortenError returns an error that wraps err, and has its message after [Shorten]. It returns err
// itself if err is nil or its message is short enough.
func ShortenError(err error) error {
	if err == nil {
		return nil
	}
	message := err.Error()
	short := Shorten(message)
	if short == message {
		return err
	}
	return &shortenedError{short, err}
}

type shortenedError struct {
	message string
	err     error
}

func (e *shortenedError) Error() string { return e.message }
func (e *shortenedError) Unwrap() error { return e.err }

// tokenLen returns the length of text up to and including the first space outside of double quotes.
func tokenLen(text string) int {
	quoted := false
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '\\' && quoted:
			i++
		case text[i] == '"':
			quoted = !quoted
		case text[i] == ' ' && !quoted:
			return i + 1
		}
	}
	return len(text)
}

// omitMiddle returns text if it has at most limit bytes. Otherwise it keeps a third of limit at each
// end of text, in whole characters.
func omitMiddle(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	from := runeStart(text, limit/3)
	to := runeStart(text, len(text)-limit/3)
	return text[:from] + "…" + text[to:]
}

// runeStart returns the index at which the character begins that contains byte i of text. The text
// need not be valid UTF-8.
func runeStart(text string, i int) int {
	for start := i; start > i-utf8.UTFMax; start-- {
		if utf8.RuneStart(text[start]) {
			return start
		}
	}
	return i
}
