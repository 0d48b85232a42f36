// Package textfile reads the text files that users write, whatever their editor has put in front:
//
//	text, err := textfile.Read(file, 16<<20)
//	if err == nil {
//		text, err = textfile.UTF8(text) // without a byte-order mark
//	}
//	if err != nil {
//		return fmt.Errorf("%s: %w", name, err) // the text is UTF-16: save it as UTF-8
//	}
//
// It does not change line ends: a line may still end with a carriage return.
package textfile

import (
	"bytes"
	"errors"
)

// ErrUTF16 is the error for a text in UTF-16, which Windows' Notepad calls Unicode.
var ErrUTF16 = errors.New("the text is UTF-16: save it as UTF-8")

// UTF8 returns data without the byte-order mark that some editors write. It returns [ErrUTF16] for
// a text in UTF-16. The result shares the memory of data.
func UTF8(data []byte) ([]byte, error) {
	if bytes.HasPrefix(data, []byte("\xff\xfe")) || bytes.HasPrefix(data, []byte("\xfe\xff")) {
		return nil, ErrUTF16
	}
	return bytes.TrimPrefix(data, []byte("\ufeff")), nil
}
