//go:build !unix

package gateway

var readerOf = plainReaderOf
